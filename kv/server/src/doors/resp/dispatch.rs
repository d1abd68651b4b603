//! Dispatch of commands: looks each up in the table, and executes its next step.

use bytes::BytesMut;
use proto::resp::{Command, Writer};

use super::args::is;
use super::attempts::{self, Item};
use super::exec::Planned;
use super::pipeline::{Kind, Pipeline};
use super::problem::{OUT_OF_MEMORY, Problem};
use super::queued::Transaction;
use super::render::Render;
use super::session::{Replies, Session};
use super::spec::{Group, Spec, Step};
use super::transaction::run_watch;
use super::{
    acl, blocking, database, keyless, keys, monitor, objects, permissions, random_key, scan,
    slowlog, subscribe, table,
};
use crate::config::EventClasses;

/// Executes the pending commands of the pipeline or of the chunk, and adds the answers. At most one of them has commands.
pub(super) async fn complete(
    session: &mut Session<'_>,
    pipeline: &mut Pipeline<'_>,
    output: &mut BytesMut,
) {
    pipeline.complete(session, output).await;
    session.complete(output).await;
}

/// Executes a command of a connection, or appends it to the chunk or to the pipeline. Returns whether the caller must
/// add it to the session's `timed` commands. It is borrowed because each future that owned it would copy it.
pub(super) async fn run(
    session: &mut Session<'_>,
    pipeline: &mut Pipeline<'_>,
    command: &Command,
    output: &mut BytesMut,
) -> bool {
    let replies = session.replies;
    if replies == Replies::All {
        return run_one(session, pipeline, command, output).await;
    }
    session.complete(output).await;
    subscribe::deliver(session, output);
    // From here on the output holds only the answer that is dropped.
    if !output.is_empty() {
        session.is_over |= session.write(output).await.is_err();
    }
    // What subscribers get is no reply.
    let is_pushed = command.name().to_ascii_lowercase().ends_with(b"subscribe");
    if replies == Replies::SkipNext {
        session.replies = Replies::SkipThis;
    }
    let is_timed = run_one(session, pipeline, command, output).await;
    complete(session, pipeline, output).await;
    // `CLIENT REPLY ON` is answered itself.
    if session.replies != Replies::All && !is_pushed {
        output.clear();
    }
    if session.replies == Replies::SkipThis {
        session.replies = Replies::All;
    }
    is_timed
}

async fn run_one(
    session: &mut Session<'_>,
    pipeline: &mut Pipeline<'_>,
    command: &Command,
    output: &mut BytesMut,
) -> bool {
    let spec = match table::find(command) {
        Ok(spec) => spec,
        Err(problem) => {
            complete(session, pipeline, output).await;
            session.context.metrics.resp.unknown.inc();
            let problem = refused(session, command, problem);
            if is_web_request(command.name()) {
                session.is_over = true;
                return false;
            }
            problem.write(&mut Writer::new(output, session.version));
            session.count_error(output);
            return false;
        }
    };
    session.last = spec.name;
    if let Err(problem) = admit(session, spec, command) {
        complete(session, pipeline, output).await;
        refused(session, command, problem).write(&mut Writer::new(output, session.version));
        session.count_rejected(spec.index, output);
        return false;
    }
    let kind = Kind::of(session, spec);
    let joins_chunk = spec.joins_chunk(command);
    let joins = pipeline.pending().map_or(joins_chunk, |pending| kind == Some(pending));
    if !joins {
        complete(session, pipeline, output).await;
        slowlog::lap(session);
        if session.replies == Replies::All {
            subscribe::deliver(session, output);
        }
    }
    if let Some(handover) = session.wakes.take_handover() {
        Box::pin(handover.finish()).await;
    }
    if let Err(problem) = check_listener(session, spec) {
        problem.write(&mut Writer::new(output, session.version));
        session.count_rejected(spec.index, output);
        return false;
    }
    monitor::show(session, &session.connection.peer, spec, command);
    let classes = session.context.hub.notifier.classes();
    match kind {
        Some(Kind::Scripts) => {
            Box::pin(pipeline.add_script(session, (spec, command), output)).await
        }
        Some(Kind::Publications) => {
            Box::pin(pipeline.add_publication(session, (spec, command), output)).await
        }
        _ if acl::may_change_users(session, spec, command) => {
            pipeline.complete(session, output).await;
            Box::pin(execute_and_share(session, pipeline, spec, command, output)).await;
        }
        _ => execute(session, pipeline, spec, command, output).await,
    }
    wait_for_other_stores(session, spec, classes).await;
    if joins_chunk || pipeline.pending().is_some() {
        return true;
    }
    session.timed.push(command.clone());
    session.complete(output).await;
    slowlog::lap(session);
    false
}

/// Waits until all stores know what a command has changed about publications: the classes of events, or the subscriptions.
async fn wait_for_other_stores(session: &mut Session<'_>, spec: &Spec, classes: EventClasses) {
    let hub = &session.context.hub;
    if hub.notifier.classes() != classes
        && let Some(setting) = hub.notifier.setting()
    {
        Box::pin(hub.ask(setting)).await;
    }
    let may_subscribe = || matches!(spec.name, "subscribe" | "psubscribe" | "ssubscribe" | "exec");
    if session.subscriber.is_some() && may_subscribe() {
        Box::pin(hub.announce_subscriptions()).await;
    }
}

/// Checks that a command may run, or be queued, now.
fn admit(session: &mut Session<'_>, spec: &Spec, command: &Command) -> Result<(), Problem> {
    permissions::admit(session, spec, command)?;
    monitor::admit(session, spec)?;
    if session.transaction.is_some() && spec.flags.contains(&"no_multi") {
        return Err(Problem::Text("ERR Command not allowed inside a transaction"));
    }
    let is_harmless = || {
        matches!(spec.name, "auth" | "hello" | "shutdown" | "unwatch")
            || (runs_at_once(spec) && spec.name != "exec")
            || (matches!(spec.name, "script" | "function") && is(command, 1, "kill"))
            || (spec.name == "function" && is(command, 1, "stats"))
    };
    if let Some(text) = session.context.hub.runs.busy_reply().filter(|_| !is_harmless()) {
        return Err(Problem::Owned(text.to_owned()));
    }
    Ok(())
}

/// Executes a command that may change users, and answers once the cluster has the change.
async fn execute_and_share(
    session: &mut Session<'_>,
    pipeline: &mut Pipeline<'_>,
    spec: &Spec,
    command: &Command,
    output: &mut BytesMut,
) {
    let (context, before, answered) =
        (session.context, session.context.users.lines(), output.len());
    execute(session, pipeline, spec, command, output).await;
    let Some((sync, local)) = context.user_sync() else { return };
    let has_changed = context.users.lines() != before;
    // The answers of a transaction stand, and its changes are sent again later.
    if let Err(reason) = sync.push(local).await
        && has_changed
        && spec.name != "exec"
    {
        output.truncate(answered);
        let text = format!("ERR the change holds {reason}");
        Problem::Owned(text).write(&mut Writer::new(output, session.version));
    }
}

/// Executes an admitted command, queues it, or appends it to the chunk.
async fn execute(
    session: &mut Session<'_>,
    pipeline: &mut Pipeline<'_>,
    spec: &Spec,
    command: &Command,
    output: &mut BytesMut,
) {
    if let Some(transaction) = &mut session.transaction
        && !runs_at_once(spec)
    {
        let mut writer = Writer::new(output, session.version);
        let queued = if spec.flags.contains(&"denyoom") && session.context.is_out_of_memory() {
            transaction.refuse();
            Err(Problem::Text(OUT_OF_MEMORY))
        } else {
            transaction.queue(spec.index, command)
        };
        let Err(problem) = queued else { return writer.simple("QUEUED") };
        problem.write(&mut writer);
        return session.count_rejected(spec.index, output);
    }
    let (mut writer, batches) = (Writer::new(output, session.version), pipeline.batches);
    let is_ok = match database::step(session, spec, command, &mut writer) {
        Ok(Step::Replied) => true,
        Ok(step @ (Step::Describe | Step::Ask)) => {
            Box::pin(keyless::run(session, step, command, output)).await
        }
        Ok(Step::Call(call)) => {
            Box::pin(session.complete_and_hand_over(output)).await;
            if Kind::of(session, spec) == Some(Kind::Transactions) {
                let alone = (spec.index, vec![(*call).into()], None);
                return Box::pin(pipeline.transactions.add(session, batches, alone, output)).await;
            }
            Box::pin(blocking::run(session, batches, *call, output)).await
        }
        Ok(Step::Script) => Box::pin(run_unbatched(session, command, output)).await,
        Ok(Step::Swap(databases)) => {
            let outcome =
                Box::pin(attempts::run(session, Vec::new(), &[Item::Swap(databases)])).await;
            session.answer_all(Render::Ok, &outcome, output)
        }
        Ok(Step::Flush(commands)) => keys::run_flush(session, commands, output).await,
        Ok(Step::Node(command, render)) => match session.read_now(&command, render, output) {
            Some(is_ok) => is_ok,
            None => {
                session.join(spec.index, command, render, output).await;
                return;
            }
        },
        Ok(Step::Object(request, render)) => {
            session.complete(output).await;
            objects::run(session, request, render, output).await
        }
        Ok(Step::Transaction(it)) => {
            return Box::pin(run_transaction(session, pipeline, (spec, it), output)).await;
        }
        Ok(Step::Watch(keys)) => run_watch(session, keys, output).await,
        Ok(Step::RandomKey) => random_key::run(session, output).await,
        Ok(Step::Size) => keys::run_size(session, output).await,
        Ok(Step::Scan(scan)) => scan::run_scan(session, scan, output).await,
        Err(problem) => {
            session.complete(output).await;
            problem.write(&mut Writer::new(output, session.version));
            false
        }
    };
    session.count_one(spec.index, is_ok, output);
}

/// Whether a word begins a line of an HTTP request. A web page can make a browser send one with commands
/// in its body: as in redis, the connection is closed before they are read.
fn is_web_request(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}

/// `EXEC`
async fn run_transaction(
    session: &mut Session<'_>,
    pipeline: &mut Pipeline<'_>,
    (spec, transaction): (&Spec, Transaction),
    output: &mut BytesMut,
) {
    let batches = pipeline.batches;
    match Planned::new(session, transaction).await.into_plain() {
        Ok((commands, answers)) => {
            pipeline
                .transactions
                .add(session, batches, (spec.index, commands, Some(answers)), output)
                .await;
        }
        Err(planned) => {
            pipeline.complete(session, output).await;
            let is_ok = planned.run(session, batches, output).await;
            session.count_one(spec.index, is_ok, output);
        }
    }
}

/// Runs `FUNCTION`, or a script in the leaderless mode, outside any batch.
async fn run_unbatched(
    session: &mut Session<'_>,
    command: &Command,
    output: &mut BytesMut,
) -> bool {
    let item = Item::of_scripting(session, command).await;
    let Ok(item) =
        item.inspect_err(|problem| problem.write(&mut Writer::new(output, session.version)))
    else {
        return false;
    };
    let outcome = attempts::run(session, Vec::new(), &[item]).await;
    session.answer_all(Render::Called, &outcome, output)
}

/// Refuses a command that a subscriber may not send in RESP2.
fn check_listener(session: &Session<'_>, spec: &Spec) -> Result<(), Problem> {
    if !session.only_listens()
        || (spec.group == Group::PubSub && spec.name.ends_with("subscribe"))
        || matches!(spec.name, "ping" | "quit" | "reset")
    {
        return Ok(());
    }
    let only =
        "only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context";
    Err(Problem::of(format_args!("Can't execute '{}': {only}", spec.name)))
}

/// Records the refusal of a command, after which a transaction is discarded. A refused `EXEC` ends the
/// transaction itself, with the error of redis.
fn refused(session: &mut Session<'_>, command: &Command, problem: Problem) -> Problem {
    if !command.name().eq_ignore_ascii_case(b"exec") {
        session.transaction.as_mut().map(Transaction::refuse);
        return problem;
    }
    session.transaction = None;
    session.watched.clear();
    match problem {
        Problem::Owned(text) => {
            let why = text.trim_start_matches("ERR ");
            Problem::Owned(format!("EXECABORT Transaction discarded because of: {why}"))
        }
        problem => problem,
    }
}

/// Whether a command is executed within a transaction instead of being queued.
fn runs_at_once(spec: &Spec) -> bool {
    matches!(spec.name, "multi" | "exec" | "discard" | "watch" | "quit" | "reset")
}
