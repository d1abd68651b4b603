//! Removal of the keys of dropped tables and indexes: [`Garbage`].
//!
//! Deleting a key in a transaction costs as much as writing it, and takes more space until garbage collection. So only few
//! keys are deleted like that. Many stay until the safe point has passed all their readers, and are then removed as a range.

use std::collections::BTreeMap;

use client::Timestamp;
use parking_lot::Mutex;
use proto::ErrorCode;

use super::batch::in_batches;
use super::edit::Editor;
use crate::catalog::Object;
use crate::codec::range::KeyRange;
use crate::error::Result;
use crate::store::{Cursor, Txn};

/// The id, which no table has, whose owner deletes garbage.
const OWNER: u64 = 0;

/// Maximum number of keys of a table or an index, and bytes of their values, that are deleted in transactions.
const DELETED_KEYS_MAX: usize = 20_000;
const DELETED_BYTES_MAX: usize = 8 << 20;

/// Maximum number of prefixes that one change removes from the catalog. Each change makes all servers plan their statements anew.
const FORGOTTEN_MAX: usize = 1024;

/// The prefixes that wait for the safe point, each with the timestamp from which it is unused.
#[derive(Default)]
pub(crate) struct Garbage(Mutex<BTreeMap<Vec<u8>, Timestamp>>);

impl Garbage {
    /// Removes the garbage of the cached catalog that is due, unless another server is doing so.
    pub(crate) fn remove(&self, editor: &Editor<'_>) -> Result<()> {
        let catalog = editor.store.cached_catalog();
        self.0.lock().retain(|prefix, _| catalog.garbage.contains(prefix));
        if catalog.garbage.is_empty() {
            return Ok(());
        }
        let Some(_ownership) = editor.try_own(OWNER)? else { return Ok(()) };
        editor.store.outlast_leases(None)?;
        let (prefixes, mut large) = (catalog.garbage.iter().map(Vec::as_slice), Vec::new());
        // An open transaction may still hold a lock in a dropped table, for up to a day.
        let deleted = forget_each(editor, prefixes.collect(), |prefix| {
            match self.awaited_safe_point(editor, prefix)? {
                Some(unused_since) => large.push((prefix, unused_since)),
                None => return delete(editor, prefix).map(|()| true),
            }
            Ok(false)
        });
        deleted.and(if large.is_empty() { Ok(()) } else { destroy(editor, &large) })
    }

    /// Returns the safe point for which the keys with a prefix wait; `None` if they are few.
    fn awaited_safe_point(&self, editor: &Editor<'_>, prefix: &[u8]) -> Result<Option<Timestamp>> {
        let known = self.0.lock().get(prefix).copied();
        if known.is_some() || !is_large(editor, prefix)? {
            return Ok(known);
        }
        let since = editor.store.known_since(&Object::Garbage(prefix.to_vec()))?;
        self.0.lock().extend(since.map(|it| (prefix.to_vec(), it)));
        Ok(since)
    }
}

fn is_large(editor: &Editor<'_>, prefix: &[u8]) -> Result<bool> {
    let mut cursor = Cursor::new(KeyRange::with_prefix(prefix.to_vec()), false, None);
    let (mut txn, mut keys, mut bytes) = (Txn::begin(editor.store, editor.options.clone())?, 0, 0);
    while let Some(pairs) = cursor.next_page(&mut txn)? {
        keys += pairs.len();
        bytes += pairs.iter().map(|it| it.1.len()).sum::<usize>();
        if keys > DELETED_KEYS_MAX || bytes > DELETED_BYTES_MAX {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Deletes the keys with a prefix in transactions.
fn delete(editor: &Editor<'_>, prefix: &[u8]) -> Result<()> {
    in_batches(editor, prefix.to_vec(), |txn, pairs| {
        pairs.into_iter().try_for_each(|(key, _)| txn.set(key, None))
    })
}

/// Removes the prefixes for which the safe point allows it. They go together, since all regions are searched for locks first.
fn destroy(editor: &Editor<'_>, prefixes: &[(&[u8], Timestamp)]) -> Result<()> {
    let range = |&(prefix, unused_since): &(&[u8], Timestamp)| {
        let KeyRange { start, end } = KeyRange::with_prefix(prefix.to_vec());
        (start.into()..end.into(), unused_since)
    };
    let ranges: Vec<_> = prefixes.iter().map(range).collect();
    let prefixes = prefixes.iter().map(|(prefix, _)| *prefix);
    match editor.store.wait(&editor.options.interrupt, editor.store.txns.destroy_unused(&ranges))? {
        Err(client::Error::Rejected(it)) if it.code == ErrorCode::PermissionDenied => {
            forget_each(editor, prefixes.collect(), |it| delete(editor, it).map(|()| true))
        }
        result => {
            let removed = prefixes.zip(result?).filter(|(_, is_removed)| *is_removed);
            forget_each(editor, removed.map(|(prefix, _)| prefix).collect(), |_| Ok(true))
        }
    }
}

/// Removes the prefixes from the catalog for which `clear` returns that their keys are gone. One that fails does not hold up the others.
fn forget_each<'p>(
    editor: &Editor<'_>,
    prefixes: Vec<&'p [u8]>,
    mut clear: impl FnMut(&'p [u8]) -> Result<bool>,
) -> Result<()> {
    let interrupt = &editor.options.interrupt;
    interrupt.for_each(prefixes.chunks(FORGOTTEN_MAX), |some| {
        let mut gone = Vec::new();
        let cleared = interrupt.for_each(some, |prefix| {
            gone.extend(clear(prefix)?.then(|| Object::Garbage(prefix.to_vec())));
            Ok(())
        });
        if !gone.is_empty() {
            editor.change(|_, edit| gone.iter().try_for_each(|it| edit.remove(it)))?;
        }
        cleared
    })
}
