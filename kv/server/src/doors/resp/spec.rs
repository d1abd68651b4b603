//! Definition of a command, and the next step of its execution: [`Spec`], [`Step`].

use bytes::Bytes;
use engine::Cf;
use node::{Command as NodeCommand, Cursor, Read, Write};
use proto::resp::{Command, Writer};
use proto::ring::Request;
pub(crate) use types::Group;
use types::{Call, Keys};

use super::args::is;
use super::object_render::ObjectRender;
use super::problem::Problem;
use super::queued::Transaction;
use super::render::Render;
use super::session::Session;

/// Definition of a command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Spec {
    /// Its name in lower case.
    pub(crate) name: &'static str,
    /// Number of its words including the name; if negative, the minimum.
    pub(crate) arity: i64,
    /// Its flags in the output of `COMMAND`.
    pub(crate) flags: &'static [&'static str],
    /// Positions of its keys.
    pub(crate) keys: Keys,
    /// Its purpose, in a sentence.
    pub(crate) summary: &'static str,
    /// Its group in the documentation of redis.
    pub(crate) group: Group,
    /// The first version of redis that had it.
    pub(crate) since: &'static str,
    /// Parses its arguments, and executes what does not need the node.
    pub(crate) run: Run,
    /// Its index in the command table.
    pub(crate) index: usize,
}

/// Parses the arguments of a command, and returns the next step.
pub(crate) type Run = fn(&mut Session<'_>, &Command, &mut Writer<'_>) -> Answer;

/// The next step of a command.
#[derive(Debug)]
pub(crate) enum Step {
    /// Done: the answer was written.
    Replied,
    /// Execute a command on the node, and render its response.
    Node(NodeCommand, Render),
    /// Execute a command on collections that may block, or span regions.
    Call(Box<Call>),
    /// Execute commands on the node, and answer `OK`.
    Flush(Vec<NodeCommand>),
    /// Exchange the keys of two databases.
    Swap([u8; 2]),
    /// Run a script or a function, or manage the libraries of functions.
    Script,
    /// Ask all stores: `PUBLISH`, `PUBSUB`, `SCRIPT`.
    Ask,
    /// Execute a request for a set or a hash, and render the object.
    Object(Request, ObjectRender),
    /// List keys.
    Scan(KeyScan),
    /// Find a random key.
    RandomKey,
    /// Count the keys.
    Size,
    /// Execute the queued commands atomically.
    Transaction(Transaction),
    /// Remember the present values of keys.
    Watch(Vec<Bytes>),
    /// Answer from the command table: `COMMAND`, `ACL DRYRUN`.
    Describe,
}

/// Result of a command's function in the table.
pub(crate) type Answer = Result<Step, Problem>;

/// A request to list keys.
#[derive(Debug)]
pub(crate) struct KeyScan {
    /// Where to begin; `None` means at the beginning.
    pub(super) cursor: Option<Cursor>,
    /// Glob pattern that the keys must match; `None` matches all.
    pub(super) pattern: Option<Bytes>,
    /// Number of keys to examine; `None` means all, and an answer without a cursor.
    pub(super) count: Option<usize>,
    /// The name of the requested type.
    pub(super) kind: Option<Bytes>,
    pub(super) database: u8,
}

impl Spec {
    /// Whether a command of it has keys and does not block, so that it can be part of a chunk.
    pub(crate) fn joins_chunk(&self, command: &Command) -> bool {
        let may_block = self.flags.contains(&"blocking")
            && (self.group != Group::Stream
                || (1..command.len()).any(|at| is(command, at, "block")));
        self.keys != Keys::Fixed(0, 0, 0) && self.group != Group::Scripting && !may_block
    }

    /// Whether it runs a script or a function.
    pub(crate) fn is_script(&self) -> bool {
        self.group == Group::Scripting && self.keys != Keys::Fixed(0, 0, 0)
    }

    /// Whether it is a read or a write of keys.
    pub(crate) fn touches_keys(&self) -> bool {
        self.flags.iter().any(|flag| matches!(*flag, "readonly" | "write"))
    }
}

/// Column family in which the functions of the table name keys. Their commands are [moved](super::database) to the
/// database of the connection afterwards.
pub(super) const CF: Cf = Cf::Default;

/// Returns the step that executes a read.
pub(super) fn read(read: Read, render: Render) -> Answer {
    Ok(Step::Node(read.into(), render))
}

/// Returns the step that executes a write.
pub(super) fn write(write: Write, render: Render) -> Answer {
    Ok(Step::Node(write.into(), render))
}
