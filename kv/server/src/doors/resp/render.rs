//! Rendering of responses and errors in the protocol of redis: [`Render`].

use node::format::VALUE_BYTES_MAX;
use node::{Failure, RequestError, Response, Time, Ttl};
use proto::outcome::{Effect, EngineFailure, EngineFailureKind};
use proto::resp::Writer;
use rand::seq::IndexedRandom;
use types::layout::{Header, type_name};

/// Difference between the time of the keys and the wall clock, in milliseconds, from which on times are
/// shown by the wall clock.
const JUMP_MS: u64 = 1000;

/// Form of the answer to a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Render {
    /// `OK` for every response.
    Ok,
    /// The value, count or number as it is.
    Plain,
    /// Of a conditional put: `OK` or null.
    OkOrNull,
    /// Of a conditional put: 1 or 0.
    Stored,
    /// Of a conditional put: the previous value.
    Previous,
    /// Null if the value is absent, this error if it exists.
    NullOr(&'static str),
    /// The length of the value.
    Length,
    /// The part of the value between two offsets, which count from the end if negative.
    Range(i64, i64),
    /// A bit of the value.
    Bit(u64),
    /// A random key of a page without its first bytes, or null.
    RandomKey(usize),
    /// The reply of a command on collections, or of a script, as it is.
    Called,
    /// The type of the value.
    Type,
    /// The time to live in seconds, in milliseconds, or as the time of expiry.
    TtlSeconds,
    TtlMillis,
    EndSeconds,
    EndMillis,
}

impl Render {
    /// Appends the answer for a response. Returns false if it is an error. `wall` is the wall clock.
    pub(crate) fn write(self, response: &Response, wall: Time, out: &mut Writer<'_>) -> bool {
        match (self, response) {
            (_, Response::Failed(failure)) => {
                write_failure(failure, out);
                return false;
            }
            (Render::Called, _) if let Some(reply) = node::Called::reply_of(response) => {
                out.raw(reply);
                return !reply.starts_with(b"-");
            }
            (Render::Type, Response::Value(value)) => {
                out.simple(value.as_deref().map_or("none", type_name))
            }
            (_, Response::Value(Some(value)))
            | (Render::Previous, Response::Stored { previous: Some(value), .. })
                if !is_string(value) =>
            {
                write_failure(&Failure::WrongType, out);
                return false;
            }
            (Render::Ok, _) => out.ok(),
            (Render::OkOrNull, Response::Stored { stored: true, .. }) => out.ok(),
            (Render::OkOrNull, _) => out.null(),
            (Render::Stored, Response::Stored { stored, .. }) => out.integer(i64::from(*stored)),
            (Render::Previous, Response::Stored { previous, .. }) => {
                out.bulk_or_null(previous.as_deref());
            }
            (Render::NullOr(text), Response::Value(Some(_))) => {
                out.error(text);
                return false;
            }
            (Render::Length, Response::Value(value)) => {
                out.integer(length(value.as_ref().map_or(0, |value| value.len() as u64)));
            }
            (Render::Range(first, last), Response::Value(value)) => {
                out.bulk(part(value.as_deref().unwrap_or_default(), first, last));
            }
            (Render::Bit(offset), Response::Value(value)) => {
                out.integer(bit(value.as_deref().unwrap_or_default(), offset).into());
            }
            (Render::RandomKey(skipped), Response::Page { pairs, .. }) => {
                out.bulk_or_null(pairs.choose(&mut rand::rng()).map(|(key, _)| &key[skipped..]));
            }
            (render, Response::Ttl(ttl)) => out.integer(render.ttl(*ttl, wall)),
            (_, Response::Value(value)) => out.bulk_or_null(value.as_deref()),
            (_, Response::Values(values)) => {
                out.array(values.len());
                values.iter().for_each(|value| {
                    out.bulk_or_null(value.as_deref().filter(|it| is_string(it)))
                });
            }
            (_, Response::Count(count)) => out.integer(length(*count)),
            (_, Response::Integer(number)) => out.integer(*number),
            (_, Response::Changed(yes)) => out.integer(i64::from(*yes)),
            (_, Response::Page { pairs, .. }) => {
                out.array(pairs.len());
                pairs.iter().for_each(|(key, _)| out.bulk(key));
            }
            (
                _,
                Response::Done
                | Response::Stored { .. }
                | Response::Txn(_)
                | Response::Ring(_)
                | Response::Held { .. }
                | Response::Admin(_)
                | Response::Scheduler(_),
            ) => out.ok(),
        }
        true
    }

    /// Returns a time to live as in redis: -2 for an absent key, -1 for a key without expiry.
    fn ttl(self, ttl: Ttl, wall: Time) -> i64 {
        let (time, left_ms) = match ttl {
            Ttl::Absent => return -2,
            Ttl::Forever => return -1,
            Ttl::Until { time, left_ms } => (time, left_ms),
        };
        // The time of the keys is that of the wall clock, unless this clock has jumped.
        let by_wall = wall.after_ms(left_ms);
        let end = if time.0.abs_diff(by_wall.0) < JUMP_MS { time } else { by_wall };
        length(match self {
            Render::TtlSeconds => (left_ms + 500) / 1000,
            Render::EndSeconds => (end.0 + 500) / 1000,
            Render::EndMillis => end.0,
            _ => left_ms,
        })
    }
}

fn bit(value: &[u8], offset: u64) -> u8 {
    let byte = usize::try_from(offset / 8).ok().and_then(|at| value.get(at));
    byte.map_or(0, |byte| byte >> (7 - offset % 8) & 1)
}

fn is_string(value: &[u8]) -> bool {
    Header::decode(value).is_none()
}

/// Returns the bytes from `first` to `last` inclusive, with the offsets of redis.
fn part(value: &[u8], first: i64, last: i64) -> &[u8] {
    let len = length(value.len() as u64);
    let place = |at: i64| if at < 0 { at.saturating_add(len).max(0) } else { at };
    let is_backward = first < 0 && last < 0 && first > last;
    let (first, last) = (place(first), place(last).min(len - 1));
    if is_backward || first > last {
        return &[];
    }
    &value[first as usize..=last as usize]
}

/// Converts a count to an integer of the protocol.
fn length(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

/// Appends the failure of a command, which changed nothing.
pub(in crate::doors) fn write_failure(failure: &Failure, out: &mut Writer<'_>) {
    match failure {
        Failure::ValueTooLong { limit: VALUE_BYTES_MAX, .. } => {
            out.error("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
        }
        // In a cluster.
        Failure::ValueTooLong { .. } => {
            out.error(&format!("ERR string exceeds maximum allowed size: {failure}"));
        }
        // The word of redis is the whole difference.
        Failure::WrongType => out.error(&format!("WRONGTYPE {failure}")),
        Failure::OutOfMemory => out.error(&format!("OOM {failure}")),
        // The error of redis for keys in several slots.
        Failure::SeveralRegions => out.error(&format!("CROSSSLOT {failure}")),
        failure => out.error(&format!("ERR {failure}")),
    }
}

/// Appends the error of a request. Its first word tells whether anything may have been executed:
/// `UNDETERMINED`, and no other, says so.
pub(in crate::doors) fn write_error(error: &RequestError, out: &mut Writer<'_>) {
    let word = match error {
        error if error.effect() == Effect::Unknown => "UNDETERMINED",
        RequestError::Busy(_) => "BUSY",
        // The error of redis when it cannot write to its disk.
        RequestError::DiskFull { .. }
        | RequestError::Engine(EngineFailure { kind: EngineFailureKind::DiskFull, .. }) => {
            "MISCONF"
        }
        // The error of redis for a slot without a master.
        RequestError::NoLeader | RequestError::NotLeader { .. } | RequestError::Region(_) => {
            "CLUSTERDOWN"
        }
        RequestError::Stopped
        | RequestError::Refused(_)
        | RequestError::Undetermined(_)
        | RequestError::Partial(_)
        | RequestError::Engine(_) => "ERR",
    };
    out.error(&format!("{word} {error}"));
}
