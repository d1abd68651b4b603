//! State of a node about one other node: replay protection and failure detection.

/// State about another node.
#[derive(Debug, Default)]
pub(crate) struct Contact {
    /// Its newest incarnation; 0 before its first packet.
    pub(crate) incarnation: u64,
    /// Sequence numbers received from that incarnation.
    pub(crate) window: Window,
    /// Sequence number of the last packet to it.
    pub(crate) sent: u64,
    /// Tick of its last fresh packet; `None` while it is considered down.
    pub(crate) heard: Option<u64>,
}

/// The anti-replay window of IPsec (RFC 4303, section 3.4.3), 128 packets wide.
#[derive(Debug, Default)]
pub(crate) struct Window {
    highest: u64,
    /// Bit `n` is set if `highest - n` was received.
    seen: u128,
}

impl Window {
    /// Records a sequence number. Returns false if it was received before, or is too old to tell.
    pub(crate) fn admit(&mut self, sequence: u64) -> bool {
        let shift = |bits: u128, by: u64| bits.unbounded_shl(by.try_into().unwrap_or(u32::MAX));
        if sequence > self.highest {
            self.seen = shift(self.seen, sequence - self.highest);
            self.highest = sequence;
        }
        let bit = shift(1, self.highest - sequence);
        let is_fresh = bit & !self.seen != 0;
        self.seen |= bit;
        is_fresh
    }
}
