//! `MONITOR`: the commands of the store's Redis clients, in the order in which they are admitted.

use std::fmt::{Display, Write};
use std::time::SystemTime;

use bytes::BytesMut;
use proto::resp::{Command, Writer};

use super::problem::Problem;
use super::session::Session;
use super::slowlog::redact;
use super::spec::{Answer, Group, Spec, Step};
use crate::acl::Demand;
use crate::doors::hub::{Monitor, QUEUED_BYTES_MAX};

/// `MONITOR`
pub(super) fn monitor(session: &mut Session<'_>, _: &Command, out: &mut Writer<'_>) -> Answer {
    if session.subscriber.is_some() {
        return Err(Problem::Text("ERR a subscriber cannot monitor: use another connection"));
    }
    if session.monitor.is_none() {
        session.monitor = Some(Monitor::new(&session.context.hub.monitors, &session.connection));
        out.ok();
    }
    Ok(Step::Replied)
}

/// Refuses commands on keys, channels and scripts if the connection is a monitor.
pub(super) fn admit(session: &Session<'_>, spec: &Spec) -> Result<(), Problem> {
    if session.monitor.is_some()
        && (spec.touches_keys() || matches!(spec.group, Group::PubSub | Group::Scripting))
    {
        return Err(Problem::Text("ERR Replica can't interact with the keyspace"));
    }
    Ok(())
}

/// Shows a command to the monitors. As in Redis, those of administrators are left out, and passwords are hidden.
pub(super) fn show(session: &Session<'_>, source: &dyn Display, spec: &Spec, command: &Command) {
    session.context.hub.monitors.tell(|| {
        let operation = session.context.users.operation(spec.name, command.get(1));
        if operation.categories.contains(&"admin") {
            return None;
        }
        let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let mut line = format!(
            "{}.{:06} [{} {source}]",
            time.as_secs(),
            time.subsec_micros(),
            session.database
        );
        redact(command).into_iter().for_each(|word| push_quoted(&mut line, word));
        Some(line)
    });
}

/// Appends a space and a word, in the notation of `redis-cli`.
fn push_quoted(line: &mut String, word: &[u8]) {
    line.push_str(" \"");
    // A line of that length closes the monitors, so its rest would never be read.
    for byte in word.iter().take(QUEUED_BYTES_MAX.saturating_sub(line.len())) {
        match byte {
            b'\'' => line.push('\''),
            7 => line.push_str("\\a"),
            8 => line.push_str("\\b"),
            _ => _ = write!(line, "{}", byte.escape_ascii()),
        }
    }
    line.push('"');
}

/// Appends the lines that wait. A monitor that has lost its permission is closed.
pub(super) fn deliver(session: &mut Session<'_>, output: &mut BytesMut) {
    let Some(monitor) = &session.monitor else { return };
    let operation = session.context.users.operation("monitor", None);
    if !session.gate.allows(&Demand { operation, argument: None, targets: Vec::new() }) {
        session.is_over = true;
        return;
    }
    let mut out = Writer::new(output, session.version);
    for line in monitor.subscriber.take() {
        out.simple(&String::from_utf8_lossy(&line.message));
    }
}
