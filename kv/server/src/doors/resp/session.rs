//! State of one connection: its settings, and the chunk in which pipelined commands are batched.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use node::{
    Chunk, Command as NodeCommand, Op, Outcome, RegionView, RequestError, Response, Scan, Time,
};
use proto::outcome::{each, left_over};
use proto::resp::{Command, Version, Writer};
use proto::store::{outcome_bytes, response_bytes};

use super::events::Observed;
use super::queued::Transaction;
use super::render::{Render, write_error};
use super::wakes::Wakes;
use crate::doors::connection::Connection;
use crate::doors::context::Context;
use crate::doors::gate::Gate;
use crate::doors::hub::{Monitor, Subscriber};
use crate::doors::statistics::last_error_code;
use crate::doors::stream::Stream;
use crate::service::Mailbox;

/// Maximum number of commands in a chunk; a longer pipeline is executed as several chunks.
const CHUNK_COMMANDS_MAX: usize = 1024;

/// The buffer of a chunk is reused if it held at most this many commands.
const KEPT_COMMANDS: usize = 16;

/// Size of a chunk in bytes at which it is executed.
const CHUNK_BYTES_MAX: usize = 1 << 20;

/// State of one connection.
#[derive(Debug)]
pub(crate) struct Session<'a> {
    pub(crate) context: &'a Arc<Context>,
    pub(super) mailbox: &'a Arc<Mailbox>,
    pub(crate) connection: Arc<Connection>,
    /// `None` in a [detached](Session::detached) session.
    pub(super) stream: Option<Stream>,
    pub(super) gate: Gate,
    /// RESP version of the connection.
    pub(crate) version: Version,
    /// Whether the connection is closed after the pending answers.
    pub(crate) is_over: bool,
    pub(super) database: u8,
    /// Its subscriptions, if it has any.
    pub(super) subscriber: Option<Subscriber>,
    /// Present after `MONITOR`. A monitor has no subscriptions.
    pub(super) monitor: Option<Monitor>,
    /// The blocked clients that its writes have woken.
    pub(super) wakes: Wakes,
    /// Input that arrived while a command was blocked.
    pub(super) early: BytesMut,
    /// Commands to be executed as one chunk.
    chunk: Vec<NodeCommand>,
    /// Index in the command table and rendering of the answer, for each command of the chunk.
    renders: Vec<(usize, Render)>,
    chunk_bytes: usize,
    /// Which commands are answered.
    pub(super) replies: Replies,
    /// Name of the last command.
    pub(super) last: &'static str,
    /// Keys that reads have found and not found since [`Session::count`].
    hits: u64,
    misses: u64,
    /// Commands queued since `MULTI`; `None` outside of a transaction.
    pub(crate) transaction: Option<Transaction>,
    /// Conditions of `WATCH`, which `EXEC` checks.
    pub(super) watched: Vec<NodeCommand>,
    /// Time of the last input or the last executed chunk, whichever is later.
    pub(crate) now: Time,
    /// Time at which the input that is being executed arrived.
    begun: Instant,
    /// Whether a command of that input timed out waiting for a leader. The other commands of the input
    /// arrived with it, so they fail at once: otherwise a pipeline would wait once per command.
    pub(super) is_leaderless: bool,
    /// Executed commands of that input: index in the command table, and whether the command succeeded.
    /// Their latency is measured once for all of them.
    counts: Vec<(usize, bool)>,
    /// The code of the error of a script's last command. If the script passes it on, it is not counted again.
    pub(super) script_error: Option<String>,
    /// Commands that are timed together for the slow log, and when the first began.
    pub(super) timed: Vec<Command>,
    pub(super) timed_since: Instant,
}

/// The user and the settings of a connection, for the scripts that it has sent.
#[derive(Clone, Debug)]
pub(super) struct Caller {
    pub(super) gate: Gate,
    pub(super) database: u8,
    pub(super) version: Version,
}

/// Which commands of a connection are answered, as `CLIENT REPLY` sets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Replies {
    All,
    /// All but the next command.
    SkipNext,
    /// All but the current command.
    SkipThis,
    None,
}

/// Returns the stream of a session that is not detached.
pub(super) fn connected(stream: &mut Option<Stream>) -> &mut Stream {
    stream.as_mut().expect("scripts neither read input nor send answers")
}

impl<'a> Session<'a> {
    /// Creates the state of a new connection.
    pub(crate) fn new(
        context: &'a Arc<Context>,
        mailbox: &'a Arc<Mailbox>,
        stream: Stream,
    ) -> Session<'a> {
        let gate = Gate::new(context, &stream.connection);
        let caller = Caller { gate, database: 0, version: Version::V2 };
        Session { stream: Some(stream), ..Session::detached(context, mailbox, caller) }
    }

    /// Creates a session that executes commands for a client, away from the task of its connection.
    pub(super) fn detached(
        context: &'a Arc<Context>,
        mailbox: &'a Arc<Mailbox>,
        Caller { gate, database, version }: Caller,
    ) -> Session<'a> {
        let begun = Instant::now();
        Session {
            context,
            mailbox,
            connection: Arc::clone(gate.connection()),
            gate,
            stream: None,
            version,
            is_over: false,
            database,
            subscriber: None,
            monitor: None,
            wakes: Wakes::default(),
            early: BytesMut::new(),
            chunk: Vec::new(),
            renders: Vec::new(),
            chunk_bytes: 0,
            replies: Replies::All,
            last: "NULL",
            hits: 0,
            misses: 0,
            transaction: None,
            watched: Vec::new(),
            now: context.now(),
            begun,
            is_leaderless: false,
            counts: Vec::new(),
            script_error: None,
            timed: Vec::new(),
            timed_since: begun,
        }
    }

    pub(super) fn caller(&self) -> Caller {
        Caller { gate: self.gate.clone(), database: self.database, version: self.version }
    }

    /// Sends answers to the client.
    pub(super) async fn write(&mut self, output: &mut BytesMut) -> std::io::Result<()> {
        connected(&mut self.stream).write(output).await
    }

    /// Records the arrival of input.
    pub(crate) fn begin(&mut self) {
        self.is_leaderless = false;
        self.begun = Instant::now();
        self.timed_since = self.begun;
        self.now = self.context.now();
    }

    /// Closes a connection; this one after its answers.
    pub(super) fn close(&mut self, connection: &Connection) {
        match connection.id == self.connection.id {
            true => self.is_over = true,
            false => connection.close(),
        }
    }

    pub(super) fn select(&mut self, database: u8) {
        self.database = database;
        if self.stream.is_some() {
            self.connection.names.lock().database = database;
        }
    }

    /// Whether it is a subscriber in RESP2, whose replies could not be told from publications.
    pub(super) fn only_listens(&self) -> bool {
        self.subscriber.is_some() && self.version == Version::V2
    }

    /// Returns what the wall clock shows.
    pub(crate) fn wall(&self) -> Time {
        self.context.service.clock.wall_at(self.now)
    }

    /// Updates the metrics of the commands whose answers were written.
    pub(crate) fn count(&mut self) {
        let took = self.begun.elapsed();
        for equal in self.counts.chunk_by(|one, next| one == next) {
            self.context.metrics.resp.count_many(equal[0], took, equal.len() as u64);
        }
        self.counts.clear();
        self.connection.names.lock().command = self.last;
        self.count_lookups();
    }

    /// Updates the metrics of the keys that reads have found and not found.
    pub(super) fn count_lookups(&mut self) {
        let lookups = &self.context.metrics.resp;
        if self.hits > 0 {
            lookups.hits.inc_by(std::mem::take(&mut self.hits));
        }
        if self.misses > 0 {
            lookups.misses.inc_by(std::mem::take(&mut self.misses));
        }
    }

    /// Appends the answer for a response of the node. Returns whether it is no error.
    pub(super) fn answer(
        &mut self,
        render: Render,
        response: &Response,
        output: &mut BytesMut,
    ) -> bool {
        let found = |values: &[Option<Bytes>]| values.iter().flatten().count() as u64;
        let (hits, keys) = match response {
            Response::Value(value) => (u64::from(value.is_some()), 1),
            Response::Values(_) if render == Render::Called => (0, 0),
            Response::Values(values) => (found(values), values.len() as u64),
            _ => (0, 0),
        };
        self.hits += hits;
        self.misses += keys - hits;
        render.write(response, self.wall(), &mut Writer::new(output, self.version))
    }

    /// Appends the answer for the outcome of one command. Returns whether it is no error.
    pub(super) fn answer_all(
        &mut self,
        render: Render,
        outcome: &Outcome,
        output: &mut BytesMut,
    ) -> bool {
        match outcome {
            Ok(responses) => responses.iter().all(|response| self.answer(render, response, output)),
            Err(error) => {
                write_error(error, &mut Writer::new(output, self.version));
                false
            }
        }
    }

    /// Executes an operation, after the scripts that have reserved its keys.
    pub(crate) async fn execute(&mut self, op: Op) -> Outcome {
        let reservations = &self.context.hub.reservations;
        if reservations.has_urgent()
            && let Op::Commands(chunk) = &op
        {
            let keys = chunk
                .commands
                .iter()
                .filter(|it| !it.is_read())
                .flat_map(NodeCommand::keys)
                .collect();
            Box::pin(reservations.give_way(&keys)).await;
        }
        match op {
            Op::Commands(chunk)
                if self.context.hub.notifier.classes().is_on() && !chunk.is_read() =>
            {
                Box::pin(self.execute_observed(&chunk)).await
            }
            op => self.execute_now(op).await,
        }
    }

    /// Executes a chunk, and publishes its events.
    async fn execute_observed(&mut self, chunk: &Chunk) -> Outcome {
        let notifier = &self.context.hub.notifier;
        let observed = Observed::new(&chunk.commands, notifier.classes());
        let mut results = Vec::new();
        // A node may answer only the first commands, and those may all be probes.
        while results.len() <= observed.places[0] {
            let commands = observed.commands[results.len()..].to_vec();
            let len = commands.len();
            match self.execute_now(Chunk { commands, is_atomic: chunk.is_atomic }.into()).await {
                // It was refused, or ended at a condition, which has no probe before it.
                Ok(responses)
                    if responses.is_empty() || (chunk.is_atomic && responses.len() < len) =>
                {
                    return Ok(responses);
                }
                Ok(responses) => results.extend(responses.into_iter().map(Ok)),
                partial @ Err(RequestError::Partial(_)) => results.extend(each(partial, len)),
                error => return error,
            }
        }
        notifier.publish(observed.events(|at| results.get(at)?.as_ref().ok(), self.wall()));
        let results = observed.without_probes(results);
        match results.iter().all(Result::is_ok) {
            true => results.into_iter().collect(),
            false => Err(RequestError::Partial(results)),
        }
    }

    /// Executes an operation, unless an earlier one of this input has waited for a leader in vain.
    pub(super) async fn execute_now(&mut self, op: Op) -> Outcome {
        if self.is_leaderless {
            return Err(RequestError::NoLeader);
        }
        let chunk = if let Op::Commands(chunk) = &op { Some(Arc::clone(chunk)) } else { None };
        let outcome = self.mailbox.run(op).await;
        if let Some(chunk) = chunk {
            self.wakes.note(&self.context.hub.waiters, &chunk, &outcome);
        }
        self.gate.charge(|| outcome_bytes(&outcome));
        self.is_leaderless = matches!(outcome, Err(RequestError::NoLeader));
        self.now = self.context.now();
        outcome
    }

    /// The same for the fetch of a draft, which may come with a view.
    pub(super) async fn fetch(
        &mut self,
        fetch: Chunk,
    ) -> Result<(Vec<Response>, Option<RegionView>), RequestError> {
        if self.is_leaderless {
            return Err(RequestError::NoLeader);
        }
        let result = self.mailbox.fetch(fetch.into()).await;
        self.gate.charge(|| result.iter().flat_map(|it| &it.0).map(response_bytes).sum());
        self.is_leaderless = matches!(result, Err(RequestError::NoLeader));
        self.now = self.context.now();
        result
    }

    /// Returns the pairs of a scan, and whether a limit has ended it.
    pub(super) async fn page(
        &mut self,
        scan: Scan,
    ) -> Result<(Vec<(Bytes, Bytes)>, bool), RequestError> {
        match self.execute_now(Op::Scan(scan)).await?.pop() {
            Some(Response::Page { pairs, has_more }) => Ok((pairs, has_more)),
            Some(Response::Failed(failure)) => Err(RequestError::Refused(failure.to_string())),
            _ => Err(RequestError::lost()),
        }
    }

    /// Executes a read at once if it needs neither disk access nor another store, and no command is
    /// pending before it. Returns whether it succeeded; `None` if it was not executed.
    pub(super) fn read_now(
        &mut self,
        command: &NodeCommand,
        render: Render,
        output: &mut BytesMut,
    ) -> Option<bool> {
        let NodeCommand::Read(read) = command else { return None };
        if !self.chunk.is_empty() {
            return None;
        }
        let response = self.mailbox.read_now(read, self.now)?;
        self.gate.charge(|| response_bytes(&response));
        Some(self.answer(render, &response, output))
    }

    /// Appends a command to the chunk, and executes the chunk once it is full.
    pub(super) async fn join(
        &mut self,
        index: usize,
        command: NodeCommand,
        render: Render,
        output: &mut BytesMut,
    ) {
        let bytes = command.bytes();
        // One that is refused for its size does not concern the others.
        if bytes >= CHUNK_BYTES_MAX || self.wakes.would_overtake(&command) {
            Box::pin(self.complete_and_hand_over(output)).await;
        }
        self.wakes.note_pending(&self.context.hub.waiters, &command);
        self.chunk_bytes += bytes;
        self.chunk.push(command);
        self.renders.push((index, render));
        if self.chunk.len() >= CHUNK_COMMANDS_MAX || self.chunk_bytes >= CHUNK_BYTES_MAX {
            self.complete(output).await;
        }
    }

    /// Executes the pending chunk, and waits for the blocked clients that it wakes.
    pub(super) async fn complete_and_hand_over(&mut self, output: &mut BytesMut) {
        self.complete(output).await;
        if let Some(handover) = self.wakes.take_handover() {
            handover.finish().await;
        }
    }

    /// Reads input, or waits for a publication. Returns false at the end of the stream.
    pub(super) async fn read(&mut self, input: &mut BytesMut) -> std::io::Result<bool> {
        let stream = connected(&mut self.stream);
        stream.kept_bytes = self.transaction.as_ref().map_or(0, Transaction::bytes);
        match self.subscriber.as_ref().or(self.monitor.as_ref().map(|it| &it.subscriber)) {
            _ if !self.early.is_empty() => input.unsplit(std::mem::take(&mut self.early)),
            None => return stream.read(input).await,
            Some(subscriber) => tokio::select! {
                read = stream.read(input) => return read,
                () = subscriber.filled() => {}
            },
        }
        Ok(true)
    }

    /// Records an executed command for the metrics. Its answer is the last of `output`.
    pub(super) fn count_one(&mut self, index: usize, is_ok: bool, output: &[u8]) {
        self.counts.push((index, is_ok));
        let counted = self.script_error.take();
        if !is_ok && counted.as_deref() != Some(last_error_code(output)) {
            self.count_error(output);
        }
    }

    /// Records a command that was refused before it ran, with the error that ends `output`.
    pub(super) fn count_rejected(&mut self, index: usize, output: &[u8]) {
        *self.context.statistics.lock().rejected.entry(index).or_default() += 1;
        self.count_one(index, false, output);
    }

    /// Records the error that ends `output`.
    pub(super) fn count_error(&self, output: &[u8]) {
        self.context.statistics.lock().count_error(last_error_code(output));
    }

    /// Executes the pending chunk, and appends its answers. If they are large, the first ones are sent
    /// before the other commands are executed.
    pub(crate) async fn complete(&mut self, output: &mut BytesMut) {
        while !self.chunk.is_empty() {
            self.chunk_bytes = 0;
            self.wakes.clear_pending();
            let chunk = Arc::new(Chunk::from(std::mem::take(&mut self.chunk)));
            let outcome = self.execute(Op::Commands(Arc::clone(&chunk))).await;
            let len = chunk.commands.len();
            let mut renders = std::mem::take(&mut self.renders);
            let answered = match outcome {
                Ok(responses) if !responses.is_empty() => {
                    let answered = responses.len();
                    for (response, (index, render)) in
                        responses.iter().zip(renders.drain(..answered))
                    {
                        let is_ok = self.answer(render, response, output);
                        self.count_one(index, is_ok, output);
                    }
                    answered
                }
                outcome => {
                    let results = each(outcome, len);
                    Box::pin(self.answer_each(&chunk, results, renders.drain(..), output)).await;
                    len
                }
            };
            // Its memory serves the next chunk.
            self.renders = renders;
            if answered < len {
                self.chunk = chunk.commands[answered..].to_vec();
                if self.write(output).await.is_err() {
                    // The client is gone.
                    self.is_over = true;
                    self.chunk.clear();
                    self.renders.clear();
                }
            } else if len <= KEPT_COMMANDS
                && let Some(done) = Arc::into_inner(chunk)
            {
                self.chunk = done.commands;
                self.chunk.clear();
            }
        }
    }

    /// Answers commands of which some have no response. Those that a region has left for later are executed now: it has
    /// executed no later one.
    async fn answer_each(
        &mut self,
        chunk: &Chunk,
        results: Vec<Result<Response, RequestError>>,
        renders: impl Iterator<Item = (usize, Render)>,
        output: &mut BytesMut,
    ) {
        let (mut results, left) = (VecDeque::from(results), Err(left_over()));
        let is_sound = |it: &Result<Response, RequestError>| it.is_ok() || *it == left;
        // After another error they would overtake the command that has failed.
        let mut may_repeat = results.iter().all(is_sound);
        for (at, (index, render)) in renders.enumerate() {
            if may_repeat && results[0] == left {
                if self.write(output).await.is_err() {
                    self.is_over = true;
                    return;
                }
                let count = results.iter().take_while(|it| **it == left).count();
                let again = Chunk::from(chunk.commands[at..at + count].to_vec());
                let again = each(self.execute(again.into()).await, count);
                may_repeat = again[0].is_ok() && again.iter().all(is_sound);
                results.iter_mut().zip(again).for_each(|(result, new)| *result = new);
            }
            let is_ok = match results.pop_front().expect("each command has a result") {
                Ok(response) => self.answer(render, &response, output),
                Err(error) => {
                    write_error(&error, &mut Writer::new(output, self.version));
                    false
                }
            };
            self.count_one(index, is_ok, output);
        }
    }
}
