//! Runs scripts one after the other on a draft, on a thread beside the worker.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use node::Response;
use proto::resp::{Value, Writer};
use proto::store::response_bytes;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use super::host::{GONE, Host};
use super::{Eval, Rights, Target, function_of};
use crate::doors::resp::attempt::{Attempt, Halt};
use crate::doors::resp::session::Session;

/// Time after which no further script begins, so that those before it commit and are answered.
const TIME_MAX: Duration = Duration::from_millis(100);

/// Bytes of writes and replies after which no further script begins.
const BYTES_MAX: usize = 1 << 20;

const DEFECT: &str = "the script ended by a defect of the server, and wrote nothing";

/// The answer of a script that has run to its end.
#[derive(Debug)]
pub(in crate::doors::resp) struct Ran {
    /// The responses to its commands, if it consists of such, and otherwise its reply in the form of a call's.
    pub(in crate::doors::resp) responses: Vec<Response>,
    /// The error code of its last command, which is counted already.
    pub(in crate::doors::resp) error_code: Option<String>,
}

/// The results of the first scripts, of one at least. Only the last may have halted, and the draft has none of its writes.
pub(in crate::doors::resp) type Results = Vec<Result<Ran, Halt>>;

/// Runs some of the scripts, which must not be empty. They are stopped if the future is dropped.
pub(in crate::doors::resp) async fn run(
    session: &Session<'_>,
    attempt: &mut Attempt,
    scripts: &[Arc<Eval>],
) -> Result<Results, Halt> {
    let ((_waiting, awaited), scripts) = (watch::channel(()), scripts.to_vec());
    attempt.uses_views = true;
    let host = Host {
        context: Arc::clone(session.context),
        mailbox: Arc::clone(session.mailbox),
        awaited,
        attempt: std::mem::take(attempt),
        caller: scripts[0].caller.clone(),
        rights: Rights::default(),
        written_before: 0,
        error_code: None,
        halt: None,
    };
    let thread = spawn_blocking(move || {
        let host = Rc::new(RefCell::new(host));
        (run_all(&host, &scripts), std::mem::take(&mut host.borrow_mut().attempt))
    });
    let results;
    (results, *attempt) = thread.await.map_err(|_| Halt::refused(DEFECT))?;
    attempt.uses_views = false;
    results
}

fn run_all(host: &Rc<RefCell<Host>>, scripts: &[Arc<Eval>]) -> Result<Results, Halt> {
    let (begun, mut results, mut reply_bytes) = (Instant::now(), Vec::new(), 0);
    let effects = || {
        let attempt = &host.borrow().attempt;
        (attempt.draft.written_bytes(), attempt.publications.len(), attempt.events.len())
    };
    for script in scripts {
        let before = effects();
        match script.halted.get().cloned().map_or_else(|| run_one(host, script), Err) {
            Ok(ran) => {
                reply_bytes += ran.responses.iter().map(response_bytes).sum::<usize>();
                results.push(Ok(ran));
            }
            Err(Halt::Conflict) => return Err(Halt::Conflict),
            Err(halt) => {
                if results.is_empty() {
                    host.borrow_mut().attempt = Attempt::default();
                } else if effects() != before {
                    // A draft cannot undo writes, so the scripts before this one run again without it.
                    script.halted.get_or_init(|| halt);
                    return Err(Halt::Conflict);
                }
                results.push(Err(halt));
                break;
            }
        }
        if reply_bytes + effects().0 >= BYTES_MAX || begun.elapsed() >= TIME_MAX {
            break;
        }
    }
    Ok(results)
}

fn run_one(shared: &Rc<RefCell<Host>>, script: &Eval) -> Result<Ran, Halt> {
    let mut host = shared.borrow_mut();
    (host.caller, host.error_code) = (script.caller.clone(), None);
    if host.is_abandoned() {
        return Err(Halt::refused(GONE));
    }
    host.written_before = host.attempt.draft.written_bytes();
    let (found, call) = match &script.target {
        Target::Script(found) => (Ok(found).cloned(), None),
        Target::Function(words) => {
            let found =
                host.block_on(async |session, attempt| function_of(session, attempt, words).await);
            (found?, Some(words.clone()))
        }
        Target::Commands(commands) => {
            return host.block_on(async |session, attempt| {
                let mut responses = Vec::with_capacity(commands.len());
                for command in commands {
                    responses.push(attempt.execute(session, command).await?);
                }
                Ok(Ran { responses, error_code: None })
            });
        }
    };
    let version = script.caller.version;
    let value = match found {
        Ok((program, rights)) => {
            host.rights = rights;
            let context = Arc::clone(&host.context);
            drop(host);
            let listed = context.hub.runs.begin(call);
            let inputs = [&script.names[..], &script.arguments];
            let result = program.run(
                Rc::<RefCell<Host>>::clone(shared),
                Arc::clone(&listed.run),
                inputs,
                version,
            );
            host = shared.borrow_mut();
            result.map_err(|reason| host.halt.take().unwrap_or_else(|| Halt::refused(reason)))?
        }
        Err(text) => Value::Error(text.into()),
    };
    let mut reply = BytesMut::new();
    Writer::new(&mut reply, version).with_doubles(types::format_double).value(&value);
    Ok(Ran {
        responses: vec![Response::Values(vec![Some(reply.freeze())])],
        error_code: host.error_code.take(),
    })
}
