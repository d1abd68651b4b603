//! Workload of Redis clients: the lists and the bank of [`workload`](super::workload), as collections.
//!
//! Each list has another type, and each account is a hash. A transaction is one command, an atomic chunk as `MULTI` sends
//! it, or a [`Draft`] as a script runs in. All of them must be strictly serializable.

use std::sync::{Arc, PoisonError};

use bytes::{Bytes, BytesMut};
use node::{Called, Chunk, Command, Draft, Failure, Response, Write};
use proto::resp::{Limits, ReplyDecoder, Value, Version};
use types::{Call, layout};

use super::history::{Outcome, Step, Txn};
use super::remote::Remote;
use super::workload::{ACCOUNTS, Host, LISTS, Program, RESTART, THINK};

/// The database of its keys, which the other clients do not see.
const DATABASE: u8 = 1;

/// A client that runs the workload.
pub(crate) struct CollectionsProgram {
    pub(crate) program: Program,
    pub(crate) remote: Arc<Remote>,
}

/// A part of a transaction.
#[derive(Clone, Copy, Debug)]
enum Action {
    Read(usize),
    Append(usize, u64),
    /// Adds to an account.
    Pay(usize, i64),
    Balances,
}

impl CollectionsProgram {
    /// Makes one transaction after the other until the client closes.
    pub(crate) async fn run(self, is_first: bool) {
        let host = &self.remote;
        host.pause(host.random(if is_first { THINK } else { RESTART })).await;
        while !host.is_closing() {
            let number = self.begin();
            let actions = self.draw(number);
            self.transact(number, &actions, host.random(2) == 0).await;
            host.pause(host.random(THINK)).await;
        }
    }

    /// Reads all that is stored.
    pub(crate) async fn finish(self) {
        self.remote.close();
        let actions = Vec::from_iter((0..LISTS.len()).map(Action::Read).chain([Action::Balances]));
        while self.transact(self.begin(), &actions, true).await != Outcome::Committed {
            self.remote.pause(THINK).await;
        }
    }

    /// Adds a transaction to the log, and returns its place there.
    fn begin(&self) -> usize {
        let mut log = self.program.log.lock().unwrap_or_else(PoisonError::into_inner);
        let (client, begin, end) = (self.program.place, self.remote.now(), u64::MAX);
        log.push(Txn {
            client,
            begin,
            end,
            outcome: Outcome::Aborted,
            is_serializable: true,
            steps: Vec::new(),
        });
        log.len() - 1
    }

    fn note(&self, number: usize, outcome: Outcome, steps: Vec<Step>) -> Outcome {
        let txn = &mut self.program.log.lock().unwrap_or_else(PoisonError::into_inner)[number];
        (txn.end, txn.outcome, txn.steps) = (self.remote.now(), outcome, steps);
        outcome
    }

    fn draw(&self, number: usize) -> Vec<Action> {
        let any = || self.remote.random(4) as usize;
        if any() == 0 {
            let amount = any() as i64;
            return vec![Action::Pay(any(), -amount), Action::Pay(any(), amount), Action::Balances];
        }
        let action = |step| match any() {
            0 | 1 => Action::Read(any()),
            _ => Action::Append(any(), (number * 10 + step) as u64),
        };
        (0..=any()).map(action).collect()
    }

    fn call(&self, text: &str) -> Command {
        let words = text.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let seed = self.remote.random(u64::MAX);
        Call::new(DATABASE, Version::V2, seed, words).expect("it is a command").into()
    }

    /// Returns the commands of an action. Only a draft can append to the sorted set, since the score is its `len`.
    fn commands(&self, action: Action, len: Option<usize>) -> Vec<Command> {
        let text = match (action, len) {
            (Action::Read(0), _) => "lrange list0 0 -1".to_owned(),
            (Action::Read(1), _) => "hkeys list1".to_owned(),
            (Action::Read(2), _) => "xrange list2 - +".to_owned(),
            (Action::Read(_), _) => "zrange list3 0 -1".to_owned(),
            (Action::Append(0, value), _) => format!("rpush list0 {value}"),
            (Action::Append(1, value), _) => format!("hset list1 {value} x"),
            (Action::Append(2, value), _) => format!("xadd list2 * x {value}"),
            (Action::Append(_, value), len) => {
                format!("zadd list3 {} {value}", len.expect("it runs in a draft"))
            }
            (Action::Pay(account, amount), _) => {
                format!("hincrby {} balance {amount}", ACCOUNTS[account])
            }
            (Action::Balances, _) => {
                return ACCOUNTS.map(|it| self.call(&format!("hget {it} balance"))).into();
            }
        };
        vec![self.call(&text)]
    }

    async fn transact(&self, number: usize, actions: &[Action], is_draft: bool) -> Outcome {
        let (chunk, drafted) =
            if is_draft || actions.iter().any(|it| matches!(it, Action::Append(3, _))) {
                let Some((draft, responses)) = self.draft(actions).await else {
                    return self.note(number, Outcome::Aborted, Vec::new());
                };
                (draft.commit(), Some(responses))
            } else {
                (actions.iter().flat_map(|it| self.commands(*it, None)).collect(), None)
            };
        // Its reads hold only if it commits.
        let (len, appends) = (chunk.len(), steps(actions, None));
        self.note(number, Outcome::Unknown, appends.clone());
        let is_refusal = |it: &Response| {
            matches!(it, Response::Failed(Failure::Conflict | Failure::SeveralRegions))
        };
        match self.remote.execute(&Chunk { commands: chunk, is_atomic: true }).await {
            Ok(responses) if responses.iter().any(is_refusal) => {
                self.note(number, Outcome::Aborted, appends)
            }
            Ok(responses) => {
                let has_failed = responses.iter().any(|it| matches!(it, Response::Failed(_)));
                assert!(
                    responses.len() == len && !has_failed,
                    "{actions:?} is answered {responses:?}"
                );
                self.note(
                    number,
                    Outcome::Committed,
                    steps(actions, Some(&drafted.unwrap_or(responses))),
                )
            }
            Err(outcome) => self.note(number, outcome, appends),
        }
    }

    /// Runs actions in a draft; `None` if a fetch fails before the client closes. An account is removed when its balance is 0.
    async fn draft(&self, actions: &[Action]) -> Option<(Draft, Vec<Response>)> {
        let (mut draft, mut responses) = (Draft::default(), Vec::new());
        for action in actions {
            let len = match action {
                Action::Append(3, _) => Some(
                    numbers(&self.in_draft(&mut draft, self.call("zcard list3")).await?)[0]
                        as usize,
                ),
                _ => None,
            };
            for command in self.commands(*action, len) {
                responses.push(self.in_draft(&mut draft, command).await?);
            }
            if let Action::Pay(account, _) = action
                && numbers(responses.last()?) == [0]
            {
                let (cf, key) = layout::key(DATABASE, &ACCOUNTS[*account].into());
                self.in_draft(&mut draft, Write::Delete { cf, keys: vec![key] }.into()).await?;
            }
        }
        Some((draft, responses))
    }

    async fn in_draft(&self, draft: &mut Draft, command: Command) -> Option<Response> {
        loop {
            match draft.execute(&command) {
                Ok(response) => return Some(response),
                Err(fetch) => match self.remote.execute(&fetch).await {
                    Ok(responses) => draft.absorb(&fetch, responses).ok()?,
                    // The last draft has many fetches, and a minority of the stores may stay away.
                    Err(_) if self.program.host.is_closing() => self.remote.pause(THINK).await,
                    Err(_) => return None,
                },
            }
        }
    }
}

/// Returns the steps of actions; without the responses to their commands, only those that append.
fn steps(actions: &[Action], mut responses: Option<&[Response]>) -> Vec<Step> {
    let step = |action: &Action| {
        let count = if matches!(action, Action::Balances) { ACCOUNTS.len() } else { 1 };
        let own = responses.as_mut().and_then(|it| it.split_off(..count));
        let read = own.map(|own| own.iter().flat_map(numbers).collect::<Vec<i64>>());
        match *action {
            Action::Read(list) => Some(Step::Read {
                key: LISTS[list].to_owned(),
                list: read?.into_iter().map(i64::unsigned_abs).collect(),
            }),
            Action::Append(list, value) => {
                Some(Step::Append { key: LISTS[list].to_owned(), value })
            }
            Action::Pay(..) => None,
            Action::Balances => read.map(Step::Balances),
        }
    };
    actions.iter().filter_map(step).collect()
}

/// Returns the numbers in the reply to a call.
///
/// # Panics
/// If it is an error: no fault explains one.
fn numbers(response: &Response) -> Vec<i64> {
    fn of(value: Value) -> Vec<i64> {
        match value {
            Value::Integer(number) => vec![number],
            Value::Bulk(text) => proto::resp::parse_integer(&text).into_iter().collect(),
            Value::Array(items) => items.into_iter().flat_map(of).collect(),
            Value::Null => Vec::new(),
            other => panic!("a command on a collection is answered {other:?}"),
        }
    }
    let called = Called::of(response).unwrap_or_else(|| panic!("a call is answered {response:?}"));
    let value = ReplyDecoder::new(Limits::default()).decode(&mut BytesMut::from(called.reply));
    of(value.ok().flatten().expect("a reply is RESP"))
}
