//! Commands of the raw API on convergent objects.
//!
//! Clients of this API have no contexts. So a write first reads all siblings and replaces them, and a read returns the
//! last written sibling, or an error. The others remain until the next write: the object API returns them all.

use bytes::Bytes;
use dynamo::{Kind, Level, Object, Quorum, Seen, Update};
use engine::Cf;
use proto::outcome::{Failure, Outcome, RequestError, Response, Ttl};

use super::objects;
use crate::raw::command::{Chunk, Command, Expiry, Read, Write};

/// Requests for the commands of a client.
pub(super) struct Translation {
    /// Forms of the responses, with the number of requests that each one needs.
    pub(super) forms: Vec<(Form, usize)>,
    pub(super) requests: Vec<dynamo::Request>,
}

impl Translation {
    /// A request for an object, whose response is the object itself.
    pub(super) fn of_object(request: dynamo::Request) -> Translation {
        Translation { forms: vec![(Form::Object, 1)], requests: vec![request] }
    }
}

/// Form of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Done,
    Value,
    Values,
    /// Number of keys that exist.
    Existing,
    /// Number of keys that were removed.
    Removed,
    /// The sum of a counter.
    Integer,
    /// Keys never expire.
    Ttl,
    /// The object itself.
    Object,
}

/// Response to a client without contexts that reads concurrent values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Siblings {
    /// The value that was written last.
    #[default]
    Latest,
    /// An error that names the way to all of them.
    Refused,
}

/// Returns the error for what a leaderless cluster does not have.
pub(super) fn refused(what: &str) -> RequestError {
    RequestError::Refused(format!("{what} in a leaderless cluster"))
}

/// Translates commands to requests for single keys.
pub(super) fn translate(chunk: &Chunk) -> Result<Translation, RequestError> {
    if chunk.is_atomic && chunk.commands.len() > 1 {
        return Err(refused("there are no transactions"));
    }
    let mut translation = Translation { forms: Vec::new(), requests: Vec::new() };
    for command in &chunk.commands {
        let (form, requests) = translate_one(command)?;
        translation.forms.push((form, requests.len()));
        translation.requests.extend(requests);
    }
    Ok(translation)
}

fn translate_one(command: &Command) -> Result<(Form, Vec<dynamo::Request>), RequestError> {
    let get = |key: &Bytes| request(key, dynamo::Op::Get);
    let update =
        |key: &Bytes, update| request(key, dynamo::Op::Update { update, seen: Seen::Latest });
    let (cf, form, requests) = match command {
        Command::Read(Read::Get { cf, key }) => (cf, Form::Value, vec![get(key)]),
        Command::Read(Read::GetMany { cf, keys }) => {
            (cf, Form::Values, keys.iter().map(get).collect())
        }
        Command::Read(Read::Exists { cf, keys }) => {
            (cf, Form::Existing, keys.iter().map(get).collect())
        }
        Command::Read(Read::Ttl { cf, key }) => (cf, Form::Ttl, vec![get(key)]),
        Command::Write(Write::Put { cf, key, value, expiry }) => {
            if !matches!(expiry, Expiry::Never | Expiry::Keep) {
                return Err(refused("keys do not expire"));
            }
            (cf, Form::Done, vec![update(key, Update::Put(value.clone()))])
        }
        Command::Write(Write::Delete { cf, keys }) => {
            let requests = keys.iter().map(|key| update(key, Update::Delete)).collect();
            (cf, Form::Removed, requests)
        }
        Command::Write(Write::Add { cf, key, delta }) => {
            let add = Update::Increment { field: None, by: *delta };
            (cf, Form::Integer, vec![update(key, add)])
        }
        _ => return Err(refused("this command or option does not exist")),
    };
    match cf {
        Cf::Default => Ok((form, requests)),
        _ => Err(refused("there is only the column family `default`")),
    }
}

fn request(key: &Bytes, op: dynamo::Op) -> dynamo::Request {
    dynamo::Request { key: key.clone(), op, quorum: Quorum::any(Level::Quorum) }
}

/// Joins the results of a client's requests to the responses of its commands.
pub(super) fn outcome(
    siblings: Siblings,
    forms: Vec<(Form, usize)>,
    mut results: impl Iterator<Item = dynamo::Result<dynamo::Reply>>,
) -> Outcome {
    let respond = |(form, count): (Form, usize)| {
        // All are taken, so that those of the next command follow.
        let results: Vec<_> = results.by_ref().take(count).collect();
        match results.into_iter().collect::<dynamo::Result<Vec<_>>>() {
            Ok(replies) if siblings == Siblings::Refused && form.reads_siblings(&replies) => {
                let reason =
                    "clients wrote the key at the same time: `tinykv ring get` shows all values";
                Err(RequestError::Refused(reason.to_owned()))
            }
            Ok(replies) => Ok(form.response(replies)),
            Err(error) => failure(error).map(Response::Failed),
        }
    };
    let mut each: Vec<Result<Response, RequestError>> = forms.into_iter().map(respond).collect();
    match each.as_slice() {
        [Err(_)] => each.remove(0).map(|response| vec![response]),
        _ if each.iter().all(Result::is_ok) => each.into_iter().collect(),
        _ => Err(RequestError::Partial(each)),
    }
}

/// Sorts an error by what the client can do: a failure is the fault of the command itself.
fn failure(error: dynamo::Error) -> Result<Failure, RequestError> {
    use dynamo::Error;
    let text = error.to_string();
    match error {
        Error::WrongType => Ok(Failure::WrongType),
        Error::NotANumber => Ok(Failure::NotInteger),
        Error::Unavailable { .. } | Error::TimedOut | Error::Busy | Error::NoRing => {
            Err(RequestError::Busy(text))
        }
        Error::Unknown => {
            Err(RequestError::Undetermined("too few replicas confirmed it".to_owned()))
        }
        Error::Context | Error::TooLarge { .. } | Error::TooManySiblings { .. } => {
            Err(RequestError::Refused(text))
        }
    }
}

impl Form {
    /// Whether a response would leave out concurrent values.
    fn reads_siblings(self, replies: &[dynamo::Reply]) -> bool {
        matches!(self, Form::Value | Form::Values)
            && replies.iter().any(|reply| reply.object.siblings().len() > 1)
    }

    fn response(self, mut replies: Vec<dynamo::Reply>) -> Response {
        let value = |object: &Object| object.value(None);
        let count = |is_counted: fn(&dynamo::Reply) -> bool| {
            Response::Count(replies.iter().filter(|reply| is_counted(reply)).count() as u64)
        };
        match self {
            Form::Done => Response::Done,
            Form::Values => Response::Values(replies.iter().map(|it| value(&it.object)).collect()),
            Form::Existing => count(|reply| !reply.object.is_tombstone()),
            Form::Removed => count(|reply| reply.changed > 0),
            Form::Value | Form::Integer | Form::Ttl | Form::Object => {
                let reply = replies.pop().expect("these forms have one request");
                self.response_of_one(reply)
            }
        }
    }

    fn response_of_one(self, reply: dynamo::Reply) -> Response {
        let object = &reply.object;
        match self {
            Form::Object => Response::Ring(Box::new(objects::response(&reply))),
            Form::Ttl if object.is_tombstone() => Response::Ttl(Ttl::Absent),
            Form::Ttl => Response::Ttl(Ttl::Forever),
            _ if matches!(object.kind(), Some(Kind::Set | Kind::Hash)) => {
                Response::Failed(Failure::WrongType)
            }
            Form::Integer => Response::Integer(object.sum(None)),
            _ => Response::Value(object.value(None)),
        }
    }
}
