//! A log: a file of frames, and how it is read.

use std::path::PathBuf;
use std::sync::Arc;

use wal::{File, OpenMode};

use super::frame::{ALIGNMENT, FRAME_HEAD, Head, LOG_HEAD, check_log_head, log_head};
use super::salt::Salt;
use crate::folder::{Folder, corrupt, failed};
use crate::plan::Plan;
use crate::{Error, Result};

/// Bytes that are read at once.
const WINDOW: usize = 1 << 20;

/// An open log.
#[derive(Debug)]
pub(super) struct LogFile {
    pub(super) id: u64,
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn File>,
    pub(super) salt: Salt,
}

impl LogFile {
    /// Creates the file of a log, with its head, and syncs it. Its name is not durable before the
    /// folder is synced.
    pub(super) fn create(folder: &Folder, uid: u64, id: u64, allocate: u64) -> Result<LogFile> {
        let path = folder.log(id);
        let file = folder.create(&path)?;
        let made = file
            .allocate(allocate.max(LOG_HEAD as u64))
            .and_then(|()| file.write_all_at(&log_head(uid, id), 0))
            .and_then(|()| file.sync_data())
            .map_err(|e| failed("create the log", &path, e));
        if let Err(error) = made {
            // Nothing refers to the file; if it stays, the next start removes it.
            let _ = folder.remove(&path);
            return Err(error);
        }
        Ok(LogFile { id, path, file, salt: Salt::new(uid, id) })
    }

    /// Opens the file of a log to read it. Its head is not checked.
    pub(super) fn open(folder: &Folder, uid: u64, id: u64) -> Result<LogFile> {
        let path = folder.log(id);
        let file = folder.fs.open(&path, OpenMode::Read).map_err(|error| match error.kind() {
            std::io::ErrorKind::NotFound => corrupt(&path, 0, "the log is missing"),
            _ => failed("open the log", &path, error),
        })?;
        Ok(LogFile { id, path, file, salt: Salt::new(uid, id) })
    }

    /// Checks the head.
    pub(super) fn check_head(&self, uid: u64) -> Result<()> {
        let mut head = [0; LOG_HEAD];
        self.file.read_exact_at(&mut head, 0).map_err(|error| match error.kind() {
            std::io::ErrorKind::UnexpectedEof => self.corrupt(0, "the log has no head"),
            _ => self.failed("read the log", error),
        })?;
        check_log_head(&head, uid, self.id).map_err(|reason| self.corrupt(0, reason))
    }

    pub(super) fn corrupt(&self, offset: u64, reason: impl Into<String>) -> Error {
        corrupt(&self.path, offset, reason)
    }

    pub(super) fn failed(&self, action: &'static str, source: std::io::Error) -> Error {
        failed(action, &self.path, source)
    }

    /// The error for a failed sync. It is never retryable, even if the cause is a full disk.
    pub(super) fn sync_failed(&self, action: &'static str, source: std::io::Error) -> Error {
        Error::Io { action, file: self.path.clone(), source }
    }
}

/// The content at an offset in a log.
#[derive(Debug)]
pub(super) enum Found {
    Frame(Head, Plan),
    /// The end of the file, or a frame's head of zeros.
    Zeros,
    Damage(&'static str),
}

/// Reads a log frame by frame.
#[derive(Debug)]
pub(super) struct Scanner<'a> {
    log: &'a LogFile,
    len: u64,
    window: Vec<u8>,
    window_start: u64,
}

impl<'a> Scanner<'a> {
    pub(super) fn new(log: &'a LogFile) -> Result<Scanner<'a>> {
        let len = log.file.len().map_err(|e| log.failed("read the log", e))?;
        Ok(Scanner { log, len, window: Vec::new(), window_start: 0 })
    }

    /// The bytes from `at` on, at least `want` of them if the file has as many.
    fn bytes(&mut self, at: u64, want: usize) -> Result<&[u8]> {
        let end = self.window_start + self.window.len() as u64;
        let want_end = self.len.min(at + want as u64);
        if at < self.window_start || want_end > end {
            let size = (want.max(WINDOW) as u64).min(self.len.saturating_sub(at));
            self.window.clear();
            self.window.resize(size as usize, 0);
            self.window_start = at;
            let read = self.log.file.read_exact_at(&mut self.window, at);
            read.map_err(|e| self.log.failed("read the log", e))?;
        }
        Ok(&self.window[(at - self.window_start) as usize..])
    }

    /// Looks at a place.
    pub(super) fn look(&mut self, at: u64) -> Result<Found> {
        if at >= self.len {
            return Ok(Found::Zeros);
        }
        let (salt, len) = (self.log.salt, self.len);
        let bytes = self.bytes(at, FRAME_HEAD)?;
        let Some(head) = Head::parse(bytes, salt, at) else {
            let zeros = bytes[..bytes.len().min(FRAME_HEAD)].iter().all(|&byte| byte == 0);
            return Ok(if zeros { Found::Zeros } else { Found::Damage("no frame starts here") });
        };
        let body_end = FRAME_HEAD + head.body_len as usize;
        if at + body_end as u64 > len {
            return Ok(Found::Damage("the file ends within the frame"));
        }
        let frame = self.bytes(at, body_end)?;
        Ok(match head.plan(&frame[FRAME_HEAD..body_end], salt) {
            Ok(plan) => Found::Frame(head, plan),
            Err(reason) => Found::Damage(reason),
        })
    }

    /// Whether the file has nothing but zeros from a place on.
    pub(super) fn only_zeros(&mut self, mut at: u64) -> Result<bool> {
        while at < self.len {
            let bytes = self.bytes(at, WINDOW)?;
            if bytes.iter().any(|&byte| byte != 0) {
                return Ok(false);
            }
            at += bytes.len() as u64;
        }
        Ok(true)
    }

    /// The next valid frame at or after a place.
    pub(super) fn find(&mut self, mut at: u64) -> Result<Option<(u64, Head, Plan)>> {
        while at < self.len {
            if let Found::Frame(head, plan) = self.look(at)? {
                return Ok(Some((at, head, plan)));
            }
            at += ALIGNMENT as u64;
        }
        Ok(None)
    }
}
