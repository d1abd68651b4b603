//! The arithmetic operators. Integers and decimals are exact, and overflow is an error.

use crate::datum::number::PRECISION_MAX;
use crate::datum::{Decimal, Type, Value};
use crate::error::{Result, bail, error};
use crate::operator::Arithmetic::{
    self, Add, Divide, IntegerDivide, Multiply, Remainder, Subtract,
};

/// Digits that a division adds after the point: `div_precision_increment`.
const DIVISION_DIGITS: u8 = 4;

/// Maximum number of digits after the point of an intermediate result.
const WORKING_SCALE_MAX: i64 = 72;

pub fn result_type(operator: Arithmetic, left: &Type, right: &Type) -> Type {
    let (left, right) = (left.numeric(), right.numeric());
    let is_unsigned = left == Type::UNSIGNED || (right == Type::UNSIGNED && operator != Remainder);
    let integer = if is_unsigned { Type::UNSIGNED } else { Type::INT };
    match operator {
        IntegerDivide => integer,
        _ if left == Type::Double || right == Type::Double => Type::Double,
        Divide => Type::decimal(left.scale() + DIVISION_DIGITS),
        _ if left.is_integer() && right.is_integer() => integer,
        Multiply => Type::decimal(left.scale() + right.scale()),
        Add | Subtract | Remainder => Type::decimal(left.scale().max(right.scale())),
    }
}

/// Computes a result of the type `ty`. A decimal may have more digits than that, as in MySQL, where `1 / 3 * 3` is
/// `1.0000`.
pub fn apply(operator: Arithmetic, left: &Value, right: &Value, ty: &Type) -> Result<Value> {
    if left.is_null() || right.is_null() {
        return Ok(Value::Null);
    }
    let is_zero = || if let Value::Int(int) = right { *int == 0 } else { right.to_double() == 0.0 };
    if matches!(operator, Divide | IntegerDivide | Remainder) && is_zero() {
        bail!(DivisionByZero, "Division by 0");
    }
    let exact = || decimal(operator, &left.to_decimal(), &right.to_decimal());
    let result = match (ty.range(), left, right) {
        (Some(range), Value::Int(a), Value::Int(b)) => {
            integer(operator, *a, *b).filter(|it| range.contains(it)).map(Value::Int)
        }
        (Some(range), ..) => exact().to_int().filter(|it| range.contains(it)).map(Value::Int),
        _ if *ty == Type::Double => Some(double(operator, left.to_double(), right.to_double()))
            .filter(|it| it.is_finite())
            .map(Value::Double),
        _ => Some(exact())
            .filter(|it| it.magnitude() + i64::from(ty.scale()) <= PRECISION_MAX.into())
            .map(Value::from),
    };
    result.ok_or_else(|| {
        error!(Overflow, "{ty} value is out of range in '({left} {} {right})'", operator.symbol())
    })
}

fn integer(operator: Arithmetic, a: i128, b: i128) -> Option<i128> {
    match operator {
        Add => a.checked_add(b),
        Subtract => a.checked_sub(b),
        Multiply => a.checked_mul(b),
        Divide | IntegerDivide => a.checked_div(b),
        Remainder => a.checked_rem(b),
    }
}

fn double(operator: Arithmetic, a: f64, b: f64) -> f64 {
    match operator {
        Add => a + b,
        Subtract => a - b,
        Multiply => a * b,
        Divide | IntegerDivide => a / b,
        Remainder => a % b,
    }
}

fn decimal(operator: Arithmetic, a: &Decimal, b: &Decimal) -> Decimal {
    let scales = (a.scale() + b.scale()).clamp(0, WORKING_SCALE_MAX);
    match operator {
        Add => a + b,
        Subtract => a - b,
        Multiply => (a * b).truncated(scales),
        Divide => {
            // MySQL computes in words of nine digits, and pads each operand to whole words.
            let padded = |digits: i64| (digits.max(0) + 8) / 9 * 9;
            let operands = padded(a.scale()) + padded(b.scale());
            a.quotient(
                b,
                padded(scales + i64::from(DIVISION_DIGITS)).max(operands.min(WORKING_SCALE_MAX)),
            )
        }
        IntegerDivide => a.quotient(b, 0),
        Remainder => (&*a.to_big() % &*b.to_big()).into(),
    }
}
