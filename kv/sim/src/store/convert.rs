//! From the requests of clients to those of a node, and back.

use std::error::Error;

use base64::prelude::*;
use bytes::Bytes;
use engine::{Cf, Direction};
use node::{Chunk, Condition, Expiry, Outcome, Read, RequestError, Response, Scan, Time, Write};
use proto::outcome::{Effect, each};
use proto::peer::RegionError;
use proto::store::encode_responses;
use proto::{ErrorCode, Request};

use crate::ask::{Ask, Command, Reply, Told};
use crate::history::{Answer, Op};

const CF: Cf = Cf::Default;

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn all(texts: &[String]) -> Vec<Bytes> {
    texts.iter().map(|text| bytes(text)).collect()
}

fn text(value: &Bytes) -> String {
    String::from_utf8_lossy(value).into_owned()
}

/// Converts a client request to a node operation.
pub(super) fn op(ask: &Ask) -> node::Op {
    match ask {
        Ask::Commands { commands, is_atomic } => {
            let commands = commands.iter().map(command).collect();
            Chunk { commands, is_atomic: *is_atomic }.into()
        }
        Ask::Scan(scan) => node::Op::Scan(Scan {
            cf: CF,
            start: bytes(&scan.start),
            end: scan.end.as_deref().map(bytes),
            direction: match scan.is_backward {
                true => Direction::Backward,
                false => Direction::Forward,
            },
            keys_only: scan.keys_only,
            pairs_max: scan.limit,
            bytes_max: usize::MAX,
        }),
        Ask::Count => node::Op::Count(CF),
        Ask::Request(request) => match &**request {
            Request::TxnRead(read) => Chunk::from(vec![read.clone().into()]).into(),
            Request::TxnWrite(write) => Chunk::from(vec![write.clone().into()]).into(),
            other => unreachable!("no transaction asks for {other:?}"),
        },
    }
}

fn command(command: &Command) -> node::Command {
    match command {
        Command::One(op) => of_op(op),
        Command::DeleteMany { keys } => Write::Delete { cf: CF, keys: all(keys) }.into(),
        Command::ExistsMany { keys } => Read::Exists { cf: CF, keys: all(keys) }.into(),
        Command::DeleteRange { start, end } => {
            Write::DeleteRange { cf: CF, start: bytes(start), end: end.as_deref().map(bytes) }
                .into()
        }
    }
}

fn of_op(op: &Op) -> node::Command {
    let (cf, expiry) = (CF, Expiry::Never);
    match op {
        Op::Get { key } => Read::Get { cf, key: bytes(key) }.into(),
        Op::GetMany { keys } => Read::GetMany { cf, keys: all(keys) }.into(),
        Op::Exists { key } => Read::Exists { cf, keys: vec![bytes(key)] }.into(),
        Op::Put { key, value } => {
            Write::Put { cf, key: bytes(key), value: bytes(value), expiry }.into()
        }
        Op::PutUntil { key, value, until } => {
            let expiry = Expiry::At(Time(*until));
            Write::Put { cf, key: bytes(key), value: bytes(value), expiry }.into()
        }
        Op::PutMany { pairs } => {
            let pairs = pairs.iter().map(|(key, value)| (bytes(key), bytes(value))).collect();
            Write::PutMany { cf, pairs, expiry }.into()
        }
        Op::Append { key, value } => {
            Write::Append { cf, key: bytes(key), tail: bytes(value) }.into()
        }
        Op::Delete { key } => Write::Delete { cf, keys: vec![bytes(key)] }.into(),
        Op::Cas { key, expected, value } => {
            let condition = match expected {
                None => Condition::Absent,
                Some(expected) => Condition::Equals(bytes(expected)),
            };
            let (key, value) = (bytes(key), bytes(value));
            Write::PutIf { cf, key, value, expiry, condition }.into()
        }
        Op::Chunk { .. } => unreachable!("a chunk of the history is a request of several commands"),
    }
}

/// Converts the outcome of a request to a client reply.
pub(super) fn reply(ask: &Ask, outcome: Outcome) -> Reply {
    match (ask, outcome) {
        (_, Err(error)) if !matches!(error, RequestError::Partial(_)) => refusal(&error),
        // The chunk came as a program, and its client wants the responses as they are.
        (Ask::Commands { commands, .. }, outcome) if commands.is_empty() => match outcome {
            Ok(responses) => {
                let encoded = BASE64_STANDARD.encode(encode_responses(&responses));
                Reply::Each(vec![Told::Answer(Answer::Value(Some(encoded)))])
            }
            Err(error) => refusal(&error),
        },
        (Ask::Commands { commands, .. }, outcome) => {
            Reply::Each(each(outcome, commands.len()).into_iter().map(told).collect())
        }
        (Ask::Scan(_), Ok(mut responses)) => match (responses.pop(), responses.is_empty()) {
            (Some(Response::Page { pairs, has_more }), true) => {
                let pairs = pairs.iter().map(|(key, value)| (text(key), text(value))).collect();
                Reply::Page { pairs, has_more }
            }
            other => wrong(&other),
        },
        (Ask::Count, Ok(responses)) => match responses[..] {
            [Response::Count(count)] => Reply::Count(count),
            _ => wrong(&responses),
        },
        (Ask::Request(_), Ok(mut responses)) => match (responses.pop(), responses.is_empty()) {
            (Some(Response::Txn(response)), true) => {
                Reply::Response(Box::new(Ok(proto::Response::Txn(*response))))
            }
            other => wrong(&other),
        },
        (_, Err(error)) => wrong(&error),
    }
}

fn wrong(what: &dyn std::fmt::Debug) -> Reply {
    Reply::Each(vec![Told::Unknown { why: format!("a response of another kind: {what:?}") }; 99])
}

fn told(result: Result<Response, RequestError>) -> Told {
    let value = |value: Option<Bytes>| value.as_ref().map(text);
    Told::Answer(match result {
        Ok(Response::Done) => Answer::Done,
        Ok(Response::Value(it)) => Answer::Value(value(it)),
        Ok(Response::Values(values)) => Answer::Values(values.into_iter().map(value).collect()),
        Ok(Response::Count(count)) => Answer::Count(count),
        Ok(Response::Stored { stored, .. }) => Answer::Stored(stored),
        Ok(Response::Failed(failure)) => return Told::Refused { why: failure.to_string() },
        Ok(other) => {
            return Told::Unknown { why: format!("a response of another kind: {other:?}") };
        }
        Err(error) => {
            let why = error.to_string();
            return match error.effect() {
                Effect::None => Told::Refused { why },
                Effect::Unknown => Told::Unknown { why },
            };
        }
    })
}

/// Converts an error to a refusal or an unknown outcome.
fn refusal(error: &RequestError) -> Reply {
    let why = error.to_string();
    let leader = match error {
        RequestError::NotLeader { address } => {
            address.strip_prefix("store-").and_then(|store| store.parse().ok())
        }
        RequestError::Region(RegionError::NotLeader { leader, .. }) => {
            leader.as_ref().map(|hint| hint.peer.store.0)
        }
        _ => None,
    };
    match error.effect() {
        Effect::None => Reply::Refused { why, leader },
        Effect::Unknown => Reply::Unknown { why },
    }
}

/// Converts an answer of the scheduler to a reply.
pub(super) fn scheduled(answer: Result<proto::scheduler::Response, scheduler::Error>) -> Reply {
    match answer {
        Ok(response) => Reply::Response(Box::new(Ok(proto::Response::Scheduler(response)))),
        Err(error @ (scheduler::Error::NotLeading | scheduler::Error::NotYet { .. })) => {
            Reply::Refused { why: error.to_string(), leader: None }
        }
        Err(error) => {
            let error = proto::Error::reject(ErrorCode::InvalidRequest, error.to_string());
            Reply::Response(Box::new(Err(error)))
        }
    }
}

/// Formats an error with its chain of sources.
pub(super) fn explain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        text.push_str(": ");
        text.push_str(&error.to_string());
        source = error.source();
    }
    text
}
