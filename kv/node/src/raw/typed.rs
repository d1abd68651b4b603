//! The commands on the collections of Redis, executed where their keys are. The crate `types` has what they do.

mod called;
mod scan;
pub(crate) mod step;

use std::borrow::Cow;
use std::cell::{OnceCell, RefCell};
use std::ops::Deref;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use engine::{NoWait, Peek, Prefix, View};
use proto::keys::lookup_key;
use proto::outcome::{Failure, Response, Time};
use types::layout::{self, ELEMENTS, Key, element_key, generation};
use types::{Call, Changes, Element, Series, Span, Stored, Unavailable, View as _};

use super::command::{Command, Expiry};
use super::error::{Error, Result};
use super::format::{
    CLUSTER_VALUE_BYTES_MAX, EMPTY_VALUE, KEY_BYTES_MAX, VALUE_BYTES_MAX, Value, encode_value,
    into_value,
};
use super::read::{ANSWER_BYTES_MAX, Source, alive, decode_alive, key_of};
use super::write::Writer;
pub use called::Called;
pub(super) use called::respond;
use step::{Typed, digest_of};

/// Maximum number of elements whose keys are built at once for a lookup. A key may take 64 KiB.
const PEEKED_MAX: usize = 128;

/// The collections of a source, with the error that made them unavailable.
pub(super) struct Collections<'a, S: ?Sized> {
    source: &'a S,
    now: Time,
    error: RefCell<Option<Error>>,
    /// The key that was read first, which is most often the only one.
    first: OnceCell<Found>,
}

/// A raw key, its key in the engine, and its value, expired or not.
type Found = (Key, Bytes, Option<Value>);

impl<'a, S: Source + ?Sized> Collections<'a, S> {
    pub(super) fn new(source: &'a S, now: Time) -> Self {
        Collections { source, now, error: RefCell::new(None), first: OnceCell::new() }
    }

    /// Reads a key, or returns what was found there before.
    fn find(&self, key: &Key) -> Result<Cow<'_, Found>> {
        if let Some(found) = self.first.get().filter(|it| it.0 == *key) {
            return Ok(Cow::Borrowed(found));
        }
        let engine_key = key_of(&key.1)?;
        let value = self.source.get(key.0, &engine_key)?.map(into_value).transpose()?;
        let found = (key.clone(), engine_key, value);
        Ok(match self.first.get() {
            Some(_) => Cow::Owned(found),
            None => Cow::Borrowed(self.first.get_or_init(|| found)),
        })
    }

    fn noted<T>(&self, result: Result<T>) -> std::result::Result<T, Unavailable> {
        result.map_err(|error| {
            self.error.replace(Some(error));
            Unavailable
        })
    }

    fn error(&self) -> Error {
        self.error.take().expect("a read has failed")
    }

    /// Executes a step, and returns what it would change.
    fn run(&self, typed: &Typed, value_bytes_max: usize) -> Result<(Response, Changes)> {
        let response = match typed {
            Typed::Call(call) if call.needs_draft() => Response::Failed(Failure::SeveralRegions),
            Typed::Call(call) => {
                return Ok(respond(
                    call,
                    call.execute(self, value_bytes_max).map_err(|_| self.error())?,
                ));
            }
            Typed::Fetch { key, spans } => self.fetch(key, spans)?,
            Typed::Unchanged { key: (cf, key), digest, .. } => {
                match digest_of(alive(self.source, *cf, key, self.now)?.as_ref()) == digest {
                    true => Response::Changed(true),
                    false => Response::Failed(Failure::Conflict),
                }
            }
        };
        Ok((response, Changes::default()))
    }

    /// Returns `Values`: the time, the engine's value, and for each span its subkeys and values, and then `None`.
    fn fetch(&self, key: &Key, spans: &[Span]) -> Result<Response> {
        let value = alive(self.source, key.0, &key.1, self.now)?;
        let time = Bytes::copy_from_slice(&self.now.0.to_be_bytes());
        let mut parts =
            vec![Some(time), value.as_ref().map(|it| encode_value(&it.data, it.expiry))];
        let Some(generation) = value.and_then(|it| generation(&it.data)) else {
            return Ok(Response::Values(parts));
        };
        let mut bytes = 0;
        for span in spans {
            for (subkey, value) in self.elements(key, generation, span).map_err(|_| self.error())? {
                bytes += subkey.len() + value.len();
                parts.extend([Some(subkey), Some(value)]);
            }
            parts.push(None);
            if bytes > ANSWER_BYTES_MAX {
                return Err(Failure::TooMuch { limit: ANSWER_BYTES_MAX }.into());
            }
        }
        Ok(Response::Values(parts))
    }

    /// Reads a span whose limit is 1. Returns `None` if its first key is a held element that is absent.
    fn seek(&self, key: &Key, generation: u64, span: &Span) -> Result<Option<Vec<Element>>> {
        let bound = |subkey| lookup_element(key, generation, subkey);
        let (start, end) = (bound(&span.start), bound(&span.end));
        let Some((mut key, value)) =
            self.source.first(ELEMENTS, &start[..]..&end, span.direction)?
        else {
            return Ok(Some(Vec::new()));
        };
        key.advance(start.len() - span.start.len());
        Ok(decode_alive(Some(value), self.now)?.map(|it| vec![(key, it.data)]))
    }
}

impl<S: Source + ?Sized> types::View for Collections<'_, S> {
    fn now(&self) -> Time {
        self.now
    }

    fn value(&self, key: &Key) -> std::result::Result<Option<Stored>, Unavailable> {
        let found = self.noted(self.find(key))?;
        Ok(found
            .2
            .as_ref()
            .filter(|it| it.is_alive(self.now))
            .map(|it| Stored::new(it.data.clone(), it.expiry)))
    }

    fn element(
        &self,
        key: &Key,
        generation: u64,
        subkey: &[u8],
    ) -> std::result::Result<Option<Bytes>, Unavailable> {
        let key = lookup_element(key, generation, subkey);
        // The engine's key has one more byte.
        if key.len() > KEY_BYTES_MAX + 1 {
            return Ok(None);
        }
        let stored = self.source.get(ELEMENTS, &key).map_err(Error::from);
        Ok(self.noted(stored.and_then(|it| decode_alive(it, self.now)))?.map(|it| it.data))
    }

    fn peek(&self, key: &Key, generation: u64, subkeys: &[&[u8]], found: &mut [Peek]) {
        if let [subkey] = subkeys {
            self.source.peek(ELEMENTS, &[&lookup_element(key, generation, subkey)], found);
        } else {
            let prefix = lookup_element(key, generation, b"");
            for (subkeys, found) in subkeys.chunks(PEEKED_MAX).zip(found.chunks_mut(PEEKED_MAX)) {
                let mut rest = &joined_keys(&prefix, subkeys.iter().copied())[..];
                let keys = subkeys
                    .iter()
                    .map(|it| rest.split_off(..prefix.len() + it.len()).unwrap_or_default());
                self.source.peek(ELEMENTS, &Vec::from_iter(keys), found);
            }
        }
        for peek in found {
            if let Peek::Present(prefix) = peek {
                *peek = match prefix.strip_prefix(EMPTY_VALUE) {
                    Some(data) => Peek::Present(Prefix::of(data)),
                    // It is held or expires, and so may be absent.
                    None => Peek::Unknown,
                };
            }
        }
    }

    fn elements(
        &self,
        key: &Key,
        generation: u64,
        span: &Span,
    ) -> std::result::Result<Vec<Element>, Unavailable> {
        if span.is_empty() {
            return Ok(Vec::new());
        }
        if span.limit == 1
            && let Some(found) = self.noted(self.seek(key, generation, span))?
        {
            return Ok(found);
        }
        let prefix = lookup_element(key, generation, b"");
        let found = self.source.with_view(|view| scan::scan(view, &prefix, span, self.now));
        self.noted(found.unwrap_or_else(|error| Err(error.into())))
    }
}

/// Returns the engine's key of an element, for a lookup.
fn lookup_element(key: &Key, generation: u64, subkey: &[u8]) -> impl Deref<Target = [u8]> + use<> {
    lookup_key([&key.1, &layout::infix(generation), subkey])
}

/// Executes a step that only reads.
pub(crate) fn read(view: &(dyn View + 'static), command: &Command, now: Time) -> Result<Response> {
    let typed = command.typed().expect("other reads are commands of their own");
    Ok(Collections::new(view, now).run(typed, VALUE_BYTES_MAX)?.0)
}

/// Executes a short step that only reads, without disk access. Returns `None` if it may be long, need the disk, or fails.
pub(crate) fn read_nowait(view: &Arc<dyn View>, command: &Command, now: Time) -> Option<Response> {
    is_short(command).then(|| NoWait::run(view, |view| read(view, command, now)))??.ok()
}

/// Makes the reads of a call, and drops its changes. Returns the bytes of its reply.
pub(super) fn rehearse(source: &impl Source, call: &Call) -> usize {
    let collections = Collections::new(source, Time::default());
    let executed =
        (!call.needs_draft()).then(|| call.execute(&collections, CLUSTER_VALUE_BYTES_MAX));
    executed.and_then(std::result::Result::ok).map_or(0, |it| it.reply.len())
}

/// Whether a step takes about the same time whatever the size of its collections.
pub(crate) fn is_short(command: &Command) -> bool {
    command.call().is_none_or(|call| call.spec().flags.contains(&"fast"))
}

impl Writer<'_> {
    /// Executes a step, and writes its changes.
    pub(crate) fn run_typed(&mut self, typed: &Typed) -> Result<Response> {
        let collections = Collections::new(&self.overlay, self.now);
        let (response, changes) = collections.run(typed, self.value_bytes_max)?;
        self.write_changes(changes, collections.first.into_inner()).map(|()| response)
    }

    /// Executes calls as a [`Series`], writes their changes, and returns their responses. If it returns `None`, nothing
    /// was written, and they must be executed one by one.
    pub(crate) fn run_series(
        &mut self,
        calls: Vec<&Call>,
    ) -> Option<impl Iterator<Item = Response> + use<>> {
        let collections = Collections::new(&self.overlay, self.now);
        let Series { replies, changes, .. } =
            Series::execute(calls, &collections, self.value_bytes_max)?;
        self.write_changes(changes, collections.first.into_inner()).ok()?;
        self.bytes += replies.iter().map(|(reply, _)| reply.len()).sum::<usize>();
        Some(replies.into_iter().map(called::respond_in_series))
    }

    /// Adds changes to the batch, given the key that was read first.
    fn write_changes(&mut self, changes: Changes, mut first: Option<Found>) -> Result<()> {
        // All that can fail comes before the first write.
        let stored = |key: &Key| match first.take_if(|it| it.0 == *key) {
            Some((_, engine_key, value)) => Ok((engine_key, value)),
            None => key_of(&key.1).and_then(|it| Ok((it.clone(), self.stored(key.0, &it)?))),
        };
        let before = changes.keys().map(stored).collect::<Result<Vec<(Bytes, Option<Value>)>>>()?;
        for (((cf, key), patch), (engine_key, before)) in changes.into_patches().zip(before) {
            let old = before.as_ref().and_then(|it| generation(&it.data));
            let new = patch.value.as_ref().and_then(|it| layout::generation(&it.data));
            if let Some(old) = old.filter(|_| old != new) {
                self.drop_elements(&key, old)?;
            }
            let prefix = element_key(&engine_key, patch.generation, b"");
            self.overlay.batch.reserve(1 + patch.elements.len());
            // With the header first, the writes are sorted as the engine needs them.
            match (patch.value, &before) {
                (Some(Stored { data, expiry, .. }), _) => {
                    self.replace(
                        cf,
                        engine_key,
                        before.as_ref(),
                        &data,
                        expiry.map_or(Expiry::Never, Expiry::At),
                    );
                }
                (None, Some(before)) => self.remove(cf, engine_key, before),
                (None, None) => {}
            }
            let mut keys = joined_keys(&prefix, patch.elements.iter().map(|it| it.0));
            for (subkey, value) in patch.elements.iter() {
                let element = keys.split_to(prefix.len() + subkey.len());
                self.bytes += element.len() + value.map_or(0, Bytes::len);
                match value {
                    Some(value) => {
                        self.overlay.batch.put(ELEMENTS, element, encode_value(value, None))
                    }
                    None => self.overlay.batch.delete(ELEMENTS, element),
                };
                self.may_expire[ELEMENTS.index()] = true;
            }
        }
        Ok(())
    }
}

/// Writes each subkey after the prefix, all into one buffer.
fn joined_keys<'a>(prefix: &[u8], subkeys: impl Iterator<Item = &'a [u8]> + Clone) -> Bytes {
    let mut keys = Vec::with_capacity(subkeys.clone().map(|it| prefix.len() + it.len()).sum());
    for subkey in subkeys {
        keys.extend_from_slice(prefix);
        keys.extend_from_slice(subkey);
    }
    keys.into()
}
