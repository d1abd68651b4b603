//! The result of a command on collections, and its encodings as a [`Response`]: [`Called`].

use bytes::Bytes;
use proto::outcome::Response;
use types::events::{self, Event};
use types::layout::Key;
use types::{Call, Changes, Executed, Waiting};

/// The result of a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Called {
    /// The reply in RESP.
    pub reply: Bytes,
    /// Present if it is a blocking command that found nothing.
    pub waiting: Option<Waiting>,
    /// The call's keyspace events, if it requested them.
    pub events: Vec<Event>,
    /// For each key of the call, 1 if it has changed.
    changed: Bytes,
}

impl Called {
    /// Decodes the response to a call; `None` if that has failed.
    #[must_use]
    pub fn of(response: &Response) -> Option<Called> {
        if let Response::Stored { stored, previous: Some(reply) } = response {
            let changed = Bytes::from_static(if *stored { &[1] } else { &[] });
            return Some(Called {
                reply: reply.clone(),
                waiting: None,
                events: Vec::new(),
                changed,
            });
        }
        let Response::Values(parts) = response else { return None };
        let [Some(reply), waiting, Some(changed), rest @ ..] = &parts[..] else { return None };
        Some(Called {
            reply: reply.clone(),
            waiting: waiting.clone().and_then(Waiting::decode),
            events: rest.first().cloned().flatten().and_then(events::decode).unwrap_or_default(),
            changed: changed.clone(),
        })
    }

    /// Returns only the reply from the response to a call or a script.
    #[must_use]
    pub fn reply_of(response: &Response) -> Option<&Bytes> {
        match response {
            Response::Stored { previous, .. } => previous.as_ref(),
            Response::Values(parts) => parts.first()?.as_ref(),
            _ => None,
        }
    }

    /// Returns the keys that the call has changed.
    pub fn changed<'a>(&'a self, call: &'a Call) -> impl Iterator<Item = &'a Key> {
        call.keys().iter().zip(&self.changed).filter(|(_, flag)| **flag == 1).map(|(key, _)| key)
    }
}

/// Returns the response to a call, and its changes.
pub(in crate::raw) fn respond(call: &Call, executed: Executed) -> (Response, Changes) {
    let Executed { reply, changes, waiting, events, .. } = executed;
    let changed = match call.keys() {
        _ if changes.is_empty() => Bytes::new(),
        [_] => Bytes::from_static(&[1]),
        keys => keys.iter().map(|key| u8::from(changes.keys().any(|it| it == key))).collect(),
    };
    let mut parts = vec![Some(reply), waiting.map(|it| it.encode()), Some(changed)];
    parts.extend((!events.is_empty()).then(|| Some(events::encode(&events))));
    (Response::Values(parts), changes)
}

/// Returns the response to a call of a series, which needs no allocation. It never travels between stores.
pub(super) fn respond_in_series((reply, is_changed): (Bytes, bool)) -> Response {
    Response::Stored { stored: is_changed, previous: Some(reply) }
}
