//! The group commit queue and its completion notifications.

use std::collections::VecDeque;
use std::sync::Arc;

use super::crowd::Crowd;
use crate::appender::Durability;
use crate::batch::Ops;
use crate::error::{Error, Result};
use crate::id::Lsn;
use crate::sync::{Condvar, Mutex};

/// The recipient of a batch's result.
pub(super) enum Notify {
    /// A blocked thread.
    Waiter(Arc<Waiter>),
    /// A callback.
    Call(Box<dyn FnOnce(Result<Lsn>) + Send>),
}

/// A queued batch.
pub(super) struct Request {
    pub(super) ops: Ops,
    pub(super) bytes: u64,
    pub(super) durability: Durability,
    pub(super) notify: Notify,
}

/// Queued batches and leadership state.
#[derive(Default)]
pub(super) struct Queue {
    pub(super) waiting: VecDeque<Request>,
    /// Total bytes of `waiting`.
    pub(super) bytes: u64,
    /// Whether a leader is committing, or has been appointed.
    pub(super) leading: bool,
    /// Whether that is the writer thread.
    pub(super) writer_leads: bool,
    /// Whether something was written since the last mark.
    pub(super) unmarked: bool,
    /// Number of groups committed.
    pub(super) commits: u64,
    /// Whether the writer thread waits without a time limit.
    pub(super) writer_asleep: bool,
    pub(super) crowd: Crowd,
    pub(super) stop: bool,
}

impl Queue {
    /// Takes the requests of the next block: at least one, and more while they fit.
    pub(super) fn take_group(&mut self, bytes_max: u64) -> Vec<Request> {
        let mut bytes = 0;
        let count = self.waiting.iter().take_while(|request| {
            bytes += request.bytes;
            bytes <= bytes_max
        });
        let count = count.count().max(1).min(self.waiting.len());
        self.take(count)
    }

    /// Takes the requests of blocked threads, and leaves those with callbacks.
    pub(super) fn take_waiters(&mut self) -> Vec<Request> {
        let all: Vec<Request> = self.waiting.drain(..).collect();
        let is_waiter = |request: &Request| matches!(request.notify, Notify::Waiter(_));
        let (waiters, calls): (Vec<_>, Vec<_>) = all.into_iter().partition(is_waiter);
        self.waiting.extend(calls);
        self.bytes -= waiters.iter().map(|request| request.bytes).sum::<u64>();
        waiters
    }

    /// Takes the first `count` requests.
    pub(super) fn take(&mut self, count: usize) -> Vec<Request> {
        let taken: Vec<Request> = self.waiting.drain(..count).collect();
        self.bytes -= taken.iter().map(|request| request.bytes).sum::<u64>();
        taken
    }
}

/// A thread that waits for its batch.
#[derive(Default)]
pub(super) struct Waiter {
    news: Mutex<News>,
    changed: Condvar,
}

#[derive(Default)]
enum News {
    #[default]
    None,
    /// The batch is done.
    Done(Result<Lsn>),
    /// The thread must commit the queued batches, including its own.
    Lead,
}

impl Waiter {
    /// Waits for the result; `None` means that this thread must lead.
    pub(super) fn wait(&self) -> Option<Result<Lsn>> {
        let mut news = self.news.lock();
        loop {
            match std::mem::take(&mut *news) {
                News::None => self.changed.wait(&mut news),
                News::Done(result) => return Some(result),
                News::Lead => return None,
            }
        }
    }

    pub(super) fn lead(&self) {
        *self.news.lock() = News::Lead;
        self.changed.notify_one();
    }

    pub(super) fn done(&self, result: Result<Lsn>) {
        *self.news.lock() = News::Done(result);
        self.changed.notify_one();
    }
}

/// Returns the error for the rest of a group: an I/O error is reported once, and poisons the log.
pub(super) fn echo(error: &Error) -> Error {
    match error {
        Error::DiskFull => Error::DiskFull,
        _ => Error::Poisoned,
    }
}
