//! The commands that a script calls.

use std::collections::btree_map::Entry;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use node::Read;
use proto::doors::Question;
use proto::resp::{Command, Limits, ReplyDecoder, Value, Writer};

use super::Rights;
use crate::acl::{Denial, Scope};
use crate::doors::resp::attempt::{Attempt, Halt};
use crate::doors::resp::problem::{OUT_OF_MEMORY, Problem};
use crate::doors::resp::render::Render;
use crate::doors::resp::session::Session;
use crate::doors::resp::spec::{CF, Spec, Step};
use crate::doors::resp::{database, monitor, permissions, publish, random_key, swap, table};
use crate::doors::statistics::last_error_code;

const FORBIDDEN: &str = "ERR This Redis command is not allowed from script";

/// Finds a command. The error tells whether it is known, and only its number of words is wrong.
fn find(words: &[Bytes]) -> Result<(&'static Spec, Command), bool> {
    let command = Command::from_words(words).ok_or(false)?;
    match table::find(&command) {
        Ok(spec) => Ok((spec, command)),
        Err(problem) => Err(matches!(problem, Problem::Owned(_))),
    }
}

/// Checks that a script may call a command now.
fn admit(
    session: &Session<'_>,
    spec: &Spec,
    command: &Command,
    rights: Rights,
) -> Result<(), Problem> {
    check_rules(session, spec, command, rights.is_read_only).map_err(Problem::Text)?;
    let mut options = command
        .iter()
        .skip(if spec.name == "xread" { 1 } else { 4 })
        .take_while(|word| !word.eq_ignore_ascii_case(b"streams"));
    if matches!(spec.name, "xread" | "xreadgroup")
        && options.any(|it| it.eq_ignore_ascii_case(b"block"))
    {
        let name = command.name().escape_ascii();
        return Err(Problem::of(format_args!(
            "{name} command is not allowed with BLOCK option from scripts"
        )));
    }
    if spec.flags.contains(&"denyoom") && !rights.allows_oom && session.context.is_out_of_memory() {
        return Err(Problem::Text(OUT_OF_MEMORY));
    }
    Ok(())
}

fn check_rules(
    session: &Session<'_>,
    spec: &Spec,
    command: &Command,
    is_read_only: bool,
) -> Result<(), &'static str> {
    if spec.flags.contains(&"noscript") {
        return Err(FORBIDDEN);
    }
    permissions::check(session, spec, command, Scope::Script).map_err(|denial| match denial {
        Denial::Key(_) => "ERR The user executing the script can't access at least one of the keys mentioned in the command arguments",
        Denial::Channel(_) => "ERR The user executing the script can't publish to the channel mentioned in the command",
        _ => "ERR The user executing the script can't run this command or subcommand",
    })?;
    if is_read_only && (spec.flags.contains(&"write") || spec.name.ends_with("publish")) {
        return Err("ERR Write commands are not allowed from read-only scripts.");
    }
    Ok(())
}

/// `redis.acl_check_cmd`
pub(super) fn may_call(session: &Session<'_>, words: &[Bytes]) -> Result<bool, String> {
    let (spec, command) =
        find(words).map_err(|_| "ERR Invalid command passed to redis.acl_check_cmd()")?;
    Ok(permissions::allows(session, spec, &command))
}

/// `redis.call`
pub(super) async fn call(
    session: &mut Session<'_>,
    attempt: &mut Attempt,
    words: &[Bytes],
    rights: Rights,
) -> Result<Value, Halt> {
    let (begun, mut output, context) = (Instant::now(), BytesMut::new(), session.context);
    match find(words) {
        Err(true) => output
            .extend_from_slice(b"-ERR Wrong number of args calling Redis command from script\r\n"),
        Err(false) => {
            output.extend_from_slice(b"-ERR Unknown Redis command called from script\r\n")
        }
        Ok((spec, command)) => {
            match admit(session, spec, &command, rights) {
                Ok(()) => {
                    monitor::show(session, &"lua", spec, &command);
                    execute(session, attempt, spec, &command, &mut output).await?;
                }
                Err(problem) => {
                    problem.write(&mut Writer::new(&mut output, session.version));
                    *context.statistics.lock().rejected.entry(spec.index).or_default() += 1;
                }
            }
            context.metrics.resp.count(spec.index, !output.starts_with(b"-"), begun.elapsed());
        }
    }
    session.script_error = output.starts_with(b"-").then(|| last_error_code(&output).to_owned());
    if session.script_error.is_some() {
        session.count_error(&output);
    }
    let value = ReplyDecoder::new(Limits::default()).decode(&mut output).ok().flatten();
    Ok(value.unwrap_or(Value::Error("ERR the reply is too large for a script".into())))
}

/// Executes an admitted command on the draft, and appends its answer.
async fn execute(
    session: &mut Session<'_>,
    attempt: &mut Attempt,
    spec: &Spec,
    command: &Command,
    output: &mut BytesMut,
) -> Result<(), Halt> {
    let version = session.version;
    let step = database::step(session, spec, command, &mut Writer::new(output, version));
    let (commands, render) = match step {
        Ok(Step::Node(command, render)) => (vec![command], render),
        Ok(Step::Call(call)) => (vec![(*call).into()], Render::Called),
        Ok(Step::Flush(commands)) => (commands, Render::Ok),
        Ok(Step::Size) => (vec![Read::Size { cf: CF }.into()], Render::Plain),
        Ok(Step::RandomKey) => {
            let (read, render) = random_key::in_one_request(session).await;
            (vec![read], render)
        }
        other => return answer(session, attempt, other, command, output).await,
    };
    for command in commands {
        let response = attempt.execute(session, &command).await?;
        session.answer(render, &response, output);
    }
    Ok(())
}

/// Appends the answer of a step that is not one command on keys.
async fn answer(
    session: &mut Session<'_>,
    attempt: &mut Attempt,
    step: Result<Step, Problem>,
    command: &Command,
    output: &mut BytesMut,
) -> Result<(), Halt> {
    let written = match step {
        Ok(Step::Replied) => Ok(()),
        Ok(Step::Scan(mut scan)) => {
            let read = scan.begin(session).await;
            let response = attempt.execute(session, &read).await?;
            scan.write(&response, session, output).await;
            Ok(())
        }
        Ok(Step::Swap(databases)) => {
            let response = swap::run(session, attempt, databases).await?;
            session.answer(Render::Ok, &response, output);
            Ok(())
        }
        Ok(Step::Ask) => match publish::publication(session, command) {
            Ok(Some(Question::Publish(topic, channel, message))) => {
                attempt.publications.push(Question::Publish(topic, channel.clone(), message));
                let receivers = match attempt.receivers.entry((topic, channel.clone())) {
                    Entry::Occupied(known) => *known.get(),
                    Entry::Vacant(place) => *place.insert(
                        session.context.hub.count(Question::Publish(topic, channel, None)).await,
                    ),
                };
                Writer::new(output, session.version).integer(receivers.cast_signed());
                Ok(())
            }
            Ok(_) => publish::run(session, command, output).await,
            Err(problem) => Err(problem),
        },
        Ok(_) => Err(Problem::Text(FORBIDDEN)),
        Err(problem) => Err(problem),
    };
    written.unwrap_or_else(|problem| problem.write(&mut Writer::new(output, session.version)));
    Ok(())
}
