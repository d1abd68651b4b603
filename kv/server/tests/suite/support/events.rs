//! Events and alarms of a server.

use client::{AdminRequest, AdminResponse, Client, Options};
use proto::admin::EventKind;
use serde_json::Value;

use super::http;
use super::program::Program;

/// Whether a server has an event of a kind whose message contains a text.
pub(crate) fn has_event(server: &Program, kind: EventKind, text: &str) -> bool {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let answer = runtime.block_on(async {
        let client = Client::connect(server.field("native"), Options::default()).await?;
        client.admin(AdminRequest::Events).await
    });
    let Ok(AdminResponse::Events(events)) = answer else { panic!("{answer:?}") };
    events.iter().any(|event| event.kind == kind && event.message.contains(text))
}

/// Whether a server has an alarm of a kind.
pub(crate) fn has_alarm(server: &Program, kind: &str) -> bool {
    let (_, status) = http::get(server.field("status").parse().unwrap(), "/status");
    let status: Value = serde_json::from_str(&status).unwrap();
    status["alarms"].as_array().unwrap().iter().any(|alarm| alarm["kind"] == kind)
}
