//! Subscriptions, and the publications that a connection gets.

use bytes::{Bytes, BytesMut};
use proto::doors::Topic;
use proto::resp::{Command, Writer};

use super::args::rest;
use super::session::Session;
use super::spec::{Answer, Step};
use crate::acl::{Demand, KeyAccess, Target};
use crate::doors::hub::{Publication, Subscriber};

/// Returns the topic of a command, by its name.
fn topic_of(name: &[u8]) -> Topic {
    match name {
        [b'p', ..] => Topic::Pattern,
        b"ssubscribe" | b"sunsubscribe" => Topic::Shard,
        _ => Topic::Channel,
    }
}

fn confirm(subscriber: &Subscriber, command: &[u8], name: Option<&[u8]>, out: &mut Writer<'_>) {
    let len = |topic| subscriber.names(topic).len();
    let count = if topic_of(command) == Topic::Shard {
        len(Topic::Shard)
    } else {
        len(Topic::Channel) + len(Topic::Pattern)
    };
    out.push(3);
    out.bulk(command);
    out.bulk_or_null(name);
    out.integer(count as i64);
}

fn subscriber_of(session: &mut Session<'_>) -> Subscriber {
    session
        .subscriber
        .take()
        .unwrap_or_else(|| Subscriber::new(&session.context.hub.channels, &session.connection))
}

/// `SUBSCRIBE`, `PSUBSCRIBE` and `SSUBSCRIBE`
pub(super) fn subscribe(
    session: &mut Session<'_>,
    command: &Command,
    out: &mut Writer<'_>,
) -> Answer {
    let (mut subscriber, word) = (subscriber_of(session), command.name().to_ascii_lowercase());
    for name in command.iter().skip(1) {
        subscriber.subscribe(topic_of(&word), name);
        confirm(&subscriber, &word, Some(name), out);
    }
    session.subscriber = Some(subscriber);
    Ok(Step::Replied)
}

/// `UNSUBSCRIBE`, `PUNSUBSCRIBE` and `SUNSUBSCRIBE`
pub(super) fn unsubscribe(
    session: &mut Session<'_>,
    command: &Command,
    out: &mut Writer<'_>,
) -> Answer {
    let (mut subscriber, word) = (subscriber_of(session), command.name().to_ascii_lowercase());
    let topic = topic_of(&word);
    let names: Vec<Bytes> = if command.len() > 1 {
        rest(command, 1)
    } else {
        subscriber.names(topic).iter().cloned().collect()
    };
    if names.is_empty() {
        confirm(&subscriber, &word, None, out);
    }
    for name in names {
        subscriber.unsubscribe(topic, &name);
        confirm(&subscriber, &word, Some(&name), out);
    }
    session.subscriber = Some(subscriber).filter(|it| !it.is_empty());
    Ok(Step::Replied)
}

/// Appends the publications that wait. As in Redis, a subscriber that has lost its permission is closed.
pub(super) fn deliver(session: &mut Session<'_>, output: &mut BytesMut) {
    let Some(subscriber) = &session.subscriber else { return };
    let mut out = Writer::new(output, session.version);
    for Publication { topic, name, channel, message } in subscriber.take() {
        let (command, word, target) = match topic {
            Topic::Pattern => ("psubscribe", "pmessage", Target::Channels(&name)),
            Topic::Shard => ("ssubscribe", "smessage", Target::Channel(&name)),
            _ => ("subscribe", "message", Target::Channel(&name)),
        };
        let operation = || session.context.users.operation(command, None);
        let demand = || Demand {
            operation: operation(),
            argument: None,
            targets: vec![(target, KeyAccess::METADATA)],
        };
        if !session.gate.is_unrestricted() && !session.gate.allows(&demand()) {
            session.is_over = true;
            return;
        }
        out.push(3 + usize::from(topic == Topic::Pattern));
        out.bulk(word.as_bytes());
        if topic == Topic::Pattern {
            out.bulk(&name);
        }
        out.bulk(&channel);
        out.bulk(&message);
    }
}
