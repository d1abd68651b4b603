//! Reading keys of several regions without holding them: a [`Look`], and what a region answers.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use proto::outcome::{Response, Time};

use super::{Key, Stamp, put_id, put_keys, take_id, take_keys};

/// A read of keys, unless they are unwritten since a stamp. Without a stamp the values may be stale.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Look {
    pub(crate) keys: Vec<Key>,
    pub(crate) since: Option<Stamp>,
    /// A look that sets or clears a pin goes to the leader.
    pub(crate) pin: Option<Pin>,
}

/// A request to the leader to start or stop delaying the writes of a look's keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pin {
    /// Delays writes of the keys.
    Set,
    /// Lets those writes continue. The look reads nothing, and is answered by `Done`.
    Clear,
}

/// The answer to a look.
#[derive(Debug)]
pub(crate) struct Seen {
    /// The time of the region.
    pub(crate) time: Time,
    /// The engine's values with their stamp; `None` if the keys were not written since the stamp of the request.
    pub(crate) copy: Option<(Stamp, Vec<Option<Bytes>>)>,
}

impl Look {
    /// Appends the keys, the pin as u8, and 0, or 1 and the stamp.
    pub(super) fn encode(&self, out: &mut BytesMut) {
        put_keys(out, &self.keys);
        out.put_u8(self.pin.map_or(0, |pin| 1 + pin as u8));
        out.put_u8(u8::from(self.since.is_some()));
        self.since.iter().for_each(|stamp| put_id(out, *stamp));
    }

    pub(super) fn decode(rest: &mut Bytes) -> Option<Look> {
        let (keys, pins) = (take_keys(rest)?, [None, Some(Pin::Set), Some(Pin::Clear)]);
        let pin = *pins.get(usize::from(rest.try_get_u8().ok()?))?;
        let since = if rest.try_get_u8().ok()? == 0 { None } else { Some(take_id(rest)?) };
        Some(Look { keys, since, pin })
    }
}

impl Seen {
    /// Returns `Values`: the time as u64 BE, followed by the stamp and the values if the keys were copied.
    pub(crate) fn encode(self) -> Response {
        let mut parts = vec![Some(Bytes::copy_from_slice(&self.time.0.to_be_bytes()))];
        if let Some((stamp, values)) = self.copy {
            let mut encoded = BytesMut::new();
            put_id(&mut encoded, stamp);
            parts.extend([Some(encoded.freeze())].into_iter().chain(values));
        }
        Response::Values(parts)
    }

    pub(crate) fn decode(response: Response) -> Option<Seen> {
        let Response::Values(parts) = response else { return None };
        let mut parts = parts.into_iter();
        let time = Time(parts.next()??.try_get_u64().ok()?);
        let copy = match parts.next() {
            Some(stamp) => Some((take_id(&mut stamp?)?, parts.collect())),
            None => None,
        };
        Some(Seen { time, copy })
    }
}
