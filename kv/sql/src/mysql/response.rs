//! Encodes what the server sends.

use bytes::BufMut;
use chrono::Datelike;

use super::wire::{NATIVE_PASSWORD, field, put_length, put_string, put_string_by};
use crate::datum::time::{self, DAY, HOUR, MINUTE, SECOND};
use crate::datum::{Charset, Length, Type, Value, number};
use crate::error::Error;
use crate::result::{Done, ResultColumn};
use crate::session::VERSION;

/// Collation ids. All clients recognize `utf8mb4_general_ci` as UTF-8.
const UTF8: u8 = 45;
const LATIN1: u8 = 8;
const BINARY: u8 = 63;

/// A null in a row of the text protocol.
pub(super) const NULL: u8 = 0xfb;

/// Tells a client of `caching_sha2_password` that its hash was enough.
pub(super) const FAST_AUTH_SUCCESS: &[u8] = &[1, 3];

/// Maximum length of an error message in bytes.
const MESSAGE_BYTES_MAX: usize = 511;

/// Bytes that are reserved for the description of a column, and for an OK packet beside its text.
const COLUMN_BYTES: usize = 96;
const OK_BYTES: usize = 32;

/// State of the session, which ends each response.
#[derive(Clone, Copy, Default)]
pub(super) struct Status {
    pub(super) is_in_transaction: bool,
    pub(super) is_autocommit: bool,
    pub(super) has_more_results: bool,
    pub(super) warnings: u16,
}

impl Status {
    fn flags(self) -> u16 {
        u16::from(self.is_in_transaction)
            | u16::from(self.is_autocommit) << 1
            | u16::from(self.has_more_results) << 3
    }
}

pub(super) fn greeting(connection: u32, nonce: &[u8; 20], capabilities: u32) -> Vec<u8> {
    let mut out =
        [&[10], VERSION.as_bytes(), &[0], &connection.to_le_bytes(), &nonce[..8], &[0]].concat();
    out.put_u16_le(capabilities as u16);
    out.push(UTF8);
    out.put_u16_le(Status { is_autocommit: true, ..Status::default() }.flags());
    out.put_u16_le((capabilities >> 16) as u16);
    out.push(nonce.len() as u8 + 1);
    [&out[..], &[0; 10], &nonce[8..], &[0], NATIVE_PASSWORD.as_bytes(), &[0]].concat()
}

pub(super) fn auth_switch(plugin: &str, nonce: &[u8]) -> Vec<u8> {
    [&[0xfe], plugin.as_bytes(), &[0], nonce, &[0]].concat()
}

pub(super) fn ok(done: &Done, status: Status) -> Vec<u8> {
    let mut out = Vec::with_capacity(OK_BYTES + done.info.len());
    out.push(0);
    put_length(&mut out, done.affected_rows);
    put_length(&mut out, done.last_insert_id);
    out.put_u16_le(status.flags());
    out.put_u16_le(status.warnings);
    if !done.info.is_empty() {
        put_string(&mut out, done.info.as_bytes());
    }
    out
}

pub(super) fn eof(status: Status) -> [u8; 5] {
    let ([a, b], [c, d]) = (status.warnings.to_le_bytes(), status.flags().to_le_bytes());
    [0xfe, a, b, c, d]
}

pub(super) fn error(Error { cause, message, .. }: &Error) -> Vec<u8> {
    let ((number, state), end) = (cause.code(), message.floor_char_boundary(MESSAGE_BYTES_MAX));
    [&[0xff][..], &number.to_le_bytes(), b"#", state.as_bytes(), &message.as_bytes()[..end]]
        .concat()
}

pub(super) fn prepared(statement: u32, columns: u16, parameters: u16) -> Vec<u8> {
    [&[0][..], &statement.to_le_bytes(), &columns.to_le_bytes(), &parameters.to_le_bytes(), &[0; 3]]
        .concat()
}

/// Describes a column whose text is sent in `charset`.
pub(super) fn column(column: &ResultColumn, charset: Charset) -> Vec<u8> {
    let (ty, [database, table, name], mut out) =
        (&Type::from(&column.ty), &column.origin, Vec::with_capacity(COLUMN_BYTES));
    for text in ["def", database, &column.table, table, &column.name, name] {
        put_string(&mut out, text.as_bytes());
    }
    let ((code, width), is_text) =
        (wire_type(ty), matches!(ty.widened(), Type::Text(..) | Type::Json));
    let flags = [
        (0x1, column.is_not_null),
        (0x2, column.is_primary_key),
        (0x10, code == field::BLOB),
        (0x20, matches!(ty, Type::Unsigned(_) | Type::Bit(_) | Type::Year)),
        (0x80, !is_text && !ty.is_number()),
        (0x100, matches!(ty, Type::Enum(_))),
        (0x200, column.is_auto_increment),
        (0x800, matches!(ty, Type::Set(_))),
    ];
    // The length of the remaining fields.
    out.push(12);
    let (collation, width) = match (is_text, charset, code) {
        (false, ..) => (BINARY, width),
        (true, Charset::Latin1, field::BLOB | field::JSON) => (LATIN1, width),
        // One byte for each character.
        (true, Charset::Latin1, _) => (LATIN1, width / 4),
        (true, ..) => (UTF8, width),
    };
    out.put_u16_le(collation.into());
    out.put_u32_le(width);
    out.push(code);
    out.put_u16_le(flags.iter().filter(|it| it.1).map(|it| it.0).sum());
    out.extend([if ty.widened() == Type::Double { 31 } else { ty.scale() }, 0, 0]);
    out
}

pub(super) fn text_row(types: &[Type], row: &[Value], out: &mut Vec<u8>) {
    types.iter().zip(row).for_each(|(ty, value)| put_text(out, ty, value));
}

pub(super) fn binary_row(types: &[Type], row: &[Value], out: &mut Vec<u8>) {
    // A zero, and a bitmap of nulls whose first two bits are unused.
    out.resize(1 + (row.len() + 2).div_ceil(8), 0);
    for ((ty, value), bit) in types.iter().zip(row).zip(2..) {
        let (code, _) = wire_type(ty);
        match (code, field::integer_bytes(code)) {
            _ if value.is_null() => out[1 + bit / 8] |= 1 << (bit % 8),
            (_, Some(bytes)) => out.put_uint_le(value.to_int() as u64, bytes),
            (field::FLOAT, _) => out.put_f32_le(value.to_double() as f32),
            (field::DOUBLE, _) => out.put_f64_le(value.to_double()),
            _ if value.is_zero_date() => out.push(0),
            (field::DATE | field::DATETIME | field::TIMESTAMP, _) => {
                let moment = value.to_datetime().unwrap_or_default();
                put_string_by(out, |out| {
                    out.put_u16_le(moment.year() as u16);
                    out.extend([moment.month() as u8, moment.day() as u8]);
                    if code != field::DATE {
                        put_clock(out, time::of_day(moment));
                    }
                });
            }
            (field::TIME, _) => {
                let micros = value.to_time().unwrap_or_default();
                put_string_by(out, |out| {
                    out.push((micros < 0).into());
                    out.put_u32_le((micros / DAY).unsigned_abs() as u32);
                    put_clock(out, (micros % DAY).abs());
                });
            }
            _ => put_text(out, ty, value),
        }
    }
}

fn put_text(out: &mut Vec<u8>, ty: &Type, value: &Value) {
    match (ty, value) {
        (_, Value::Null) => out.push(NULL),
        (Type::Float, Value::Double(float)) => {
            put_text(out, &Type::Double, &number::printed_float(*float).into())
        }
        (Type::Year, Value::Int(0)) => put_string(out, b"0000"),
        (Type::Bit(bits), Value::Int(int)) => {
            put_string(out, &int.to_be_bytes()[16 - usize::from(bits.div_ceil(8))..])
        }
        (_, Value::Text(text, _)) => put_string(out, text.as_bytes()),
        (_, Value::Bytes(_) | Value::Json(_)) => put_string(out, &value.to_bytes()),
        _ => put_string_by(out, |out| value.print(out)),
    }
}

/// Appends a time of day.
fn put_clock(out: &mut Vec<u8>, micros: i64) {
    out.extend([micros / HOUR, micros / MINUTE % 60, micros / SECOND % 60].map(|it| it as u8));
    if micros % SECOND != 0 {
        out.put_u32_le((micros % SECOND) as u32);
    }
}

/// Returns the number of a type, and the greatest length of its values as text.
fn wire_type(ty: &Type) -> (u8, u32) {
    let fraction = u32::from(ty.scale() + u8::from(ty.scale() > 0));
    match ty {
        Type::Null => (field::NULL, 0),
        Type::Bool => (field::TINY, 1),
        Type::Int(8) | Type::Unsigned(8) => (field::TINY, 4),
        Type::Int(16) | Type::Unsigned(16) => (field::SHORT, 6),
        Type::Int(24) | Type::Unsigned(24) => (field::INT24, 9),
        Type::Int(32) | Type::Unsigned(32) => (field::LONG, 11),
        Type::Int(_) | Type::Unsigned(_) => (field::LONGLONG, 20),
        Type::Bit(bits) => (field::BIT, (*bits).into()),
        Type::Year => (field::YEAR, 4),
        Type::Decimal(precision, scale) => {
            (field::DECIMAL, 1 + u32::from(precision - scale) + fraction)
        }
        Type::Float => (field::FLOAT, 12),
        Type::Double => (field::DOUBLE, 22),
        // Some clients allocate a buffer of this length.
        Type::Text(Length::ANY, _) | Type::Bytes(Length::ANY) => (field::VAR_STRING, 0xfffc),
        Type::Text(length, _) | Type::Bytes(length) => {
            let code = match length {
                Length::Fixed(_) => field::STRING,
                Length::Varying(_) => field::VAR_STRING,
                Length::Large(_) => field::BLOB,
            };
            (code, ty.bytes_max().unwrap_or(0))
        }
        Type::Enum(_) | Type::Set(_) => (field::STRING, 1020),
        Type::Json => (field::JSON, u32::MAX),
        Type::Date => (field::DATE, 10),
        Type::DateTime(_) => (field::DATETIME, 19 + fraction),
        Type::Timestamp(_) => (field::TIMESTAMP, 19 + fraction),
        Type::Time(_) => (field::TIME, 10 + fraction),
    }
}
