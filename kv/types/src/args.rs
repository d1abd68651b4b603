//! Arguments of commands.

use std::time::Duration;

use bytes::Bytes;
use proto::resp::parse_integer;

use crate::float::hexadecimal_double;
use crate::reply::{Error, NOT_FLOAT, NOT_INTEGER, Result, SYNTAX, refused};

/// Maximum number of elements that a command may pick with repetitions.
const PICKS_MAX: u64 = 1 << 22;

/// The words of a command that are not parsed yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Args<'a>(pub(crate) &'a [Bytes]);

impl<'a> Args<'a> {
    pub(crate) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    /// Takes the next word.
    pub(crate) fn word(&mut self) -> Result<&'a Bytes> {
        self.0.split_off_first().ok_or(SYNTAX)
    }

    /// Takes the next word if it is this one.
    pub(crate) fn eat(&mut self, word: &str) -> bool {
        self.0.first().is_some_and(|it| is(it, word)) && self.word().is_ok()
    }

    /// Takes an option with its value, if they come next.
    pub(crate) fn option(&mut self, name: &str) -> Option<&'a Bytes> {
        (self.0.len() > 1 && self.eat(name)).then(|| self.word().ok()).flatten()
    }

    /// Takes one of two words, and returns whether it is the second.
    pub(crate) fn either(&mut self, first: &str, second: &str) -> Result<bool> {
        match self.word()? {
            word if is(word, first) || is(word, second) => Ok(is(word, second)),
            _ => Err(SYNTAX),
        }
    }

    /// Checks that no word is left.
    pub(crate) fn end(self) -> Result<()> {
        if self.is_empty() { Ok(()) } else { Err(SYNTAX) }
    }

    /// Parses `numkeys key ... SIDE [COUNT count]`, as the pops from several keys have it.
    pub(crate) fn several_pop(mut self, sides: [&str; 2]) -> Result<(&'a [Bytes], bool, usize)> {
        let count = at_least(self.word()?, 1, "ERR numkeys should be greater than 0")?;
        let keys = self.0.split_off(..count).ok_or(SYNTAX)?;
        let side = self.either(sides[0], sides[1])?;
        let count =
            self.option("count").map(|it| at_least(it, 1, "ERR count should be greater than 0"));
        let count = count.transpose()?.unwrap_or(1);
        self.end().map(|()| (keys, side, count))
    }
}

/// Whether a word is this one, ignoring case.
pub(crate) fn is(word: &[u8], expected: &str) -> bool {
    word.eq_ignore_ascii_case(expected.as_bytes())
}

/// Returns a word as errors echo it: up to a NUL byte.
pub(crate) fn text(word: &[u8]) -> String {
    String::from_utf8_lossy(word.split(|byte| *byte == 0).next().unwrap_or_default()).into_owned()
}

pub(crate) fn integer(word: &[u8]) -> Result<i64> {
    parse_integer(word).ok_or(NOT_INTEGER)
}

/// Parses a number with a minimum.
pub(crate) fn at_least(word: &[u8], min: usize, error: &'static str) -> Result<usize> {
    let number = parse_integer(word).and_then(|it| usize::try_from(it).ok());
    number.filter(|it| *it >= min).ok_or(refused(error))
}

/// Parses the count of a pop.
pub(crate) fn count(word: &[u8]) -> Result<usize> {
    at_least(word, 0, "ERR value is out of range, must be positive")
}

/// Parses a number that can be negated.
pub(crate) fn signed(word: &[u8]) -> Result<i64> {
    match integer(word)? {
        i64::MIN => Err(format!(
            "ERR value is out of range, value must between {} and {}",
            -i64::MAX,
            i64::MAX
        )
        .into()),
        number => Ok(number),
    }
}

/// Checks the number of random picks; a negative one allows repetitions.
pub(crate) fn check_picks(count: i64) -> Result<()> {
    if count < 0 && count.unsigned_abs() > PICKS_MAX {
        return Err(format!(
            "ERR value is out of range: at most {PICKS_MAX} elements are picked at once"
        )
        .into());
    }
    Ok(())
}

/// Parses a number as `strtod` does.
pub(crate) fn lenient_double(word: &[u8]) -> Option<f64> {
    let text = std::str::from_utf8(word).ok()?;
    let text = if text.is_empty() { "0" } else { text.trim_ascii_start() };
    let number = text.parse().ok().or_else(|| hexadecimal_double(text))?;
    (!f64::is_nan(number)).then_some(number)
}

/// Whether the number of a word has neither overflowed to infinity nor underflowed to zero.
pub(crate) fn is_in_range(word: &[u8], number: f64) -> bool {
    let mut digits = word.iter().take_while(|it| !b"eEpP".contains(it));
    (number.is_finite() && number != 0.0) || !digits.any(|it| (b'1'..=b'9').contains(it))
}

/// Parses a number that is within the range of a double.
pub(crate) fn double(word: &[u8]) -> Result<f64> {
    let is_bare = word.first().is_some_and(|it| !it.is_ascii_whitespace());
    lenient_double(word).filter(|it| is_bare && is_in_range(word, *it)).ok_or(NOT_FLOAT)
}

/// Parses the seconds for which a command blocks; `None` means no limit.
pub(crate) fn timeout(word: &[u8]) -> Result<Option<Duration>> {
    let seconds =
        double(word).map_err(|_| refused("ERR timeout is not a float or out of range"))?;
    timeout_of((seconds * 1000.0).ceil() as i64)
}

/// Converts the milliseconds for which a command blocks.
pub(crate) fn timeout_of(ms: i64) -> Result<Option<Duration>> {
    const OUT_OF_RANGE: Error = refused("ERR timeout is out of range");
    match u64::try_from(ms) {
        Err(_) => Err(refused("ERR timeout is negative")),
        Ok(ms) if ms > i64::MAX.unsigned_abs() - (1 << 41) => Err(OUT_OF_RANGE),
        Ok(ms) => Ok((ms > 0).then(|| Duration::from_millis(ms))),
    }
}

/// Returns the offset and the length of the part from `first` to `last`, which count from the end if negative.
pub(crate) fn part(first: i64, last: i64, len: u64) -> (u64, u64) {
    let place = |at: i64| if at < 0 { i128::from(at) + i128::from(len) } else { at.into() };
    let (start, end) = (place(first).max(0), (place(last) + 1).min(len.into()));
    if start < end { (start as u64, (end - start) as u64) } else { (0, 0) }
}
