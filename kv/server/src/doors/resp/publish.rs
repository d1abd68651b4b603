//! `PUBLISH` and `PUBSUB`, which ask the other stores.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use proto::doors::{Question, Topic};
use proto::resp::{Command, Writer};

use super::args::{bytes, is, rest};
use super::problem::{Problem, subcommand_syntax};
use super::session::Session;
use super::subcommands::help;

/// Returns the question that delivers a message, if the command is `PUBLISH` or `SPUBLISH`.
pub(super) fn publication(
    session: &Session<'_>,
    command: &Command,
) -> Result<Option<Question>, Problem> {
    if is(command, 0, "pubsub") {
        return Ok(None);
    }
    let len = command[1].len() + command[2].len();
    if let Some(limit) = session.context.hub.relay.bytes_max().filter(|limit| len > *limit) {
        return Err(Problem::of(format_args!(
            "the message has {len} bytes, at most {limit} are allowed"
        )));
    }
    let topic = if is(command, 0, "spublish") { Topic::Shard } else { Topic::Channel };
    Ok(Some(Question::Publish(topic, bytes(command, 1), Some(bytes(command, 2)))))
}

/// Executes one of the commands, and appends its answer.
pub(super) async fn run(
    session: &Session<'_>,
    command: &Command,
    output: &mut BytesMut,
) -> Result<(), Problem> {
    if let Some(question) = publication(session, command)? {
        let receivers = session.context.hub.count(question).await;
        Writer::new(output, session.version).integer(receivers.cast_signed());
        return Ok(());
    }
    let subcommand = command[1].to_ascii_lowercase();
    let topic = if subcommand.starts_with(b"shard") { Topic::Shard } else { Topic::Channel };
    let question = match (subcommand.strip_prefix(b"shard").unwrap_or(&subcommand), command.len()) {
        (b"channels", 2 | 3) => {
            Question::Subscriptions(topic, command.bytes(2).unwrap_or("*".into()))
        }
        (b"channels", _) => return Err(subcommand_syntax(command)),
        (b"numpat", _) => Question::Subscriptions(Topic::Pattern, "*".into()),
        (b"numsub", _) => Question::Subscribers(topic, rest(command, 2)),
        _ => {
            help("pubsub", &mut Writer::new(output, session.version));
            return Ok(());
        }
    };
    let mut counts: BTreeMap<Bytes, u64> = BTreeMap::new();
    for (name, count) in session.context.hub.ask(question.clone()).await {
        *counts.entry(name).or_default() += count;
    }
    let mut out = Writer::new(output, session.version);
    match question {
        Question::Subscriptions(Topic::Pattern, _) => out.integer(counts.len() as i64),
        Question::Subscribers(_, names) => {
            out.array(2 * names.len());
            for name in names {
                out.bulk(&name);
                out.integer(counts.get(&name).map_or(0, |count| count.cast_signed()));
            }
        }
        _ => {
            out.array(counts.len());
            counts.keys().for_each(|name| out.bulk(name));
        }
    }
    Ok(())
}
