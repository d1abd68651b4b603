//! Payload of a raft entry: the commands of several clients under one head.
//!
//! The head contains what must be the same on every replica: the time of execution, chosen by the
//! leader, and the epoch of the region that the commands were checked against. If the region has
//! another epoch when the entry is applied, none of them is executed.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use proto::peer::Epoch;

use crate::collections::Few;

/// The version of the layout.
const VERSION: u8 = 1;

/// Bytes before the commands.
const HEAD_BYTES: usize = 25;

/// Bytes of a command's own head.
pub(crate) const COMMAND_OVERHEAD_BYTES: usize = 4;

/// Payload of a raft entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Envelope {
    pub(crate) epoch: Epoch,
    /// Time at which the commands are executed, in the unit of the state machine.
    pub(crate) time: u64,
    pub(crate) commands: Few<Bytes>,
}

impl Envelope {
    /// ```text
    ///  0          1                 9                17            25
    /// +----------+-----------------+----------------+-------------+----------------
    /// | version  | conf_ver u64 BE | version u64 BE | time u64 BE | length u32 BE,
    /// | u8 = 1   | of the region's | epoch          |             | command; repeated
    /// +----------+-----------------+----------------+-------------+----------------
    /// ```
    pub(crate) fn encode(&self) -> Bytes {
        let bytes: usize = self.commands.iter().map(|it| COMMAND_OVERHEAD_BYTES + it.len()).sum();
        let mut out = BytesMut::with_capacity(HEAD_BYTES + bytes);
        out.put_u8(VERSION);
        out.put_u64(self.epoch.conf_ver);
        out.put_u64(self.epoch.version);
        out.put_u64(self.time);
        for command in &self.commands {
            let length = u32::try_from(command.len()).expect("commands are below the entry limit");
            out.put_u32(length);
            out.put_slice(command);
        }
        out.freeze()
    }

    /// Decodes an entry; the commands are slices of it. Returns `None` if it is not valid, on every
    /// replica alike, so that none executes it.
    pub(crate) fn decode(entry: &Bytes) -> Option<Envelope> {
        let mut rest = entry.clone();
        if rest.len() < HEAD_BYTES || rest.get_u8() != VERSION {
            return None;
        }
        let epoch = Epoch { conf_ver: rest.get_u64(), version: rest.get_u64() };
        let time = rest.get_u64();
        let mut commands = Few::new();
        while !rest.is_empty() {
            if rest.len() < COMMAND_OVERHEAD_BYTES {
                return None;
            }
            let length = rest.get_u32() as usize;
            if length > rest.len() {
                return None;
            }
            commands.push(rest.split_to(length));
        }
        Some(Envelope { epoch, time, commands })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_and_nothing_else() {
        let envelope = Envelope {
            epoch: Epoch { conf_ver: 3, version: 4 },
            time: 5,
            commands: vec![Bytes::from_static(b"one"), Bytes::new()].into(),
        };
        let bytes = envelope.encode();
        assert_eq!(Envelope::decode(&bytes), Some(envelope));
        for len in 0..bytes.len() {
            // Cut between two commands it is a shorter entry.
            let cut = Envelope::decode(&bytes.slice(..len));
            assert_eq!(cut.is_some(), len == HEAD_BYTES || len == HEAD_BYTES + 7, "cut at {len}");
        }
        assert_eq!(Envelope::decode(&Bytes::from_static(&[9; 40])), None);
    }
}
