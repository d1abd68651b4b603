//! The part of a plan that a store runs on the rows of a scan: [`Program`].
//!
//! A program only makes the response smaller. It returns rows in the stored format and order, and the SQL server passes
//! them through all operators of its plan, as it does with the rows of a plain scan. So a store may ignore a program, or
//! leave any row to the server. It does so with each row that causes a warning or an error, which the server then reports.
//!
//! ```text
//!  program   04  MessagePack
//!  narrowed  fe  MessagePack of some ranges, and then a program
//!  pair      key, or nothing  ->  row  |  ff  MessagePack of a group's first row and its partial results
//! ```
//!
//! The first byte of a program must change whenever a function or a comparison gives another result.

use std::cmp::Ordering;
use std::fmt;
use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::datum::{Length, Type, Value};
use crate::expr::{Column, Nested, Slot};
use crate::function::aggregate::{Aggregate, Partial};

const VERSION: u8 = 4;

/// First byte of a group. That of a row is its version.
const GROUP: u8 = 0xff;

/// First byte of a program that is [narrowed].
const NARROWED: u8 = 0xfe;

/// Maximum size of a program in bytes.
pub const BYTES_MAX: usize = 256 << 10;

/// Maximum depth of an expression. The threads of a store have small stacks.
const DEPTH_MAX: usize = 24;

/// Maximum length of a type that pads its values.
const PADDING_MAX: u32 = 1024;

/// An expression whose fields are positions in [`Program::inputs`].
pub type Expr = crate::Expr<Position, Never>;

/// A position in [`Program::inputs`].
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Position(pub usize);

/// The subqueries of a program, which has none.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Never {}

/// Work on the rows of a scan.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Program {
    /// The columns that its expressions read: id, type, and the value in rows that are older than the column.
    pub inputs: Vec<(u32, Type, Value)>,
    /// One row in 2 to this power is looked at: see [`is_sampled`].
    pub sampling: u8,
    /// Rows are dropped unless all of these hold.
    pub conditions: Vec<Expr>,
    /// The treatment of the other rows.
    pub reduction: Reduction,
    /// Sorted ids of the columns that are returned; `None` means all.
    pub outputs: Option<Vec<u32>>,
    /// Whether keys are returned.
    pub has_keys: bool,
}

/// The treatment of the rows that satisfy a program's conditions.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reduction {
    /// All are returned, up to the limit of the scan.
    #[default]
    Rows,
    /// At least the first ones by some keys are returned: this many. Each key says whether it is descending.
    Top(Vec<(Expr, bool)>, usize),
    /// Rows with the same keys are combined by aggregates, each with its argument.
    Groups(Vec<Expr>, Vec<(Fold, Expr)>),
}

/// An aggregate whose partial results [merge](Aggregate::merges).
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names are those of SQL")]
pub enum Fold {
    Count,
    Sum,
    Min,
    Max,
    BitAnd,
    BitOr,
    BitXor,
}

impl Fold {
    /// Returns the fold that gives the partial results of an aggregate, if there is one for the type of its argument.
    #[must_use]
    pub fn of(function: &Aggregate, argument: &Type) -> Option<Fold> {
        let fold = match function {
            Aggregate::Count => Fold::Count,
            Aggregate::Sum | Aggregate::Average => Fold::Sum,
            Aggregate::Extreme(Ordering::Less) => Fold::Min,
            Aggregate::Extreme(_) => Fold::Max,
            Aggregate::BitAnd => Fold::BitAnd,
            Aggregate::BitOr => Fold::BitOr,
            Aggregate::BitXor => Fold::BitXor,
            _ => return None,
        };
        function.merges(argument).then_some(fold)
    }

    pub(crate) fn function(self) -> Aggregate {
        match self {
            Fold::Count => Aggregate::Count,
            Fold::Sum => Aggregate::Sum,
            Fold::Min => Aggregate::Extreme(Ordering::Less),
            Fold::Max => Aggregate::Extreme(Ordering::Greater),
            Fold::BitAnd => Aggregate::BitAnd,
            Fold::BitOr => Aggregate::BitOr,
            Fold::BitXor => Aggregate::BitXor,
        }
    }
}

impl Program {
    /// Encodes it.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut bytes = Vec::with_capacity(256);
        bytes.push(VERSION);
        rmp_serde::encode::write(&mut bytes, self).expect("memory takes all bytes");
        // A store ignores what it cannot decode, so only the cost would show it.
        debug_assert!(rmp_serde::from_slice::<Program>(&bytes[1..]).is_ok(), "{self:?}");
        bytes.into()
    }

    /// Decodes a client's program; `None` if it is invalid, or of another version.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Program> {
        let bytes = bytes.strip_prefix(&[VERSION]).filter(|it| it.len() < BYTES_MAX)?;
        let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
        // An expression takes up to three levels of MessagePack for each of its own.
        deserializer.set_max_depth(3 * DEPTH_MAX + 16);
        let program = Program::deserialize(&mut deserializer).ok()?;
        let is_valid =
            program.sampling < 64 && program.exprs().all(|it| can_run(it, program.inputs.len()));
        is_valid.then_some(program)
    }

    /// Returns all its expressions.
    pub(crate) fn exprs(&self) -> impl Iterator<Item = &Expr> {
        let others: Vec<&Expr> = match &self.reduction {
            Reduction::Rows => Vec::new(),
            Reduction::Top(keys, _) => keys.iter().map(|it| &it.0).collect(),
            Reduction::Groups(keys, folds) => {
                keys.iter().chain(folds.iter().map(|it| &it.1)).collect()
            }
        };
        self.conditions.iter().chain(others)
    }
}

/// Returns a program that sees only the keys in some sorted ranges of an ascending scan, so that one request serves many
/// lookups. A store that ignores it returns the keys between them, too.
#[must_use]
pub fn narrowed(program: &[u8], ranges: &[Range<Bytes>]) -> Bytes {
    let mut bytes = vec![NARROWED];
    rmp_serde::encode::write(&mut bytes, ranges).expect("memory takes all bytes");
    bytes.extend_from_slice(program);
    bytes.into()
}

/// Removes the ranges from a client's program if it is [narrowed]. Returns `None` if they are invalid.
pub(crate) fn take_ranges(program: &mut &[u8]) -> Option<Option<Vec<Range<Bytes>>>> {
    let Some(rest) = program.strip_prefix(&[NARROWED]) else { return Some(None) };
    *program = Some(rest).filter(|it| it.len() < 2 * BYTES_MAX)?;
    let mut deserializer = rmp_serde::Deserializer::new(program);
    deserializer.set_max_depth(4);
    let ranges = Vec::<Range<Bytes>>::deserialize(&mut deserializer).ok()?;
    ranges.iter().flat_map(|it| [&it.start, &it.end]).is_sorted().then_some(Some(ranges))
}

/// Whether a store evaluates an expression in a program with a number of inputs.
#[must_use]
pub fn can_run(expr: &Expr, inputs: usize) -> bool {
    is_allowed(expr, inputs, DEPTH_MAX)
}

fn is_allowed(expr: &Expr, inputs: usize, depth: usize) -> bool {
    let is_valid = match expr {
        Expr::Field(position) => position.0 < inputs,
        Expr::Parameter(..) | Expr::Subquery(..) | Expr::Sleep(_) => false,
        Expr::Case(parts, _) => parts.len() % 2 == 1,
        Expr::Call(function, arguments, _) => {
            function.is_cheap()
                && !function.is_volatile()
                && function.arity.contains(&arguments.len())
        }
        _ => true,
    };
    let is_padded = |length| matches!(length, Length::Fixed(limit) if limit > PADDING_MAX);
    is_valid
        && !matches!(expr.ty(), Type::Text(length, _) | Type::Bytes(length) if is_padded(length))
        && depth > 0
        && expr.children().iter().all(|it| is_allowed(it, inputs, depth - 1))
}

/// Whether a key belongs to the sample of one in 2 to the power of `sampling`. Each sample contains the sparser ones.
#[must_use]
pub fn is_sampled(encoded_key: &[u8], sampling: u8) -> bool {
    static CRC: crc::Crc<u64> = crc::Crc::<u64>::new(&crc::CRC_64_XZ);
    // A checksum alone is linear, so it would follow the patterns of ascending keys.
    let hash = || CRC.checksum(encoded_key).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    sampling == 0 || hash().leading_zeros() >= sampling.into()
}

pub(crate) fn encode_group(row: Bytes, partials: Vec<Partial>) -> Bytes {
    let mut bytes = vec![GROUP];
    rmp_serde::encode::write(&mut bytes, &(row, partials)).expect("memory takes all bytes");
    bytes.into()
}

/// Decodes the value of a pair that stands for a group: its first row and its partial results. `None` for a plain row.
#[must_use]
pub fn decode_group(value: &[u8]) -> Option<(Bytes, Vec<Partial>)> {
    rmp_serde::from_slice(value.strip_prefix(&[GROUP])?).ok()
}

impl From<usize> for Position {
    fn from(at: usize) -> Position {
        Position(at)
    }
}

impl Column for Position {
    fn slot(&self) -> Slot {
        self.0
    }

    /// Evaluation does not need the type, which is in the inputs.
    fn ty(&self) -> Type {
        Type::Null
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "input {}", self.0)
    }
}

impl Nested for Never {
    fn scalar_type(&self) -> Option<Type> {
        match *self {}
    }

    fn outer(&self) -> &[Slot] {
        match *self {}
    }
}
