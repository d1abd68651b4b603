//! The order of text: [`Collation`].
//!
//! Keys on disk contain sort keys, so the sort key of a collation must never change. A better order is a new variant.

use std::borrow::Cow;
use std::cmp::Ordering;

use serde::{Deserialize, Serialize};
use unicode_normalization::UnicodeNormalization;

use super::Charset::{self, Ascii, Latin1, Utf8mb3, Utf8mb4};
use super::weights::{
    GENERAL, LATIN1_BIN, LATIN1_GENERAL_CI, LATIN1_GENERAL_CS, LATIN1_SWEDISH_CI, UCA_400, UCA_520,
    UCA_900, Weights,
};

/// Rule by which text is compared. The names of the variants are stored in the catalog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Collation {
    /// The order of version 0.1.0 for all names that end in `_ci`: by code points, after [`fold`].
    /// Only its tables have it.
    #[serde(rename = "Insensitive")]
    Legacy,
    AsciiGeneral,
    AsciiBin,
    Latin1Swedish,
    Latin1General,
    Latin1Case,
    Latin1Bin,
    Mb3General,
    Mb3Unicode,
    Mb3Unicode520,
    Mb3Bin,
    #[default]
    Uca900,
    Uca900Accents,
    Uca900Case,
    General,
    Unicode,
    Unicode520,
    /// By code points. Unlike in `Bin`, trailing spaces count.
    Binary,
    Bin,
}

/// The source of the weights of characters.
#[derive(Clone, Copy)]
enum Order {
    Folded,
    Bytes,
    /// A table, and the number of its levels that count.
    Table(&'static Weights, usize),
}

impl Collation {
    /// The collations that can be named, with MySQL's ids. The first is the default.
    pub const NAMED: [(Collation, &'static str, u16); 18] = [
        (Self::Uca900, "utf8mb4_0900_ai_ci", 255),
        (Self::Uca900Accents, "utf8mb4_0900_as_ci", 305),
        (Self::Uca900Case, "utf8mb4_0900_as_cs", 278),
        (Self::Binary, "utf8mb4_0900_bin", 309),
        (Self::Bin, "utf8mb4_bin", 46),
        (Self::General, "utf8mb4_general_ci", 45),
        (Self::Unicode, "utf8mb4_unicode_ci", 224),
        (Self::Unicode520, "utf8mb4_unicode_520_ci", 246),
        (Self::Mb3Bin, "utf8mb3_bin", 83),
        (Self::Mb3General, "utf8mb3_general_ci", 33),
        (Self::Mb3Unicode, "utf8mb3_unicode_ci", 192),
        (Self::Mb3Unicode520, "utf8mb3_unicode_520_ci", 214),
        (Self::Latin1Bin, "latin1_bin", 47),
        (Self::Latin1General, "latin1_general_ci", 48),
        (Self::Latin1Case, "latin1_general_cs", 49),
        (Self::Latin1Swedish, "latin1_swedish_ci", 8),
        (Self::AsciiBin, "ascii_bin", 65),
        (Self::AsciiGeneral, "ascii_general_ci", 11),
    ];

    pub fn named(name: &str) -> Option<Collation> {
        let name = name.to_ascii_lowercase().replace("utf8_", "utf8mb3_");
        Collation::NAMED.into_iter().find(|it| it.1 == name).map(|it| it.0)
    }

    pub fn default_of(charset: Charset) -> Collation {
        [Self::AsciiGeneral, Self::Latin1Swedish, Self::Mb3General, Self::Uca900][charset as usize]
    }

    pub fn bin_of(charset: Charset) -> Collation {
        [Self::AsciiBin, Self::Latin1Bin, Self::Mb3Bin, Self::Bin][charset as usize]
    }

    /// Returns its name. `Legacy` goes by that of its successor, so that a dump restores it as that one.
    pub fn name(self) -> &'static str {
        Collation::NAMED
            .into_iter()
            .find(|it| it.0 == self.upgraded())
            .expect("all others have names")
            .1
    }

    /// Returns the collation that a new table gets instead.
    pub fn upgraded(self) -> Collation {
        if self == Self::Legacy { Self::default() } else { self }
    }

    pub fn charset(self) -> Charset {
        match self {
            Self::AsciiGeneral | Self::AsciiBin => Ascii,
            Self::Latin1Swedish | Self::Latin1General | Self::Latin1Case | Self::Latin1Bin => {
                Latin1
            }
            Self::Mb3General | Self::Mb3Unicode | Self::Mb3Unicode520 | Self::Mb3Bin => Utf8mb3,
            _ => Utf8mb4,
        }
    }

    pub fn is_binary(self) -> bool {
        matches!(self, Self::AsciiBin | Self::Latin1Bin | Self::Mb3Bin | Self::Binary | Self::Bin)
    }

    pub fn ignores_case(self) -> bool {
        !self.is_binary() && !matches!(self, Self::Uca900Case | Self::Latin1Case)
    }

    /// Whether text is compared as if endless spaces followed it.
    pub fn is_padded(self) -> bool {
        !matches!(
            self,
            Self::Legacy | Self::Uca900 | Self::Uca900Accents | Self::Uca900Case | Self::Binary
        )
    }

    /// Returns bytes that compare as `text` does.
    ///
    /// ```text
    ///  weights   two bytes each, big-endian; or UTF-8, in a binary collation other than that of latin1
    ///  levels    the weights of base letters [ 0000  of accents [ 0000  of case ] ]
    ///  padded    without trailing spaces, and then a space and 01. Each other space is followed by 00 if the next
    ///            character that is no space is less than one, and otherwise by 02
    /// ```
    pub fn sort_key(self, text: &str) -> Cow<'_, [u8]> {
        let mut key = self.prefix_key(text);
        match self.order() {
            Order::Bytes if self.is_padded() => key.to_mut().extend([b' ', 1]),
            Order::Table(table, _) if self.is_padded() => {
                key.to_mut().extend(table.of(' ', 0).flat_map(u16::to_be_bytes).chain([1]));
            }
            Order::Table(table, levels) => {
                for level in 1..levels {
                    key.to_mut().extend(
                        [0].into_iter()
                            .chain(weights(table, text, level))
                            .flat_map(u16::to_be_bytes),
                    );
                }
            }
            Order::Folded | Order::Bytes => {}
        }
        key
    }

    /// Appends the [sort key](Collation::sort_key) of a text that has one weight for each byte, as most ASCII has.
    /// Otherwise it returns `false`, and what it has appended means nothing.
    pub fn append_ascii_key(self, text: &str, key: &mut Vec<u8>) -> bool {
        match self.order() {
            Order::Table(table, 1) if !self.is_padded() => table.append_ascii(text, key),
            _ => false,
        }
    }

    /// Returns the bytes with which the sort keys of all texts begin that match `LIKE 'prefix%'`.
    pub fn prefix_key(self, prefix: &str) -> Cow<'_, [u8]> {
        match self.order() {
            Order::Folded => prefix.chars().map(fold).collect::<String>().into_bytes().into(),
            Order::Bytes if self.is_padded() => {
                mark_spaces(prefix.bytes().map(|it| [it]), *b" ").into()
            }
            Order::Bytes => prefix.as_bytes().into(),
            Order::Table(table, _) if self.is_padded() => {
                let space = table.of(' ', 0).next().expect("a space has a weight").to_be_bytes();
                mark_spaces(weights(table, prefix, 0).map(u16::to_be_bytes), space).into()
            }
            Order::Table(table, _) => {
                let (mut key, mut done) = (vec![0; 2 * prefix.len()], 0);
                for (bytes, weight) in key.as_chunks_mut().0.iter_mut().zip(table.of_ascii(prefix))
                {
                    (*bytes, done) = (weight.to_be_bytes(), done + 1);
                }
                key.truncate(2 * done);
                weights(table, &prefix[done..], 0)
                    .for_each(|weight| key.extend(weight.to_be_bytes()));
                key.into()
            }
        }
    }

    pub fn compare(self, a: &str, b: &str) -> Ordering {
        match self.order() {
            _ if a == b => Ordering::Equal,
            Order::Folded => a.chars().map(fold).cmp(b.chars().map(fold)),
            Order::Table(table, 1) if !self.is_padded() => {
                let mut pairs = table.of_ascii(a).zip(table.of_ascii(b));
                match pairs.find(|(a, b)| a != b) {
                    Some((a, b)) => a.cmp(&b),
                    None => weights(table, a, 0).cmp(weights(table, b, 0)),
                }
            }
            _ => self.sort_key(a).cmp(&self.sort_key(b)),
        }
    }

    /// Whether two characters match in a pattern.
    pub fn is_same_letter(self, a: char, b: char) -> bool {
        a == b
            || match self.order() {
                Order::Folded => fold(a) == fold(b),
                Order::Bytes => false,
                // Beyond its table, all characters sort alike, but a pattern tells them apart.
                _ if self == Self::Unicode && a.max(b) > '\u{ffff}' => false,
                Order::Table(table, levels) => {
                    (0..levels).all(|it| table.of(a, it).eq(table.of(b, it)))
                }
            }
    }

    /// Whether bytes are printable ASCII characters that differ in this collation. That needs no weights, so searches
    /// use it to pass over most of a text.
    #[inline]
    pub(crate) fn is_other_ascii(self, a: u8, b: u8) -> bool {
        let is_printable = |byte| matches!(byte, b' '..=b'~');
        is_printable(a)
            && is_printable(b)
            && a != b
            && !(a.eq_ignore_ascii_case(&b) && self.ignores_case())
    }

    fn order(self) -> Order {
        match self {
            Self::Legacy => Order::Folded,
            Self::AsciiBin | Self::Mb3Bin | Self::Binary | Self::Bin => Order::Bytes,
            Self::AsciiGeneral | Self::Mb3General | Self::General => Order::Table(&GENERAL, 1),
            Self::Latin1Swedish => Order::Table(&LATIN1_SWEDISH_CI, 1),
            Self::Latin1General => Order::Table(&LATIN1_GENERAL_CI, 1),
            Self::Latin1Case => Order::Table(&LATIN1_GENERAL_CS, 1),
            Self::Latin1Bin => Order::Table(&LATIN1_BIN, 1),
            Self::Mb3Unicode | Self::Unicode => Order::Table(&UCA_400, 1),
            Self::Mb3Unicode520 | Self::Unicode520 => Order::Table(&UCA_520, 1),
            Self::Uca900 => Order::Table(&UCA_900, 1),
            Self::Uca900Accents => Order::Table(&UCA_900, 2),
            Self::Uca900Case => Order::Table(&UCA_900, 3),
        }
    }
}

fn weights(table: &Weights, text: &str, level: usize) -> impl Iterator<Item = u16> {
    text.chars().flat_map(move |letter| table.of(letter, level))
}

/// Concatenates weights as in a padded sort key, without its end.
fn mark_spaces<const N: usize>(weights: impl Iterator<Item = [u8; N]>, space: [u8; N]) -> Vec<u8> {
    let (mut key, mut spaces) = (Vec::new(), 0);
    for weight in weights {
        if weight == space {
            spaces += 1;
            continue;
        }
        for _ in 0..std::mem::take(&mut spaces) {
            key.extend(space);
            key.push(if weight < space { 0 } else { 2 });
        }
        key.extend(weight);
    }
    key
}

/// Removes case and accents from Latin, Greek and Cyrillic letters. These blocks are full, so that a new version of
/// Unicode does not change the result.
fn fold(letter: char) -> char {
    match letter {
        '\u{c0}'..='\u{17f}'
        | '\u{1a0}'..='\u{21f}'
        | '\u{386}'..='\u{52f}'
        | '\u{1e00}'..='\u{1eff}' => letter.to_lowercase().nfd().next().unwrap_or(letter),
        _ => letter.to_ascii_lowercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printable_ascii_differs_as_its_weights_do() {
        for collation in Collation::NAMED.map(|it| it.0).into_iter().chain([Collation::Legacy]) {
            for (a, b) in (b' '..=b'~').flat_map(|a| (b' '..=b'~').map(move |b| (a, b))) {
                let (one, other) = (char::from(a), char::from(b));
                let order = collation.compare(&one.to_string(), &other.to_string());
                let differs = [!collation.is_same_letter(one, other), order.is_ne()];
                assert_eq!(
                    [collation.is_other_ascii(a, b); 2],
                    differs,
                    "{collation:?} {one} {other}"
                );
            }
        }
    }
}
