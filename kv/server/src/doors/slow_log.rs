//! The most recent slow requests of all doors: [`SlowLog`].

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;

use node::Time;
use parking_lot::Mutex;

use super::connection::Connection;
use crate::config::Config;

/// Maximum number of words in an entry, as in Redis.
const WORDS_MAX: usize = 32;

/// Maximum bytes that are kept of a word, as in Redis.
const WORD_BYTES_MAX: usize = 128;

/// A bounded list of slow requests; the oldest is dropped when it is full.
#[derive(Debug)]
pub(crate) struct SlowLog {
    /// Duration in microseconds from which on a request is recorded; negative means never.
    pub(crate) threshold_us: AtomicI64,
    pub(crate) entries_max: AtomicUsize,
    next_id: AtomicI64,
    /// The newest first.
    pub(crate) entries: Mutex<VecDeque<SlowRequest>>,
}

/// An entry of the slow log.
#[derive(Debug)]
pub(crate) struct SlowRequest {
    pub(crate) id: i64,
    /// Wall-clock time at which it ended.
    pub(crate) time: Time,
    pub(crate) duration_us: i64,
    /// The command and its arguments, abbreviated; never empty.
    pub(crate) words: Vec<Vec<u8>>,
    pub(crate) peer: SocketAddr,
    pub(crate) client_name: String,
}

impl SlowLog {
    pub(super) fn new(config: &Config) -> SlowLog {
        SlowLog {
            threshold_us: AtomicI64::new(config.slowlog_log_slower_than),
            entries_max: AtomicUsize::new(config.slowlog_max_len),
            next_id: AtomicI64::new(0),
            entries: Mutex::default(),
        }
    }

    /// Whether a request of this duration belongs in the log.
    pub(super) fn is_slow(&self, duration: Duration) -> bool {
        let threshold = u64::try_from(self.threshold_us.load(Ordering::Relaxed));
        threshold.is_ok_and(|us| duration >= Duration::from_micros(us))
    }

    /// Adds a request, whose words contain no secrets.
    pub(super) fn record(
        &self,
        words: &[&[u8]],
        duration: Duration,
        client: &Connection,
        time: Time,
    ) {
        let (words, client_name) = (abbreviate(words), client.names.lock().name.clone());
        let duration_us = i64::try_from(duration.as_micros()).unwrap_or(i64::MAX);
        let mut entries = self.entries.lock();
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        entries.push_front(SlowRequest {
            id,
            time,
            duration_us,
            words,
            peer: client.peer,
            client_name,
        });
        entries.truncate(self.entries_max.load(Ordering::Relaxed));
    }
}

fn abbreviate(words: &[&[u8]]) -> Vec<Vec<u8>> {
    let (kept, dropped) =
        words.split_at(if words.len() > WORDS_MAX { WORDS_MAX - 1 } else { words.len() });
    let shorten = |word: &&[u8]| match word.split_at_checked(WORD_BYTES_MAX) {
        Some((head, rest @ [_, ..])) => {
            [head, format!("... ({} more bytes)", rest.len()).as_bytes()].concat()
        }
        _ => word.to_vec(),
    };
    let more = (!dropped.is_empty()).then(|| format!("... ({} more arguments)", dropped.len()));
    kept.iter().map(shorten).chain(more.map(String::into_bytes)).collect()
}
