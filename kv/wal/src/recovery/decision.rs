//! Recovery's verdict on one block: a total function of the evidence, tested as a table.
//!
//! The rule: **truncate only without evidence that the block was durable**. A bad checksum alone cannot distinguish a
//! torn, unacknowledged write from bit rot in an acknowledged one. A later block that declares this one durable can.

/// The known facts about a block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Evidence {
    /// Its own header is good, or the segment's footer has it.
    pub header: bool,
    /// Its own index is good, or the segment's footer has it.
    pub index: bool,
    /// Each entry's bytes match their checksum. Unknown counts as good where `durable`: reads
    /// check it again.
    pub payload: bool,
    /// It names the block before it, by checksum.
    pub chain: bool,
    /// The next block's mirror has its header and index.
    pub named: bool,
    /// A later block says that this one was durable before it.
    pub durable: bool,
}

/// The action to take on a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// Keep it.
    Intact,
    /// Keep it: its header and index come from the mirror, and its entries are all there.
    Repaired,
    /// Keep it: it was durable, and it is known which entries are damaged.
    Faulty,
    /// It was durable, and nothing says what was in it. Refuse to open.
    Lost,
    /// It was durable and does not follow the block before it. Refuse to open.
    Unchained,
    /// Truncate the log before it: it cannot have been acknowledged as durable.
    Torn,
    /// It is the end of the log, its header and index are intact and its entries are not. It may
    /// have been acknowledged just before the crash; the policy decides.
    Ambiguous,
}

/// Judges a block. It describes itself if both its `header` and its `index` are good.
///
/// A `durable` block is never truncated. It is `Lost` if it neither describes itself nor is
/// `named`, and otherwise `Unchained` without `chain`. Past those checks, a bad `payload` is
/// `Faulty`, and a good one is `Intact`, or `Repaired` if the description came from the mirror.
///
/// Any other block is `Torn` unless it describes itself and has `chain`. If it does, it is `Intact`
/// with a good `payload`, and `Ambiguous` with a bad one.
#[must_use]
pub fn decide(evidence: Evidence) -> Verdict {
    // stage 1d
    let Evidence { header, index, payload, chain, named, durable } = evidence;
    let own_names = header && index;
    if durable {
        match (own_names, named) {
            (false, false) => Verdict::Lost,
            _ if !chain => Verdict::Unchained,
            (true, _) if payload => Verdict::Intact,
            (false, true) if payload => Verdict::Repaired,
            _ => Verdict::Faulty,
        }
    } else if !own_names || !chain {
        // Not even the first sectors arrived, or they are of an earlier attempt.
        Verdict::Torn
    } else if payload {
        Verdict::Intact
    } else {
        Verdict::Ambiguous
    }
}
