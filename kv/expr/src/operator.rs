//! The operators of expressions.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    IntegerDivide,
    Remainder,
}

impl Arithmetic {
    pub fn symbol(self) -> &'static str {
        ["+", "-", "*", "/", "DIV", "%"][self as usize]
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Comparison {
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
}

impl Comparison {
    pub const ALL: [Comparison; 6] = [Self::Eq, Self::Ne, Self::Lt, Self::Le, Self::Gt, Self::Ge];

    pub fn symbol(self) -> &'static str {
        ["=", "<>", "<", "<=", ">", ">="][self as usize]
    }

    pub fn holds(self, ordering: Ordering) -> bool {
        match ordering {
            Ordering::Less => matches!(self, Self::Ne | Self::Lt | Self::Le),
            Ordering::Equal => matches!(self, Self::Eq | Self::Le | Self::Ge),
            Ordering::Greater => matches!(self, Self::Ne | Self::Gt | Self::Ge),
        }
    }

    /// Returns the comparison for swapped operands.
    pub fn mirrored(self) -> Comparison {
        [Self::Eq, Self::Ne, Self::Gt, Self::Ge, Self::Lt, Self::Le][self as usize]
    }

    pub fn negated(self) -> Comparison {
        [Self::Ne, Self::Eq, Self::Ge, Self::Gt, Self::Le, Self::Lt][self as usize]
    }
}

/// How firmly a string holds its collation when it meets another one: the inverse of MySQL's coercibility.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Strength {
    #[default]
    Literal,
    /// A variable, or a column of `information_schema`.
    System,
    /// A column, or a cast.
    Column,
    /// A mixture of columns with different collations, which cannot be compared.
    Mixed,
    /// A `COLLATE` clause.
    Explicit,
}
