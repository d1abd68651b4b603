//! The weights by which collations order characters: [`Weights`].
//!
//! MySQL applies the Unicode collation algorithm (UTS #10) to each character by itself, without normalization or
//! contractions, and each of its collations is tied to one version of Unicode. Libraries follow the newest version,
//! and may change their sort keys; stored keys must never change. So the tables are part of this crate.
//!
//! ```text
//!  line     first code point  step  primary weights [ "/" secondary weights "/" tertiary weights ]
//!  step     "=": the characters up to the next line have the same weights
//!           "+": the last primary weight rises by one with each of them
//! ```
//!
//! Numbers are hexadecimal, and weights are separated by commas.

use std::ops::Range;
use std::sync::LazyLock;

pub(super) static UCA_900: LazyLock<Weights> =
    LazyLock::new(|| Weights::parse(include_str!("weights/0900_as_cs.txt")));
pub(super) static UCA_520: LazyLock<Weights> =
    LazyLock::new(|| Weights::parse(include_str!("weights/unicode_520_ci.txt")));
pub(super) static UCA_400: LazyLock<Weights> =
    LazyLock::new(|| Weights::parse(include_str!("weights/unicode_ci.txt")));
pub(super) static GENERAL: LazyLock<Weights> =
    LazyLock::new(|| Weights::parse(include_str!("weights/general_ci.txt")));
pub(super) static LATIN1_SWEDISH_CI: LazyLock<Weights> =
    LazyLock::new(|| Weights::parse(include_str!("weights/latin1_swedish_ci.txt")));
pub(super) static LATIN1_GENERAL_CI: LazyLock<Weights> =
    LazyLock::new(|| Weights::parse(include_str!("weights/latin1_general_ci.txt")));
pub(super) static LATIN1_GENERAL_CS: LazyLock<Weights> =
    LazyLock::new(|| Weights::parse(include_str!("weights/latin1_general_cs.txt")));
pub(super) static LATIN1_BIN: LazyLock<Weights> =
    LazyLock::new(|| Weights::parse(include_str!("weights/latin1_bin.txt")));

/// The characters below this one are found without a search: Latin, Greek and Cyrillic.
const DIRECT_END: u32 = 0x530;

/// A table with the weights of all characters.
pub(super) struct Weights {
    /// Sorted; the first begins at 0.
    runs: Vec<Run>,
    weights: Vec<u16>,
    /// The position of the run of each character below [`DIRECT_END`].
    direct: Vec<usize>,
    /// The primary weight of each byte that is an ASCII character with exactly one; otherwise 0.
    ascii: [u16; 256],
}

/// Consecutive characters whose weights follow from those of the first.
struct Run {
    first: u32,
    rises: bool,
    /// Positions in [`Weights::weights`], for base letters, accents and case.
    levels: [Range<usize>; 3],
}

impl Weights {
    /// Returns the weights of a character at a level from 0 to 2. One that the level ignores has none.
    pub(super) fn of(&self, letter: char, level: usize) -> impl Iterator<Item = u16> {
        let code = u32::from(letter);
        let run = &self.runs
            [self.direct.get(code as usize).copied().unwrap_or_else(|| self.search(code))];
        let rise = if run.rises && level == 0 { (code - run.first) as u16 } else { 0 };
        let positions = run.levels[level].clone();
        let end = positions.end;
        positions.map(move |at| self.weights[at] + if at + 1 == end { rise } else { 0 })
    }

    /// Returns the primary weights of the longest prefix whose bytes each have just one. Most text is such a prefix.
    pub(super) fn of_ascii(&self, text: &str) -> impl Iterator<Item = u16> {
        text.bytes().map(|byte| self.ascii[usize::from(byte)]).take_while(|weight| *weight != 0)
    }

    /// Appends the primary weights of a text, big-endian. Returns whether each byte has had just one.
    pub(super) fn append_ascii(&self, text: &str, key: &mut Vec<u8>) -> bool {
        let (start, mut is_whole) = (key.len(), true);
        key.resize(start + 2 * text.len(), 0);
        for (bytes, byte) in key[start..].as_chunks_mut().0.iter_mut().zip(text.bytes()) {
            let weight = self.ascii[usize::from(byte)];
            (*bytes, is_whole) = (weight.to_be_bytes(), is_whole & (weight != 0));
        }
        is_whole
    }

    fn search(&self, code: u32) -> usize {
        self.runs.partition_point(|run| run.first <= code) - 1
    }

    fn parse(text: &str) -> Weights {
        let number = |digits| u32::from_str_radix(digits, 16).expect("the tables are valid");
        let mut table =
            Weights { runs: Vec::new(), weights: Vec::new(), direct: Vec::new(), ascii: [0; 256] };
        for line in text.lines().filter(|it| !it.starts_with('#')) {
            let (first, rest) = line.split_once(['=', '+']).expect("each line has a step");
            let mut lists = rest.split('/');
            let levels = std::array::from_fn(|_| {
                let (start, list) = (table.weights.len(), lists.next().unwrap_or_default());
                table.weights.extend(list.split_terminator(',').map(|it| number(it) as u16));
                start..table.weights.len()
            });
            table.runs.push(Run { first: number(first), rises: line.contains('+'), levels });
        }
        table.direct = (0..DIRECT_END).map(|code| table.search(code)).collect();
        for byte in 0..128 {
            if let [weight] = table.of(byte.into(), 0).collect::<Vec<_>>()[..] {
                table.ascii[usize::from(byte)] = weight;
            }
        }
        table
    }
}
