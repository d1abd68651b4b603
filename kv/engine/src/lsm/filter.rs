//! Filters: which keys are not in a group of blocks.
//!
//! An xor filter (Graf and Lemire, "Xor Filters: Faster and Smaller Than Bloom and Cuckoo Filters",
//! 2020) with a byte a slot. It takes 9.84 bits a key, and 32 bytes; of keys that are not there it
//! lets through one in 256. A Bloom filter of that size lets through one in 110, and looks at seven
//! places instead of three.
//!
//! ```text
//!  0  seed   u32      which of the series of hashes was used
//!  4  third  u32      slots in each third; 0: the filter lets everything through
//!  8  slots  3 * third bytes
//! ```
//!
//! A key has a slot in each third, and is let through if the xor of the three is its fingerprint.

use bytes::Bytes;

use super::salt::mix;

/// Bytes before the slots.
const HEAD: usize = 8;

/// Maximum number of seeds to try. Each succeeds with a probability above 0.9.
const SEEDS_MAX: u32 = 64;

/// The hash of a key, by which filters know it (multiplications folded as in wyhash).
pub(super) fn hash(key: &[u8]) -> u64 {
    const A: u64 = 0xa076_1d64_78bd_642f;
    const B: u64 = 0xe703_7ed1_a0b4_28db;
    let fold = |a: u64, b: u64| {
        let product = u128::from(a) * u128::from(b);
        (product >> 64) as u64 ^ product as u64
    };
    let mut hash = (key.len() as u64).wrapping_mul(A) ^ B;
    let (words, rest) = key.as_chunks();
    for word in words {
        hash = fold(hash ^ u64::from_le_bytes(*word), A);
    }
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    fold(hash ^ u64::from_le_bytes(last), B) ^ mix(hash)
}

/// The slots of a key, and its fingerprint.
#[inline]
fn places(hash: u64, seed: u32, third: u32) -> ([usize; 3], u8) {
    let hash = mix(hash ^ mix(u64::from(seed)));
    let slot = |turn: u32| {
        let part = hash.rotate_left(turn) as u32;
        ((u64::from(part) * u64::from(third)) >> 32) as usize
    };
    let third = third as usize;
    ([slot(0), third + slot(21), 2 * third + slot(42)], (hash ^ (hash >> 32)) as u8)
}

/// The bytes of a filter that lets all these hashes of keys through.
pub(super) fn build(mut hashes: Vec<u64>) -> Vec<u8> {
    hashes.sort_unstable();
    hashes.dedup();
    let third = (hashes.len() * 123 / 100 + 32).div_ceil(3);
    let encode = |seed: u32, third: u32, slots: &[u8]| {
        let mut bytes = Vec::with_capacity(HEAD + slots.len());
        bytes.extend_from_slice(&seed.to_le_bytes());
        bytes.extend_from_slice(&third.to_le_bytes());
        bytes.extend_from_slice(slots);
        bytes
    };
    let Ok(third) = u32::try_from(third) else { return encode(0, 0, &[]) };
    let found = (0..SEEDS_MAX).find_map(|seed| Some((seed, fill(&hashes, seed, third)?)));
    match found {
        Some((seed, slots)) => encode(seed, third, &slots),
        None => encode(0, 0, &[]),
    }
}

/// The slots; `None` if this seed does not work.
fn fill(hashes: &[u64], seed: u32, third: u32) -> Option<Vec<u8>> {
    let size = 3 * third as usize;
    // Of each slot: how many keys have it, and the xor of their positions.
    let mut counts = vec![0_u32; size];
    let mut keys = vec![0_u32; size];
    for (i, &hash) in hashes.iter().enumerate() {
        for slot in places(hash, seed, third).0 {
            counts[slot] += 1;
            keys[slot] ^= i as u32;
        }
    }
    // A key that is alone in a slot is taken out, which leaves others alone.
    let mut alone: Vec<usize> = (0..size).filter(|&slot| counts[slot] == 1).collect();
    let mut order = Vec::with_capacity(hashes.len());
    while let Some(slot) = alone.pop() {
        if counts[slot] != 1 {
            continue;
        }
        let key = keys[slot];
        order.push((key, slot));
        for other in places(hashes[key as usize], seed, third).0 {
            counts[other] -= 1;
            keys[other] ^= key;
            if counts[other] == 1 {
                alone.push(other);
            }
        }
    }
    if order.len() < hashes.len() {
        return None;
    }
    let mut slots = vec![0; size];
    for &(key, slot) in order.iter().rev() {
        let (all, print) = places(hashes[key as usize], seed, third);
        slots[slot] = 0;
        slots[slot] = all.iter().fold(print, |print, &other| print ^ slots[other]);
    }
    Some(slots)
}

/// A filter that was read.
#[derive(Clone, Debug)]
pub(super) struct Filter {
    seed: u32,
    third: u32,
    slots: Bytes,
}

impl Filter {
    /// Parses a filter; `None` if it is malformed.
    pub(super) fn parse(bytes: Bytes) -> Option<Filter> {
        let word = |at: usize| Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?));
        let (seed, third) = (word(0)?, word(4)?);
        (bytes.len() - HEAD == 3 * third as usize).then(|| Filter {
            seed,
            third,
            slots: bytes.slice(HEAD..),
        })
    }

    /// Whether a key of this hash may be there. There are no false negatives.
    #[inline]
    pub(super) fn may_hold(&self, hash: u64) -> bool {
        if self.third == 0 {
            return true;
        }
        let (slots, print) = places(hash, self.seed, self.third);
        slots.iter().fold(print, |print, &slot| print ^ self.slots[slot]) == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(keys: std::ops::Range<u32>) -> Filter {
        let hashes = keys.map(|key| hash(&key.to_be_bytes())).collect();
        Filter::parse(build(hashes).into()).unwrap()
    }

    #[test]
    fn every_key_is_let_through() {
        for count in [0, 1, 2, 3, 10, 100, 1_000, 5_000] {
            let filter = filter(0..count);
            assert!((0..count).all(|key| filter.may_hold(hash(&key.to_be_bytes()))), "{count}");
        }
    }

    #[test]
    fn few_absent_keys_are_let_through() {
        let (mut wrong, mut asked, mut bits) = (0, 0, 0);
        for group in 0..50 {
            let filter = filter(group * 2_000..(group + 1) * 2_000);
            bits += (HEAD + filter.slots.len()) * 8;
            let absent = 1_000_000..1_020_000_u32;
            asked += absent.len();
            wrong += absent.filter(|key| filter.may_hold(hash(&key.to_be_bytes()))).count();
        }
        let rate = wrong as f64 / asked as f64;
        let bits = bits as f64 / 100_000.0;
        println!("false positives: {rate:.5}, bits a key: {bits:.2}");
        assert!(rate < 0.005, "{rate}");
        assert!(bits < 10.1, "{bits}");
    }

    #[test]
    fn equal_keys_count_once() {
        let one = build(vec![7; 1_000]);
        assert_eq!(one.len(), build(vec![7]).len());
    }

    #[test]
    fn bytes_that_are_no_filter_are_refused() {
        for bytes in [&[][..], &[0; 7], &[0, 0, 0, 0, 1, 0, 0, 0, 1, 2]] {
            assert!(Filter::parse(Bytes::copy_from_slice(bytes)).is_none(), "{bytes:?}");
        }
        assert!(Filter::parse(Bytes::from_static(&[0; 8])).unwrap().may_hold(1));
    }

    #[test]
    fn hashes_of_similar_keys_differ() {
        let mut all: Vec<u64> = (0..=20).map(|len| hash(&[0; 20][..len])).collect();
        all.extend((0..160).map(|bit| {
            let mut key = [0; 20];
            key[bit / 8] ^= 1 << (bit % 8);
            hash(&key)
        }));
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), 21 + 160);
    }
}
