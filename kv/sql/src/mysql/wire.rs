//! The basic types of the protocol, and its constants.

use bytes::BufMut;

use crate::error::{Error, Result, error};

/// Features that client and server agree on.
pub(super) mod capability {
    pub(crate) const LONG_PASSWORD: u32 = 1;
    pub(crate) const FOUND_ROWS: u32 = 1 << 1;
    pub(crate) const LONG_FLAG: u32 = 1 << 2;
    pub(crate) const CONNECT_WITH_DB: u32 = 1 << 3;
    pub(crate) const LOCAL_FILES: u32 = 1 << 7;
    pub(crate) const PROTOCOL_41: u32 = 1 << 9;
    pub(crate) const SSL: u32 = 1 << 11;
    pub(crate) const TRANSACTIONS: u32 = 1 << 13;
    pub(crate) const SECURE_CONNECTION: u32 = 1 << 15;
    pub(crate) const MULTI_STATEMENTS: u32 = 1 << 16;
    pub(crate) const MULTI_RESULTS: u32 = 1 << 17;
    pub(crate) const PLUGIN_AUTH: u32 = 1 << 19;
    pub(crate) const CONNECT_ATTRS: u32 = 1 << 20;

    /// Those of this server, without TLS.
    pub(crate) const SERVER: u32 = LONG_PASSWORD
        | FOUND_ROWS
        | LONG_FLAG
        | CONNECT_WITH_DB
        | LOCAL_FILES
        | PROTOCOL_41
        | TRANSACTIONS
        | SECURE_CONNECTION
        | MULTI_STATEMENTS
        | MULTI_RESULTS
        | PLUGIN_AUTH
        | CONNECT_ATTRS;
}

/// Types of columns and parameters.
pub(super) mod field {
    pub(crate) const TINY: u8 = 1;
    pub(crate) const SHORT: u8 = 2;
    pub(crate) const LONG: u8 = 3;
    pub(crate) const FLOAT: u8 = 4;
    pub(crate) const DOUBLE: u8 = 5;
    pub(crate) const NULL: u8 = 6;
    pub(crate) const TIMESTAMP: u8 = 7;
    pub(crate) const LONGLONG: u8 = 8;
    pub(crate) const INT24: u8 = 9;
    pub(crate) const DATE: u8 = 10;
    pub(crate) const TIME: u8 = 11;
    pub(crate) const DATETIME: u8 = 12;
    pub(crate) const YEAR: u8 = 13;
    pub(crate) const BIT: u8 = 16;
    pub(crate) const JSON: u8 = 245;
    pub(crate) const DECIMAL: u8 = 246;
    pub(crate) const OLD_DECIMAL: u8 = 0;
    pub(crate) const TINY_BLOB: u8 = 249;
    pub(crate) const BLOB: u8 = 252;
    pub(crate) const VAR_STRING: u8 = 253;
    pub(crate) const STRING: u8 = 254;

    /// Returns the size of an integer type in the binary protocol.
    pub(crate) fn integer_bytes(field: u8) -> Option<usize> {
        match field {
            TINY => Some(1),
            SHORT | YEAR => Some(2),
            LONG | INT24 => Some(4),
            LONGLONG => Some(8),
            _ => None,
        }
    }
}

pub(super) const NATIVE_PASSWORD: &str = "mysql_native_password";
pub(super) const CACHING_SHA2_PASSWORD: &str = "caching_sha2_password";

/// The rest of a payload.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn bytes(&mut self, count: usize) -> Result<&'a [u8]> {
        self.0.split_off(..count).ok_or_else(malformed)
    }

    /// Reads an unsigned integer of up to 8 bytes.
    pub(super) fn int(&mut self, bytes: usize) -> Result<u64> {
        Ok(self.bytes(bytes)?.iter().rev().fold(0, |int, byte| int << 8 | u64::from(*byte)))
    }

    /// Reads a string after its length.
    pub(super) fn string(&mut self) -> Result<&'a [u8]> {
        let length = match self.int(1)? {
            0xfc => self.int(2)?,
            0xfd => self.int(3)?,
            0xfe => self.int(8)?,
            short => short,
        };
        self.bytes(length.try_into().map_err(|_| malformed())?)
    }

    /// Reads text up to a zero byte, or to the end.
    pub(super) fn terminated(&mut self) -> String {
        let mut parts = self.0.splitn(2, |byte| *byte == 0);
        let text = String::from_utf8_lossy(parts.next().unwrap_or_default());
        self.0 = parts.next().unwrap_or_default();
        text.into_owned()
    }
}

/// Appends a length-encoded integer.
pub(super) fn put_length(out: &mut Vec<u8>, int: u64) {
    let (first, bytes) = match int {
        ..0xfb => (int as u8, 0),
        0xfb..=0xffff => (0xfc, 2),
        0x1_0000..=0xff_ffff => (0xfd, 3),
        _ => (0xfe, 8),
    };
    out.push(first);
    if bytes > 0 {
        out.put_uint_le(int, bytes);
    }
}

pub(super) fn put_string(out: &mut Vec<u8>, bytes: &[u8]) {
    put_length(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// The same for the bytes that `write` appends. They are copied only if their length takes more than one byte.
pub(super) fn put_string_by(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let at = out.len();
    out.push(0);
    write(out);
    match out.len() - at - 1 {
        length @ ..0xfb => out[at] = length as u8,
        _ => {
            let bytes = out.split_off(at);
            put_string(out, &bytes[1..]);
        }
    }
}

pub(super) fn malformed() -> Error {
    error!(MalformedPacket, "Malformed communication packet")
}
