//! The responses to the latest writes with a [ticket](super::ticket): [`Receipts`].
//!
//! They are in memory, and differ between replicas. So they decide the answer to an inquiry, and never a write.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use proto::outcome::{Response, Time};
use proto::store::{decode_responses, encode_responses, response_bytes};

use super::hold::HoldId;
use super::ticket::{NoReceipt, Ticket};

/// Maximum bytes of all receipts. Beyond it the oldest are dropped.
const BYTES_MAX: usize = 16 << 20;

/// Maximum bytes of the responses in one receipt. Of larger ones it records only that the write was executed.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Approximate bytes that a receipt takes beside its responses.
const ENTRY_BYTES: usize = 128;

/// The receipts of a store. Its clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Receipts(Arc<Mutex<Kept>>);

#[derive(Debug, Default)]
struct Kept {
    /// The responses in MessagePack, which keeps no larger buffer alive; empty if they are too large.
    responses: BTreeMap<HoldId, Box<[u8]>>,
    /// The writes with the times of their execution, oldest first.
    order: VecDeque<(HoldId, Time)>,
    bytes: usize,
    /// The latest time, of any region, at which a write without a receipt may have been executed.
    forgotten: Option<Time>,
}

impl Receipts {
    /// Keeps the responses to a write that was executed at `now`.
    pub(super) fn record(&self, id: HoldId, now: Time, responses: &[Response]) {
        let fits = responses.iter().map(response_bytes).sum::<usize>() <= RESPONSE_BYTES_MAX;
        let encoded = if fits { encode_responses(responses) } else { Vec::new() };
        let mut kept = self.lock();
        kept.bytes += ENTRY_BYTES + encoded.len();
        match kept.responses.insert(id, encoded.into()) {
            // An entry is executed again if its batch was dropped.
            Some(earlier) => kept.bytes -= ENTRY_BYTES + earlier.len(),
            None => kept.order.push_back((id, now)),
        }
        while kept.bytes > BYTES_MAX
            && let Some((oldest, time)) = kept.order.pop_front()
        {
            kept.bytes -= kept.responses.remove(&oldest).map_or(0, |it| ENTRY_BYTES + it.len());
            kept.forgotten = kept.forgotten.max(Some(time));
        }
    }

    /// Records that writes up to `time` may have left no receipt here.
    pub(super) fn missed(&self, time: Time) {
        let mut kept = self.lock();
        kept.forgotten = kept.forgotten.max(Some(time));
    }

    /// Answers an inquiry that is executed at `now`.
    pub(super) fn find(&self, ticket: &Ticket, now: Time) -> Result<Vec<Response>, NoReceipt> {
        let kept = self.lock();
        match kept.responses.get(&ticket.id) {
            Some(encoded) => decode_responses(encoded).ok_or(NoReceipt::Forgotten),
            None if kept.forgotten >= Some(*ticket.window.start()) => Err(NoReceipt::Forgotten),
            None => Err(NoReceipt::Unexecuted(now)),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Kept> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use proto::peer::StoreId;

    use super::*;

    const NOW: Time = Time(1000);

    /// Returns the ticket of a write that may be executed only at the time `job`.
    fn ticket(job: u64) -> Ticket {
        let id = HoldId { store: StoreId(1), job };
        Ticket { id, window: Time(job)..=Time(job), is_inquiry: true }
    }

    fn value(bytes: usize) -> Vec<Response> {
        vec![Response::Value(Some(vec![0; bytes].into()))]
    }

    #[test]
    fn a_dropped_receipt_does_not_pass_for_an_unexecuted_write() {
        let (receipts, responses) = (Receipts::default(), value(BYTES_MAX / 20));
        (1..=21).for_each(|job| receipts.record(ticket(job).id, Time(job), &responses));
        receipts.record(ticket(22).id, Time(22), &value(RESPONSE_BYTES_MAX + 1));
        assert_eq!(receipts.find(&ticket(2), NOW), Err(NoReceipt::Forgotten));
        assert_eq!(receipts.find(&ticket(3), NOW), Ok(responses));
        assert_eq!(receipts.find(&ticket(22), NOW), Err(NoReceipt::Forgotten));
        assert_eq!(receipts.find(&ticket(23), NOW), Err(NoReceipt::Unexecuted(NOW)));
    }

    #[test]
    fn a_snapshot_hides_only_the_writes_that_it_may_cover() {
        let receipts = Receipts::default();
        receipts.missed(Time(5));
        assert_eq!(receipts.find(&ticket(5), NOW), Err(NoReceipt::Forgotten));
        assert_eq!(receipts.find(&ticket(6), NOW), Err(NoReceipt::Unexecuted(NOW)));
    }
}
