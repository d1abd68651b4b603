//! Reads the logs after a start, and decides which batches in them count.
//!
//! # Which bytes may be left out
//!
//! After a crash, any part of what was not synced may be on disk: a frame may be torn while later ones are whole, even
//! in the next log. So "damage before a valid frame" proves nothing. Instead, each frame records the newest batch that
//! was durable when it was written. Batches have numbers without gaps. The decision, for the first place where the
//! chain of frames breaks, at which the batch `next` was expected:
//!
//! | what follows                                            | decision                         |
//! |---------------------------------------------------------|----------------------------------|
//! | zeros, and the next log begins with `next`, or nothing  | the end of this log              |
//! | a frame that says `next` or later was durable           | `Corrupt`: it was acknowledged   |
//! | anything else                                           | never acknowledged as durable    |
//!
//! A log is never written to again after a start: what counts goes into tables, and the logs go. So
//! a crash on the way changes nothing, and nothing depends on what a failed sync left behind.
//!
//! Limitation: damage to the last synced frames looks like a torn write if nothing later vouches for them. They are
//! dropped, with a warning.

use std::path::PathBuf;

use super::frame::{ALIGNMENT, LOG_HEAD};
use super::logfile::{Found, LogFile, Scanner};
use crate::Result;
use crate::folder::corrupt;
use crate::plan::Plan;

/// A place where the chain of frames breaks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Break {
    pub(super) file: PathBuf,
    pub(super) offset: u64,
    pub(super) reason: String,
}

/// Replay state for the logs read so far.
#[derive(Debug)]
pub(super) struct Replay {
    /// The batch that is expected.
    pub(super) next: u64,
    /// The newest batch that is known to be durable.
    pub(super) durable: u64,
    pub(super) broken: Option<Break>,
    /// Where the frames of the last log ended.
    end: Option<(PathBuf, u64)>,
    /// Bytes of valid frames.
    pub(super) bytes: u64,
}

impl Replay {
    /// Batches up to `flushed` are in tables.
    pub(super) fn new(flushed: u64) -> Replay {
        Replay { next: flushed + 1, durable: flushed, broken: None, end: None, bytes: 0 }
    }

    /// Reads the next log, and calls `apply` with each batch that follows those before it.
    pub(super) fn read(&mut self, log: &LogFile, mut apply: impl FnMut(u64, Plan)) -> Result<()> {
        let mut scanner = Scanner::new(log)?;
        let mut at = LOG_HEAD as u64;
        let damage = loop {
            match scanner.look(at)? {
                Found::Frame(head, plan) => {
                    self.durable = self.durable.max(head.durable);
                    let is_mark = plan.is_empty();
                    if !is_mark && head.seq != self.next && self.broken.is_none() {
                        self.note_gap(log, at, head.seq);
                    }
                    if !is_mark && self.broken.is_none() {
                        apply(head.seq, plan);
                        self.next += 1;
                        self.bytes += head.frame_len();
                    }
                    at += head.frame_len();
                }
                Found::Zeros if scanner.only_zeros(at)? => break None,
                Found::Zeros => break Some("zeros, and other bytes behind them"),
                Found::Damage(reason) => break Some(reason),
            }
        };
        if let Some(reason) = damage {
            self.note(log.path.clone(), at, reason);
            let mut from = at + ALIGNMENT as u64;
            while let Some((place, head, _)) = scanner.find(from)? {
                self.durable = self.durable.max(head.durable);
                from = place + head.frame_len();
            }
        }
        self.end = Some((log.path.clone(), at));
        Ok(())
    }

    fn note(&mut self, file: PathBuf, offset: u64, reason: impl Into<String>) {
        if self.broken.is_none() {
            self.broken = Some(Break { file, offset, reason: reason.into() });
        }
    }

    /// Notes that batches are missing before a frame: at the start of a log, from the one before.
    fn note_gap(&mut self, log: &LogFile, at: u64, found: u64) {
        let reason = format!("batch {} should follow, not {found}", self.next);
        match self.end.clone().filter(|_| at == LOG_HEAD as u64) {
            Some((file, end)) => self.note(file, end, reason),
            None => self.note(log.path.clone(), at, reason),
        }
    }

    /// The damaged place, if it is known that durable batches are lost there.
    pub(super) fn lost(&self) -> Option<Break> {
        if self.durable < self.next {
            return None;
        }
        let (next, durable) = (self.next, self.durable);
        let known = |found: &Break| Break {
            reason: format!("{}, but batches {next} to {durable} were durable", found.reason),
            ..found.clone()
        };
        let end = || {
            let (file, offset) = self.end.clone()?;
            let reason = format!("batches {next} to {durable} were durable, and are missing");
            Some(Break { file, offset, reason })
        };
        self.broken.as_ref().map(known).or_else(end)
    }

    /// Checks that nothing durable is lost.
    pub(super) fn finish(&self) -> Result<()> {
        if let Some(Break { file, offset, reason }) = self.lost() {
            return Err(corrupt(&file, offset, reason));
        }
        if let Some(Break { file, offset, reason }) = &self.broken {
            log::warn!(
                "left out bytes that a crash left unfinished";
                "file" => file.display().to_string(), "offset" => *offset, "reason" => reason.clone(),
            );
        }
        Ok(())
    }
}
