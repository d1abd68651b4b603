//! From elements to registers, and from registers to a number.
//!
//! After Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017).

const INDEX_BITS: u32 = 14;

pub(super) const REGISTERS: usize = 1 << INDEX_BITS;

/// Number of bits of a hash in which zeros are counted.
const RUN_BITS: usize = 64 - INDEX_BITS as usize;

/// The index of a register, and its value, which is below 64.
pub(super) type Register = (u16, u8);

/// Returns the register of an element, with the least value that it then has.
pub(super) fn register_of(element: &[u8]) -> Register {
    let hash = murmur64a(element, 0xadc8_3b19);
    let zeros = (hash >> INDEX_BITS | 1 << RUN_BITS).trailing_zeros();
    ((hash % REGISTERS as u64) as u16, zeros as u8 + 1)
}

/// Estimates the number of elements, given the registers that are not zero.
pub(super) fn estimate(registers: impl Iterator<Item = Register>) -> u64 {
    let mut counts = [0_u32; 64];
    registers.for_each(|(_, value)| counts[usize::from(value)] += 1);
    let all = REGISTERS as f64;
    let empty = all - f64::from(counts.iter().sum::<u32>());
    let saturated = all * tau(1.0 - f64::from(counts[RUN_BITS + 1]) / all);
    let between = counts[1..=RUN_BITS].iter().rev();
    let sum = between.fold(saturated, |sum, count| (sum + f64::from(*count)) / 2.0);
    let alpha = 0.5 / std::f64::consts::LN_2;
    (alpha * all * all / (sum + all * sigma(empty / all))).round() as u64
}

/// The paper's correction for a share of empty registers: x + Σ x^(2^k) 2^(k-1).
fn sigma(share: f64) -> f64 {
    if share == 1.0 {
        return f64::INFINITY;
    }
    let terms = std::iter::successors(Some((share * share, 1.0)), |(x, y)| Some((x * x, y * 2.0)));
    series(share, terms.map(|(power, weight)| power * weight))
}

/// The paper's correction for a share of registers that are not saturated: (1 - x - Σ (1 - x^(2^-k))² 2^-k) / 3.
fn tau(share: f64) -> f64 {
    if share == 0.0 {
        return 0.0;
    }
    let terms =
        std::iter::successors(Some((share.sqrt(), 0.5)), |(x, y)| Some((x.sqrt(), y / 2.0)));
    series(1.0 - share, terms.map(|(root, weight)| -(1.0 - root) * (1.0 - root) * weight)) / 3.0
}

/// Adds terms until one no longer changes the sum.
fn series(mut sum: f64, terms: impl Iterator<Item = f64>) -> f64 {
    for term in terms {
        if sum + term == sum {
            break;
        }
        sum += term;
    }
    sum
}

/// Appleby's MurmurHash64A. It is part of the stored format.
fn murmur64a(bytes: &[u8], seed: u64) -> u64 {
    const FACTOR: u64 = 0xc6a4_a793_5bd1_e995;
    let fold = |number: u64| number ^ number >> 47;
    let (words, rest) = bytes.as_chunks();
    let mut hash = seed ^ (bytes.len() as u64).wrapping_mul(FACTOR);
    for word in words {
        let word = fold(u64::from_le_bytes(*word).wrapping_mul(FACTOR)).wrapping_mul(FACTOR);
        hash = (hash ^ word).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let word = rest.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte));
        hash = (hash ^ word).wrapping_mul(FACTOR);
    }
    fold(fold(hash).wrapping_mul(FACTOR))
}
