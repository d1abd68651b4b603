//! Writes a table.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use wal::{File, OpenMode};

use super::super::block::{self, BlockKind, Place};
use super::super::cache::{Cache, Cached};
use super::super::entries::{Entries, EntriesBuilder};
use super::super::filter;
use super::super::group::Group;
use super::super::index::{Index, IndexBuilder};
use super::super::meta::{Facts, Foot};
use super::super::ranges::Ranges;
use super::super::salt::Salt;
use super::Table;
use crate::folder::{Folder, failed};
use crate::{Cf, Result};

/// Maximum number of blocks in a group.
const GROUP_BLOCKS: usize = 64;

/// Bytes that are written at once.
const WRITE_BYTES: usize = 256 << 10;

/// Bytes after which those that were written are synced, so that the sync at the end, and those of
/// the log beside it, need not wait for all of the table.
const SYNC_BYTES: u64 = 8 << 20;

/// How a table is laid out.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Layout {
    /// A block is finished once its content reaches this many bytes.
    pub(in super::super) block_bytes: usize,
    /// Whether blocks are compressed.
    pub(in super::super) compress: bool,
}

/// A table that is being written. If it is dropped unfinished, its file goes.
#[derive(Debug)]
pub(in super::super) struct TableWriter {
    folder: Folder,
    id: u64,
    uid: u64,
    path: PathBuf,
    file: Arc<dyn File>,
    salt: Salt,
    layout: Layout,
    /// The cache that gets the blocks for which it has room.
    cache: Option<Arc<Cache>>,
    /// Buffered bytes, and their offset in the file.
    buffer: Vec<u8>,
    offset: u64,
    /// Up to where the file is synced.
    synced: u64,
    entries: EntriesBuilder,
    hashes: Vec<u64>,
    blocks: IndexBuilder,
    groups: IndexBuilder,
    facts: Facts,
    /// The first key, and the last one.
    keys: Option<(Bytes, Vec<u8>)>,
    finished: bool,
}

impl TableWriter {
    /// Creates the file.
    pub(in super::super) fn create(
        folder: &Folder,
        uid: u64,
        id: u64,
        cf: Cf,
        layout: Layout,
    ) -> Result<TableWriter> {
        let path = folder.table(id);
        let file = folder.create(&path)?;
        let facts = Facts {
            cf,
            low: Bytes::new(),
            high: None,
            keys: 0,
            puts: 0,
            deletes: 0,
            raw_bytes: 0,
            newest: 0,
            ranges: Arc::default(),
        };
        Ok(TableWriter {
            folder: folder.clone(),
            id,
            uid,
            path,
            file,
            salt: Salt::new(uid, id),
            layout,
            cache: None,
            buffer: Vec::with_capacity(WRITE_BYTES + layout.block_bytes * 2),
            offset: 0,
            synced: 0,
            entries: EntriesBuilder::default(),
            hashes: Vec::new(),
            blocks: IndexBuilder::default(),
            groups: IndexBuilder::default(),
            facts,
            keys: None,
            finished: false,
        })
    }

    /// Also puts the entries into a cache, as long as it has free room.
    pub(in super::super) fn warming(mut self, cache: Option<Arc<Cache>>) -> TableWriter {
        self.cache = cache;
        self
    }

    /// Adds a version, behind all that were added; the value is `None` for a removal.
    pub(in super::super) fn push(
        &mut self,
        key: &[u8],
        seq: u64,
        value: Option<&[u8]>,
    ) -> Result<()> {
        let is_new = match &mut self.keys {
            None => {
                self.keys = Some((Bytes::copy_from_slice(key), key.to_vec()));
                true
            }
            Some((_, last)) => {
                debug_assert!(key >= &last[..], "keys ascend");
                let is_new = key != &last[..];
                last.clear();
                last.extend_from_slice(key);
                is_new
            }
        };
        if is_new || self.hashes.is_empty() {
            self.hashes.push(filter::hash(key));
        }
        self.entries.push(key, seq, value);
        let facts = &mut self.facts;
        facts.keys += u64::from(is_new);
        facts.raw_bytes += (key.len() + value.map_or(0, <[u8]>::len)) as u64;
        facts.newest = facts.newest.max(seq);
        *if value.is_some() { &mut facts.puts } else { &mut facts.deletes } += 1;
        if self.entries.len() >= self.layout.block_bytes {
            self.end_block();
            if self.blocks.len() == GROUP_BLOCKS {
                self.end_group();
            }
            if self.buffer.len() >= WRITE_BYTES {
                self.write()?;
            }
        }
        Ok(())
    }

    /// Bytes of the file so far.
    pub(in super::super) fn bytes(&self) -> u64 {
        self.offset + (self.buffer.len() + self.entries.len()) as u64
    }

    /// Appends a block, and returns where it will be.
    fn block(&mut self, kind: BlockKind, content: &[u8], compress: bool) -> Place {
        let offset = self.offset + self.buffer.len() as u64;
        let start = self.buffer.len();
        let (cf, salt) = (self.facts.cf, self.salt);
        block::write(kind, cf, content, compress, salt, offset, &mut self.buffer);
        Place { offset, len: (self.buffer.len() - start) as u32 }
    }

    fn end_block(&mut self) {
        let mut entries = std::mem::take(&mut self.entries);
        let last_key = self.keys.as_ref().map_or(&[][..], |(_, last)| &last[..]).to_vec();
        let compress = self.layout.compress;
        let place = entries.finish(|content| {
            let place = self.block(BlockKind::Entries, content, compress);
            if let Some(cache) = self.cache.as_ref().filter(|cache| cache.has_room(content.len())) {
                let entries = Entries::new(Bytes::copy_from_slice(content));
                cache.insert(
                    self.id,
                    place.offset,
                    Cached::Entries(entries.expect("they were just built")),
                );
            }
            place
        });
        self.entries = entries;
        self.blocks.push(&last_key, place);
    }

    fn end_group(&mut self) {
        let content = Group::encode(std::mem::take(&mut self.hashes), &mut self.blocks);
        let place = self.block(BlockKind::Group, &content, false);
        let last_key = self.keys.as_ref().map_or(&[][..], |(_, last)| &last[..]);
        self.groups.push(last_key, place);
    }

    fn write(&mut self) -> Result<()> {
        let written = self.file.write_all_at(&self.buffer, self.offset);
        written.map_err(|e| failed("write the table", &self.path, e))?;
        self.offset += self.buffer.len() as u64;
        self.buffer.clear();
        if self.offset - self.synced >= SYNC_BYTES {
            self.sync()?;
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<()> {
        self.synced = self.offset;
        self.file.sync_data().map_err(|e| failed("sync the table", &self.path, e))
    }

    /// Ends the table, with the ranges that were removed, and syncs it. Its name is not durable
    /// before the folder is synced.
    pub(in super::super) fn finish(mut self, ranges: Ranges) -> Result<Table> {
        if !self.entries.is_empty() {
            self.end_block();
        }
        if !self.blocks.is_empty() {
            self.end_group();
        }
        let mut lows = self.keys.iter().map(|(first, _)| first.clone()).collect::<Vec<_>>();
        lows.extend(ranges.iter().next().map(|piece| piece.start.clone()));
        let low = lows.into_iter().min().expect("a table has a key or a range");
        let mut ends: Vec<Option<Bytes>> = Vec::new();
        if let Some((_, last)) = &self.keys {
            // The smallest key after the last one.
            let mut next = last.clone();
            next.push(0);
            ends.push(Some(Bytes::from(next)));
        }
        ends.extend(ranges.iter().map(|piece| piece.end.clone()));
        let high = match ends.iter().any(Option::is_none) {
            true => None,
            false => ends.into_iter().flatten().max(),
        };
        let newest = ranges.iter().map(|piece| piece.seqs[0]).fold(self.facts.newest, u64::max);
        self.facts = Facts { low, high, newest, ranges: Arc::new(ranges), ..self.facts.clone() };
        let mut content = Vec::new();
        self.facts.encode(&mut content);
        let mut groups = Vec::new();
        self.groups.finish(&mut groups);
        content.extend_from_slice(&groups);
        let meta = self.block(BlockKind::Meta, &content, true);
        let foot = Foot { meta, uid: self.uid, id: self.id };
        self.buffer.extend_from_slice(&foot.encode());
        self.write()?;
        self.sync()?;
        let groups = Index::take(&mut &groups[..]).expect("the index was just made");
        // Later reads use a read-only handle.
        let file = self.folder.open(&self.path, OpenMode::Read)?;
        self.finished = true;
        Ok(Table {
            id: self.id,
            path: self.path.clone(),
            facts: self.facts.clone(),
            len: self.offset,
            busy: AtomicBool::new(false),
            damaged: AtomicBool::new(false),
            holes: parking_lot::Mutex::default(),
            cached: AtomicBool::new(self.cache.is_some()),
            file,
            salt: self.salt,
            groups,
        })
    }
}

impl Drop for TableWriter {
    fn drop(&mut self) {
        if !self.finished {
            // Nothing refers to the file; if it stays, the next start removes it.
            let _ = self.folder.remove(&self.path);
        }
    }
}
