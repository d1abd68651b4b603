//! Queries of the monitoring API. They are answered from memory, so a connection has one at a time.

use bytes::BytesMut;
use net::tls::Certificate;
use proto::frame::SizeLimits;
use proto::monitor::{Query, Report};
use proto::{Error, ErrorCode, Message};

use super::answer::{self, of_denial, of_error};
use crate::doors::console::sample;
use crate::doors::context::Context;
use crate::doors::gate::Gate;
use crate::doors::tls::refuse_other_store;

/// Returns the report, or the message that refuses the query.
#[expect(clippy::result_large_err, reason = "the refusal is a reply like any other")]
pub(super) async fn answer(
    query: Query,
    gate: &mut Gate,
    caller: Option<&Certificate>,
    context: &Context,
) -> Result<Report, Message> {
    gate.authenticate(None).and_then(|()| gate.admit_query(&query)).map_err(|it| of_denial(&it))?;
    if let Query::Pulse(pulse) = &query
        && let Some(refusal) = refuse_other_store(pulse.store, None, caller, context)
    {
        return Err(refusal);
    }
    let query = match query {
        Query::Sample => return Ok(Report::Sample(Box::new(sample(context)))),
        Query::Backup(note) => {
            context.history.lock().note_backup(note);
            return Ok(Report::Done);
        }
        Query::Statements(server, statements) => {
            context.history.lock().note_statements(server, statements);
            return Ok(Report::Done);
        }
        query => query,
    };
    let Some(scheduling) = context.scheduling.get() else {
        let text = "this server is a store, and no scheduler";
        return Err(Message::Error(Error::reject(ErrorCode::Unsupported, text)));
    };
    scheduling.query(query).await.map_err(|error| Message::Error(of_error(&error, false)))
}

/// Appends the answer to query `id`.
pub(super) fn write(
    report: Result<Report, Message>,
    id: u64,
    limits: SizeLimits,
    out: &mut BytesMut,
) {
    match report {
        Ok(report) => answer::write_with(id, limits, out, |out| report.encode(id, limits, out)),
        Err(refusal) => answer::write(&refusal, id, limits, out),
    }
}
