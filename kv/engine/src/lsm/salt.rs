//! Salts that make a checksum specific to one file and offset.

/// The salt of a file. A checksum masked with it is wrong in any other file of any folder, and at any other place:
/// bytes that a disk put into the wrong place never look valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Salt(u64);

impl Salt {
    /// The salt of a file of the folder `uid`.
    pub(super) fn new(uid: u64, file: u64) -> Salt {
        Salt(mix(uid ^ mix(file)))
    }

    /// The mask of a checksum for what stands at `place`.
    pub(super) fn mask(self, place: u64) -> u32 {
        (mix(self.0 ^ place) >> 32) as u32
    }
}

/// Spreads each bit over all bits (the finalizer of SplitMix64; Steele et al., OOPSLA 2014).
pub(super) fn mix(n: u64) -> u64 {
    let n = n.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let n = (n ^ (n >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let n = (n ^ (n >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    n ^ (n >> 31)
}
