//! Commands that run away from their keys, and commit if these are unchanged: [`Draft`].
//!
//! ```text
//!   execute ──> needs a fetch ──> absorb ──> execute ──> response ──> ... ──> commit: one atomic chunk
//! ```
//!
//! That is optimistic concurrency control. It serves scripts, whose keys are not known beforehand and whose effects alone
//! are replicated, and commands on collections in several regions. The chunk checks each key that was read, and then writes
//! raw keys. The header of a collection changes with every element, so it stands for all of them.

mod fetched;
mod region_view;

use std::collections::BTreeSet;

use bytes::Bytes;
use engine::Cf;
use proto::outcome::{Failure, Response, Time};
use types::layout::{ELEMENTS, Key, element_key};
use types::{Changes, Patch, Span, Stored, View};

use super::command::{Chunk, Command, Expiry, Write};
use super::error::{Error, Result};
use super::format::{CLUSTER_VALUE_BYTES_MAX, encode_key, encode_value};
use super::read::alive;
use super::typed::respond;
use super::typed::step::Typed;
use super::write::Writer;
use fetched::{Fetched, Viewed};
pub use region_view::RegionView;

/// Maximum bytes that a draft reads, and that its changes take.
const BYTES_MAX: usize = 256 << 20;

/// Number of elements at each end of a collection that are fetched with its header. Most commands need no others.
const ENDS: [usize; 2] = [16, 4];

/// Commands that have run on copies of their keys.
#[derive(Debug, Default)]
pub struct Draft {
    fetched: Fetched,
    changes: Changes,
    /// The expiries that commands gave as times of day.
    times_of_day: BTreeSet<Time>,
    /// Bytes of the commands that have written.
    bytes: usize,
    /// Bytes that later commands have overwritten, as of the last recount.
    overwritten: usize,
}

impl Draft {
    /// Returns the commands that fetch the keys which it has not read yet.
    pub fn fetch<'a>(&self, keys: impl IntoIterator<Item = &'a Key>) -> Chunk {
        let missing: BTreeSet<&Key> =
            keys.into_iter().filter(|it| !self.fetched.keys.contains_key(it)).collect();
        let spans = || vec![Span::all().take(ENDS[0]), Span::all().reversed(true).take(ENDS[1])];
        Chunk::from(
            missing
                .into_iter()
                .map(|key| Typed::Fetch { key: key.clone(), spans: spans() }.into())
                .collect::<Vec<_>>(),
        )
    }

    /// Takes the responses to a fetch, or to its first commands.
    ///
    /// # Errors
    /// `Conflict` if a key has changed since it was first read, and the failures of the fetch. The draft is useless then.
    pub fn absorb(
        &mut self,
        fetch: &Chunk,
        responses: Vec<Response>,
    ) -> std::result::Result<(), Failure> {
        for (command, response) in fetch.commands.iter().zip(responses) {
            if let Some(Typed::Fetch { key, spans }) = command.typed() {
                self.fetched.absorb(key, spans, response)?;
            }
        }
        if self.fetched.bytes > BYTES_MAX {
            Err(Failure::TooMuch { limit: BYTES_MAX })
        } else {
            Ok(())
        }
    }

    /// Executes a command on keys, not on a range.
    ///
    /// # Errors
    /// The fetch that it needs first. Nothing was executed.
    pub fn execute(&mut self, command: &Command) -> std::result::Result<Response, Chunk> {
        self.execute_with(command, &[])
    }

    /// The same, but reads what it can from views instead of fetching it, and so may wait for the disk. The views of an
    /// earlier call must keep their positions.
    ///
    /// # Errors
    /// Those of [`Draft::execute`].
    pub fn execute_with(
        &mut self,
        command: &Command,
        views: &[RegionView],
    ) -> std::result::Result<Response, Chunk> {
        let keys = command.keys();
        for key in &keys {
            self.fetched.look(key, views);
            if self.fetched.bytes > BYTES_MAX {
                return Ok(Response::Failed(Failure::TooMuch { limit: BYTES_MAX }));
            }
        }
        let fetch = self.fetch(&keys);
        if !fetch.commands.is_empty() {
            return Err(fetch);
        }
        if self.bytes - self.overwritten > BYTES_MAX {
            self.overwritten = self.bytes.saturating_sub(self.changes.bytes());
        }
        if self.bytes - self.overwritten > BYTES_MAX {
            return Ok(Response::Failed(Failure::TooMuch { limit: BYTES_MAX }));
        }
        let below = Viewed { fetched: &self.fetched, views };
        let view = self.changes.over(&below);
        let executed = match command.call() {
            Some(call) => call
                .execute(&view, CLUSTER_VALUE_BYTES_MAX)
                .map(|it| respond(call, it))
                .map_err(|_| Failure::Conflict.into()),
            None => execute_raw(&view, command, &keys),
        };
        let misses = self.fetched.misses.take();
        if !misses.is_empty() {
            let fetches = misses.into_iter().map(|(key, spans)| Typed::Fetch { key, spans }.into());
            return Err(Chunk::from(fetches.collect::<Vec<_>>()));
        }
        let (response, changes) =
            executed.unwrap_or_else(|error: Error| (error.into_response(), Changes::default()));
        if let Command::Write(write) = command
            && let Some(Expiry::At(time)) = write.clone().expiry_mut()
        {
            self.times_of_day.insert(*time);
        }
        self.times_of_day.extend(command.call().and_then(types::Call::time_of_day));
        self.bytes += changes.bytes().max(usize::from(!changes.is_empty()));
        self.changes.extend(changes);
        Ok(response)
    }

    /// Returns the bytes that its commands have written. Each command that writes adds at least one.
    #[must_use]
    pub fn written_bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the keys that it has read.
    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.fetched.keys.keys()
    }

    /// Returns the keys that it changes, each with whether it existed before and whether it does now.
    pub fn changed(&self) -> impl Iterator<Item = (&Key, bool, bool)> {
        let exists = |view: &dyn View, key| view.value(key).is_ok_and(|it| it.is_some());
        self.changes.keys().map(move |key| {
            (key, exists(&self.fetched, key), exists(&self.changes.over(&self.fetched), key))
        })
    }

    /// Returns the commands of an atomic chunk that applies its changes, or ends with `Conflict`.
    #[must_use]
    pub fn commit(mut self) -> Vec<Command> {
        let is_read = self.changes.is_empty();
        let checks = self.fetched.keys.iter().map(|(key, known)| Typed::Unchanged {
            key: key.clone(),
            digest: known.digest.clone(),
            is_read,
        });
        let mut commands: Vec<Command> = checks.map(Into::into).collect();
        for ((cf, key), Patch { value, generation, elements, .. }) in
            std::mem::take(&mut self.changes).into_patches()
        {
            let (mut pairs, mut keys) = (Vec::new(), Vec::new());
            for (subkey, value) in elements {
                let element = element_key(&key, generation, &subkey);
                match value {
                    Some(value) => pairs.push((element, value)),
                    None => keys.push(element),
                }
            }
            commands
                .extend((!keys.is_empty()).then(|| Write::Delete { cf: ELEMENTS, keys }.into()));
            commands.extend(
                (!pairs.is_empty())
                    .then(|| Write::PutMany { cf: ELEMENTS, pairs, expiry: Expiry::Never }.into()),
            );
            commands.push(self.write(cf, key, value).into());
        }
        commands
    }

    fn write(&self, cf: Cf, key: Bytes, value: Option<Stored>) -> Write {
        let Some(Stored { data, expiry, .. }) = value else {
            return Write::Delete { cf, keys: vec![key] };
        };
        let before = self.fetched.value(&(cf, key.clone())).ok().flatten().and_then(|it| it.expiry);
        let expiry = match expiry {
            None => Expiry::Never,
            Some(_) if expiry == before => Expiry::Keep,
            Some(time) if self.times_of_day.contains(&time) => Expiry::At(time),
            // It counts from the commit, which is when the commands take effect.
            Some(time) => Expiry::After(time.since_ms(self.fetched.now())),
        };
        Write::Put { cf, key, value: data, expiry }
    }
}

/// Executes a command of the raw API in a batch that begins with the values of its keys.
fn execute_raw(view: &dyn View, command: &Command, keys: &[Key]) -> Result<(Response, Changes)> {
    let mut writer = Writer::in_memory(view.now());
    for key in keys {
        if let Ok(Some(Stored { data, expiry, .. })) = view.value(key) {
            writer.overlay.batch.put(key.0, encode_key(&key.1), encode_value(&data, expiry));
        }
    }
    let given = writer.overlay.batch.len();
    let (response, mut changes) = (writer.execute(command)?, Changes::default());
    let is_written =
        |(cf, key): &&Key| writer.overlay.is_written_since(given, *cf, &encode_key(key));
    for (cf, key) in keys.iter().filter(is_written) {
        let value = alive(&writer.overlay, *cf, key, view.now())?;
        changes.set((*cf, key.clone()), value.map(|it| Stored::new(it.data, it.expiry)));
    }
    Ok((response, changes))
}
