//! Character sets: [`Charset`]. All text is stored as UTF-8, so a character set only limits the characters, and
//! decides the bytes that a conversion from or to a binary string sees.

use std::borrow::Cow;

/// The characters of the bytes 80 to 9f in MySQL's `latin1`, which is Windows-1252. The others are their code points.
const LATIN1_SPECIALS: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
    '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

/// A subset of Unicode. Each contains the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Charset {
    Ascii,
    Latin1,
    /// The Basic Multilingual Plane.
    Utf8mb3,
    Utf8mb4,
}

impl Charset {
    pub const ALL: [Charset; 4] =
        [Charset::Ascii, Charset::Latin1, Charset::Utf8mb3, Charset::Utf8mb4];

    pub fn named(name: &str) -> Option<Charset> {
        let name = if name.eq_ignore_ascii_case("utf8") { "utf8mb3" } else { name };
        Charset::ALL.into_iter().find(|it| it.name().eq_ignore_ascii_case(name))
    }

    pub fn name(self) -> &'static str {
        ["ascii", "latin1", "utf8mb3", "utf8mb4"][self as usize]
    }

    /// Returns the greatest length of a character in bytes.
    pub fn width(self) -> usize {
        [1, 1, 3, 4][self as usize]
    }

    /// Replaces the characters that it lacks by question marks. The result is borrowed if there are none.
    pub fn restrict(self, text: &str) -> Cow<'_, str> {
        let holds = |letter: char| match self {
            Charset::Latin1 => latin1_byte(letter).is_some(),
            _ => letter.len_utf8() <= self.width(),
        };
        if self == Charset::Utf8mb4 || text.chars().all(holds) {
            return text.into();
        }
        text.chars().map(|it| if holds(it) { it } else { '?' }).collect()
    }
}

pub fn from_latin1(bytes: &[u8]) -> String {
    let special = |byte: u8| LATIN1_SPECIALS.get(usize::from(byte.wrapping_sub(0x80))).copied();
    bytes.iter().map(|byte| special(*byte).unwrap_or(char::from(*byte))).collect()
}

/// Encodes text, with a question mark for each character that `latin1` lacks.
pub fn to_latin1(text: &str) -> Vec<u8> {
    text.chars().map(|it| latin1_byte(it).unwrap_or(b'?')).collect()
}

fn latin1_byte(letter: char) -> Option<u8> {
    match u8::try_from(letter) {
        Ok(byte @ (..0x80 | 0xa0..)) => Some(byte),
        _ => LATIN1_SPECIALS.iter().position(|it| *it == letter).map(|at| 0x80 + at as u8),
    }
}
