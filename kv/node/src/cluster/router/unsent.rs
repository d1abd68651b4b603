//! Answers to other stores that wait for a connection: [`UnsentAnswers`].
//!
//! A question and its answer travel on different connections, and after an outage one is back before the other. The store
//! that asks cannot tell, and would wait until its deadline.

use proto::peer::StoreId;
use proto::store::StoreMessage;

/// Ticks for which an answer waits: many times the pause between two attempts to connect.
const KEPT_TICKS: u64 = 100;

/// Bytes from which no further answer is kept.
const BYTES_MAX: usize = 16 << 20;

/// The answers that could not be sent, each with the tick at which it is dropped.
#[derive(Debug, Default)]
pub(super) struct UnsentAnswers {
    answers: Vec<(StoreId, StoreMessage, u64)>,
    bytes: usize,
}

impl UnsentAnswers {
    pub(super) fn keep(&mut self, to: StoreId, answer: &StoreMessage, now: u64) {
        if self.bytes < BYTES_MAX {
            self.bytes += answer.size_bytes();
            self.answers.push((to, answer.clone(), now + KEPT_TICKS));
        }
    }

    /// Takes the answers to connected stores, and drops those that have waited too long.
    pub(super) fn take(
        &mut self,
        now: u64,
        is_connected: impl Fn(StoreId) -> bool,
    ) -> Vec<(StoreId, StoreMessage)> {
        let ended =
            self.answers.extract_if(.., |(to, _, until)| *until <= now || is_connected(*to));
        let ended = ended.inspect(|(_, answer, _)| self.bytes -= answer.size_bytes());
        ended.filter(|(.., until)| *until > now).map(|(to, answer, _)| (to, answer)).collect()
    }
}
