//! The record of a run, for the person who debugs it: [`Trace`].

use std::fmt;

/// Faults and elections in an excerpt, which must fit on a screen.
const CONTEXT_LINES: usize = 10;

/// The subject of a note.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    /// A fault, a start or an election.
    Cluster,
    Call(u64),
}

enum Line {
    Note(Topic, String),
    /// It is formatted only if the run fails.
    Message {
        from: u64,
        to: u64,
        message: raft::Message,
    },
}

/// Lines with their rounds, oldest first.
#[derive(Default)]
pub(super) struct Trace(Vec<(u64, Line)>);

impl Trace {
    pub(super) fn note(&mut self, round: u64, topic: Topic, text: String) {
        self.0.push((round, Line::Note(topic, text)));
    }

    pub(super) fn message(&mut self, round: u64, from: u64, to: u64, message: raft::Message) {
        self.0.push((round, Line::Message { from, to, message }));
    }

    /// Returns the history of these calls, among the last faults and elections.
    pub(super) fn excerpt(&self, calls: &[u64]) -> String {
        let mut context = 0..CONTEXT_LINES;
        let shown = self.0.iter().rev().filter(|(_, line)| match line {
            Line::Note(Topic::Cluster, _) => context.next().is_some(),
            Line::Note(Topic::Call(call), _) => calls.contains(call),
            Line::Message { .. } => false,
        });
        let mut lines: Vec<String> = shown.map(describe).collect();
        lines.reverse();
        lines.join("\n")
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|line| writeln!(f, "{}", describe(line)))
    }
}

fn describe((round, line): &(u64, Line)) -> String {
    match line {
        Line::Note(_, text) => format!("round {round:>4}: {text}"),
        Line::Message { from, to, message } => {
            format!("round {round:>4}:     {from} -> {to}, term {}: {}", message.term, message.body)
        }
    }
}
