//! The numbers of `RAND(seed)`: [`Sequence`]. Applications page through a shuffled order by repeating a seed.

use crate::datum::Value;

const MODULUS: u64 = 0x3fff_ffff;

/// State of MySQL's generator: two numbers below [`MODULUS`].
pub(super) struct Sequence(u64, u64);

impl Sequence {
    /// Starts from the low 32 bits of a seed. Null counts as 0.
    pub(super) fn new(seed: &Value) -> Sequence {
        let seed = if seed.is_null() { 0 } else { seed.to_int() as u32 };
        let first = seed.wrapping_mul(0x1_0001).wrapping_add(55_555_555);
        Sequence(u64::from(first) % MODULUS, u64::from(seed.wrapping_mul(0x1000_0001)) % MODULUS)
    }

    /// Returns the next number, which is at least 0 and below 1.
    pub(super) fn draw(&mut self) -> f64 {
        self.0 = (self.0 * 3 + self.1) % MODULUS;
        self.1 = (self.0 + self.1 + 33) % MODULUS;
        self.0 as f64 / MODULUS as f64
    }
}
