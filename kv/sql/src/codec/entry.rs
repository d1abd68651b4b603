//! Cells that can be read back from a [key](super::key), so that an index alone may answer a query.
//!
//! Those are integers, dates and times. Text is there only as its sort key.

use super::key::{BYTES, DOUBLE, INT, LARGE_INT, NULL, SIGN_BIT};
use crate::datum::{Type, Value, time};

/// Bytes of a group of a string, with the byte that tells whether another follows.
const GROUP_BYTES: usize = 9;

/// Whether the key of a cell has its exact value.
pub(crate) fn is_readable(ty: &Type) -> bool {
    matches!(
        ty.widened(),
        Type::INT | Type::UNSIGNED | Type::Date | Type::DateTime(_) | Type::Time(_)
    )
}

/// Whether [`take`] finds the end of the key of a cell.
pub(crate) fn is_delimited(ty: &Type) -> bool {
    !matches!(ty, Type::Decimal(..))
}

/// Removes the first cell from some encoded ones, and returns its bytes; `None` if they are invalid.
pub(crate) fn take<'k>(cells: &mut &'k [u8]) -> Option<&'k [u8]> {
    let len = match cells.split_first()? {
        (&NULL, _) => 0,
        (&(INT | LARGE_INT | DOUBLE), _) => 8,
        (&BYTES, groups) => {
            let mut groups = groups.as_chunks::<GROUP_BYTES>().0.iter();
            GROUP_BYTES * (1 + groups.position(|it| it.last() != Some(&0xff))?)
        }
        _ => return None,
    };
    cells.split_off(..=len)
}

pub(crate) fn begins_with_null(cells: &[u8]) -> bool {
    cells.first() == Some(&NULL)
}

/// Decodes a cell of a type that [`is_readable`]; `None` if it is invalid.
pub(crate) fn read(cell: &[u8], ty: &Type) -> Option<Value> {
    let int = match cell.split_first()? {
        (&NULL, _) => return Some(Value::Null),
        (&LARGE_INT, bytes) => {
            return Some(Value::Int(u64::from_be_bytes(bytes.try_into().ok()?).into()));
        }
        (&INT, bytes) => (u64::from_be_bytes(bytes.try_into().ok()?) ^ SIGN_BIT).cast_signed(),
        _ => return None,
    };
    Some(match ty.widened() {
        Type::Date => Value::Date(time::from_stored(int)?.date()),
        Type::DateTime(digits) => Value::DateTime(time::from_stored(int)?, digits),
        Type::Time(digits) => Value::Time(int, digits),
        _ => Value::Int(int.into()),
    })
}
