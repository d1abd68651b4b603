//! The registers of a HyperLogLog, and their two encodings: [`Sketch`].
//!
//! ```text
//! +--------+----------------------+---------+--------------------------------+-----------+
//! | "HYLL" | 0: dense, 1: sparse  | 3 zeros | a cached count, u64 LE; its    | registers |
//! |        |                      |         | highest bit marks it as stale  |           |
//! +--------+----------------------+---------+--------------------------------+-----------+
//!  dense    six bits for each register, from the lowest bit of a byte upwards
//!  sparse   runs: 00nnnnnn or 01nnnnnn nnnnnnnn, n + 1 zeros; 1vvvvvnn, n + 1 registers of v + 1
//! ```

use bytes::Bytes;

use super::estimate::{REGISTERS, Register};
use crate::reply::{Error, Result, refused};

const SIGNATURE: &[u8] = b"HYLL";
const HEAD_BYTES: usize = 16;
const DENSE_BYTES: usize = REGISTERS * 6 / 8;

/// Size of a sparse value beyond which it is stored densely: the default of Redis.
const SPARSE_BYTES_MAX: usize = 3000;

/// Greatest value of a register in a run.
const SPARSE_VALUE_MAX: u8 = 32;

const FOREIGN: Error = refused("WRONGTYPE Key is not a valid HyperLogLog string value.");
const CORRUPT: Error = refused("INVALIDOBJ Corrupted HLL object detected");

/// The registers of a HyperLogLog.
#[derive(Debug)]
pub(super) enum Sketch {
    /// Those that are not zero, by index.
    Sparse(Vec<Register>),
    /// All of them, packed as in the encoding.
    Dense(Vec<u8>),
}

impl Default for Sketch {
    fn default() -> Sketch {
        Sketch::Sparse(Vec::new())
    }
}

impl Sketch {
    pub(super) fn decode(value: &[u8]) -> Result<Sketch> {
        let (head, rest) = value.split_at_checked(HEAD_BYTES).ok_or(FOREIGN)?;
        match head.strip_prefix(SIGNATURE) {
            Some([0, ..]) if rest.len() == DENSE_BYTES => Ok(Sketch::Dense(rest.to_vec())),
            Some([1, ..]) => decode_runs(rest).map(Sketch::Sparse).ok_or(CORRUPT),
            _ => Err(FOREIGN),
        }
    }

    pub(super) fn encode(&self) -> Bytes {
        let value = |is_sparse: bool, registers: &[u8]| {
            let stale = (1_u64 << 63).to_le_bytes();
            [SIGNATURE, &[is_sparse.into(), 0, 0, 0], &stale, registers].concat().into()
        };
        match self {
            Sketch::Dense(packed) => value(false, packed),
            Sketch::Sparse(registers) => match encode_runs(registers) {
                Some(runs) => value(true, &runs),
                None => value(false, &pack(registers)),
            },
        }
    }

    /// Returns the registers that are not zero.
    pub(super) fn registers(&self) -> impl Iterator<Item = Register> {
        let (listed, packed): (&[Register], &[u8]) = match self {
            Sketch::Sparse(registers) => (registers, &[]),
            Sketch::Dense(packed) => (&[], packed),
        };
        let unpacked = (0..(packed.len() * 8 / 6) as u16).map(|index| (index, get(packed, index)));
        listed.iter().copied().chain(unpacked.filter(|it| it.1 > 0))
    }

    /// Raises a register to a value, and returns whether it was lower.
    pub(super) fn raise(&mut self, (index, value): Register) -> bool {
        match self {
            Sketch::Dense(packed) if get(packed, index) >= value => return false,
            Sketch::Dense(packed) => set(packed, (index, value)),
            Sketch::Sparse(registers) => match registers.binary_search_by_key(&index, |it| it.0) {
                Ok(at) if registers[at].1 >= value => return false,
                Ok(at) => registers[at].1 = value,
                Err(at) => registers.insert(at, (index, value)),
            },
        }
        true
    }

    /// Adds the elements of another sketch. The result is dense if either is.
    pub(super) fn merge(&mut self, other: &Sketch) {
        if let (Sketch::Sparse(registers), Sketch::Dense(_)) = (&*self, other) {
            *self = Sketch::Dense(pack(registers));
        }
        for register in other.registers() {
            self.raise(register);
        }
    }
}

/// Returns the three bytes that a register shares with its neighbours, as a number.
fn group(packed: &[u8], index: u16) -> u32 {
    let at = usize::from(index / 4) * 3;
    u32::from_le_bytes([packed[at], packed[at + 1], packed[at + 2], 0])
}

fn get(packed: &[u8], index: u16) -> u8 {
    (group(packed, index) >> (index % 4 * 6)) as u8 & 63
}

fn set(packed: &mut [u8], (index, value): Register) {
    let shift = index % 4 * 6;
    let group = group(packed, index) & !(63 << shift) | u32::from(value) << shift;
    packed[usize::from(index / 4) * 3..][..3].copy_from_slice(&group.to_le_bytes()[..3]);
}

fn pack(registers: &[Register]) -> Vec<u8> {
    let mut packed = vec![0; DENSE_BYTES];
    registers.iter().for_each(|register| set(&mut packed, *register));
    packed
}

/// Returns `None` unless the runs cover exactly all registers.
fn decode_runs(mut runs: &[u8]) -> Option<Vec<Register>> {
    let (mut registers, mut next) = (Vec::new(), 0);
    while let Some(&code) = runs.split_off_first() {
        let (value, more) = match code >> 6 {
            0 => (0, code.into()),
            1 => (0, u16::from_be_bytes([code & 63, *runs.split_off_first()?])),
            _ => ((code >> 2 & 31) + 1, u16::from(code & 3)),
        };
        let end = Some(next + more + 1).filter(|end| usize::from(*end) <= REGISTERS)?;
        if value > 0 {
            registers.extend((next..end).map(|index| (index, value)));
        }
        next = end;
    }
    (usize::from(next) == REGISTERS).then_some(registers)
}

/// Returns `None` if a value is too great for a run, or the runs are too many.
fn encode_runs(registers: &[Register]) -> Option<Vec<u8>> {
    let zeros = |runs: &mut Vec<u8>, count: u16| match count {
        0 => {}
        1..=64 => runs.push(count as u8 - 1),
        _ => runs.extend((1 << 14 | (count - 1)).to_be_bytes()),
    };
    let (mut runs, mut next) = (Vec::new(), 0);
    let alike = registers.chunk_by(|one, other| (one.0 + 1, one.1) == *other);
    for run in alike.flat_map(|it| it.chunks(4)) {
        let (first, value) = Some(run[0]).filter(|it| it.1 <= SPARSE_VALUE_MAX)?;
        zeros(&mut runs, first - next);
        runs.push(1 << 7 | (value - 1) << 2 | (run.len() as u8 - 1));
        next = first + run.len() as u16;
    }
    zeros(&mut runs, REGISTERS as u16 - next);
    (HEAD_BYTES + runs.len() <= SPARSE_BYTES_MAX).then_some(runs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_register_too_great_for_a_run_makes_the_value_dense() {
        for (value, is_dense) in [(32, false), (33, true), (51, true)] {
            let registers = vec![(0, 1), (1, 1), (66, value), (16_383, 7)];
            let encoded = Sketch::Sparse(registers.clone()).encode();
            assert_eq!(encoded.len() == HEAD_BYTES + DENSE_BYTES, is_dense, "{value}");
            let decoded = Sketch::decode(&encoded).expect("it was just encoded");
            assert_eq!(Vec::from_iter(decoded.registers()), registers);
        }
    }

    #[test]
    fn runs_that_miss_or_pass_the_last_register_are_corrupt() {
        let empty = Sketch::default().encode();
        let (head, runs) = empty.split_at(HEAD_BYTES);
        for runs in [&[][..], &runs[..1], &[0x7f, 0xfe], &[0x7f, 0xfe, 0x81], &runs.repeat(5)] {
            assert_eq!(Sketch::decode(&[head, runs].concat()).err(), Some(CORRUPT), "{runs:?}");
        }
    }
}
