//! Scalar functions and operators: tables of names, result types and pure implementations.

pub mod aggregate;
pub mod arithmetic;
mod bitwise;
mod date;
mod date_pattern;
mod identifier;
pub mod json;
mod json_merge;
mod json_search;
mod logic;
mod math;
mod regexp;
mod session;
mod signature;
mod text;
mod week;

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

pub use self::date::is_interval;
pub use self::text::like;
use crate::datum::{Collation, Context, Length, Type, Value};
use crate::error::{Error, Kind, Result, bail, error};

/// Upper bound of a variadic function's arity.
const MANY: usize = usize::MAX;

/// An argument as it is known before execution: its type, and its value if it is constant.
pub type Argument<'a> = (Type, Option<&'a Value>);

type Returns = fn(&[Argument<'_>]) -> Type;

const INT: Returns = |_| Type::INT;
const UNSIGNED: Returns = |_| Type::UNSIGNED;
const DOUBLE: Returns = |_| Type::Double;
const TEXT: Returns = |_| Type::TEXT;
const BYTES: Returns = |_| Type::BYTES;

/// Bytes if an argument is, and otherwise text. The planner chooses its collation.
const STRING: Returns = |arguments| arguments.iter().fold(Type::TEXT, |ty, it| ty.unify(&it.0));

/// Text whose case matters.
const EXACT_TEXT: Returns = |_| Type::Text(Length::ANY, Collation::Bin);

/// Tells from the arguments and the result whether a call has lost data.
type IsLossy = fn(&[Value], &Value) -> bool;

/// A null result means that an argument was invalid.
const IS_NULL: IsLossy = |_, result| result.is_null();

/// A scalar function.
#[derive(Debug)]
pub struct Function {
    /// Its name and synonyms, separated by spaces.
    names: &'static str,
    pub arity: RangeInclusive<usize>,
    pub returns: Returns,
    call: fn(&[Value]) -> Result<Value>,
    class: Class,
    is_lossy: IsLossy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    /// The result is null if an argument is.
    Strict,
    /// Strict, and works on characters; or on bytes, if an argument is binary.
    Characters,
    /// It is called with nulls, too.
    Total,
    /// Each call may have another result.
    Volatile,
}

impl Class {
    const fn of(
        self,
        names: &'static str,
        arity: RangeInclusive<usize>,
        returns: Returns,
        call: fn(&[Value]) -> Result<Value>,
    ) -> Function {
        Function { names, arity, returns, call, class: self, is_lossy: |_, _| false }
    }
}

impl Function {
    const fn warning_if(self, is_lossy: IsLossy) -> Function {
        Function { is_lossy, ..self }
    }

    /// Finds a function by its name in lower case.
    pub fn named(name: &str) -> Option<&'static Function> {
        static BY_NAME: LazyLock<HashMap<&str, &Function>> = LazyLock::new(|| {
            let all = [
                logic::ALL,
                math::ALL,
                bitwise::ALL,
                text::ALL,
                regexp::ALL,
                date::ALL,
                json::ALL,
                json_merge::ALL,
                json_search::ALL,
                identifier::ALL,
                session::ALL,
            ]
            .into_iter()
            .flatten();
            all.flat_map(|it| it.names.split(' ').map(move |name| (name, it))).collect()
        });
        BY_NAME.get(name).copied()
    }

    pub fn name(&self) -> &'static str {
        self.names.split(' ').next().unwrap_or_default()
    }

    /// Whether its result is a truth value, which JSON tells from a number.
    pub fn is_condition(&self) -> bool {
        matches!(
            self.name(),
            "not"
                | "xor"
                | "isnull"
                | "istrue"
                | "isfalse"
                | "<=>"
                | "like"
                | "regexp_like"
                | "json_valid"
                | "json_contains"
                | "json_contains_path"
                | "json_member"
                | "json_overlaps"
                | "is_uuid"
                | "is_ipv4"
                | "is_ipv6"
        )
    }

    /// Returns the context in which it reads an argument.
    pub fn context(&self, position: usize) -> Context {
        signature::context(self.name(), position)
    }

    pub fn inherits_collation(&self) -> bool {
        signature::inherits_collation(self.name())
    }

    /// Whether it reads the arguments that have no context as strings, given the type of its result.
    pub fn reads_text(&self, result: &Type) -> bool {
        let reads_numbers = matches!(self.name(), "hex" | "bin" | "oct" | "conv");
        signature::reads_text(self.name()) || (result.is_string() && !reads_numbers)
    }

    /// Returns the position of the argument to whose collation the others are converted, if there is one.
    pub fn subject(&self) -> Option<usize> {
        signature::subject(self.name())
    }

    pub fn compares_text(&self) -> bool {
        signature::compares_text(self.name())
    }

    pub fn is_coalesce(&self) -> bool {
        self.names.starts_with("coalesce")
    }

    pub fn is_volatile(&self) -> bool {
        self.class == Class::Volatile
    }

    /// Whether it acts on the session, so that [`Function::apply`] cannot compute it.
    pub fn needs_session(&self) -> bool {
        self.is_volatile() && session::ALL.iter().any(|it| it.names == self.names)
    }

    /// Whether its time and its result are not much larger than its arguments.
    pub fn is_cheap(&self) -> bool {
        let name = self.name();
        !name.starts_with("regexp_")
            && !matches!(
                name,
                "repeat" | "space" | "lpad" | "rpad" | "replace" | "json_pretty" | "json_search"
            )
    }

    /// Whether it is known to pass over its arguments only once, and to return no more than one of them.
    pub fn is_linear(&self) -> bool {
        self.is_coalesce()
            || matches!(
                self.name(),
                "enum_number"
                    | "isnull"
                    | "length"
                    | "char_length"
                    | "left"
                    | "right"
                    | "substring"
            )
    }

    /// Returns the length of a plain pattern and of a text whose search takes as long as this call; 0 if it is no search.
    pub fn search_bytes(&self, arguments: &[Value]) -> usize {
        if self.names.starts_with("regexp_") { regexp::steps(arguments).isqrt() } else { 0 }
    }

    /// Calls the function, and converts the result to the type that [`Function::returns`] has given. The
    /// error beside the result describes a loss of data.
    pub fn apply(&self, arguments: &[Value], ty: &Type) -> Result<(Value, Option<Error>)> {
        if self.class != Class::Total && arguments.iter().any(Value::is_null) {
            return Ok((Value::Null, None));
        }
        let is_bytewise = self.class == Class::Characters
            && arguments.iter().any(|it| matches!(it, Value::Bytes(_)));
        let result = if is_bytewise {
            self.call_bytewise(arguments)
        } else if matches!(ty, Type::Bytes(_)) && arguments.iter().any(Value::is_latin1) {
            (self.call)(&arguments.iter().map(text::binary_if_latin1).collect::<Vec<_>>())
        } else {
            (self.call)(arguments).map(|result| text::joined_as(result, ty))
        };
        match ty.computed().convert(result?) {
            (_, Some(Kind::OutOfRange)) => {
                bail!(Overflow, "{ty} value is out of range in '{}'", self.name())
            }
            (value, loss) if loss.is_some() || (self.is_lossy)(arguments, &value) => {
                let input = arguments.first().map(Value::to_text).unwrap_or_default();
                Ok((
                    value,
                    Some(error!(
                        InvalidTime,
                        "Incorrect value: '{input:.128}' for function {}",
                        self.name()
                    )),
                ))
            }
            (value, _) => Ok((value, None)),
        }
    }

    /// Calls a function of characters with one character for each byte.
    fn call_bytewise(&self, arguments: &[Value]) -> Result<Value> {
        let widen = |value: &Value| {
            let text: String = value.encoded().iter().copied().map(char::from).collect();
            Value::Text(text.into(), Collation::Binary)
        };
        Ok(match (self.call)(&arguments.iter().map(widen).collect::<Vec<_>>())? {
            Value::Text(text, _) => text.chars().map(|it| it as u8).collect::<Vec<u8>>().into(),
            other => other,
        })
    }
}

/// A function is serialized as its name.
pub(crate) mod by_name {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    use super::Function;

    pub(crate) fn serialize<S: Serializer>(function: &Function, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(function.name())
    }

    pub(crate) fn deserialize<'a, D: Deserializer<'a>>(
        from: D,
    ) -> Result<&'static Function, D::Error> {
        Function::named(&String::deserialize(from)?)
            .ok_or_else(|| D::Error::custom("unknown function"))
    }
}

/// Returns a result of a function.
fn ok(value: impl Into<Value>) -> Result<Value> {
    Ok(value.into())
}
