//! Grammar of types.

use super::ast::Expr;
use super::parser::Parser;
use crate::catalog::Limits;
use crate::datum::number::{PRECISION_MAX, SCALE_MAX};
use crate::datum::{Collation, Length, Type, Words};
use crate::error::{Error, Result, bail};

impl Parser<'_> {
    /// Parses the type of a column.
    pub(super) fn data_type(&mut self) -> Result<(Type, Limits)> {
        self.eat("NATIONAL");
        let start = self.at;
        let name = match self.choose([
            ("DOUBLE PRECISION", "double"),
            ("CHARACTER VARYING", "varchar"),
            ("CHAR VARYING", "varchar"),
            ("LONG VARCHAR", "mediumtext"),
            ("LONG VARBINARY", "mediumblob"),
            ("LONG", "mediumtext"),
        ]) {
            Some(name) => name.to_owned(),
            None => self.word()?.to_ascii_lowercase(),
        };
        match name.as_str() {
            "enum" => return Ok((Type::Enum(self.words()?), Limits::default())),
            "set" => return Ok((Type::Set(self.members()?), Limits::default())),
            "geometry" | "point" | "linestring" | "polygon" => {
                return Err(Error::unsupported("spatial types"));
            }
            _ => {}
        }
        let sizes = self.optional_tuple(Self::integer)?;
        let Some(ty) = named(&name, &sizes)? else {
            self.at = start;
            return Err(self.error());
        };
        let is_unsigned = !self.eat("SIGNED") && self.eat("UNSIGNED");
        self.refuse(&["ZEROFILL"])?;
        let digits = match (&ty, &sizes[..]) {
            (Type::Float | Type::Double, &[precision @ 1..=255, scale])
                if scale <= precision.min(SCALE_MAX.into()) =>
            {
                Some((precision as u8, scale as u8))
            }
            (Type::Float | Type::Double, [_, _]) => {
                bail!(InvalidLength, "Invalid precision or scale for {name}")
            }
            _ => None,
        };
        Ok(match ty {
            Type::Int(bits) if is_unsigned => (Type::Unsigned(bits), Limits::default()),
            Type::Bool if is_unsigned => (Type::Unsigned(8), Limits::default()),
            Type::Decimal(..) | Type::Float | Type::Double => (ty, Limits { is_unsigned, digits }),
            ty => (ty, Limits::default()),
        })
    }

    fn words(&mut self) -> Result<Words> {
        self.tuple(|parser| Ok(parser.string()?.trim_end_matches(' ').to_owned())).map(Words::new)
    }

    /// Parses the members of a `SET`, whose values separate them by commas.
    fn members(&mut self) -> Result<Words> {
        let words = self.words()?;
        if let Some(word) = words.iter().find(|it| it.contains(',')) {
            bail!(InvalidMember, "Illegal set '{word:.192}' value found during parsing");
        }
        Ok(words)
    }

    /// Parses the target of `CAST`, and returns the cast.
    pub(super) fn cast(&mut self, operand: Expr) -> Result<Expr> {
        if !self.eat_any(&["CHAR", "NCHAR"]) {
            return Ok(Expr::Cast(Box::new(operand), self.cast_type()?));
        }
        let length = self.optional_tuple(Self::integer)?.pop().map_or(Length::ANY, Length::Varying);
        if self.eat_any(&["CHARACTER SET", "CHARSET"]) {
            return self.recode(operand, length);
        }
        Ok(Expr::CastText(Box::new(operand), length, None))
    }

    /// Parses the name of a character set, and returns the conversion to it.
    pub(super) fn recode(&mut self, operand: Expr, length: Length) -> Result<Expr> {
        if self.eat_binary() {
            return Ok(Expr::Cast(Box::new(operand), Type::Bytes(length)));
        }
        Ok(Expr::CastText(Box::new(operand), length, Some(Collation::default_of(self.charset()?))))
    }

    fn cast_type(&mut self) -> Result<Type> {
        if let Some(ty) = self.choose([("SIGNED", Type::INT), ("UNSIGNED", Type::UNSIGNED)]) {
            self.eat_any(&["INTEGER", "INT"]);
            return Ok(ty);
        }
        if !self.is_at("BINARY (") && self.eat("BINARY") {
            return Ok(Type::BYTES);
        }
        self.data_type().map(|(ty, _)| if matches!(ty, Type::Int(_)) { Type::INT } else { ty })
    }
}

/// Returns the type with a name and the numbers that follow it.
fn named(name: &str, sizes: &[u32]) -> Result<Option<Type>> {
    let size = |at: usize, default: u32, max: u32| match sizes.get(at).copied().unwrap_or(default) {
        size if size > max => {
            bail!(InvalidLength, "Size {size} is too big for {name} (max = {max})")
        }
        size => Ok(size),
    };
    let text = |length| Type::Text(length, Collation::default());
    let large = |bytes| {
        if name.ends_with("text") {
            text(Length::Large(bytes))
        } else {
            Type::Bytes(Length::Large(bytes))
        }
    };
    Ok(Some(match (name, sizes) {
        ("bool" | "boolean", []) | ("tinyint", [1]) => Type::Bool,
        ("tinyint" | "int1", _) => Type::Int(8),
        ("smallint" | "int2", _) => Type::Int(16),
        ("mediumint" | "middleint" | "int3", _) => Type::Int(24),
        ("int" | "integer" | "int4", _) => Type::Int(32),
        ("bigint" | "int8", _) => Type::INT,
        ("serial", []) => Type::UNSIGNED,
        ("bit", _) => Type::Bit(size(0, 1, 64)?.max(1) as u8),
        ("year", _) => Type::Year,
        ("decimal" | "dec" | "numeric" | "fixed", _) => {
            let precision = size(0, 10, PRECISION_MAX.into())?.max(1);
            Type::Decimal(precision as u8, size(1, 0, precision.min(SCALE_MAX.into()))? as u8)
        }
        ("double" | "real" | "float8", _) | ("float", [25..=53]) => Type::Double,
        ("float", _) | ("float4", []) => Type::Float,
        ("char" | "character" | "nchar", _) => text(Length::Fixed(size(0, 1, 0xff)?)),
        ("varchar" | "nvarchar", [_]) => text(Length::Varying(size(0, 0, 0xffff)?)),
        ("binary", _) => Type::Bytes(Length::Fixed(size(0, 1, 0xff)?)),
        ("varbinary", [_]) => Type::Bytes(Length::Varying(size(0, 0, 0xffff)?)),
        ("tinytext" | "tinyblob", []) => large(0xff),
        // The size of `TEXT` counts characters of up to four bytes.
        ("text", [] | [0..=0x3fff]) | ("blob", [] | [0..=0xffff]) => large(0xffff),
        ("mediumtext" | "mediumblob", [])
        | ("text", [0..=0x3f_ffff])
        | ("blob", [0..=0xff_ffff]) => large(0xff_ffff),
        ("longtext" | "longblob" | "text" | "blob", _) => large(u32::MAX),
        ("json", []) => Type::Json,
        ("date", []) => Type::Date,
        ("datetime", _) => Type::DateTime(size(0, 0, 6)? as u8),
        ("timestamp", _) => Type::Timestamp(size(0, 0, 6)? as u8),
        ("time", _) => Type::Time(size(0, 0, 6)? as u8),
        _ => return Ok(None),
    }))
}
