//! The commands on keys: those of the raw API, and those of transactions.
//!
//! A [`Command`] runs in a chunk and sees the writes before it. A range is read in order with a
//! [`Scan`](crate::Scan) from a view instead.

use bytes::Bytes;
use engine::Cf;

use proto::outcome::Time;
use proto::txn;
use types::Call;

use super::hold::look::Look;
use super::hold::{HoldAction, HoldStep, NO_CHUNK};
use super::typed::step::Typed;
use super::walk::Walk;

/// Commands of one client, executed in order and durable together: after a crash either all their
/// writes are there or none. Commands of other clients never run in between. One that fails does
/// not keep the others from being executed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Chunk {
    /// The commands in order.
    pub commands: Vec<Command>,
    /// Whether regions execute it all at once, or refuse it if it has ranges; otherwise each region executes its
    /// part independently.
    pub is_atomic: bool,
}

impl From<Vec<Command>> for Chunk {
    fn from(commands: Vec<Command>) -> Chunk {
        Chunk { commands, is_atomic: false }
    }
}

/// A command on keys that it names, or on a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// A read.
    Read(Read),
    /// A write.
    Write(Write),
}

/// A read-only command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Read {
    /// Reads a key. Answered by `Value`.
    Get {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
    },
    /// Reads many keys from one view. Answered by `Values`.
    GetMany {
        /// The column family.
        cf: Cf,
        /// The keys.
        keys: Vec<Bytes>,
    },
    /// Counts the keys that exist; a key that is named twice counts twice. Answered by `Count`.
    Exists {
        /// The column family.
        cf: Cf,
        /// The keys.
        keys: Vec<Bytes>,
    },
    /// Reads the time to live of a key. Answered by `Ttl`.
    Ttl {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
    },
    /// Counts all keys, which engines may estimate. Answered by `Count`.
    Size {
        /// The column family.
        cf: Cf,
    },
    /// Counts the keys of a range one by one. Answered by `Count`.
    CountRange {
        /// The column family.
        cf: Cf,
        /// The first key.
        start: Bytes,
        /// The key after the last one; `None` means no bound.
        end: Option<Bytes>,
    },
    /// Chooses how an iteration over a range begins. Answered by `Count`: the level for
    /// [`Cursor::begin`](crate::Cursor::begin).
    BeginWalk {
        /// The column family.
        cf: Cf,
        /// The first key.
        start: Bytes,
        /// The key after the last one; `None` means no bound.
        end: Option<Bytes>,
    },
    /// Reads one page of an iteration over a range. Answered by `Page`: keys without values, and if
    /// more follow, at the end the key at whose position the next page begins.
    Walk(Walk),
    /// Reads keys at a timestamp. Answered by `Txn`.
    Txn(Box<txn::Read>),
}

/// A command that may change keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// Sets a key. Answered by `Done`.
    Put {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
        /// Its new value.
        value: Bytes,
        /// When it expires.
        expiry: Expiry,
    },
    /// Sets many keys; the last value of a repeated key counts. Answered by `Done`.
    PutMany {
        /// The column family.
        cf: Cf,
        /// Keys and their new values.
        pairs: Vec<(Bytes, Bytes)>,
        /// When they expire.
        expiry: Expiry,
    },
    /// Sets many keys if none of them exists. Answered by `Changed`.
    PutManyIfAbsent {
        /// The column family.
        cf: Cf,
        /// Keys and their new values.
        pairs: Vec<(Bytes, Bytes)>,
    },
    /// Sets a key if a condition holds. Answered by `Stored`.
    PutIf {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
        /// Its new value.
        value: Bytes,
        /// When it expires.
        expiry: Expiry,
        /// Condition on the present value.
        condition: Condition,
    },
    /// Removes keys. Answered by `Count`: the number of removed keys.
    Delete {
        /// The column family.
        cf: Cf,
        /// The keys.
        keys: Vec<Bytes>,
    },
    /// Removes a key. Answered by `Value`: the removed value.
    GetDelete {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
    },
    /// Removes all keys from `start` to before `end`. Answered by `Done`.
    DeleteRange {
        /// The column family.
        cf: Cf,
        /// The first key.
        start: Bytes,
        /// The key after the last one; `None` means no bound.
        end: Option<Bytes>,
    },
    /// Adds to a number; an absent key counts as 0. Answered by `Integer`.
    Add {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
        /// Number to add.
        delta: i64,
    },
    /// Adds bytes at the end of a value; an absent key counts as empty. Answered by `Count`: the
    /// new length.
    Append {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
        /// The bytes to add.
        tail: Bytes,
    },
    /// Adds to a decimal fraction; an absent key counts as 0. Answered by `Value`: the sum.
    AddFloat {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
        /// Number to add, as a decimal text: see [`is_float`](crate::is_float).
        delta: Bytes,
    },
    /// Overwrites a part of a value; an absent key counts as empty, and zeros fill a gap. Answered
    /// by `Count`: the new length. An empty part changes nothing.
    SetRange {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
        /// Where the part begins, in bytes.
        offset: u64,
        /// The part.
        part: Bytes,
    },
    /// Sets a bit of a value; an absent key counts as empty, and zeros fill a gap. Answered by
    /// `Integer`: the previous bit.
    SetBit {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
        /// Number of the bit: 0 is the highest of the first byte.
        offset: u64,
        /// New value of the bit.
        bit: bool,
    },
    /// Copies a key with its expiry to another one. Answered by `Changed`.
    CopyKey {
        /// The column family.
        cf: Cf,
        /// The key.
        from: Bytes,
        /// The other one.
        to: Bytes,
        /// Whether it may exist.
        replaces: bool,
        /// Whether the first key is removed; its absence is an error then.
        moves: bool,
    },
    /// Changes when a key expires. Answered by `Changed`.
    SetExpiry {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
        /// When it expires from now on.
        expiry: Expiry,
        /// Condition on the present expiry.
        when: When,
    },
    /// Reads a key and changes when it expires. Answered by `Value`.
    GetSetExpiry {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
        /// When it expires from now on.
        expiry: Expiry,
    },
    /// Ends an atomic chunk unless a condition holds: the commands behind it are not executed, and have no
    /// response. Answered by `Changed`: whether the chunk goes on.
    Expect {
        /// The column family.
        cf: Cf,
        /// The key.
        key: Bytes,
        /// Condition on its value.
        condition: Condition,
    },
    /// Takes a step of an atomic chunk whose keys are in several regions, of a [`Watch`](crate::Watch) or of a
    /// [`Draft`](crate::Draft), or executes a [`Call`]. Some of these only read: see [`Command::is_read`].
    Hold(Box<HoldStep>),
    /// Takes a step of a transaction. Answered by `Txn`.
    Txn(Box<::txn::Command>),
}

/// Expiry of a written key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Expiry {
    /// Never.
    #[default]
    Never,
    /// At this time of day; if it has passed, the key is removed at once.
    At(Time),
    /// This many milliseconds after the write is executed.
    After(u64),
    /// As before.
    Keep,
}

/// Condition on the value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// None: the put only returns the previous value.
    Always,
    /// The key is absent.
    Absent,
    /// The key exists.
    Present,
    /// The key has this value.
    Equals(Bytes),
}

/// Condition of a change of an expiry. A key without expiry counts as expiring after all others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct When {
    /// It never expires now.
    pub forever: bool,
    /// It expires now.
    pub expiring: bool,
    /// The new expiry is later.
    pub later: bool,
    /// The new expiry is earlier.
    pub earlier: bool,
}

impl Chunk {
    /// Returns its step, if it is a single one.
    pub(crate) fn step(&self) -> Option<&HoldStep> {
        match &self.commands[..] {
            [Command::Write(Write::Hold(step))] => Some(step),
            _ => None,
        }
    }

    /// Returns it as a look, if it is one.
    pub(crate) fn look(&self) -> Option<&Look> {
        match &self.step()?.action {
            HoldAction::Look(look) => Some(look),
            _ => None,
        }
    }

    /// Whether it fetches keys for a [`Draft`](crate::Draft).
    pub(crate) fn is_fetch(&self) -> bool {
        matches!(self.commands.first().and_then(Command::typed), Some(Typed::Fetch { .. }))
    }

    /// Whether all of its commands are reads.
    #[must_use]
    pub fn is_read(&self) -> bool {
        self.commands.iter().all(Command::is_read) || self.look().is_some()
    }

    /// Bytes of keys and values in it.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.commands.iter().map(Command::bytes).sum()
    }
}

impl Chunk {
    /// Returns the first commands with at most `bytes` bytes, and at least one; `None` if these are all, or
    /// the chunk is atomic.
    pub(crate) fn first_part(&self, bytes: usize) -> Option<Chunk> {
        let ends = self.commands.iter().scan(0, |end, command| {
            *end += command.bytes();
            Some(*end)
        });
        let count = ends.take_while(|end| *end <= bytes).count().max(1);
        let is_whole = self.is_atomic || count >= self.commands.len();
        (!is_whole).then(|| Chunk::from(self.commands[..count].to_vec()))
    }

    /// Returns the chunk with all times of day later by `ms` milliseconds, which may be negative;
    /// `None` if that changes nothing.
    pub(crate) fn later(&self, ms: i64) -> Option<Chunk> {
        let mut later = (ms != 0).then(|| self.clone())?;
        let mut is_changed = false;
        for command in &mut later.commands {
            if let Some(call) = command.call().and_then(|it| it.later(ms)) {
                (*command, is_changed) = (call.into(), true);
            }
            let Command::Write(write) = command else { continue };
            if let Some(Expiry::At(time)) = write.expiry_mut() {
                *time = Time(time.0.saturating_add_signed(ms));
                is_changed = true;
            }
        }
        is_changed.then_some(later)
    }
}

impl Command {
    /// Whether it changes nothing.
    #[must_use]
    pub fn is_read(&self) -> bool {
        matches!(self, Command::Read(_)) || self.typed().is_some_and(Typed::is_read)
    }

    /// Returns it as a command on collections or a step of a draft, if it is one.
    pub(crate) fn typed(&self) -> Option<&Typed> {
        match self {
            Command::Write(Write::Hold(step)) => step.typed(),
            _ => None,
        }
    }

    /// Returns it as a command on collections, if it is one.
    #[must_use]
    pub fn call(&self) -> Option<&Call> {
        match self.typed()? {
            Typed::Call(call) => Some(call),
            _ => None,
        }
    }

    /// Returns it as the read of a transaction, if it is one.
    pub(crate) fn txn_read(&self) -> Option<&txn::Read> {
        match self {
            Command::Read(Read::Txn(read)) => Some(read),
            _ => None,
        }
    }

    /// Bytes of keys and values in it.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Command::Read(read) => read.bytes(),
            Command::Write(write) => write.bytes(),
        }
    }
}

impl Read {
    /// Bytes of keys in it.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Read::Get { key, .. } | Read::Ttl { key, .. } => key.len(),
            Read::GetMany { keys, .. } | Read::Exists { keys, .. } => {
                keys.iter().map(Bytes::len).sum()
            }
            Read::Size { .. } => 0,
            Read::CountRange { start, end, .. }
            | Read::BeginWalk { start, end, .. }
            | Read::Walk(Walk { start, end, .. }) => {
                start.len() + end.as_ref().map_or(0, Bytes::len)
            }
            Read::Txn(read) => read.target().bytes(),
        }
    }
}

impl Write {
    /// Returns the expiry that it sets, if any.
    pub(super) fn expiry_mut(&mut self) -> Option<&mut Expiry> {
        match self {
            Write::Put { expiry, .. }
            | Write::PutMany { expiry, .. }
            | Write::PutIf { expiry, .. }
            | Write::SetExpiry { expiry, .. }
            | Write::GetSetExpiry { expiry, .. } => Some(expiry),
            _ => None,
        }
    }

    /// Length that the largest value has at least after it, in bytes, if it changes a value.
    #[must_use]
    pub(crate) fn value_bytes(&self) -> usize {
        let behind = |offset: u64, len: usize| {
            usize::try_from(offset).unwrap_or(usize::MAX).saturating_add(len)
        };
        match self {
            Write::Put { value, .. } | Write::PutIf { value, .. } => value.len(),
            Write::PutMany { pairs, .. } | Write::PutManyIfAbsent { pairs, .. } => {
                pairs.iter().map(|(_, value)| value.len()).max().unwrap_or(0)
            }
            Write::Append { tail, .. } => tail.len(),
            Write::SetRange { part, .. } if part.is_empty() => 0,
            Write::SetRange { offset, part, .. } => behind(*offset, part.len()),
            Write::SetBit { offset, .. } => behind(*offset / 8, 1),
            _ => 0,
        }
    }

    /// Bytes of keys and values in it.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let all = |keys: &[Bytes]| keys.iter().map(Bytes::len).sum();
        let both = |pairs: &[(Bytes, Bytes)]| {
            pairs.iter().map(|(key, value)| key.len() + value.len()).sum()
        };
        match self {
            Write::Put { key, value, .. } | Write::PutIf { key, value, .. } => {
                key.len() + value.len()
            }
            Write::PutMany { pairs, .. } | Write::PutManyIfAbsent { pairs, .. } => both(pairs),
            Write::Delete { keys, .. } => all(keys),
            Write::DeleteRange { start, end, .. } => {
                start.len() + end.as_ref().map_or(0, Bytes::len)
            }
            Write::Append { key, tail, .. } => key.len() + tail.len(),
            Write::AddFloat { key, delta, .. } => key.len() + delta.len(),
            Write::SetRange { key, part, .. } => key.len() + part.len(),
            Write::CopyKey { from, to, .. } => from.len() + to.len(),
            Write::Txn(command) => command.write.bytes(),
            Write::Hold(step) => step.bytes(),
            Write::Expect { key, condition: Condition::Equals(value), .. } => {
                key.len() + value.len()
            }
            Write::Expect { key, .. }
            | Write::GetDelete { key, .. }
            | Write::Add { key, .. }
            | Write::SetBit { key, .. }
            | Write::SetExpiry { key, .. }
            | Write::GetSetExpiry { key, .. } => key.len(),
        }
    }
}

impl From<Read> for Command {
    fn from(read: Read) -> Command {
        Command::Read(read)
    }
}

impl From<Write> for Command {
    fn from(write: Write) -> Command {
        Command::Write(write)
    }
}

impl From<HoldStep> for Command {
    #[inline]
    fn from(step: HoldStep) -> Command {
        Write::Hold(Box::new(step)).into()
    }
}

impl From<Typed> for Command {
    #[inline]
    fn from(typed: Typed) -> Command {
        HoldStep { id: NO_CHUNK, action: HoldAction::Typed(typed) }.into()
    }
}

/// Answered by what [`Called::of`](crate::Called::of) decodes, or by `SeveralRegions`: then run it in a
/// [`Draft`](crate::Draft).
impl From<Call> for Command {
    #[inline]
    fn from(call: Call) -> Command {
        Typed::Call(call).into()
    }
}

impl From<txn::Read> for Command {
    fn from(read: txn::Read) -> Command {
        Command::Read(Read::Txn(Box::new(read)))
    }
}

impl From<txn::Write> for Command {
    fn from(write: txn::Write) -> Command {
        Command::Write(Write::Txn(Box::new(::txn::Command { write, max_read_ts: None })))
    }
}
