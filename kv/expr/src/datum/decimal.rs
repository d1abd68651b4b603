//! Exact numbers: [`Decimal`].
//!
//! Prices, and their sums and products, fit in 128 bits. Such a number takes no allocation, and a few instructions for each
//! operation. Any other one, and any result that outgrows those bits, is a [`BigDecimal`].

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::ops::{Add, Mul, Sub};
use std::sync::Arc;

use bigdecimal::{BigDecimal, RoundingMode, Signed, ToPrimitive, Zero};

use super::number::{self, PRECISION_MAX, SCALE_MAX};
use super::print;

/// The powers of ten that fit in 128 bits.
const POWERS: [i128; 39] = {
    let (mut powers, mut at) = ([1; 39], 1);
    while at < powers.len() {
        powers[at] = 10 * powers[at - 1];
        at += 1;
    }
    powers
};

/// An exact number with a scale. Comparisons ignore the scale: 1.5 equals 1.50.
#[derive(Clone, Debug)]
pub struct Decimal(Form);

#[derive(Clone, Debug)]
enum Form {
    /// All digits as an integer, and the number of those after the point, which is an index of [`POWERS`].
    Short(i128, u8),
    Long(Arc<BigDecimal>),
}

impl Decimal {
    fn short(digits: i128, scale: i64) -> Option<Decimal> {
        power(scale).map(|_| Decimal(Form::Short(digits, scale as u8)))
    }

    /// Reads the number with which a text begins.
    pub fn parse(text: &str) -> Decimal {
        Decimal::parse_plain(text.as_bytes()).unwrap_or_else(|| number::parse_decimal(text).into())
    }

    /// Decodes the cell of a row; `None` if it is not text.
    #[inline]
    pub(crate) fn from_stored(cell: &[u8]) -> Option<Decimal> {
        Decimal::parse_plain(cell).or_else(|| str::from_utf8(cell).ok().map(Decimal::parse))
    }

    /// Parses a number without exponent whose digits fit in a machine word, as nearly all stored ones do.
    #[inline]
    fn parse_plain(text: &[u8]) -> Option<Decimal> {
        let (sign, unsigned) = text.strip_prefix(b"-").map_or((1, text), |it| (-1, it));
        let (mut digits, mut scale) = (0_i64, None);
        for (at, byte) in unsigned.iter().enumerate() {
            match byte {
                b'0'..=b'9' if at < 18 => digits = 10 * digits + i64::from(byte - b'0'),
                b'.' if scale.is_none() => scale = Some(unsigned.len() - at - 1),
                _ => return None,
            }
        }
        Some(Decimal(Form::Short((sign * digits).into(), scale.unwrap_or(0) as u8)))
    }

    pub fn to_big(&self) -> Cow<'_, BigDecimal> {
        match &self.0 {
            Form::Short(digits, scale) => {
                Cow::Owned(BigDecimal::new((*digits).into(), (*scale).into()))
            }
            Form::Long(big) => Cow::Borrowed(big),
        }
    }

    /// Returns the nearest double.
    pub fn to_double(&self) -> f64 {
        match self.0 {
            // Both operands are exact, so the division rounds only once.
            Form::Short(digits, scale @ ..=22) if digits.unsigned_abs() < 1 << 53 => {
                digits as i64 as f64 / POWERS[usize::from(scale)] as f64
            }
            _ => number::parse_double(&self.to_string()),
        }
    }

    /// Returns the integer before the point, if it fits.
    pub fn to_int(&self) -> Option<i128> {
        match &self.0 {
            Form::Short(digits, 0) => Some(*digits),
            Form::Short(digits, scale) => Some(digits / POWERS[usize::from(*scale)]),
            Form::Long(big) => big.to_i128(),
        }
    }

    pub fn is_zero(&self) -> bool {
        match &self.0 {
            Form::Short(digits, _) => *digits == 0,
            Form::Long(big) => big.is_zero(),
        }
    }

    pub fn is_negative(&self) -> bool {
        match &self.0 {
            Form::Short(digits, _) => *digits < 0,
            Form::Long(big) => big.is_negative(),
        }
    }

    /// Returns the number of digits after the point.
    pub fn scale(&self) -> i64 {
        match &self.0 {
            Form::Short(_, scale) => (*scale).into(),
            Form::Long(big) => big.fractional_digit_count(),
        }
    }

    /// Returns the number of digits before the point; it is negative if zeros follow the point.
    pub fn magnitude(&self) -> i64 {
        let digits = match &self.0 {
            Form::Short(digits, _) => {
                i64::from(digits.unsigned_abs().checked_ilog10().unwrap_or(0)) + 1
            }
            Form::Long(big) => big.digits() as i64,
        };
        digits - self.scale()
    }

    /// Returns all its digits, without sign and point.
    pub fn digits(&self) -> impl fmt::Display {
        fmt::from_fn(|f| match &self.0 {
            Form::Short(digits, _) => write!(f, "{}", digits.unsigned_abs()),
            Form::Long(big) => write!(f, "{}", big.as_bigint_and_scale().0.magnitude()),
        })
    }

    /// Appends its text, which has no exponent.
    pub(super) fn print(&self, out: &mut Vec<u8>) {
        match &self.0 {
            Form::Short(digits, scale) => print::fixed_point(out, *digits, (*scale).into()),
            Form::Long(big) => out.extend_from_slice(big.to_plain_string().as_bytes()),
        }
    }

    /// Returns the size of its heap allocation in bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        if let Form::Long(_) = self.0 { size_of::<BigDecimal>() } else { 0 }
    }

    /// Rounds to a scale, a half away from zero.
    pub fn rounded(&self, scale: i64) -> Decimal {
        let short = || {
            let Form::Short(digits, own) = self.0 else { return None };
            let Some(unit) = power(i64::from(own) - scale).filter(|it| *it > 1) else {
                return Decimal::short(self.digits_at(scale)?, scale);
            };
            let is_up = (digits % unit).abs() >= unit / 2;
            Decimal::short(digits / unit + digits.signum() * i128::from(is_up), scale)
        };
        short()
            .unwrap_or_else(|| self.to_big().with_scale_round(scale, RoundingMode::HalfUp).into())
    }

    /// Truncates or pads to a scale.
    pub fn truncated(self, scale: i64) -> Decimal {
        if self.scale() == scale { self } else { self.to_big().with_scale(scale).into() }
    }

    /// Divides it by a number other than zero, and truncates after `scale` digits.
    pub fn quotient(&self, divisor: &Decimal, scale: i64) -> Decimal {
        let short = || {
            let dividend = self.digits_at(scale + divisor.scale())?;
            Decimal::short(dividend.checked_div(divisor.digits_at(divisor.scale())?)?, scale)
        };
        short().unwrap_or_else(|| {
            let (divisor, divisor_scale) = divisor.to_big().as_bigint_and_exponent();
            let dividend = self.to_big().with_scale(scale + divisor_scale);
            BigDecimal::new(dividend.into_bigint_and_exponent().0 / divisor, scale).into()
        })
    }

    /// Adds a number of the same scale, if the sum has so few digits that it fits every computed type.
    #[inline]
    pub(crate) fn short_sum(&self, other: &Decimal) -> Option<Decimal> {
        let (Form::Short(a, scale), Form::Short(b, other)) = (&self.0, &other.0) else {
            return None;
        };
        let limit = const { POWERS[(PRECISION_MAX - SCALE_MAX) as usize].unsigned_abs() };
        let sum = a.checked_add(*b).filter(|it| scale == other && it.unsigned_abs() < limit)?;
        Some(Decimal(Form::Short(sum, *scale)))
    }

    /// Returns its digits with zeros up to a scale, if none is lost and they fit.
    #[inline]
    fn digits_at(&self, scale: i64) -> Option<i128> {
        match self.0 {
            Form::Short(digits, own) if i64::from(own) == scale => Some(digits),
            Form::Short(digits, own) => digits.checked_mul(power(scale - i64::from(own))?),
            Form::Long(_) => None,
        }
    }

    /// Adds or subtracts. The result has the larger of both scales.
    #[inline]
    fn combine(
        &self,
        other: &Decimal,
        short: impl FnOnce(i128, i128) -> Option<i128>,
        long: impl FnOnce(&BigDecimal, &BigDecimal) -> BigDecimal,
    ) -> Decimal {
        let scale = self.scale().max(other.scale());
        let short =
            || Decimal::short(short(self.digits_at(scale)?, other.digits_at(scale)?)?, scale);
        short().unwrap_or_else(|| long(&self.to_big(), &other.to_big()).with_scale(scale).into())
    }
}

#[inline]
fn power(exponent: i64) -> Option<i128> {
    POWERS.get(usize::try_from(exponent).ok()?).copied()
}

impl From<i128> for Decimal {
    fn from(int: i128) -> Decimal {
        Decimal(Form::Short(int, 0))
    }
}

impl From<BigDecimal> for Decimal {
    fn from(big: BigDecimal) -> Decimal {
        let (digits, scale) = big.as_bigint_and_scale();
        let short = digits.to_i128().and_then(|it| Decimal::short(it, scale));
        short.unwrap_or_else(|| Decimal(Form::Long(Arc::new(big))))
    }
}

impl Add for &Decimal {
    type Output = Decimal;

    fn add(self, other: &Decimal) -> Decimal {
        self.combine(other, i128::checked_add, |a, b| a + b)
    }
}

impl Sub for &Decimal {
    type Output = Decimal;

    fn sub(self, other: &Decimal) -> Decimal {
        self.combine(other, i128::checked_sub, |a, b| a - b)
    }
}

impl Mul for &Decimal {
    type Output = Decimal;

    fn mul(self, other: &Decimal) -> Decimal {
        let scale = [self, other].map(Decimal::scale).iter().sum();
        let short = match (&self.0, &other.0) {
            (Form::Short(a, _), Form::Short(b, _)) => a.checked_mul(*b),
            _ => None,
        };
        let long = || (&*self.to_big() * &*other.to_big()).with_scale(scale).into();
        short.and_then(|it| Decimal::short(it, scale)).unwrap_or_else(long)
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Decimal) -> Ordering {
        let scale = self.scale().max(other.scale());
        match self.digits_at(scale).zip(other.digits_at(scale)) {
            Some((a, b)) => a.cmp(&b),
            None => self.to_big().cmp(&other.to_big()),
        }
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Decimal) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Decimal {
    fn eq(&self, other: &Decimal) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Decimal {}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = Vec::new();
        self.print(&mut bytes);
        f.write_str(&String::from_utf8_lossy(&bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns numbers around the limits of the short form, each also forced into the long one.
    fn numbers() -> Vec<[Decimal; 2]> {
        let mut digits = vec![0, 1, 5, 49, 50, 12_345, (1 << 53) + 1, POWERS[19] - 1, i128::MAX];
        digits.extend([POWERS[18], 5 * POWERS[37], POWERS[38]]);
        let signed = digits.iter().flat_map(|it| [*it, -it]).chain([i128::MIN]);
        let scaled = signed.flat_map(|it| [-2, 0, 1, 2, 19, 23, 38, 39].map(|scale| (it, scale)));
        let both = |big: BigDecimal| [big.clone().into(), Decimal(Form::Long(Arc::new(big)))];
        scaled.map(|(digits, scale)| both(BigDecimal::new(digits.into(), scale))).collect()
    }

    #[test]
    fn both_forms_describe_a_number_alike() {
        for forms in numbers() {
            let [short, long] = forms.map(|it| {
                let rounded = [-1, 0, 1, 18, 38, 40].map(|scale| it.rounded(scale).to_string());
                let facts = (it.is_zero(), it.is_negative(), it.scale(), it.magnitude());
                let texts = [it.to_string(), it.digits().to_string(), it.to_big().to_string()];
                (texts, facts, rounded, it.to_int(), it.to_double().to_bits())
            });
            assert_eq!(short, long);
        }
    }

    #[test]
    fn both_forms_compute_alike() {
        let numbers = numbers();
        for (left, right) in numbers.iter().flat_map(|a| numbers.iter().map(move |b| (a, b))) {
            let [short, long] = [0, 1].map(|form| {
                let (a, b) = (&left[form], &right[form]);
                let quotients = (!b.is_zero()).then(|| [0, 9].map(|it| a.quotient(b, it)));
                let results =
                    [a + b, a - b, a * b].into_iter().chain(quotients.into_iter().flatten());
                assert!(a.short_sum(b).is_none_or(|it| it.to_string() == (a + b).to_string()));
                (results.map(|it| it.to_string()).collect::<Vec<_>>(), a.cmp(b))
            });
            assert_eq!(short, long, "{} and {}", left[0], right[0]);
        }
    }

    #[test]
    fn a_stored_number_keeps_its_digits_and_its_scale_at_any_length() {
        let parsed = |text: &str| Decimal::from_stored(text.as_bytes()).unwrap().to_string();
        let long = ["999999999999999999", "-9999999999999999999", "99999999999999999.99"];
        for text in ["0", "-0.050", "12."].into_iter().chain(long) {
            assert_eq!(parsed(text), text.trim_end_matches('.'));
        }
        assert_eq!(["", "-", ".", "1.2.3"].map(parsed), ["0", "0", "0", "1.2"]);
    }
}
