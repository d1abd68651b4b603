//! Salvages the intact data of a damaged folder.
//!
//! Every block of a table says itself what it is, and every frame of a log too. So all that is whole
//! is found, whatever else of its file is lost. The sequence number of a version says whether it is the
//! newest of its key. Its file does not: each of two tables may have the newer version of some keys, and
//! without the manifest nothing is known of their levels.
//!
//! The whole blocks of a table ascend as all of them do. So tables and logs are merged, with one block
//! of each in memory, and every key is written once.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use wal::{File, Fs, OpenMode};

use super::block::{self, BLOCK_HEAD, BlockKind};
use super::check::{Report, enter};
use super::entries::{Entries, EntriesCursor};
use super::frame::{ALIGNMENT, LOG_HEAD};
use super::logfile::{Found, LogFile, Scanner};
use super::memtable::{MemCursor, Memtable};
use super::meta::{self, FOOT, Facts, Foot};
use super::ranges::{Piece, Ranges};
use super::salt::Salt;
use super::table::Table;
use super::{Lsm, Options, VERSION, open};
use crate::damage::{Damage, Severity};
use crate::folder::{Folder, failed};
use crate::{Batch, Cf, Direction, Durability, Engine, Error, Range, Result};

/// Bytes that are copied in one batch.
const BATCH_BYTES: usize = 1 << 20;

/// A summary of the data that [`salvage`] recovered and lost.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Salvaged {
    /// Versions of keys that were copied.
    pub versions: u64,
    /// Bytes of these keys and their values.
    pub bytes: u64,
    /// Whether the list of files was lost, so that all were read: keys that were removed long ago
    /// may be back.
    pub list_lost: bool,
    /// The damaged places. Their data is lost: keys have an older value or none, and keys that were removed there may
    /// be back.
    pub damage: Vec<Damage>,
}

/// Copies the newest intact value of every key to a new folder `out`. The old folder stays as it
/// is.
///
/// # Errors
/// `Locked` if the folder is in use, `Invalid` if `out` already holds data, `Io` if the folder
/// cannot be read, and all errors of writing.
pub fn salvage(fs: Arc<dyn Fs>, path: impl AsRef<Path>, out: impl AsRef<Path>) -> Result<Salvaged> {
    let (folder, _lock) = enter(Arc::clone(&fs), path.as_ref())?;
    let mut report = Report::default();
    let uid = find_uid(&folder, &mut report)?;
    let files = folder.read_files();
    let list_lost = files.is_err();
    let (tables, logs) = match report.absorb(files)? {
        Some(files) => {
            let files = files.unwrap_or_default();
            let mut tables: Vec<u64> = files.tables.iter().map(|table| table.id).collect();
            tables.sort_unstable();
            (tables, files.logs)
        }
        None => (folder.numbers("tab")?, folder.numbers("log")?),
    };
    let options = Options { uid: uid.wrapping_add(1), background: false, ..Options::default() };
    let target = open(fs, out.as_ref(), options)?;
    let view = target.view()?;
    let is_empty = |cf: Cf| view.keys(cf, Range::all(), Direction::Forward).next().is_none();
    if !Cf::ALL.into_iter().all(is_empty) {
        return Err(Error::Invalid(format!(
            "{}: the folder already holds data: choose an empty one",
            out.as_ref().display()
        )));
    }
    drop(view);
    let (ranges, walks, next) = Default::default();
    let mut rescue = Rescue { folder, uid, report, ranges, walks, next };
    tables.into_iter().try_for_each(|id| rescue.table(id))?;
    logs.into_iter().try_for_each(|id| rescue.log(id))?;
    let mut salvaged = Salvaged { list_lost, ..Salvaged::default() };
    rescue.copy(&target, &mut salvaged)?;
    let mut damage = rescue.report.damage;
    damage.sort_by(|a, b| (&a.file, a.offset).cmp(&(&b.file, b.offset)));
    Ok(Salvaged { damage, ..salvaged })
}

/// The uid of the folder: from its marker, or else from any table.
fn find_uid(folder: &Folder, report: &mut Report) -> Result<u64> {
    match folder.read_format("lsm", VERSION) {
        Ok(None) => {
            let reason = "the file is missing".to_owned();
            report.note(folder.format(), 0, reason, Severity::Data);
        }
        found => {
            if let Some(uid) = report.absorb(found)?.flatten() {
                return Ok(uid);
            }
        }
    }
    for id in folder.numbers("tab")? {
        if let Some(foot) = foot(folder, id) {
            return Ok(foot.uid);
        }
    }
    for id in folder.numbers("log")? {
        let mut head = [0; LOG_HEAD];
        let file = folder.fs.open(&folder.log(id), OpenMode::Read);
        if file.is_ok_and(|file| file.read_exact_at(&mut head, 0).is_ok()) {
            let uid = u64::from_le_bytes(head[16..24].try_into().expect("8 bytes"));
            if super::frame::check_log_head(&head, uid, id).is_ok() {
                return Ok(uid);
            }
        }
    }
    Ok(0)
}

fn foot(folder: &Folder, id: u64) -> Option<Foot> {
    let file = folder.fs.open(&folder.table(id), OpenMode::Read).ok()?;
    let mut bytes = [0; FOOT];
    let at = file.len().ok()?.checked_sub(FOOT as u64)?;
    file.read_exact_at(&mut bytes, at).ok()?;
    Foot::decode(&bytes).ok()
}

/// A rescue that is under way.
struct Rescue {
    folder: Folder,
    uid: u64,
    report: Report,
    /// Removed ranges by column family.
    ranges: [Vec<Piece>; Cf::ALL.len()],
    walks: Vec<Walk>,
    /// Where the walks stand, by their places in the list.
    next: BinaryHeap<Reverse<Place>>,
}

/// A version, in the order in which they are read: by key, and of a key from new to old.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    cf: Cf,
    key: Bytes,
    seq: Reverse<u64>,
    /// Tie-breaker for sequence number 0: the table written later wins.
    walk: Reverse<usize>,
}

impl Rescue {
    /// Reads the whole frames of a log.
    fn log(&mut self, id: u64) -> Result<()> {
        let opened = LogFile::open(&self.folder, self.uid, id);
        let Some(log) = self.report.absorb(opened)? else { return Ok(()) };
        self.report.absorb(log.check_head(self.uid))?;
        let mem = Arc::new(Memtable::new(id, BATCH_BYTES));
        let mut scanner = Scanner::new(&log)?;
        let mut at = LOG_HEAD as u64;
        loop {
            match scanner.look(at)? {
                Found::Frame(head, plan) => {
                    at += head.frame_len();
                    mem.write().apply(&plan, head.seq);
                }
                Found::Zeros if scanner.only_zeros(at)? => break,
                Found::Zeros | Found::Damage(_) => {
                    self.report.note_data(&log.path, at, "bytes that are no frame");
                    let Some((place, ..)) = scanner.find(at + ALIGNMENT as u64)? else { break };
                    at = place;
                }
            }
        }
        for cf in Cf::ALL {
            self.ranges[cf.index()].extend(mem.ranges(cf).iter().cloned());
            self.walks.push(Walk::Log(cf, MemCursor::forward(Arc::clone(&mem), cf, &[])));
        }
        Ok(())
    }

    /// Reads the removed ranges of a table, and lets its blocks be read.
    fn table(&mut self, id: u64) -> Result<()> {
        let opened = Table::open(&self.folder, id, self.uid);
        let opened = self.report.absorb(opened)?;
        let Some(walk) = Blocks::new(&self.folder, self.uid, id)? else { return Ok(()) };
        let facts = match opened {
            Some(table) => Some(table.facts.clone()),
            None => walk.clone().find_facts()?,
        };
        if let Some(facts) = facts {
            self.ranges[facts.cf.index()].extend(facts.ranges.iter().cloned());
        }
        self.walks.push(Walk::Table(walk, None));
        Ok(())
    }

    /// Notes where a walk stands, unless it is at its end.
    fn push(&mut self, number: usize) {
        let walk = Reverse(number);
        let place = match &self.walks[number] {
            Walk::Log(cf, cursor) if cursor.is_valid() => {
                let key = Bytes::copy_from_slice(cursor.key());
                Place { cf: *cf, key, seq: Reverse(cursor.seq()), walk }
            }
            Walk::Table(_, Some((cf, cursor))) => {
                Place { cf: *cf, key: cursor.key_bytes(), seq: Reverse(cursor.seq()), walk }
            }
            _ => return,
        };
        self.next.push(Reverse(place));
    }

    /// Copies the newest version of each key.
    fn copy(&mut self, target: &Lsm, salvaged: &mut Salvaged) -> Result<()> {
        let ranges = std::mem::take(&mut self.ranges).map(Ranges::new);
        for number in 0..self.walks.len() {
            self.walks[number].start(&mut self.report)?;
            self.push(number);
        }
        let mut last: Option<(Cf, Bytes)> = None;
        let mut batch = Batch::new();
        let mut bytes = 0;
        while let Some(Reverse(Place { cf, key, seq, walk })) = self.next.pop() {
            let is_newest = last.as_ref().is_none_or(|(of, before)| (*of, before) != (cf, &key));
            let is_removed = seq.0 < ranges[cf.index()].newest(&key, u64::MAX);
            let number = walk.0;
            let walk = &mut self.walks[number];
            if is_newest
                && !is_removed
                && let Some(value) = walk.value()
            {
                salvaged.versions += 1;
                bytes += key.len() + value.len();
                batch.put(cf, key.clone(), value);
            }
            if bytes >= BATCH_BYTES {
                salvaged.bytes += std::mem::take(&mut bytes) as u64;
                target.write(std::mem::take(&mut batch), Durability::Never)?;
            }
            last = Some((cf, key));
            walk.advance(&mut self.report)?;
            self.push(number);
        }
        salvaged.bytes += bytes as u64;
        target.write(batch, Durability::Never)?;
        target.flush()
    }
}

/// A series of versions.
enum Walk {
    Log(Cf, MemCursor),
    /// The intact blocks of a table, and the current one.
    Table(Blocks, Option<(Cf, EntriesCursor)>),
}

impl Walk {
    fn start(&mut self, report: &mut Report) -> Result<()> {
        match self {
            Walk::Log(..) => Ok(()),
            Walk::Table(blocks, block) => {
                *block = blocks.next_entries(report)?;
                Ok(())
            }
        }
    }

    fn value(&self) -> Option<Bytes> {
        match self {
            Walk::Log(_, cursor) => cursor.value(),
            Walk::Table(_, block) => block.as_ref().and_then(|(_, cursor)| cursor.value()),
        }
    }

    fn advance(&mut self, report: &mut Report) -> Result<()> {
        match self {
            Walk::Log(_, cursor) => cursor.advance(),
            Walk::Table(blocks, block) => {
                let is_there =
                    block.as_mut().is_some_and(|(_, it)| it.next().is_ok() && it.is_valid());
                if !is_there {
                    *block = blocks.next_entries(report)?;
                }
            }
        }
        Ok(())
    }
}

/// The whole blocks of a table, whose file is open only while one is read.
#[derive(Clone, Debug)]
struct Blocks {
    folder: Folder,
    path: PathBuf,
    salt: Salt,
    /// Where the next one is looked for.
    at: u64,
    /// Where the last one ends at most.
    end: u64,
}

impl Blocks {
    /// Returns `None` if there is no such file.
    fn new(folder: &Folder, uid: u64, id: u64) -> Result<Option<Blocks>> {
        let path = folder.table(id);
        let file = match folder.fs.open(&path, OpenMode::Read) {
            Ok(file) => file,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(failed("open the table", &path, error)),
        };
        let len = file.len().map_err(|e| failed("read the table", &path, e))?;
        let end = len.saturating_sub(FOOT as u64);
        Ok(Some(Blocks { folder: folder.clone(), path, salt: Salt::new(uid, id), at: 0, end }))
    }

    /// Returns the next intact block. Calls `damage` with the offset at which invalid bytes begin.
    fn next(&mut self, mut damage: impl FnMut(u64)) -> Result<Option<Block>> {
        let file = self.folder.open(&self.path, OpenMode::Read)?;
        let mut sound = true;
        while self.at < self.end {
            let found = read_block(&*file, self.salt, self.at, self.end);
            if let Some(block) = found.map_err(|e| failed("read the table", &self.path, e))? {
                self.at = block.end;
                return Ok(Some(block));
            }
            if sound {
                damage(self.at);
            }
            sound = false;
            self.at += 1;
        }
        Ok(None)
    }

    /// A cursor at the first entry of the next block of entries.
    fn next_entries(&mut self, report: &mut Report) -> Result<Option<(Cf, EntriesCursor)>> {
        let path = self.path.clone();
        let mut note = |at| report.note_data(&path, at, "bytes that are no block");
        while let Some(block) = self.next(&mut note)? {
            if block.kind == BlockKind::Entries
                && let Ok(cursor) =
                    Entries::new(block.content.into()).and_then(EntriesCursor::first)
            {
                return Ok(Some((block.cf, cursor)));
            }
        }
        Ok(None)
    }

    /// Searches for the meta block when the footer that points to it is lost.
    fn find_facts(mut self) -> Result<Option<Facts>> {
        while let Some(block) = self.next(|_| ())? {
            if block.kind == BlockKind::Meta
                && let Some((facts, _)) = meta::parse(&block.content)
            {
                return Ok(Some(facts));
            }
        }
        Ok(None)
    }
}

/// A whole block.
struct Block {
    kind: BlockKind,
    cf: Cf,
    content: Vec<u8>,
    /// Where the next one starts.
    end: u64,
}

/// The block at a place; `None` if no whole one is there.
fn read_block(file: &dyn File, salt: Salt, at: u64, end: u64) -> std::io::Result<Option<Block>> {
    if end - at < BLOCK_HEAD as u64 {
        return Ok(None);
    }
    let mut head = [0; BLOCK_HEAD];
    file.read_exact_at(&mut head, at)?;
    let Some(len) = block::claimed_len(&head).filter(|len| *len <= end - at) else {
        return Ok(None);
    };
    let Some((kind, cf)) = block::kind_of(&head) else { return Ok(None) };
    let mut bytes = vec![0; len as usize];
    file.read_exact_at(&mut bytes, at)?;
    let content = block::read(kind, bytes, salt, at).ok();
    Ok(content.map(|content| Block { kind, cf, content, end: at + len }))
}
