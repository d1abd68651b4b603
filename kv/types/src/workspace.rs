//! The state of a running command: [`Workspace`]. It reads its own writes.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use engine::{Peek, Prefix};
use proto::outcome::{Failure, Time};

use crate::args;
use crate::changes::Changes;
use crate::layout::{self, ELEMENT_KEY_BYTES_MAX, Header, Key, Kind, SEPARATOR};
use crate::peeked::Peeked;
use crate::reply::{Reply, Result, WRONG_TYPE, failed, refused};
use crate::view::{Element, Span, Stored, View};

/// Maximum number of elements that are asked of a view at once.
pub(crate) const PAGE_ELEMENTS: usize = 4096;

/// Number of elements that a removal reads first, and about the bytes of each further page.
const SKIMMED_FIRST: usize = 128;
const SKIMMED_BYTES: usize = 16 << 20;

/// Maximum bytes that a command reads and repeats.
pub(crate) const READ_BYTES_MAX: usize = 512 << 20;

/// Bytes that an element counts beside its own.
const ELEMENT_BYTES: usize = 64;

/// The state of a running command.
pub(crate) struct Workspace<'a> {
    below: &'a dyn View,
    pub(crate) changes: Changes,
    pub(crate) database: u8,
    /// Whether the command has blocked before.
    pub(crate) is_resumed: bool,
    /// How a blocking command that found nothing goes on: its timeout, and the words that replace its last ones.
    pub(crate) blocks: Option<(Option<Duration>, Vec<Bytes>)>,
    /// The events that do not follow from the name of the command; `None` if nobody asks for events.
    pub(crate) noted: Option<Vec<(Bytes, Key)>>,
    pub(crate) unsaved: Option<Box<Unsaved>>,
    pub(crate) peeked: Peeked<'a>,
    /// The database, the name and the key of the first collection that was opened. A series opens it for each call.
    first: OnceCell<(u8, Bytes, Rc<Key>)>,
    value_bytes_max: usize,
    random: u64,
    read_bytes: Cell<usize>,
}

/// A sorted set, with the nodes of its counts that have changed and are not yet among the changes.
pub(crate) struct Unsaved {
    pub(crate) set: Collection,
    pub(crate) nodes: BTreeMap<u32, Vec<u8>>,
}

/// An open collection. Its changes count once it is [saved](Workspace::save).
#[derive(Clone, Debug)]
pub(crate) struct Collection {
    key: Rc<Key>,
    pub(crate) header: Header,
    pub(crate) expiry: Option<Time>,
}

impl Collection {
    pub(crate) fn len(&self) -> u64 {
        self.header.len
    }

    /// Whether both are the same collection, perhaps at different times.
    pub(crate) fn is(&self, other: &Collection) -> bool {
        self.header.generation == other.header.generation && self.key == other.key
    }

    pub(crate) fn shrink(&mut self, count: usize) {
        self.header.len = self.header.len.saturating_sub(count as u64);
    }
}

impl<'a> Workspace<'a> {
    pub(crate) fn new(
        below: &'a dyn View,
        database: u8,
        seed: u64,
        value_bytes_max: usize,
    ) -> Workspace<'a> {
        Workspace {
            below,
            changes: Changes::default(),
            database,
            is_resumed: false,
            blocks: None,
            noted: None,
            unsaved: None,
            peeked: Peeked::default(),
            first: OnceCell::new(),
            value_bytes_max,
            random: seed,
            read_bytes: Cell::new(0),
        }
    }

    /// Goes on with another command, which sees the changes so far.
    pub(crate) fn begin(&mut self, database: u8, seed: u64) {
        (self.database, self.random) = (database, seed);
    }

    pub(crate) fn now(&self) -> Time {
        self.below.now()
    }

    /// Returns the next number of SplitMix64, which is part of the format of raft entries.
    pub(crate) fn random(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mix(self.random)
    }

    pub(crate) fn key(&self, name: &Bytes) -> Key {
        layout::key(self.database, name)
    }

    pub(crate) fn value(&self, key: &Key) -> Result<Option<Stored>> {
        Ok(self.changes.over(self.below).value(key)?)
    }

    /// Reads a string.
    pub(crate) fn string(&self, name: &Bytes) -> Result<Option<Stored>> {
        match self.value(&self.key(name))? {
            Some(value) if Header::decode(&value.data).is_some() => Err(WRONG_TYPE),
            value => Ok(value),
        }
    }

    /// Removes a key of any type, if it exists.
    pub(crate) fn remove(&mut self, key: Key) -> Result<()> {
        if self.value(&key)?.is_some() {
            self.changes.set(key, None);
        }
        Ok(())
    }

    /// Opens the collection of a key, of any type.
    #[inline]
    pub(crate) fn open_any(&self, key: impl Into<Rc<Key>>) -> Result<Option<Collection>> {
        let key = key.into();
        if let Some(&(header, expiry)) = self.changes.header(&key) {
            return Ok(Some(Collection { key, header, expiry }));
        }
        let Some(Stored { data, expiry }) = self.value(&key)? else { return Ok(None) };
        let header = Header::decode(&data).ok_or(WRONG_TYPE)?;
        Ok(Some(Collection { key, header, expiry }))
    }

    pub(crate) fn open(&self, name: &Bytes, kind: Kind) -> Result<Option<Collection>> {
        let key = match self
            .first
            .get_or_init(|| (self.database, name.clone(), self.key(name).into()))
        {
            (database, first, key) if *database == self.database && first == name => Rc::clone(key),
            _ => self.key(name).into(),
        };
        match self.open_any(key) {
            Ok(Some(it)) if it.header.kind != kind => Err(WRONG_TYPE),
            found => found,
        }
    }

    /// Opens a key that a blocking command waits for: it goes on waiting while the key has another type.
    pub(crate) fn open_awaited(&self, name: &Bytes, kind: Kind) -> Result<Option<Collection>> {
        match self.open(name, kind) {
            Err(error) if self.is_resumed && error == WRONG_TYPE => Ok(None),
            found => found,
        }
    }

    pub(crate) fn open_or_create(&mut self, name: &Bytes, kind: Kind) -> Result<Collection> {
        match self.open(name, kind)? {
            Some(found) => Ok(found),
            None => self.create(self.key(name), kind),
        }
    }

    /// Creates an empty collection, which replaces the value of the key when it is saved.
    pub(crate) fn create(&mut self, key: Key, kind: Kind) -> Result<Collection> {
        if layout::find_separator(&key.1).is_some() {
            return Err(refused(
                "ERR the key of a collection cannot contain the separator of elements",
            ));
        }
        Ok(Collection { key: key.into(), header: Header::new(kind, self.random()), expiry: None })
    }

    /// Writes the header of a collection that has changed. Only a stream exists while it is empty.
    pub(crate) fn save(&mut self, collection: &Collection) {
        let header = Header { stamp: self.random(), ..collection.header };
        if header.len > 0 || header.kind == Kind::Stream {
            return self.changes.set_header(&collection.key, header, collection.expiry);
        }
        self.changes.set(Key::clone(&collection.key), None);
        self.unsaved.take_if(|it| it.set.is(collection));
    }

    /// Saves a new collection in place of any value. An empty one only removes that value.
    pub(crate) fn replace(&mut self, collection: &Collection) -> Result<()> {
        if collection.len() == 0 {
            return self.remove(Key::clone(&collection.key));
        }
        self.save(collection);
        Ok(())
    }

    pub(crate) fn get(&self, of: &Collection, subkey: &[u8]) -> Result<Option<Bytes>> {
        let value = self.changes.over(self.below).element(&of.key, of.header.generation, subkey)?;
        self.charge(value.as_ref().map_or(0, Bytes::len)).map(|()| value)
    }

    /// Returns the prefix of an element's value. Use no more than eight bytes: the rest depends on the replica.
    /// `stored` is what the view has answered, if it was asked before.
    #[inline]
    pub(crate) fn peek(
        &self,
        of: &Collection,
        subkey: &[u8],
        stored: Option<Peek>,
    ) -> Result<Option<Prefix>> {
        let generation = of.header.generation;
        self.charge(0)?;
        if let Some(written) = self.changes.element(&of.key, generation, subkey) {
            return Ok(written.as_deref().map(Prefix::of));
        }
        let mut found = [stored.unwrap_or(Peek::Unknown)];
        if stored.is_none() {
            self.below.peek(&of.key, generation, &[subkey], &mut found);
        }
        Ok(match found {
            [Peek::Absent] => None,
            [Peek::Present(prefix)] => Some(prefix),
            _ => self.below.element(&of.key, generation, subkey)?.map(|it| Prefix::of(&it)),
        })
    }

    pub(crate) fn range(&self, of: &Collection, span: Span) -> Result<Vec<Element>> {
        let (limit, mut rest) = (span.limit, span);
        rest.limit = PAGE_ELEMENTS.min(limit);
        let (mut found, mut asked) = (self.page(of, &rest)?, rest.limit);
        while found.len() == asked && asked < limit {
            rest = rest.divided(&found[asked - 1].0).1.take(PAGE_ELEMENTS.min(limit - asked));
            asked += rest.limit;
            found.extend(self.page(of, &rest)?);
        }
        Ok(found)
    }

    pub(crate) fn first(&self, of: &Collection, span: Span) -> Result<Option<Element>> {
        Ok(self.page(of, &span.take(1))?.pop())
    }

    /// Reads a span whose limit is at most [`PAGE_ELEMENTS`].
    fn page(&self, of: &Collection, span: &Span) -> Result<Vec<Element>> {
        let page = self.skim(of, span)?;
        page.iter().try_for_each(|(subkey, value)| self.charge(subkey.len() + value.len()))?;
        Ok(page)
    }

    /// Reads a [page](Workspace::page) that the caller does not keep, and so is not charged.
    pub(crate) fn skim(&self, of: &Collection, span: &Span) -> Result<Vec<Element>> {
        if span.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self.changes.over(self.below).elements(&of.key, of.header.generation, span)?)
    }

    pub(crate) fn put(
        &mut self,
        of: &Collection,
        subkey: impl AsRef<[u8]>,
        value: Bytes,
    ) -> Result<()> {
        let subkey = subkey.as_ref();
        let bytes = of.key.1.len() + SEPARATOR.len() + 8 + subkey.len();
        if bytes > ELEMENT_KEY_BYTES_MAX {
            let limit = ELEMENT_KEY_BYTES_MAX;
            return Err(format!(
                "ERR a key and its field or member take {bytes} bytes, at most {limit} are allowed"
            )
            .into());
        }
        self.check_value(value.len())?;
        self.put_unchecked(of, subkey, value);
        Ok(())
    }

    /// Writes an element to which the limits of users' data do not apply.
    pub(crate) fn put_unchecked(&mut self, of: &Collection, subkey: &[u8], value: Bytes) {
        self.changes.set_element(&of.key, of.header.generation, subkey, Some(value));
    }

    pub(crate) fn delete(&mut self, of: &Collection, subkey: impl AsRef<[u8]>) {
        self.changes.set_element(&of.key, of.header.generation, subkey.as_ref(), None);
    }

    /// Removes the elements of a span, and returns their number. It keeps no values, so only the subkeys are charged.
    pub(crate) fn delete_span(&mut self, of: &Collection, mut rest: Span) -> Result<usize> {
        let (limit, mut count, mut page_max) = (rest.limit, 0, SKIMMED_FIRST);
        loop {
            rest = rest.take(page_max.min(limit - count));
            let page = self.skim(of, &rest)?;
            let longest = page.iter().fold(1, |longest, (_, value)| value.len().max(longest));
            page_max = (SKIMMED_BYTES / longest).clamp(1, PAGE_ELEMENTS);
            for (subkey, _) in &page {
                self.charge(subkey.len())?;
                self.delete(of, subkey);
            }
            count += page.len();
            match page.last() {
                Some((last, _)) if page.len() == rest.limit => rest = rest.divided(last).1,
                _ => return Ok(count),
            }
        }
    }

    /// Records a keyspace event.
    pub(crate) fn note(&mut self, name: &'static str, of: &Collection) {
        if let Some(noted) = &mut self.noted {
            noted.push((name.into(), Key::clone(&of.key)));
        }
    }

    /// Makes one attempt of a blocking command, which waits if the reply is a null.
    pub(crate) fn blocking(
        &mut self,
        timeout: &[u8],
        attempt: impl FnOnce(&mut Self) -> Result,
    ) -> Result {
        let timeout = args::timeout(timeout)?;
        let reply = attempt(self)?;
        if matches!(reply, Reply::Null | Reply::NullArray) {
            self.blocks = Some((timeout, Vec::new()));
        }
        Ok(reply)
    }

    pub(crate) fn check_value(&self, bytes: usize) -> Result<()> {
        let limit = self.value_bytes_max;
        if bytes > limit {
            return Err(failed(&Failure::ValueTooLong { bytes, limit }));
        }
        Ok(())
    }

    /// Checks a value that is to be stored as a string.
    pub(crate) fn check_new_string(&self, value: &[u8]) -> Result<()> {
        if Header::decode(value).is_some() {
            return Err(refused(
                "ERR this value is the header of a collection, and cannot be a string",
            ));
        }
        self.check_value(value.len())
    }

    pub(crate) fn forget_reads(&self) {
        self.read_bytes.set(0);
    }

    /// Counts an element that is held in memory.
    pub(crate) fn charge(&self, bytes: usize) -> Result<()> {
        self.read_bytes.set(self.read_bytes.get() + bytes + ELEMENT_BYTES);
        if self.read_bytes.get() > READ_BYTES_MAX {
            return Err(failed(&Failure::TooMuch { limit: READ_BYTES_MAX }));
        }
        Ok(())
    }
}

fn mix(mut number: u64) -> u64 {
    number = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    number = (number ^ number >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ number >> 31
}

/// Hashes a member with FNV-1a, mixed. It is part of the stored format.
pub(crate) fn hash(member: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    mix(member.iter().fold(0xcbf2_9ce4_8422_2325, step))
}
