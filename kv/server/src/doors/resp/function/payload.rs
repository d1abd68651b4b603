//! The payload of `FUNCTION DUMP` and `FUNCTION RESTORE`, which Redis reads and writes too.
//!
//! ```text
//! +--------------------------------------+--------------------+----------------------------+
//! | for each library: 245, its source as | RDB version u16 LE | CRC-64 of all before, u64  |
//! | a string of RDB                      |                    | LE                         |
//! +--------------------------------------+--------------------+----------------------------+
//! ```

use bytes::Bytes;
use types::rdb::{self, Input};

const LIBRARY: u8 = 245;

/// Maximum size of all sources in a payload.
const SOURCE_BYTES_MAX: usize = 64 << 20;

pub(super) fn encode(sources: &[Bytes]) -> Vec<u8> {
    let mut body = Vec::new();
    for source in sources {
        body.push(LIBRARY);
        rdb::put_string(&mut body, source);
    }
    rdb::sealed(body)
}

/// Returns the sources, or the error reply.
pub(super) fn decode(payload: &[u8]) -> Result<Vec<Bytes>, &'static str> {
    let body = rdb::body(payload).ok_or("ERR DUMP payload version or checksum are wrong")?;
    let (mut input, mut sources) = (Input::new(body, SOURCE_BYTES_MAX), Vec::new());
    while let Some(kind) = input.byte() {
        if kind != LIBRARY {
            return Err("ERR given type is not a function");
        }
        sources.push(input.string().ok_or("ERR failed loading the given functions payload")?);
    }
    Ok(sources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_survive_and_any_damage_is_refused() {
        let sources = [Bytes::from("one"), Bytes::from(vec![7; 300])];
        let payload = encode(&sources);
        assert_eq!(decode(&payload).as_deref(), Ok(&sources[..]));
        for at in 0..payload.len() {
            let mut damaged = payload.clone();
            damaged[at] ^= 1;
            assert!(decode(&damaged).is_err() && decode(&payload[..at]).is_err(), "byte {at}");
        }
    }

    #[test]
    fn a_compressed_source_is_checked_against_its_length() {
        let payload = |len, distance| {
            rdb::sealed(vec![LIBRARY, 0xc3, 6, len, 1, b'a', b'b', 0xe0, 1, distance])
        };
        assert_eq!(decode(&payload(12, 1)), Ok(vec!["abababababab".into()]));
        for (len, distance) in [(11, 1), (13, 1), (12, 2)] {
            assert!(decode(&payload(len, distance)).is_err(), "{len} bytes from {distance} back");
        }
    }
}
