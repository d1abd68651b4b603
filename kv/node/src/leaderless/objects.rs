//! Conversion of the requests for objects, and of their replies.

use dynamo::{Kind, Level, Object, Op, Quorum, Reply, Seen, Update};
use proto::ring::{self, Content, Request, Response};

/// Translates a request for an object; one about the cluster comes back.
pub(super) fn translate(request: Request) -> Result<dynamo::Request, Box<Request>> {
    let (key, op, level) = match request {
        Request::Get { key, level } => (key, Op::Get, level),
        Request::Update { key, update, seen, level } => {
            (key, Op::Update { update: update_of(update), seen: seen_of(seen) }, level)
        }
        other => return Err(Box::new(other)),
    };
    let quorum = match level {
        ring::Level::One => Quorum::any(Level::ONE),
        ring::Level::Quorum => Quorum::any(Level::Quorum),
        // Another store that keeps an object for a replica does not count here.
        ring::Level::All => Quorum::strict(Level::All),
    };
    Ok(dynamo::Request { key, op, quorum })
}

fn update_of(update: ring::Update) -> Update {
    match update {
        ring::Update::Put(value) => Update::Put(value),
        ring::Update::Delete => Update::Delete,
        ring::Update::Increment { field, by } => Update::Increment { field, by },
        ring::Update::AddMembers(members) => Update::AddMembers(members),
        ring::Update::RemoveMembers(members) => Update::RemoveMembers(members),
        ring::Update::SetFields(fields) => Update::SetFields(fields),
        ring::Update::RemoveFields(names) => Update::RemoveFields(names),
    }
}

fn seen_of(seen: ring::Seen) -> Seen {
    match seen {
        ring::Seen::Nothing => Seen::Nothing,
        ring::Seen::Context(context) => Seen::Context(context),
        ring::Seen::Latest => Seen::Latest,
    }
}

/// Converts the reply to a request for an object.
pub(super) fn response(Reply { object, changed }: &Reply) -> Response {
    let content = content_of(object);
    Response::Object(ring::Object { content, context: object.context(), changed: *changed as u64 })
}

fn content_of(object: &Object) -> Content {
    match object.kind() {
        None | Some(Kind::Value) => Content::Values(object.siblings()),
        Some(Kind::Set) => Content::Set(object.members().into_iter().collect()),
        Some(Kind::Hash) => Content::Hash(object.fields().into_iter().collect()),
    }
}
