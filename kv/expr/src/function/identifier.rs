//! Functions that convert UUIDs and network addresses between their text and their bytes.

use core::net::{Ipv4Addr, Ipv6Addr};

use super::Class::{Strict, Total};
use super::{BYTES, Function, INT, IS_NULL, TEXT, ok};
use crate::datum::Value;
use crate::error::{Error, Result, error};

/// Positions of the dashes in the text of a UUID.
const DASHES: [usize; 4] = [8, 13, 18, 23];

pub(super) static ALL: &[Function] = &[
    Strict.of("is_uuid", 1..=1, INT, |a| ok(parse_uuid(&a[0].to_bytes()).is_some())),
    Total.of("uuid_to_bin", 1..=2, BYTES, uuid_to_bin),
    Total.of("bin_to_uuid", 1..=2, TEXT, bin_to_uuid),
    Strict.of("is_ipv4", 1..=1, INT, |a| ok(parse_ipv4(&a[0].to_text()).is_some())),
    Strict.of("is_ipv6", 1..=1, INT, |a| ok(a[0].to_text().parse::<Ipv6Addr>().is_ok())),
    Strict
        .of("inet6_aton", 1..=1, BYTES, |a| {
            let text = a[0].to_text();
            let long = || text.parse::<Ipv6Addr>().ok().map(|it| it.octets().to_vec());
            ok(parse_ipv4(&text).map(Vec::from).or_else(long))
        })
        .warning_if(IS_NULL),
    Strict
        .of("inet6_ntoa", 1..=1, TEXT, |a| match &a[0] {
            Value::Bytes(bytes) => ok(address_text(bytes)),
            _ => ok(Value::Null),
        })
        .warning_if(IS_NULL),
];

/// Reads 32 digits, which may have dashes, and then also braces.
fn parse_uuid(text: &[u8]) -> Option<Vec<u8>> {
    let inner = match text {
        _ if text.len() == 32 => return hex::decode(text).ok(),
        [b'{', inner @ .., b'}'] => inner,
        _ => text,
    };
    if inner.len() != 36 || DASHES.iter().any(|at| inner[*at] != b'-') {
        return None;
    }
    let digits = inner.iter().enumerate().filter(|(at, _)| !DASHES.contains(at));
    hex::decode(digits.map(|(_, digit)| *digit).collect::<Vec<u8>>()).ok()
}

/// Whether the second argument asks for the high part of the time first, so that new UUIDs sort last.
fn swaps_time(arguments: &[Value]) -> bool {
    arguments.get(1).is_some_and(|it| it.truth() == Some(true))
}

fn uuid_to_bin(a: &[Value]) -> Result<Value> {
    if a[0].is_null() {
        return ok(Value::Null);
    }
    let id = parse_uuid(&a[0].to_bytes()).ok_or_else(|| invalid(&a[0], "uuid_to_bin"))?;
    ok(if swaps_time(a) { [&id[6..8], &id[4..6], &id[..4], &id[8..]].concat() } else { id })
}

fn bin_to_uuid(a: &[Value]) -> Result<Value> {
    if a[0].is_null() {
        return ok(Value::Null);
    }
    let id = a[0].to_bytes();
    if id.len() != 16 {
        return Err(invalid(&a[0], "bin_to_uuid"));
    }
    let mut text = match swaps_time(a) {
        true => hex::encode([&id[4..8], &id[2..4], &id[..2], &id[8..]].concat()),
        false => hex::encode(id),
    };
    for at in DASHES {
        text.insert(at, '-');
    }
    ok(text)
}

fn invalid(value: &Value, function: &str) -> Error {
    error!(
        InvalidTime,
        "Incorrect string value: '{:.128}' for function {function}",
        value.to_text()
    )
}

/// Reads four numbers. Unlike the standard library, MySQL allows leading zeros.
fn parse_ipv4(text: &str) -> Option<[u8; 4]> {
    let number = |it: &str| {
        it.parse().ok().filter(|_| it.len() <= 3 && it.bytes().all(|it| it.is_ascii_digit()))
    };
    text.splitn(5, '.').map(number).collect::<Option<Vec<u8>>>()?.try_into().ok()
}

/// Prints an address. Unlike the standard library, MySQL also abbreviates a single group of zeros.
fn address_text(bytes: &[u8]) -> Option<String> {
    if let Ok(short) = <[u8; 4]>::try_from(bytes) {
        return Some(Ipv4Addr::from(short).to_string());
    }
    let address = Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?);
    let groups = address.segments();
    let zeros = |start: usize| groups[start..].iter().take_while(|it| **it == 0).count();
    let start = (0..groups.len()).rev().max_by_key(|at| zeros(*at))?;
    let joined =
        |groups: &[u16]| groups.iter().map(|it| format!("{it:x}")).collect::<Vec<_>>().join(":");
    Some(match (start, zeros(start), address.to_ipv4()) {
        (_, 0, _) => joined(&groups),
        (0, 5, Some(mapped)) => format!("::ffff:{mapped}"),
        (0, 6, Some(compatible)) => format!("::{compatible}"),
        (_, len, _) => format!("{}::{}", joined(&groups[..start]), joined(&groups[start + len..])),
    })
}
