//! A command with all that decides its result: [`Call`].

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use proto::outcome::Time;
use proto::resp::{Command, Version, Writer};
use smallvec::SmallVec;

use crate::args::integer;
use crate::changes::Changes;
use crate::dump;
use crate::events::{self, Event};
use crate::keys::{SWAP, other_database};
use crate::layout::{self, DATABASES, Key};
use crate::reply::Error;
use crate::sort;
use crate::spec::{Keys, Spec};
use crate::table::by_name;
use crate::view::{Unavailable, View};
use crate::words::{collect_words, put_words, take_words};
use crate::workspace::Workspace;
use crate::{stream, string, zset};

/// The words of a call. Those of a write of one element need no allocation.
type Words = SmallVec<Bytes, 4>;

/// A command of the table with a valid number of words.
#[derive(Clone, Debug)]
pub struct Call {
    pub(crate) spec: &'static Spec,
    pub(crate) words: Words,
    keys: SmallVec<Key, 1>,
    pub(crate) database: u8,
    pub(crate) version: Version,
    pub(crate) seed: u64,
    is_resumed: bool,
    pub(crate) has_events: bool,
}

/// The result of a call.
#[derive(Debug)]
#[non_exhaustive]
pub struct Executed {
    /// The reply in RESP, which may be an error.
    pub reply: Bytes,
    /// What it writes.
    pub changes: Changes,
    /// Present if it is a blocking command that found nothing.
    pub waiting: Option<Waiting>,
    /// The call's keyspace events, if it [requests them](Call::with_events).
    pub events: Vec<Event>,
}

/// How a blocking command goes on.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Waiting {
    /// How long it waits at most.
    pub timeout: Option<Duration>,
    /// Words that replace its last ones from now on.
    words: Vec<Bytes>,
}

impl Call {
    /// Creates a call; `None` if the command is unknown, or has a wrong number of words. The `seed` must be random:
    /// collections are told apart by it.
    #[must_use]
    pub fn new(database: u8, version: Version, seed: u64, words: Vec<Bytes>) -> Option<Call> {
        Call::of_words(database, version, seed, words.into())
    }

    /// Creates the call of a client's command, like [`Call::new`].
    #[inline]
    #[must_use]
    pub fn of_command(
        database: u8,
        version: Version,
        seed: u64,
        command: &Command,
    ) -> Option<Call> {
        let mut words = Words::with_capacity(command.len());
        words.extend((0..).map_while(|at| command.bytes(at)));
        Call::of_words(database, version, seed, words)
    }

    #[inline]
    fn of_words(database: u8, version: Version, seed: u64, words: Words) -> Option<Call> {
        let name = words.first()?;
        let spec =
            by_name(name).or_else(|| Some(&string::GETSETXX).filter(|it| it.name == name))?;
        let (len, arity) = (words.len() as u64, spec.arity.unsigned_abs());
        if database >= DATABASES || len < arity || (spec.arity > 0 && len > arity) {
            return None;
        }
        let mut keys = match spec.keys {
            Keys::Fixed(1, 1, 1) => SmallVec::inline([layout::key(database, &words[1])]),
            keys => keys.positions(&words).map(|at| layout::key(database, &words[at])).collect(),
        };
        if let Some(key) = other_database(spec.name, &words) {
            keys.push(key);
        }
        Some(Call {
            spec,
            words,
            keys,
            database,
            version,
            seed,
            is_resumed: false,
            has_events: false,
        })
    }

    /// Creates the call that exchanges the values of a name in two databases. It [needs a draft](Call::needs_draft).
    #[must_use]
    pub fn swap([database, other]: [u8; 2], seed: u64, name: &Bytes) -> Call {
        let words = Words::from([SWAP.name.into(), name.clone(), other.to_string().into()]);
        let keys = SmallVec::from([layout::key(database, name), layout::key(other, name)]);
        let (spec, version) = (&SWAP, Version::V2);
        Call { spec, words, keys, database, version, seed, is_resumed: false, has_events: false }
    }

    /// Returns the same call, whose result lists its events.
    #[must_use]
    pub fn with_events(&self) -> Call {
        Call { has_events: true, ..self.clone() }
    }

    /// Returns the call for a clock that is ahead of the wall clock by `ms`; `None` unless it names a time of day.
    #[must_use]
    pub fn later(&self, ms: i64) -> Option<Call> {
        let ((at, time), mut call) = (self.time_word()?, self.clone());
        call.words[at] = time.saturating_add(ms).max(1).to_string().into();
        Some(call)
    }

    /// Returns the expiry that it gives as a time of day, if it does.
    #[must_use]
    pub fn time_of_day(&self) -> Option<Time> {
        self.time_word().map(|(_, ms)| Time(ms.unsigned_abs()))
    }

    /// Returns the position and the value of its time of day.
    fn time_word(&self) -> Option<(usize, i64)> {
        let at = match self.spec.name {
            "restore" => dump::time_position(&self.words)?,
            "getsetxx" => string::time_position(&self.words)?,
            _ => return None,
        };
        Some((at, integer(&self.words[at]).ok().filter(|ms| *ms > 0)?))
    }

    /// Whether it cannot be sent to a region, as when it reads keys that it does not name.
    #[must_use]
    pub fn needs_draft(&self) -> bool {
        match self.spec.keys {
            Keys::Sorted => sort::has_pattern(&self.words),
            _ => self.spec.name == SWAP.name,
        }
    }

    /// Returns the description of its command.
    #[must_use]
    pub fn spec(&self) -> &'static Spec {
        self.spec
    }

    /// Returns all keys that it may write, and unless it [needs a draft](Call::needs_draft) all that it may read.
    #[must_use]
    pub fn keys(&self) -> &[Key] {
        &self.keys
    }

    /// Whether it never writes.
    #[must_use]
    pub fn is_read(&self) -> bool {
        self.spec.flags[0] == "readonly"
    }

    /// Whether it waits if it finds nothing.
    #[must_use]
    pub fn may_block(&self) -> bool {
        match self.spec.name {
            "xread" | "xreadgroup" => self.stream_options().is_some_and(|(blocks, _)| blocks),
            _ => self.spec.flags.contains(&"blocking"),
        }
    }

    /// Returns the group for which it reads streams.
    #[must_use]
    pub fn consumer_group(&self) -> Option<&Bytes> {
        (self.spec.name == "xreadgroup").then(|| self.stream_options()?.1)?
    }

    fn stream_options(&self) -> Option<(bool, Option<&Bytes>)> {
        stream::read::waiting_of(&self.words, self.spec.name == "xreadgroup")
    }

    /// Whether it may add data.
    #[must_use]
    pub fn grows(&self) -> bool {
        self.spec.flags.contains(&"denyoom")
    }

    /// Returns the size of its words in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.words.iter().map(|word| word.len() + 4).sum()
    }

    /// Returns the next attempt of a command that waits.
    #[must_use]
    pub fn resumed(&self, waiting: &Waiting, seed: u64) -> Call {
        let kept = self.words.len().saturating_sub(waiting.words.len());
        let words = [&self.words[..kept], &waiting.words].concat().into();
        Call { words, seed, is_resumed: true, ..self.clone() }
    }

    /// Executes it. No value may be longer than `value_bytes_max`.
    ///
    /// # Errors
    /// The view could not be read.
    pub fn execute(
        &self,
        view: &dyn View,
        value_bytes_max: usize,
    ) -> Result<Executed, Unavailable> {
        let mut space = Workspace::new(view, self.database, self.seed, value_bytes_max);
        space.is_resumed = self.is_resumed;
        space.noted = self.has_events.then(Vec::new);
        let (mut out, mut events) = (BytesMut::new(), Vec::new());
        match (self.spec.run)(&mut space, &self.words) {
            Ok(reply) => {
                zset::update_ranks(&mut space);
                reply.write(&mut out, self.version);
                if self.has_events {
                    let command = (self.spec, &self.words[..], &self.keys[..]);
                    events = events::of(&space, view, command).map_err(|_| Unavailable)?;
                }
            }
            Err(Error::Unavailable) => return Err(Unavailable),
            Err(Error::Refused(text)) => {
                Writer::new(&mut out, self.version).error(&text);
                (space.changes, space.blocks) = Default::default();
            }
        }
        let waiting = space.blocks.map(|(timeout, words)| Waiting { timeout, words });
        Ok(Executed { reply: out.freeze(), changes: space.changes, waiting, events })
    }

    /// Appends its encoding.
    ///
    /// ```text
    /// +----------+--------------------------+--------+--------+---------------------------------+
    /// | database | bit 0: RESP3             | seed   | words  | each: length u32 BE, bytes      |
    /// | u8       | bit 1: it has blocked    | u64 BE | u32 BE |                                 |
    /// |          | bit 2: it lists events   |        |        |                                 |
    /// +----------+--------------------------+--------+--------+---------------------------------+
    /// ```
    pub fn encode(&self, out: &mut BytesMut) {
        out.put_u8(self.database);
        let flags = [self.has_events, self.is_resumed, self.version == Version::V3];
        out.put_u8(flags.into_iter().fold(0, |bits, flag| bits << 1 | u8::from(flag)));
        out.put_u64(self.seed);
        put_words(out, &self.words);
    }

    /// Takes what [`Call::encode`] wrote; `None` if the bytes are not valid.
    pub fn decode(rest: &mut Bytes) -> Option<Call> {
        let (database, flags) = (rest.try_get_u8().ok()?, rest.try_get_u8().ok()?);
        let version = if flags & 1 == 0 { Version::V2 } else { Version::V3 };
        let call =
            Call::of_words(database, version, rest.try_get_u64().ok()?, collect_words(rest)?)?;
        Some(Call { is_resumed: flags & 2 != 0, has_events: flags & 4 != 0, ..call })
    }
}

impl PartialEq for Call {
    fn eq(&self, other: &Call) -> bool {
        let settings = |it: &Call| (it.database, it.version, it.seed, it.is_resumed, it.has_events);
        self.words == other.words && settings(self) == settings(other)
    }
}

impl Eq for Call {}

impl Waiting {
    /// Encodes it, for the store whose client waits.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u64(self.timeout.map_or(0, |it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX)));
        put_words(&mut out, &self.words);
        out.freeze()
    }

    /// Decodes what [`Waiting::encode`] wrote.
    #[must_use]
    pub fn decode(mut bytes: Bytes) -> Option<Waiting> {
        let ms = bytes.try_get_u64().ok()?;
        Some(Waiting {
            timeout: (ms > 0).then(|| Duration::from_millis(ms)),
            words: take_words(&mut bytes)?,
        })
    }
}
