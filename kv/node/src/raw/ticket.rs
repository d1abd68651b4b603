//! The identity of a forwarded write, by which its outcome is found after its leader is lost: [`Ticket`].
//!
//! A ticket goes into the log with its chunk, and every replica keeps a [receipt](super::receipts) of the responses. The
//! chunk is executed only within a window of the region's time, which never goes back in a log. So an *inquiry* that is
//! executed after the window, and finds no receipt, proves that the chunk was not executed and never will be. A wrong
//! clock can only cause a refusal.

use std::ops::RangeInclusive;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use proto::outcome::{Response, Time};

use super::hold::{HoldId, put_id, take_id};

/// The first bytes of commands with a ticket, beside the kinds of [`super::codec`].
const WRITE: u8 = 3;
const INQUIRY: u8 = 4;

/// Size of an encoded ticket.
const BYTES: usize = 33;

/// The identity of a forwarded write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ticket {
    pub(crate) id: HoldId,
    /// The times of the region at which the write may be executed.
    pub(crate) window: RangeInclusive<Time>,
    /// Whether it only asks for the write's responses. Its chunk then names the region, and is not executed.
    pub(crate) is_inquiry: bool,
}

/// The answer to a ticket, if it is not the responses of the write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoReceipt {
    /// The write has not been executed up to this time of the region.
    Unexecuted(Time),
    /// The write was refused, since its keys are in several regions.
    Divided,
    /// The replica may have dropped or missed the receipt.
    Forgotten,
}

impl Ticket {
    /// Returns an encoded chunk with the ticket before it.
    ///
    /// ```text
    /// +----------------------+--------+--------+--------------------------+-------+
    /// | 3 write, 4 inquiry   | store  | job    | window: first, last time | chunk |
    /// | u8                   | u64 BE | u64 BE | u64 BE each              |       |
    /// +----------------------+--------+--------+--------------------------+-------+
    /// ```
    pub(crate) fn attach(&self, chunk: &[u8]) -> Bytes {
        let mut out = BytesMut::with_capacity(BYTES + chunk.len());
        out.put_u8(if self.is_inquiry { INQUIRY } else { WRITE });
        put_id(&mut out, self.id);
        out.put_u64(self.window.start().0);
        out.put_u64(self.window.end().0);
        out.put_slice(chunk);
        out.freeze()
    }

    /// Takes the ticket off an encoded command, if it has one.
    pub(crate) fn detach(command: &mut Bytes) -> Option<Ticket> {
        if command.len() < BYTES || !matches!(command[0], WRITE | INQUIRY) {
            return None;
        }
        let (is_inquiry, id) = (command.get_u8() == INQUIRY, take_id(command)?);
        Some(Ticket { id, window: Time(command.get_u64())..=Time(command.get_u64()), is_inquiry })
    }
}

impl NoReceipt {
    /// Encodes it as `Held`, which no command of a client is answered with. The number of values tells the kind.
    pub(crate) fn encode(self) -> Vec<Response> {
        let (time, kind) = match self {
            NoReceipt::Unexecuted(time) => (time, 0),
            NoReceipt::Divided => (Time(0), 1),
            NoReceipt::Forgotten => (Time(0), 2),
        };
        vec![Response::Held { time, values: vec![None; kind] }]
    }

    /// Decodes it; `None` if the responses are those of the write.
    pub(crate) fn decode(responses: &[Response]) -> Option<NoReceipt> {
        let [Response::Held { time, values }] = responses else { return None };
        Some(match values.len() {
            0 => NoReceipt::Unexecuted(*time),
            1 => NoReceipt::Divided,
            _ => NoReceipt::Forgotten,
        })
    }
}
