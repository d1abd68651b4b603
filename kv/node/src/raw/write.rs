//! Execution of one write: reads through the overlay, writes to its batch.
//!
//! Each function checks everything that can fail before its first write, so that a command that
//! fails changes nothing.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bytes::{Bytes, BytesMut};
use engine::{Cf, Engine, Memory};
use mark::mark;
use proto::outcome::{Failure, Response, Time};
use proto::store::response_bytes;
use proto::txn::{Timestamp, Write as Step};

use super::command::{Chunk, Command, Condition, Expiry, When, Write};
use super::error::{Error, Result};
use super::format::{CLUSTER_VALUE_BYTES_MAX, RAW_CFS, decode_value, expiry_range_all};
use super::format::{Value, encode_expiry, encode_range, encode_value};
use super::integer;
use super::overlay::Overlay;
use super::read::{self, Source, alive, decode_alive, key_of, peek_string};
use super::typed::step::Typed;

/// Bytes written and returned after which a group ends, and the rest of a chunk is left for later. The
/// command that reaches it is the last.
pub(crate) const GROUP_BYTES: usize = 16 << 20;

/// The same limit for the writes of an atomic chunk, and for reads between writes, which fail beyond it.
const WHOLE_BYTES_MAX: usize = 128 << 20;

/// Executes the writes of one group.
#[derive(Debug)]
pub(crate) struct Writer<'a> {
    /// The engine with the group's writes so far.
    pub(crate) overlay: Overlay<'a>,
    /// The time of the group.
    pub(crate) now: Time,
    /// Which column families may hold a key that expires, by [`Cf::index`]. Where none does, a
    /// key is overwritten without a look at what was there. For that of elements it also tells whether there may be any.
    pub(crate) may_expire: [bool; Cf::ALL.len()],
    /// Number of keys that are held for atomic chunks over several regions, or a few more. Where there are none,
    /// none is looked for.
    pub(crate) held: usize,
    /// Maximum length of a value in bytes.
    pub(crate) value_bytes_max: usize,
    /// Bytes that writes have written and returned since the group began. A short command may write much:
    /// this bounds the memory that a group needs.
    pub(crate) bytes: usize,
    /// Up to where garbage was collected in the region: transactions that began earlier are refused.
    pub(crate) safe_point: Timestamp,
    /// The engine's key at which the region ends; empty if it has no end.
    pub(crate) end: Bytes,
}

impl<'a> Writer<'a> {
    /// Creates a writer for the first group on an engine.
    pub(crate) fn new(
        engine: &'a dyn Engine,
        now: Time,
        may_expire: [bool; Cf::ALL.len()],
        value_bytes_max: usize,
    ) -> Writer<'a> {
        let (overlay, safe_point) = (Overlay::new(engine), Timestamp::default());
        let (bytes, held) = (0, 0);
        Writer {
            overlay,
            now,
            may_expire,
            held,
            value_bytes_max,
            bytes,
            safe_point,
            end: Bytes::new(),
        }
    }

    /// Creates a writer for commands of a cluster that run on copies of their keys. Put those into its batch.
    pub(crate) fn in_memory(now: Time) -> Writer<'static> {
        static EMPTY: LazyLock<Memory> = LazyLock::new(Memory::new);
        Writer::new(&*EMPTY, now, [true; Cf::ALL.len()], CLUSTER_VALUE_BYTES_MAX)
    }
}

/// Whether a condition holds for the present value of a key.
fn holds(condition: &Condition, value: Option<&Value>) -> bool {
    match condition {
        Condition::Always => true,
        Condition::Absent => value.is_none(),
        Condition::Present => value.is_some(),
        Condition::Equals(expected) => value.is_some_and(|value| value.data == expected),
    }
}

impl Writer<'_> {
    /// Whether the group takes no further chunk.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= GROUP_BYTES
    }

    /// Executes a chunk. Its last commands have no response if they were not executed, since the group
    /// is full; those of an atomic one fail then. `run` executes a command.
    pub(crate) fn execute_chunk<E>(
        &mut self,
        chunk: &Chunk,
        mut run: impl FnMut(&mut Self, &Command) -> std::result::Result<Response, E>,
    ) -> std::result::Result<Vec<Response>, E> {
        let mut responses = Vec::with_capacity(chunk.commands.len());
        if chunk.is_atomic && self.is_full() {
            return Ok(responses);
        }
        let (before, mut read_bytes) = (self.bytes, 0);
        for command in &chunk.commands {
            // Only writes are the same on every replica, so reads do not decide what is written.
            let is_read = command.is_read();
            if !is_read && !chunk.is_atomic && self.is_full() {
                break;
            }
            let bytes = if is_read { read_bytes } else { self.bytes - before };
            if bytes >= WHOLE_BYTES_MAX {
                responses.push(Response::Failed(Failure::TooMuch { limit: WHOLE_BYTES_MAX }));
                continue;
            }
            let response = run(self, command)?;
            *(if is_read { &mut read_bytes } else { &mut self.bytes }) += response_bytes(&response);
            let is_condition = matches!(command, Command::Write(Write::Expect { .. }))
                || matches!(command.typed(), Some(Typed::Unchanged { .. }));
            let ends = is_condition && response != Response::Changed(true);
            responses.push(response);
            if ends {
                break;
            }
        }
        Ok(responses)
    }

    /// Executes a command.
    pub(crate) fn execute(&mut self, command: &Command) -> Result<Response> {
        match command {
            Command::Read(read) => read::run(&self.overlay, read, self.now),
            Command::Write(write) if command.typed().is_some() => self.run(write),
            Command::Write(write) => {
                let replaced = self.collections_of(command)?;
                let response = self.run(write);
                self.drop_replaced(command, replaced)?;
                response
            }
        }
    }

    /// Checks the length of a value.
    pub(crate) fn check_value(&self, bytes: usize) -> Result<()> {
        let limit = self.value_bytes_max;
        if bytes > limit {
            return Err(Failure::ValueTooLong { bytes, limit }.into());
        }
        Ok(())
    }

    /// Executes a write.
    fn run(&mut self, write: &Write) -> Result<Response> {
        match write {
            Write::Put { cf, key, value, expiry } => {
                self.check_value(value.len())?;
                self.put(*cf, key, value, *expiry)?;
                Ok(Response::Done)
            }
            Write::PutMany { cf, pairs, expiry } => {
                self.put_many(*cf, pairs, *expiry)?;
                Ok(Response::Done)
            }
            Write::PutManyIfAbsent { cf, pairs } => self.put_many_if_absent(*cf, pairs),
            Write::PutIf { cf, key, value, expiry, condition } => {
                self.put_if(*cf, key, value, *expiry, condition)
            }
            Write::Delete { cf, keys } => self.delete(*cf, keys),
            Write::GetDelete { cf, key } => {
                let (key, before) = self.look(*cf, key)?;
                if let Some(before) = &before {
                    self.remove(*cf, key, before);
                }
                Ok(Response::Value(before.map(|before| before.data)))
            }
            Write::DeleteRange { cf, start, end } => self.delete_range(*cf, start, end.as_deref()),
            Write::Add { cf, key, delta } => self.add(*cf, key, *delta),
            Write::Append { cf, key, tail } => self.append(*cf, key, tail),
            Write::AddFloat { cf, key, delta } => self.add_float(*cf, key, delta),
            Write::SetRange { cf, key, offset, part } => self.set_range(*cf, key, *offset, part),
            Write::SetBit { cf, key, offset, bit } => self.set_bit(*cf, key, *offset, *bit),
            Write::CopyKey { cf, from, to, replaces, moves } => {
                self.copy_key(*cf, (from, to), *replaces, *moves)
            }
            Write::SetExpiry { cf, key, expiry, when } => self.set_expiry(*cf, key, *expiry, *when),
            Write::GetSetExpiry { cf, key, expiry } => {
                let (key, before) = self.look(*cf, key)?;
                let data = before.as_ref().map(|before| before.data.clone());
                if let Some(before) = before {
                    self.change_expiry(*cf, key, before, *expiry);
                }
                Ok(Response::Value(data))
            }
            Write::Expect { cf, key, condition } => {
                let (_, value) = self.look(*cf, key)?;
                Ok(Response::Changed(holds(condition, value.as_ref())))
            }
            Write::Hold(step) => self.take_step(step),
            Write::Txn(command) => {
                if let Some(refused) = read::too_old(command.write.read_ts(), self.safe_point) {
                    return Ok(refused);
                }
                if let Step::CollectGarbage { safe_point, .. } = command.write {
                    self.safe_point = self.safe_point.max(safe_point);
                }
                let view = self.overlay.view_for(&command.write)?;
                let (executed, left_out_bytes) = txn::execute_lean(view, command)?;
                self.bytes += executed.batch.bytes() + left_out_bytes;
                self.overlay.batch.append(executed.batch);
                Ok(Response::Txn(Box::new(executed.response)))
            }
        }
    }

    /// Reads a user's key. Returns the engine's key and the value.
    pub(crate) fn look(&self, cf: Cf, user_key: &[u8]) -> Result<(Bytes, Option<Value>)> {
        let key = key_of(user_key)?;
        let value = decode_alive(self.overlay.get(cf, &key)?, self.now)?;
        Ok((key, value))
    }

    /// Sets a key unconditionally. The caller has checked the value's length.
    ///
    /// Encode the key with `key_of`, get the old value from `overwritten` (its expiry may need
    /// cleaning up), and call `replace`.
    fn put(&mut self, cf: Cf, user_key: &[u8], value: &[u8], expiry: Expiry) -> Result<()> {
        // stage 1b
        let key = key_of(user_key)?;
        let stored = self.overwritten(cf, &key, expiry)?;
        self.replace(cf, key, stored.as_ref(), value, expiry);
        Ok(())
    }

    /// Returns the value that a put overwrites, if its expiry may matter. A value that cannot be read
    /// does not prevent its replacement: at worst the entry of its expiry stays behind as stale.
    fn overwritten(&self, cf: Cf, key: &[u8], expiry: Expiry) -> Result<Option<Value>> {
        if !self.may_expire[cf.index()] && expiry != Expiry::Keep {
            return Ok(None);
        }
        match self.stored_header(cf, key) {
            Err(Error::Engine(error)) if error.is_unreadable() && expiry != Expiry::Keep => {
                mark!("a value that cannot be read is overwritten");
                Ok(None)
            }
            stored => stored,
        }
    }

    /// Returns the value stored under an engine's key, expired or not; `None` also for a value that the
    /// raw API did not write, which is then overwritten.
    pub(crate) fn stored(&self, cf: Cf, key: &[u8]) -> Result<Option<Value>> {
        let stored = self.overlay.get(cf, key)?;
        Ok(stored.and_then(|stored| decode_value(&stored).ok()))
    }

    /// Like [`Writer::stored`], but the data may be left out unless it is the header of a collection.
    pub(super) fn stored_header(&self, cf: Cf, key: &[u8]) -> Result<Option<Value>> {
        peek_string(&self.overlay, cf, key).map_or_else(|| self.stored(cf, key), Ok)
    }

    /// Sets many keys, all or none.
    ///
    /// The batch cannot be rolled back, so do everything that can fail for all pairs before the
    /// first `put`: `key_of`, `check_value`, and the read in `overwritten`.
    fn put_many(&mut self, cf: Cf, pairs: &[(Bytes, Bytes)], expiry: Expiry) -> Result<()> {
        // stage 1b
        for (key, value) in pairs {
            let key = key_of(key)?;
            self.check_value(value.len())?;
            self.overwritten(cf, &key, expiry)?;
        }
        for (key, value) in pairs {
            self.put(cf, key, value, expiry)?;
        }
        Ok(())
    }

    /// Sets many keys if none of them exists.
    fn put_many_if_absent(&mut self, cf: Cf, pairs: &[(Bytes, Bytes)]) -> Result<Response> {
        for (key, _) in pairs {
            if alive(&self.overlay, cf, key, self.now)?.is_some() {
                return Ok(Response::Changed(false));
            }
        }
        self.put_many(cf, pairs, Expiry::Never)?;
        Ok(Response::Changed(true))
    }

    /// Sets a key if the condition `holds` for its current value; an expired value counts as
    /// absent.
    ///
    /// Check the value's length first. Read with `stored`, which sees the group's earlier writes,
    /// and give `replace` the stored value even if it has expired. Returns `Response::Stored` with
    /// the previous live value, whether or not the key was set.
    fn put_if(
        &mut self,
        cf: Cf,
        user_key: &[u8],
        value: &[u8],
        expiry: Expiry,
        condition: &Condition,
    ) -> Result<Response> {
        // stage 1b
        self.check_value(value.len())?;
        let key = key_of(user_key)?;
        let stored = self.stored(cf, &key)?;
        let before = stored.as_ref().filter(|stored| stored.is_alive(self.now));
        let stored_now = holds(condition, before);
        let previous = before.map(|before| before.data.clone());
        if stored_now {
            self.replace(cf, key, stored.as_ref(), value, expiry);
        }
        Ok(Response::Stored { stored: stored_now, previous })
    }

    /// Removes keys, and returns the `Count` of those that existed. A repeated key counts once.
    ///
    /// `look` up all keys before the first `remove`, since a lookup can fail.
    fn delete(&mut self, cf: Cf, user_keys: &[Bytes]) -> Result<Response> {
        // stage 1b
        let mut found = BTreeMap::new();
        for user_key in user_keys {
            let (key, before) = self.look(cf, user_key)?;
            if let Some(before) = before {
                // Many large values would need much memory.
                found.insert(key, Value { data: Bytes::new(), ..before });
            }
        }
        let count = found.len() as u64;
        for (key, before) in found {
            self.remove(cf, key, &before);
        }
        Ok(Response::Count(count))
    }

    /// Removes the keys from `start` to before `end` with one range tombstone, and returns `Done`.
    ///
    /// Check both bounds with `key_of`, and encode them with `encode_range`. Entries in
    /// `Cf::Expiry` stay behind as stale, unless the range is the whole column family: then remove
    /// `expiry_range_all` too.
    fn delete_range(&mut self, cf: Cf, start: &[u8], end: Option<&[u8]>) -> Result<Response> {
        // stage 1b
        key_of(start)?;
        end.map(key_of).transpose()?;
        self.overlay.batch.delete_range(cf, encode_range(start, end));
        if start.is_empty() && end.is_none() {
            self.overlay.batch.delete_range(Cf::Expiry, expiry_range_all(cf));
        }
        Ok(Response::Done)
    }

    /// Adds `delta` to a decimal integer, keeps the key's expiry, and returns the sum as `Integer`.
    ///
    /// An absent key counts as 0. Fails with `NotInteger` if `integer::parse` rejects the value,
    /// and with `Overflow` if the sum does not fit. Use `look`, `integer::format` and
    /// `replace_data`.
    fn add(&mut self, cf: Cf, user_key: &[u8], delta: i64) -> Result<Response> {
        // stage 1b
        let (key, before) = self.look(cf, user_key)?;
        let number = match &before {
            None => 0,
            Some(before) => integer::parse(&before.data).ok_or(Failure::NotInteger)?,
        };
        let sum = number.checked_add(delta).ok_or(Failure::Overflow)?;
        self.replace_data(cf, key, before.as_ref(), &integer::format(sum));
        Ok(Response::Integer(sum))
    }

    /// Appends bytes to a value, keeps the key's expiry, and returns the new length as `Count`.
    ///
    /// An absent key counts as empty. The new length must pass `check_value`. Use `look` and
    /// `replace_data`.
    fn append(&mut self, cf: Cf, user_key: &[u8], tail: &[u8]) -> Result<Response> {
        // stage 1b
        let (key, before) = self.look(cf, user_key)?;
        let head = before.as_ref().map(|before| before.data.clone()).unwrap_or_default();
        let len = head.len() + tail.len();
        self.check_value(len)?;
        let mut data = BytesMut::with_capacity(len);
        data.extend_from_slice(&head);
        data.extend_from_slice(tail);
        self.replace_data(cf, key, before.as_ref(), &data);
        Ok(Response::Count(len as u64))
    }

    /// Changes when a key expires, with `change_expiry`. Returns `Changed` with whether it did.
    ///
    /// Nothing changes if the key is absent, if `Never` is asked of a key without an expiry, or if
    /// `When::holds` is false. That method compares absolute times, so convert `After` to `At`
    /// first.
    fn set_expiry(
        &mut self,
        cf: Cf,
        user_key: &[u8],
        expiry: Expiry,
        when: When,
    ) -> Result<Response> {
        // stage 1b
        let (key, before) = self.look(cf, user_key)?;
        let Some(before) = before else { return Ok(Response::Changed(false)) };
        let expiry = match expiry {
            Expiry::After(ms) => Expiry::At(self.now.after_ms(ms)),
            expiry => expiry,
        };
        // Taking away an expiry that is not there changes nothing.
        if expiry == Expiry::Never && before.expiry.is_none() || !when.holds(before.expiry, expiry)
        {
            return Ok(Response::Changed(false));
        }
        self.change_expiry(cf, key, before, expiry);
        Ok(Response::Changed(true))
    }

    /// Sets a key that exists to the same value with another expiry.
    fn change_expiry(&mut self, cf: Cf, key: Bytes, before: Value, expiry: Expiry) {
        if expiry != Expiry::Keep {
            let data = before.data.clone();
            self.replace(cf, key, Some(&before), &data, expiry);
        }
    }

    /// Changes the value of a key and not its expiry.
    pub(crate) fn replace_data(&mut self, cf: Cf, key: Bytes, before: Option<&Value>, data: &[u8]) {
        self.replace(cf, key, before, data, Expiry::Keep);
    }

    /// Adds a put of an engine key to `self.overlay.batch`, and keeps `Cf::Expiry` in step.
    ///
    /// `stored` is the key's current value, expired or not. `After` counts from `self.now`. `Keep`
    /// keeps the old expiry unless it has passed. If the new expiry is at or before `self.now`,
    /// delete the key instead; otherwise store `encode_value`.
    ///
    /// A key with an expiry has an empty entry in `Cf::Expiry` under `encode_expiry`. Delete the
    /// old entry and add the new one when the expiry changes, and set `may_expire` when adding one.
    /// Add the length of the key and data to `self.bytes`.
    pub(crate) fn replace(
        &mut self,
        cf: Cf,
        key: Bytes,
        stored: Option<&Value>,
        data: &[u8],
        expiry: Expiry,
    ) {
        // stage 1b
        self.bytes += key.len() + data.len();
        assert!(RAW_CFS.contains(&cf), "the front doors take these column families only");
        let old = stored.and_then(|stored| stored.expiry);
        let new = match expiry {
            Expiry::Never => None,
            Expiry::At(time) => Some(time),
            Expiry::After(ms) => Some(self.now.after_ms(ms)),
            // A put on an expired key creates a new one.
            Expiry::Keep => old.filter(|&old| self.now < old),
        };
        if new.is_some_and(|new| new <= self.now) {
            if let Some(old) = old {
                self.overlay.batch.delete(Cf::Expiry, encode_expiry(cf, old, &key));
            }
            self.overlay.batch.delete(cf, key);
            return;
        }
        if old != new {
            if let Some(old) = old {
                self.overlay.batch.delete(Cf::Expiry, encode_expiry(cf, old, &key));
            }
            if let Some(new) = new {
                self.overlay.batch.put(Cf::Expiry, encode_expiry(cf, new, &key), Bytes::new());
                self.may_expire[cf.index()] = true;
            }
        }
        self.overlay.batch.put(cf, key, encode_value(data, new));
    }

    /// Removes an engine's key that exists, and its entry in [`Cf::Expiry`].
    pub(crate) fn remove(&mut self, cf: Cf, key: Bytes, before: &Value) {
        if let Some(expiry) = before.expiry {
            self.overlay.batch.delete(Cf::Expiry, encode_expiry(cf, expiry, &key));
        }
        self.overlay.batch.delete(cf, key);
    }
}

impl When {
    /// Whether the condition holds for a change of the expiry.
    fn holds(self, old: Option<Time>, new: Expiry) -> bool {
        let new = match new {
            Expiry::At(time) => time,
            Expiry::Never | Expiry::Keep | Expiry::After(_) => Time(u64::MAX),
        };
        !(self.forever && old.is_some()
            || self.expiring && old.is_none()
            || self.later && old.is_none_or(|old| new <= old)
            || self.earlier && old.is_some_and(|old| new >= old))
    }
}
