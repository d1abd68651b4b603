//! `SLOWLOG`, and the timing of commands for it.
//!
//! Consecutive commands on keys in a pipeline are executed together, so they are timed together: the clock is
//! not read for each. The time includes waiting for the disk and for other stores.

use std::sync::atomic::Ordering;
use std::time::Instant;

use proto::resp::{Command, Writer, parse_integer};

use super::args::is;
use super::problem::{Problem, subcommand_syntax};
use super::session::Session;
use super::spec::{Answer, Step};
use super::subcommands::help;

/// Number of commands for which a connection keeps memory between two pipelines.
const TIMED_KEPT: usize = 64;

/// `SLOWLOG GET [count] | LEN | RESET`
pub(super) fn slowlog(
    session: &mut Session<'_>,
    command: &Command,
    out: &mut Writer<'_>,
) -> Answer {
    let mut entries = session.context.slow_log.entries.lock();
    match &command[1].to_ascii_lowercase()[..] {
        b"get" if command.len() > 3 => return Err(subcommand_syntax(command)),
        b"get" => {
            let count = command.get(2).map_or(Some(10), parse_integer).filter(|count| *count >= -1);
            let count =
                count.ok_or(Problem::Text("ERR count should be greater than or equal to -1"))?;
            let entries = entries.iter().take(usize::try_from(count).unwrap_or(usize::MAX));
            out.array(entries.len());
            for entry in entries {
                out.array(6);
                out.integer(entry.id);
                out.integer((entry.time.0 / 1000).cast_signed());
                out.integer(entry.duration_us);
                out.array(entry.words.len());
                entry.words.iter().for_each(|word| out.bulk(word));
                out.bulk(entry.peer.to_string().as_bytes());
                out.bulk(entry.client_name.as_bytes());
            }
        }
        b"len" => out.integer(i64::try_from(entries.len()).unwrap_or(i64::MAX)),
        b"reset" => {
            entries.clear();
            out.ok();
        }
        _ => help("slowlog", out),
    }
    Ok(Step::Replied)
}

/// Ends the timing of the commands executed since the last call, and logs them if they were slow.
pub(super) fn lap(session: &mut Session<'_>) {
    if session.timed.is_empty() {
        return;
    }
    let now = Instant::now();
    let duration = now - std::mem::replace(&mut session.timed_since, now);
    let log = &session.context.slow_log;
    if log.is_slow(duration) {
        let dropped = session.timed.len().saturating_sub(log.entries_max.load(Ordering::Relaxed));
        for command in &session.timed[dropped..] {
            session.gate.record_slow(&redact(command), duration);
        }
    }
    session.timed.clear();
    session.timed.shrink_to(TIMED_KEPT);
}

/// Returns the words of a command, without those that may be passwords.
pub(super) fn redact(command: &Command) -> Vec<&[u8]> {
    let is_secret = |index: usize| {
        if is(command, 0, "auth") {
            index >= 1
        } else if is(command, 0, "config") {
            index >= 3 && ["requirepass", "masterauth"].iter().any(|it| is(command, index - 1, it))
        } else {
            let has_rules =
                is(command, 0, "acl") && (is(command, 1, "setuser") || is(command, 1, "dryrun"));
            index >= 2 && (has_rules || is(command, 0, "hello"))
        }
    };
    let words = command.iter().enumerate();
    words.map(|(index, word)| if is_secret(index) { b"(redacted)" } else { word }).collect()
}
