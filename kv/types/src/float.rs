//! Numbers as the C library of Redis reads them, and its `long double` on x86-64.
//!
//! The arithmetic is done in software, so that replicas on different processors agree.

use bytes::Bytes;
use proto::outcome::Failure;
use rustc_apfloat::ieee::{Double, X87DoubleExtended};
use rustc_apfloat::{Float, Round, Status};

use crate::decimal;
use crate::reply::{Result, failed};

/// Maximum length of a number in bytes, as in Redis. It also bounds the digits of any sum.
const BYTES_MAX: usize = 5 * 1024 - 1;

/// The exponent field of a [`LongDouble`] whose lowest bit counts as 1.
const UNIT_EXPONENT: u128 = 16383 + 63;

/// A float with a significand of 64 bits, which is never NaN.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LongDouble(X87DoubleExtended);

impl LongDouble {
    /// Parses a number without surrounding spaces; `None` if it is none, or out of range.
    pub(crate) fn parse(word: &[u8]) -> Option<LongDouble> {
        let text = std::str::from_utf8(word).ok().filter(|it| it.len() <= BYTES_MAX)?;
        // The standard library checks the syntax, in which the soft float is more lenient than C.
        let number = match text.parse::<f64>() {
            Err(_) => hexadecimal(text)?,
            Ok(number) if number.is_nan() => return None,
            Ok(_) if text.contains(|it: char| it.is_ascii_digit()) => within_range(text)?,
            Ok(infinity) if infinity < 0.0 => -X87DoubleExtended::INFINITY,
            Ok(_) => X87DoubleExtended::INFINITY,
        };
        Some(LongDouble(number))
    }

    pub(crate) fn is_finite(self) -> bool {
        self.0.is_finite()
    }

    /// Returns the sum as `%.17Lf` formats it, without trailing zeros.
    pub(crate) fn sum(self, other: LongDouble) -> Result<Bytes> {
        let sum = (self.0 + other.0).value;
        if !sum.is_finite() {
            return Err(failed(&Failure::NotFinite));
        }
        let bits = sum.abs().to_bits();
        let Some(fraction_bits @ 1..) = UNIT_EXPONENT.checked_sub(bits >> 64) else {
            // With this width and precision, an integer is written in full.
            return Ok(format!("{sum:BYTES_MAX$.BYTES_MAX$}").into());
        };
        let scaled = i128::from(bits as u64) * decimal::ONE;
        // That is below 2^121, so any longer shift also gives zero. A tie goes to the even number.
        let shift = fraction_bits.min(122);
        let units = (scaled + (1 << (shift - 1)) - 1 + ((scaled >> shift) & 1)) >> shift;
        Ok(decimal::format(if sum.is_negative() { -units } else { units }).into())
    }
}

/// Parses a number such as `0x1f` or `-0x1.8p3`; `None` if it is none, or out of range.
pub(crate) fn hexadecimal_double(text: &str) -> Option<f64> {
    hexadecimal::<Double>(text).map(|it| f64::from_bits(it.to_bits() as u64))
}

fn hexadecimal<F: Float>(text: &str) -> Option<F> {
    let prefix = text.strip_prefix(['+', '-']).unwrap_or(text).get(..2)?;
    if !prefix.eq_ignore_ascii_case("0x") || text.len() > BYTES_MAX {
        return None;
    }
    let (digits, exponent) = text.split_once(['p', 'P']).unwrap_or((text, "0"));
    within_range(&format!("{digits}p{}", exponent.parse::<i16>().ok()?))
}

fn within_range<F: Float>(text: &str) -> Option<F> {
    let parsed = F::from_str_r(text, Round::NearestTiesToEven).ok()?;
    let is_lost = parsed.value.is_zero() && parsed.status != Status::OK;
    (parsed.value.is_finite() && !is_lost).then_some(parsed.value)
}
