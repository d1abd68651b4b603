//! Decodes what clients send.

use std::collections::BTreeMap;

use super::wire::{Reader, capability, field, malformed};
use crate::datum::{Decimal, Type, Value};
use crate::error::{Result, bail};

/// The flag of an unsigned parameter.
const UNSIGNED: u8 = 0x80;

/// The claim of a client to be a user.
pub(super) struct Credentials {
    pub(super) user: String,
    pub(super) response: Vec<u8>,
    /// Empty if there is none.
    pub(super) database: String,
    pub(super) plugin: String,
    /// The id of the collation of the connection; 0 if the client names none.
    pub(super) collation: u16,
}

pub(super) enum Command<'a> {
    Quit,
    UseDatabase(String),
    Query(&'a [u8]),
    ListFields(String),
    Statistics,
    Kill(u64),
    Ping,
    ChangeUser(Credentials),
    Prepare(&'a [u8]),
    Execute { statement: u64, parameters: &'a [u8] },
    LongData { statement: u64, parameter: usize, data: &'a [u8] },
    Close(u64),
    ResetStatement(u64),
    AllowMultiStatements(bool),
    ResetConnection,
}

/// Returns the capabilities with which the answer to the greeting begins.
pub(super) fn capabilities(payload: &[u8]) -> Result<u32> {
    Some(Reader(payload).int(4)? as u32)
        .filter(|it| it & capability::PROTOCOL_41 != 0)
        .ok_or_else(malformed)
}

/// Decodes the answer to the greeting.
pub(super) fn credentials(payload: &[u8]) -> Result<Credentials> {
    let (mut reader, capabilities) = (Reader(payload), capabilities(payload)?);
    let collation = reader.bytes(32)?[8].into();
    let (user, response) = (reader.terminated(), reader.string()?.to_vec());
    let mut optional =
        |flag: u32| if capabilities & flag == 0 { String::new() } else { reader.terminated() };
    Ok(Credentials {
        user,
        response,
        database: optional(capability::CONNECT_WITH_DB),
        plugin: optional(capability::PLUGIN_AUTH),
        collation,
    })
}

pub(super) fn command(payload: &[u8]) -> Result<Command<'_>> {
    let mut reader = Reader(payload);
    Ok(match reader.int(1)? {
        0x01 => Command::Quit,
        0x02 => Command::UseDatabase(reader.terminated()),
        0x03 => Command::Query(reader.0),
        0x04 => Command::ListFields(reader.terminated()),
        0x09 => Command::Statistics,
        0x0c => Command::Kill(reader.int(4)?),
        0x0e => Command::Ping,
        0x11 => {
            let (user, response, database) =
                (reader.terminated(), reader.string()?.to_vec(), reader.terminated());
            let (collation, plugin) =
                reader.int(2).map(|id| (id as u16, reader.terminated())).unwrap_or_default();
            Command::ChangeUser(Credentials { user, response, database, plugin, collation })
        }
        0x16 => Command::Prepare(reader.0),
        0x17 => {
            let (statement, _cursor_and_iterations) = (reader.int(4)?, reader.bytes(5)?);
            Command::Execute { statement, parameters: reader.0 }
        }
        0x18 => Command::LongData {
            statement: reader.int(4)?,
            parameter: reader.int(2)? as usize,
            data: reader.0,
        },
        0x19 => Command::Close(reader.int(4)?),
        0x1a => Command::ResetStatement(reader.int(4)?),
        0x1b => Command::AllowMultiStatements(reader.int(2)? == 0),
        0x1f => Command::ResetConnection,
        other => bail!(UnknownCommand, "Unknown command {other}"),
    })
}

/// Decodes `count` parameters. `types` holds those of the last execution, which a client need not repeat;
/// `long_data` the values that were sent in advance.
pub(super) fn parameters(
    payload: &[u8],
    count: usize,
    types: &mut Vec<[u8; 2]>,
    long_data: &BTreeMap<usize, Vec<u8>>,
) -> Result<Vec<crate::value::Value>> {
    let mut reader = Reader(payload);
    let nulls = reader.bytes(count.div_ceil(8))?;
    if count > 0 && reader.int(1)? == 1 {
        *types = reader.bytes(2 * count)?.as_chunks().0.to_vec();
    }
    let mut value = |at: usize| match long_data.get(&at) {
        Some(bytes) => Ok(string(bytes, types.get(at).map_or(field::STRING, |it| it[0]))),
        None if nulls[at / 8] >> (at % 8) & 1 == 1 => Ok(Value::Null),
        None => parameter(&mut reader, *types.get(at).ok_or_else(malformed)?),
    };
    (0..count).map(|at| Ok(value(at)?.to_public())).collect()
}

fn parameter(reader: &mut Reader<'_>, [ty, flags]: [u8; 2]) -> Result<Value> {
    if let Some(bytes) = field::integer_bytes(ty) {
        let (int, unused) = (reader.int(bytes)?, 64 - 8 * bytes);
        return Ok(if flags & UNSIGNED == 0 {
            ((int << unused).cast_signed() >> unused).into()
        } else {
            int.into()
        });
    }
    Ok(match ty {
        field::NULL => Value::Null,
        field::FLOAT => finite(f32::from_bits(reader.int(4)? as u32).into())?,
        field::DOUBLE => finite(f64::from_bits(reader.int(8)?))?,
        field::DECIMAL | field::OLD_DECIMAL => {
            let decimal = Value::from(Decimal::parse(&String::from_utf8_lossy(reader.string()?)));
            Type::of(&decimal).cast(decimal)
        }
        field::DATE | field::DATETIME | field::TIMESTAMP | field::TIME => {
            temporal(Reader(reader.string()?), ty)
        }
        _ => string(reader.string()?, ty),
    })
}

fn string(bytes: &[u8], ty: u8) -> Value {
    match ty {
        field::TINY_BLOB..=field::BLOB => Value::Bytes(bytes.to_vec().into()),
        _ => Value::of_string(bytes),
    }
}

fn finite(double: f64) -> Result<Value> {
    if !double.is_finite() {
        bail!(Overflow, "DOUBLE value is out of range in the parameter '{double}'");
    }
    Ok(Value::Double(double))
}

/// Decodes a date or a time. An invalid one stays text, which a column then refuses.
fn temporal(mut reader: Reader<'_>, ty: u8) -> Value {
    // Trailing parts that are zero are left out.
    let mut next = |bytes| reader.int(bytes).unwrap_or(0);
    let day = match ty {
        field::TIME => format!("{}{}", if next(1) == 1 { "-" } else { "" }, next(4)),
        _ => format!("{:04}-{:02}-{:02}", next(2), next(1), next(1)),
    };
    let [hour, minute, second, micros] = [1, 1, 1, 4].map(next);
    let (text, digits) = (
        Value::from(format!("{day} {hour:02}:{minute:02}:{second:02}.{micros:06}")),
        if micros == 0 { 0 } else { 6 },
    );
    let ty = match ty {
        field::DATE => Type::Date,
        field::TIME => Type::Time(digits),
        _ => Type::DateTime(digits),
    };
    match ty.convert(text.clone()) {
        (value, None) => value,
        _ => text,
    }
}
