//! Conversions from Rust's types, which the internal and the public `Value` have alike.

/// Implements `From` for the `Value` that is in scope.
macro_rules! from_primitives {
    () => {
        impl From<&str> for Value {
            fn from(text: &str) -> Value {
                Value::Text(text.into(), Collation::default())
            }
        }

        impl From<String> for Value {
            fn from(text: String) -> Value {
                text.as_str().into()
            }
        }

        impl From<Vec<u8>> for Value {
            fn from(bytes: Vec<u8>) -> Value {
                Value::Bytes(bytes.into())
            }
        }

        impl From<BigDecimal> for Value {
            fn from(decimal: BigDecimal) -> Value {
                Value::Decimal(decimal.into())
            }
        }

        impl From<f64> for Value {
            /// Returns null for what is not finite.
            fn from(double: f64) -> Value {
                if double.is_finite() { Value::Double(double) } else { Value::Null }
            }
        }

        impl<T: Into<Value>> From<Option<T>> for Value {
            fn from(value: Option<T>) -> Value {
                value.map_or(Value::Null, Into::into)
            }
        }

        $crate::datum::from_primitives!(bool, u8, u16, i32, u32, i64, u64, usize);
    };
    ($($int:ty),+) => {$(
        impl From<$int> for Value {
            fn from(int: $int) -> Value {
                Value::Int(int as i128)
            }
        }
    )+};
}

pub(crate) use from_primitives;
