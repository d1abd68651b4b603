//! Drives a store that stands alone: whatever it wants done is done at once.

use std::sync::Arc;

use engine::{Cf, Durability, Engine};
use node::{
    Chunk, Command, EngineWrite, Node, Op, Outcome, ReadDone, Report, Request, Response, Scan,
    Time, Write,
};

/// A store and its time.
pub struct Store {
    pub engine: Arc<dyn Engine>,
    pub now: Time,
    pub node: Node<usize>,
    /// The number of batches that were written, and the operations of the largest.
    pub batches: (usize, usize),
}

impl Store {
    pub fn new(engine: Arc<dyn Engine>, now: Time) -> Store {
        let node = Node::solo(Arc::clone(&engine), Durability::Always).expect("it opens");
        Store::of(node, engine, now)
    }

    /// A store of any mode that has no others.
    pub fn of(node: Node<usize>, engine: Arc<dyn Engine>, now: Time) -> Store {
        Store { engine, now, node, batches: (0, 0) }
    }

    /// Executes requests that come at once; returns their outcomes.
    pub fn outcomes(&mut self, ops: Vec<Op>) -> Vec<Outcome> {
        let mut outcomes: Vec<Option<Outcome>> = vec![None; ops.len()];
        self.node.set_time(self.now);
        for (reply, op) in ops.into_iter().enumerate() {
            self.node.request(Request::new(op, 1, reply));
        }
        for (reply, outcome) in self.drain() {
            assert!(outcomes[reply].replace(outcome).is_none(), "{reply} is answered twice");
        }
        outcomes.into_iter().map(|it| it.expect("each request is answered")).collect()
    }

    /// Does what the node wants until it wants no more.
    fn drain(&mut self) -> Vec<(usize, Outcome)> {
        let mut answers = Vec::new();
        while self.node.has_ready() {
            let ready = self.node.ready();
            answers.extend(ready.answers);
            for task in ready.reads {
                match task.run(self.now) {
                    ReadDone::Answer(reply, outcome) => answers.push((reply, outcome)),
                    ReadDone::Report(result) => self.node.report(Report::Read(result)),
                }
            }
            if let Some(EngineWrite { number, batch, durability }) = ready.write {
                self.batches = (self.batches.0 + 1, self.batches.1.max(batch.len()));
                let written = self.engine.write(batch, durability);
                self.node.report(Report::Written(number, written));
            }
        }
        answers
    }

    /// Executes chunks as one group, in order; returns the responses of each.
    pub fn group(&mut self, chunks: Vec<Vec<Command>>) -> Vec<Vec<Response>> {
        let lens: Vec<usize> = chunks.iter().map(Vec::len).collect();
        let op = |mut commands: Vec<Command>| {
            // A chunk of reads alone would be executed before the writes that wait.
            commands.push(Write::Delete { cf: Cf::Default, keys: Vec::new() }.into());
            Op::from(Chunk::from(commands))
        };
        let outcomes = self.outcomes(chunks.into_iter().map(op).collect());
        let responses = |(outcome, len): (Outcome, usize)| {
            let mut responses = outcome.expect("memory can be written");
            responses.truncate(len);
            responses
        };
        outcomes.into_iter().zip(lens).map(responses).collect()
    }

    /// Executes an operation alone.
    pub fn one(&mut self, op: Op) -> Response {
        let mut outcomes = self.outcomes(vec![op]);
        let responses = outcomes.remove(0).expect("memory can be written");
        responses.into_iter().next().expect("there is a response to each command")
    }

    /// Executes a command alone.
    pub fn run(&mut self, command: impl Into<Command>) -> Response {
        self.one(Chunk::from(vec![command.into()]).into())
    }

    /// Reads a page: its pairs, and whether there are more.
    pub fn page(&mut self, scan: Scan) -> (Vec<(bytes::Bytes, bytes::Bytes)>, bool) {
        match self.one(Op::Scan(scan)) {
            Response::Page { pairs, has_more } => (pairs, has_more),
            other => panic!("a scan was answered with {other:?}"),
        }
    }

    /// Removes what has expired. Returns the number of batches that it took, and the operations of
    /// the largest.
    pub fn sweep(&mut self) -> (usize, usize) {
        self.batches = (0, 0);
        self.node.set_time(self.now);
        self.node.tick();
        assert!(self.drain().is_empty(), "nobody waits for a sweep");
        self.batches
    }
}
