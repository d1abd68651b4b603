//! Keys and regions as the clients of TiKV write them: [`Keys`].
//!
//! ```text
//!                  a request to a store      a region's bounds
//!  API V1, raw     key                       key
//!  API V1, txn     key                       memcomparable(key)
//!  API V2, raw     r 0 0 0 key               memcomparable(r 0 0 0 key)
//!  API V2, txn     x 0 0 0 key               memcomparable(x 0 0 0 key)
//! ```
//!
//! The three zeros are the only keyspace, `DEFAULT`. What the rows of one kind call a key is the same key, and that of
//! every other door.

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{BufMut, Bytes, BytesMut};
use grpc::metapb;
use proto::peer::Region;
use proto::{keys as raw, txn::keys as txn};

/// Length of a prefix.
const PREFIX_BYTES: usize = 4;

/// API of a client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Api {
    #[default]
    Raw,
    Txn,
}

/// How a client writes keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Keys {
    api: Api,
    /// Whether keys have a prefix.
    is_v2: bool,
}

/// The key encodings that a connection has used. A look-up by id has no key that would tell.
#[derive(Debug, Default)]
pub(super) struct SeenKeys {
    is_v2: AtomicBool,
    has_raw: AtomicBool,
    has_txn: AtomicBool,
}

impl SeenKeys {
    pub(super) fn add(&self, keys: Keys) {
        self.is_v2.fetch_or(keys.is_v2, Ordering::Relaxed);
        match keys.api {
            Api::Raw => self.has_raw.store(true, Ordering::Relaxed),
            Api::Txn => self.has_txn.store(true, Ordering::Relaxed),
        }
    }

    pub(super) fn add_v2(&self) {
        self.is_v2.store(true, Ordering::Relaxed);
    }

    /// Returns a region that was looked up by its id.
    ///
    /// Raw keys come before transactional ones, so at most one region has both. Its first key is written as a raw one
    /// and its end as a transactional one, so that no client takes it for more keys than it has. A transactional client
    /// of API V1 cannot decode such a first key, so a client that has shown its API gets its own part.
    pub(super) fn region(&self, region: &Region) -> Option<metapb::Region> {
        let [is_v2, has_raw, has_txn] =
            [&self.is_v2, &self.has_raw, &self.has_txn].map(|flag| flag.load(Ordering::Relaxed));
        match [Api::Raw, Api::Txn].map(|api| Keys::new(api, is_v2).region(region)) {
            [Some(_), txn @ Some(_)] if has_txn && !has_raw && !is_v2 => txn,
            [raw @ Some(_), Some(_)] if has_raw && !has_txn && !is_v2 => raw,
            [Some(raw), Some(txn)] => Some(metapb::Region { end_key: txn.end_key, ..raw }),
            [raw, txn] => raw.or(txn),
        }
    }
}

impl Keys {
    pub(super) fn new(api: Api, is_v2: bool) -> Keys {
        Keys { api, is_v2 }
    }

    /// Returns what all keys begin with, and the key after all of them.
    fn prefix(self) -> ([u8; PREFIX_BYTES], [u8; PREFIX_BYTES]) {
        let first = match self.api {
            Api::Raw => b'r',
            Api::Txn => b'x',
        };
        ([first, 0, 0, 0], [first, 0, 0, 1])
    }

    /// Returns the user's key; `None` if it is in another keyspace.
    pub(super) fn decode(self, key: &Bytes) -> Option<Bytes> {
        match self.is_v2 {
            false => Some(key.clone()),
            true => key.starts_with(&self.prefix().0).then(|| key.slice(PREFIX_BYTES..)),
        }
    }

    /// Returns the bounds of a range of the user's keys; `None` if one is in another keyspace. An empty bound is open.
    pub(super) fn decode_range(self, start: &Bytes, end: &Bytes) -> Option<(Bytes, Option<Bytes>)> {
        let start = if start.is_empty() { Bytes::new() } else { self.decode(start)? };
        // The end of a keyspace is the beginning of the next one.
        let is_open = end.is_empty() || self.is_v2 && end[..] == self.prefix().1;
        Some((start, if is_open { None } else { Some(self.decode(end)?) }))
    }

    /// Returns the client's form of a user's key.
    pub(super) fn encode(self, key: &Bytes) -> Bytes {
        match self.is_v2 {
            false => key.clone(),
            true => [&self.prefix().0, &key[..]].concat().into(),
        }
    }

    /// Returns the engine's form of a user's key.
    pub(super) fn engine_key(self, key: &[u8]) -> Bytes {
        match self.api {
            Api::Raw => raw::encode_key(key),
            Api::Txn => txn::encode_key(key),
        }
    }

    /// Infers a client's key encoding from a key that it looks up, and returns it with the engine's key.
    pub(super) fn of_region_key(key: &Bytes) -> (Keys, Bytes) {
        let mut encoded = BytesMut::with_capacity(1 + key.len());
        encoded.put_u8(b'x');
        encoded.put_slice(key);
        let encoded = encoded.freeze();
        let Some((user_key, [])) = txn::decode_key(&encoded) else {
            return (Keys::new(Api::Raw, false), raw::encode_key(key));
        };
        for api in [Api::Raw, Api::Txn] {
            let keys = Keys::new(api, true);
            let (prefix, end) = keys.prefix();
            if user_key.starts_with(&prefix) || user_key.starts_with(&end) {
                let key = keys.decode(&user_key);
                return (
                    keys,
                    match (api, key) {
                        (Api::Raw, Some(key)) => raw::encode_key(&key),
                        (Api::Raw, None) => raw::raw_end(),
                        (Api::Txn, Some(key)) => txn::encode_key(&key),
                        (Api::Txn, None) => txn::end(),
                    },
                );
            }
        }
        (Keys::new(Api::Txn, false), encoded)
    }

    /// Returns the user's keys of a region; `None` if there are none.
    pub(super) fn bounds(self, region: &Region) -> Option<(Bytes, Option<Bytes>)> {
        match self.api {
            Api::Raw => raw::decode_bounds(region),
            Api::Txn => txn::decode_bounds(region),
        }
    }

    /// Returns a region as the client sees it: the part with its keys. `None` if there are none.
    pub(super) fn region(self, region: &Region) -> Option<metapb::Region> {
        let (start, end) = self.bounds(region)?;
        let (start_key, end_key) = match (self.api, self.is_v2) {
            (Api::Raw, false) => (start, end.unwrap_or_default()),
            (Api::Txn, false) => {
                let start = if start.is_empty() { start } else { memcomparable(&start) };
                (start, end.map(|end| memcomparable(&end)).unwrap_or_default())
            }
            (_, true) => {
                let last = || Bytes::copy_from_slice(&self.prefix().1);
                let end = end.map_or_else(last, |end| self.encode(&end));
                (memcomparable(&self.encode(&start)), memcomparable(&end))
            }
        };
        Some(metapb::Region {
            id: region.id.0,
            start_key,
            end_key,
            region_epoch: Some(metapb::RegionEpoch {
                conf_ver: region.epoch.conf_ver,
                version: region.epoch.version,
            }),
            peers: region.peers.iter().map(peer).collect(),
        })
    }
}

/// Returns a key in groups of eight bytes, which keeps the order.
fn memcomparable(key: &[u8]) -> Bytes {
    txn::encode_key(key).slice(1..)
}

pub(super) fn peer(peer: &proto::peer::Peer) -> metapb::Peer {
    let role = if peer.learner { metapb::PeerRole::Learner } else { metapb::PeerRole::Voter };
    metapb::Peer { id: peer.id.0, store_id: peer.store.0, role: role.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [(Api, bool); 4] =
        [(Api::Raw, false), (Api::Txn, false), (Api::Raw, true), (Api::Txn, true)];

    #[test]
    fn a_region_contains_the_keys_by_which_it_is_found() {
        let region = |start: Bytes, end: Bytes| Region { start, end, ..Region::default() };
        for (api, is_v2) in ALL {
            let keys = Keys::new(api, is_v2);
            let engine_key = |key: &[u8]| keys.engine_key(key);
            let key = keys.encode(&Bytes::from("m"));
            let region_key =
                if keys == Keys::default() { key.clone() } else { memcomparable(&key) };
            assert_eq!(Keys::of_region_key(&region_key), (keys, engine_key(b"m")));
            assert_eq!(keys.decode(&key), Some(Bytes::from("m")));
            for (start, end, is_in) in [
                (Bytes::new(), Bytes::new(), true),
                (engine_key(b"a"), engine_key(b"z"), true),
                (engine_key(b"m"), Bytes::new(), true),
                (engine_key(b"n"), engine_key(b"z"), false),
            ] {
                let found = keys.region(&region(start, end)).unwrap();
                let contains = found.start_key <= region_key
                    && (found.end_key.is_empty() || region_key < found.end_key);
                assert_eq!(contains, is_in, "{keys:?} {found:?}");
            }
        }
        let raw_only = region(Bytes::from("r"), Bytes::from("s"));
        assert_eq!(Keys::new(Api::Txn, false).region(&raw_only), None);
    }

    #[test]
    fn a_range_ends_with_its_keyspace() {
        let v2 = Keys::new(Api::Txn, true);
        let (start, end) = (Bytes::from_static(b"x\0\0\0"), Bytes::from_static(b"x\0\0\x01"));
        assert_eq!(v2.decode_range(&start, &end), Some((Bytes::new(), None)));
        let (inside, other) = (Bytes::from_static(b"x\0\0\0a"), Bytes::from_static(b"x\0\0\x01a"));
        for (start, end) in
            [(&other, &other), (&inside, &other), (&end, &Bytes::new()), (&"a".into(), &inside)]
        {
            assert_eq!(v2.decode_range(start, end), None, "{start:?} to {end:?}");
        }
        let v1 = Keys::new(Api::Txn, false);
        assert_eq!(v1.decode_range(&Bytes::new(), &Bytes::new()), Some((Bytes::new(), None)));
        let bounds = v1.decode_range(&Bytes::from("a"), &Bytes::from("b"));
        assert_eq!(bounds, Some((Bytes::from("a"), Some(Bytes::from("b")))));
    }
}
