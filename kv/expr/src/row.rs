//! The value of a row's key: its cells, each with the id of its column. So columns can be added and dropped without
//! rewriting rows.
//!
//! ```text
//!  row    01  cell ...
//!  cell   column id (varint)  length + 1, or 0 for null (varint)  bytes
//!  bytes  integer, date, time: zigzag varint    double: 8 bytes, little-endian    others: as text
//! ```
//!
//! The zero date is stored as the first moment of the year -1. The text of JSON may be followed by annotations: see [`Document`].

use bytes::Bytes;

use crate::datum::json::Document;
use crate::datum::{Decimal, Type, Value, time};
use crate::value;

const VERSION: u8 = 1;

/// Bytes that are reserved for a new row.
const USUAL_BYTES: usize = 256;

/// A row without cells.
pub(crate) const EMPTY: &[u8] = &[VERSION];

/// The id of a column, and the bytes of its value unless that is null.
pub type Cell<'a> = (u32, Option<&'a [u8]>);

/// A quick test that passes the ids of some columns, and few others.
#[derive(Clone, Copy)]
pub(crate) struct Sieve(u64);

impl Sieve {
    const ALL: Sieve = Sieve(u64::MAX);

    pub(crate) fn of(columns: impl IntoIterator<Item = u32>) -> Sieve {
        Sieve(columns.into_iter().fold(0, |bits, it| bits | 1 << (it % u64::BITS)))
    }

    fn passes(self, column: u32) -> bool {
        self.0 >> (column % u64::BITS) & 1 == 1
    }
}

/// Encodes cells with the ids of their columns.
#[must_use]
pub fn encode<'a>(cells: impl IntoIterator<Item = (u32, &'a value::Value)>) -> Vec<u8> {
    let (columns, data): (Vec<u32>, Vec<Value>) =
        cells.into_iter().map(|(column, it)| (column, Value::from(it))).unzip();
    encode_data(columns.into_iter().zip(&data))
}

pub fn encode_data<'a>(cells: impl IntoIterator<Item = (u32, &'a Value)>) -> Vec<u8> {
    let mut row = Vec::with_capacity(USUAL_BYTES);
    row.push(VERSION);
    for (column, value) in cells {
        put_varint(&mut row, column.into());
        match value {
            Value::Null => row.push(0),
            Value::Int(int) => put_int(&mut row, *int),
            Value::Date(date) => put_int(&mut row, time::to_micros((*date).into()).into()),
            Value::DateTime(moment, _) => put_int(&mut row, time::to_micros(*moment).into()),
            Value::Time(micros, _) => put_int(&mut row, (*micros).into()),
            Value::Double(double) => put_bytes(&mut row, &double.to_le_bytes()),
            Value::Json(document) => put_bytes(&mut row, document.stored().as_bytes()),
            other => put_bytes(&mut row, &other.to_bytes()),
        }
    }
    // Transactions account for a row by its length.
    row.shrink_to_fit();
    row
}

fn put_bytes(row: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(row, bytes.len() as u128 + 1);
    row.extend_from_slice(bytes);
}

fn put_int(row: &mut Vec<u8>, int: i128) {
    // Its length takes one byte.
    let at = row.len();
    row.push(0);
    put_varint(row, ((int << 1) ^ (int >> 127)).cast_unsigned());
    row[at] = (row.len() - at) as u8;
}

/// Splits a row into its cells; `None` if it is damaged.
#[must_use]
pub fn split(row: &[u8]) -> Option<Vec<Cell<'_>>> {
    let mut cells = Vec::new();
    visit(row, |cell, _| cells.push(cell)).map(|()| cells)
}

/// Passes on each cell of a row, also in its stored form. Returns `None` if the row is damaged.
pub fn visit<'a>(row: &'a [u8], mut each: impl FnMut(Cell<'a>, &'a [u8])) -> Option<()> {
    visit_some(row, Sieve::ALL, |cell, stored| {
        each(cell, stored);
        true
    })
}

/// Passes on the cells that pass a sieve, until `each` returns `false`. Returns `None` if the row is damaged up to there.
#[inline]
pub(crate) fn visit_some<'a>(
    row: &'a [u8],
    sieve: Sieve,
    mut each: impl FnMut(Cell<'a>, &'a [u8]) -> bool,
) -> Option<()> {
    let mut rest = row.strip_prefix(&[VERSION])?;
    while !rest.is_empty() {
        let before = rest;
        let (column, length);
        (column, length, rest) = match rest {
            [column @ ..0x80, length @ ..0x80, rest @ ..] => {
                ((*column).into(), (*length).into(), rest)
            }
            _ => split_long_head(rest)?,
        };
        let cell = rest.split_off(..length.saturating_sub(1))?;
        if sieve.passes(column)
            && !each((column, (length > 0).then_some(cell)), &before[..before.len() - rest.len()])
        {
            break;
        }
    }
    Some(())
}

/// Returns the two numbers with which a cell begins, and the bytes after them.
fn split_long_head(mut cells: &[u8]) -> Option<(u32, usize, &[u8])> {
    let column = take_varint(&mut cells)?.try_into().ok()?;
    Some((column, take_varint(&mut cells)?.try_into().ok()?, cells))
}

/// Whether a row has a cell of a column. One that is older than the column has none.
#[must_use]
pub fn has_column(row: &[u8], column: u32) -> bool {
    let mut is_found = false;
    visit(row, |(id, _), _| is_found |= id == column);
    is_found
}

/// Appends a row with only the cells of some sorted columns. Returns `None` if the row is damaged before the last of them.
pub(crate) fn project(row: &[u8], columns: &[u32], out: &mut Vec<u8>) -> Option<()> {
    let mut missing = columns.len();
    out.push(VERSION);
    visit_some(row, Sieve::of(columns.iter().copied()), |(column, _), stored| {
        if columns.binary_search(&column).is_ok() {
            out.extend_from_slice(stored);
            missing -= 1;
        }
        missing > 0
    })
}

/// Decodes the bytes of a cell; `None` if they are not of that type.
#[must_use]
pub fn decode_cell(cell: &[u8], ty: &value::Type) -> Option<value::Value> {
    decode_datum(cell, &ty.into()).map(|it| it.to_public_as(ty))
}

pub fn decode_datum(cell: &[u8], ty: &Type) -> Option<Value> {
    let int =
        || take_varint(&mut { cell }).map(|it| (it >> 1).cast_signed() ^ -(it & 1).cast_signed());
    let micros = || i64::try_from(int()?).ok();
    Some(match *ty {
        Type::Decimal(..) => Decimal::from_stored(cell)?.into(),
        // Version 0.1.0 stored the double with the shortest notation.
        Type::Float => f64::from(f64::from_le_bytes(cell.try_into().ok()?) as f32).into(),
        Type::Double => f64::from_le_bytes(cell.try_into().ok()?).into(),
        Type::Text(..) | Type::Enum(_) | Type::Set(_) => {
            Value::Text(str::from_utf8(cell).ok()?.into(), ty.collation())
        }
        Type::Bytes(_) => Value::Bytes(Bytes::copy_from_slice(cell)),
        Type::Json => Value::Json(Document::from_stored(str::from_utf8(cell).ok()?)),
        Type::Date => Value::Date(time::from_stored(micros()?)?.date()),
        Type::DateTime(digits) | Type::Timestamp(digits) => {
            Value::DateTime(time::from_stored(micros()?)?, digits)
        }
        Type::Time(digits) => Value::Time(micros()?, digits),
        _ => Value::Int(int()?),
    })
}

fn put_varint(bytes: &mut Vec<u8>, mut int: u128) {
    while int >= 0x80 {
        bytes.push(int as u8 | 0x80);
        int >>= 7;
    }
    bytes.push(int as u8);
}

#[inline]
fn take_varint(bytes: &mut &[u8]) -> Option<u128> {
    if let [byte @ ..0x80, rest @ ..] = *bytes {
        *bytes = rest;
        return Some((*byte).into());
    }
    let mut int = 0;
    for shift in (0..70).step_by(7) {
        let byte = bytes.split_off_first()?;
        int |= u128::from(byte & 0x7f) << shift;
        if *byte < 0x80 {
            return Some(int);
        }
    }
    None
}
