//! Static types of columns and expressions: [`Type`].

use std::fmt;
use std::ops::{Deref, RangeInclusive};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::number::{PRECISION_MAX, SCALE_MAX};
use super::{Collation, Value, quote};

/// Type of a column or an expression.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Type {
    /// The type of the literal `NULL`.
    #[default]
    Null,
    /// `TINYINT(1)`, which drivers map to booleans.
    Bool,
    /// A signed integer of 8, 16, 24, 32 or 64 bits.
    Int(u8),
    /// An unsigned integer of 8, 16, 24, 32 or 64 bits.
    Unsigned(u8),
    /// An unsigned integer of 1 to 64 bits that is sent as bytes.
    Bit(u8),
    /// A year from 1901 to 2155.
    Year,
    /// An exact number, with its precision and scale.
    Decimal(u8, u8),
    /// Single precision.
    Float,
    /// Double precision.
    Double,
    /// Characters.
    Text(Length, Collation),
    /// Bytes.
    Bytes(Length),
    /// One of some words.
    Enum(Words),
    /// Any of some words.
    Set(Words),
    /// A JSON document.
    Json,
    /// A day.
    Date,
    /// A day and a time, with the number of fractional digits.
    DateTime(u8),
    /// A moment that is stored in UTC, and shown in the time zone of the session.
    Timestamp(u8),
    /// A duration, with the number of fractional digits.
    Time(u8),
}

/// The members of an `ENUM` or a `SET`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredWords")]
pub struct Words {
    pub list: Arc<[String]>,
    pub collation: Collation,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum StoredWords {
    /// The form of version 0.1.0.
    List(Arc<[String]>),
    Collated {
        list: Arc<[String]>,
        collation: Collation,
    },
    /// The same in a program, whose structs are arrays.
    Pair(Arc<[String]>, Collation),
}

impl From<StoredWords> for Words {
    fn from(stored: StoredWords) -> Words {
        match stored {
            StoredWords::List(list) => Words { list, collation: Collation::Legacy },
            StoredWords::Collated { list, collation } | StoredWords::Pair(list, collation) => {
                Words { list, collation }
            }
        }
    }
}

impl Words {
    pub fn new(list: impl Into<Arc<[String]>>) -> Words {
        Words { list: list.into(), collation: Collation::default() }
    }
}

impl Deref for Words {
    type Target = [String];

    fn deref(&self) -> &[String] {
        &self.list
    }
}

/// Maximum length of a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Length {
    /// `CHAR` and `BINARY`, in characters.
    Fixed(u32),
    /// `VARCHAR` and `VARBINARY`, in characters.
    Varying(u32),
    /// The kinds of `TEXT` and `BLOB`, in bytes.
    Large(u32),
}

impl Length {
    /// Length of computed strings.
    pub const ANY: Length = Length::Varying(u32::MAX);

    pub fn limit(self) -> u32 {
        let (Length::Fixed(limit) | Length::Varying(limit) | Length::Large(limit)) = self;
        limit
    }

    fn write(self, f: &mut fmt::Formatter<'_>, short: &str, large: &str) -> fmt::Result {
        match self {
            Length::Large(..=0xff) => write!(f, "tiny{large}"),
            Length::Large(0x100..=0xffff) => f.write_str(large),
            Length::Large(0x1_0000..=0xff_ffff) => write!(f, "medium{large}"),
            Length::Large(_) | Length::ANY => write!(f, "long{large}"),
            Length::Fixed(limit) => write!(f, "{short}({limit})"),
            Length::Varying(limit) => write!(f, "var{short}({limit})"),
        }
    }
}

impl Type {
    pub const INT: Type = Type::Int(64);
    pub const UNSIGNED: Type = Type::Unsigned(64);
    pub const TEXT: Type = Type::Text(Length::ANY, Collation::Uca900);
    pub const BYTES: Type = Type::Bytes(Length::ANY);

    /// Returns the type of a computed decimal.
    pub fn decimal(scale: impl Into<i64>) -> Type {
        Type::Decimal(PRECISION_MAX, scale.into().clamp(0, SCALE_MAX.into()) as u8)
    }

    /// Returns the type of a constant.
    pub fn of(value: &Value) -> Type {
        match value {
            Value::Null => Type::Null,
            Value::Int(int) if *int > i64::MAX.into() => Type::UNSIGNED,
            Value::Int(_) => Type::INT,
            Value::Decimal(decimal) => Type::decimal(decimal.scale()),
            Value::Double(_) => Type::Double,
            Value::Text(_, collation) => Type::Text(Length::ANY, *collation),
            Value::Bytes(_) => Type::BYTES,
            Value::Json(_) => Type::Json,
            Value::Date(_) => Type::Date,
            Value::DateTime(_, digits) => Type::DateTime(*digits),
            Value::Time(_, digits) => Type::Time(*digits),
        }
    }

    /// Returns the type without the limits of a column: the one in which expressions are computed.
    pub fn widened(&self) -> Type {
        match self {
            Type::Bool | Type::Int(_) | Type::Year => Type::INT,
            Type::Unsigned(_) | Type::Bit(_) => Type::UNSIGNED,
            Type::Decimal(_, scale) => Type::decimal(*scale),
            Type::Float => Type::Double,
            Type::Text(..) | Type::Enum(_) | Type::Set(_) => {
                Type::Text(Length::ANY, self.collation())
            }
            Type::Bytes(_) => Type::BYTES,
            Type::Timestamp(digits) => Type::DateTime(*digits),
            other => other.clone(),
        }
    }

    /// Returns the type in which a result is held. A computed `FLOAT` loses its digits only when it is shown or stored.
    pub(crate) fn computed(&self) -> &Type {
        if matches!(self, Type::Float) { &Type::Double } else { self }
    }

    /// Returns the type as an operand of arithmetic: an integer, a decimal or a double.
    pub fn numeric(&self) -> Type {
        match self.widened() {
            _ if *self == Type::Year => Type::UNSIGNED,
            Type::Text(..) | Type::Bytes(_) | Type::Json => Type::Double,
            Type::Null | Type::Date | Type::DateTime(0) | Type::Time(0) => Type::INT,
            Type::DateTime(digits) | Type::Time(digits) => Type::decimal(digits),
            number => number,
        }
    }

    /// Returns a type for the values of both, as in the branches of `CASE` and `UNION`.
    pub fn unify(&self, other: &Type) -> Type {
        let scale = self.scale().max(other.scale());
        let has = |test: fn(&Type) -> bool| test(self) || test(other);
        match (self.widened(), other.widened()) {
            _ if self == other => self.clone(),
            (Type::Null, _) => other.clone(),
            (_, Type::Null) => self.clone(),
            (a, b) if a == b => a,
            (Type::Bytes(_), _) | (_, Type::Bytes(_)) => Type::BYTES,
            (Type::Date | Type::DateTime(_), Type::Date | Type::DateTime(_)) => {
                Type::DateTime(scale)
            }
            (Type::Time(_), Type::Time(_)) => Type::Time(scale),
            (a, b)
                if (!a.is_number() || !b.is_number()) && has(|it| matches!(it, Type::Bit(_))) =>
            {
                Type::BYTES
            }
            (a, b) if !a.is_number() || !b.is_number() => {
                Type::Text(Length::ANY, a.collation().max(b.collation()))
            }
            _ if matches!(*self, Type::INT | Type::UNSIGNED) && *other == Type::Float => {
                Type::Double
            }
            _ if has(|it| *it == Type::Float) && has(Type::yields_to_float) => Type::Float,
            (Type::Double, _) | (_, Type::Double) => Type::Double,
            (a, b)
                if a.is_integer()
                    && b.is_integer()
                    && ![self, other].contains(&&Type::UNSIGNED) =>
            {
                Type::INT
            }
            _ => Type::decimal(scale),
        }
    }

    /// Whether its common type with `FLOAT` is `FLOAT`. In MySQL that holds for a `BIGINT` that comes second, but not for `INT`.
    fn yields_to_float(&self) -> bool {
        self.is_integer() && !matches!(self, Type::Int(32) | Type::Unsigned(32) | Type::Bit(_))
    }

    /// Returns an `ENUM` or a `SET` as plain text, which is what a choice among its values results in.
    pub fn without_words(self) -> Type {
        if matches!(self, Type::Enum(_) | Type::Set(_)) { self.widened() } else { self }
    }

    /// Whether values of both types are equal exactly if their keys are.
    pub fn has_keys_of(&self, other: &Type) -> bool {
        let (a, b) = (self.widened(), other.widened());
        let is_same_kind = std::mem::discriminant(&a) == std::mem::discriminant(&b);
        (a.is_integer() && b.is_integer()) || (is_same_kind && a.collation() == b.collation())
    }

    /// Returns the values of an integer type; `None` for other types.
    pub fn range(&self) -> Option<RangeInclusive<i128>> {
        match self {
            Type::Bool => Type::Int(8).range(),
            Type::Int(bits) => Some(-(1 << (bits - 1))..=(1 << (bits - 1)) - 1),
            Type::Unsigned(bits) | Type::Bit(bits) => Some(0..=(1 << bits) - 1),
            Type::Year => Some(0..=2155),
            _ => None,
        }
    }

    pub fn is_integer(&self) -> bool {
        self.range().is_some()
    }

    pub fn is_number(&self) -> bool {
        self.is_integer() || matches!(self, Type::Decimal(..) | Type::Float | Type::Double)
    }

    /// Whether it has a day: `DATE`, `DATETIME` or `TIMESTAMP`.
    pub fn is_moment(&self) -> bool {
        matches!(self, Type::Date | Type::DateTime(_) | Type::Timestamp(_))
    }

    pub fn is_time(&self) -> bool {
        matches!(self, Type::Time(_))
    }

    pub fn is_temporal(&self) -> bool {
        self.is_moment() || self.is_time()
    }

    /// Whether it is a kind of `TEXT` or `BLOB`.
    pub fn is_blob(&self) -> bool {
        matches!(self, Type::Text(Length::Large(_), _) | Type::Bytes(Length::Large(_)))
    }

    pub fn is_string(&self) -> bool {
        matches!(self.widened(), Type::Text(..) | Type::Bytes(_))
    }

    /// Returns the greatest length of a string in bytes; `None` for other types.
    pub fn bytes_max(&self) -> Option<u32> {
        match self {
            Type::Text(length @ Length::Large(_), _) | Type::Bytes(length) => Some(length.limit()),
            Type::Text(length, _) => Some(length.limit().saturating_mul(4)),
            _ => None,
        }
    }

    /// Returns the number of digits after the point, where it is fixed.
    pub fn scale(&self) -> u8 {
        match self {
            Type::Decimal(_, scale)
            | Type::DateTime(scale)
            | Type::Timestamp(scale)
            | Type::Time(scale) => *scale,
            _ => 0,
        }
    }

    /// Whether its values are characters with a collation.
    pub fn is_text(&self) -> bool {
        matches!(self, Type::Text(..) | Type::Enum(_) | Type::Set(_))
    }

    /// Returns a type of text with another collation, and other types as they are.
    pub fn with_collation(mut self, collation: Collation) -> Type {
        if let Type::Text(_, own)
        | Type::Enum(Words { collation: own, .. })
        | Type::Set(Words { collation: own, .. }) = &mut self
        {
            *own = collation;
        }
        self
    }

    pub fn collation(&self) -> Collation {
        match self {
            Type::Text(_, collation) => *collation,
            Type::Enum(words) | Type::Set(words) => words.collation,
            Type::Bytes(_) => Collation::Binary,
            Type::Json => Collation::Bin,
            _ => Collation::default(),
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list =
            |words: &[String]| words.iter().map(|it| quote(it)).collect::<Vec<_>>().join(",");
        let name = match self {
            Type::Unsigned(bits) => return write!(f, "{} unsigned", Type::Int(*bits)),
            Type::Bit(bits) => return write!(f, "bit({bits})"),
            Type::Decimal(precision, scale) => return write!(f, "decimal({precision},{scale})"),
            Type::Text(length, _) => return length.write(f, "char", "text"),
            Type::Bytes(length) => return length.write(f, "binary", "blob"),
            Type::Enum(words) => return write!(f, "enum({})", list(words)),
            Type::Set(words) => return write!(f, "set({})", list(words)),
            Type::Null => "binary(0)",
            Type::Bool => "tinyint(1)",
            Type::Int(8) => "tinyint",
            Type::Int(16) => "smallint",
            Type::Int(24) => "mediumint",
            Type::Int(32) => "int",
            Type::Int(_) => "bigint",
            Type::Year => "year",
            Type::Float => "float",
            Type::Double => "double",
            Type::Json => "json",
            Type::Date => "date",
            Type::DateTime(_) => "datetime",
            Type::Timestamp(_) => "timestamp",
            Type::Time(_) => "time",
        };
        match self.scale() {
            0 => f.write_str(name),
            digits => write!(f, "{name}({digits})"),
        }
    }
}
