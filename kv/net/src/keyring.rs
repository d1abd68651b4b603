//! Signatures and encryption of single messages: [`Keyring`].

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes};

use crate::error::{Error, Result};
use crate::keys::{NONCE_BYTES, SIGNATURE_BYTES, SharedKey, SigningKey, TAG_BYTES, VerifyingKey};
use crate::packet::{Head, Packet};

/// Keeps a proof from being valid in another protocol that uses the same key.
const DOMAIN: &[u8] = b"tinykv-net packet 1\0";

/// Keys with which a node protects each of its packets, heartbeats and answers too. The default has none.
///
/// The keyring, never the packet, says which protection is required, so all nodes must use the same kinds.
/// Both kinds bind the body to cluster, sender, receiver, their incarnations, sequence number and opcode.
/// Encryption comes first, and appends nonce (12 bytes) and tag (16); the signature (64) covers all of that.
#[derive(Clone, Debug, Default)]
pub struct Keyring {
    /// Keys for signatures; `None` if packets are not signed.
    pub signatures: Option<Signatures>,
    /// Keys shared with each other node, by id; `None` if packets are not encrypted. The first one encrypts
    /// and all decrypt, so that a key can be rotated.
    pub encryption: Option<BTreeMap<u64, Vec<SharedKey>>>,
}

/// Keys for signatures.
#[derive(Clone, Debug)]
pub struct Signatures {
    /// The key of this node.
    pub own: SigningKey,
    /// Keys of each other node, by id: two during a rotation, none after a revocation.
    pub trusted: BTreeMap<u64, Vec<VerifyingKey>>,
}

/// The ends of a packet's way, which both sides know without the packet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    pub(crate) cluster: u64,
    pub(crate) from: u64,
    pub(crate) to: u64,
}

impl Keyring {
    pub(crate) fn is_empty(&self) -> bool {
        self.signatures.is_none() && self.encryption.is_none()
    }

    /// Encrypts and signs a packet.
    pub(crate) fn seal(&self, route: Route, packet: &mut Packet) -> Result<()> {
        if let Some(shared) = &self.encryption {
            let missing = || Error::Invalid(format!("no key is shared with node {}", route.to));
            let key = shared.get(&route.to).and_then(|keys| keys.first()).ok_or_else(missing)?;
            let (context, mut body) = (route.bind(&packet.head, &[]), packet.body.to_vec());
            // Each packet has a key of its own, so that none wears out. The nonce is random in case an
            // incarnation is used twice.
            let nonce: [u8; NONCE_BYTES] = rand::random();
            let tag = key.derive(&context).encrypt(&nonce, &context, &mut body);
            (packet.body, packet.proof) = (body.into(), [&nonce[..], &tag].concat());
        }
        if let Some(Signatures { own, .. }) = &self.signatures {
            let signature = own.sign(&route.bind(&packet.head, &[&packet.body, &packet.proof]))?;
            packet.proof.extend(signature);
        }
        Ok(())
    }

    /// Verifies and decrypts a body with its proof; `None` if it is not authentic.
    pub(crate) fn open(&self, route: Route, head: &Head, mut body: Bytes) -> Option<Bytes> {
        if let Some(Signatures { trusted, .. }) = &self.signatures {
            let signature = body.split_off(body.len().checked_sub(SIGNATURE_BYTES)?);
            let signed = route.bind(head, &[&body]);
            let verifies = |key: &VerifyingKey| key.verifies(&signed, &signature);
            if !trusted.get(&route.from)?.iter().any(verifies) {
                return None;
            }
        }
        let Some(shared) = &self.encryption else { return Some(body) };
        let (rest, tag) = body.split_last_chunk::<TAG_BYTES>()?;
        let (data, nonce) = rest.split_last_chunk::<NONCE_BYTES>()?;
        let context = route.bind(head, &[]);
        let decrypt = |key: &SharedKey| key.derive(&context).decrypt(nonce, &context, data, tag);
        shared.get(&route.from)?.iter().find_map(decrypt).map(Bytes::from)
    }
}

impl Route {
    /// Returns the bytes that a proof covers.
    fn bind(self, head: &Head, parts: &[&[u8]]) -> Vec<u8> {
        let mut bytes = DOMAIN.to_vec();
        bytes.put_u64(self.cluster);
        bytes.put_u64(self.from);
        bytes.put_u64(self.to);
        head.encode(&mut bytes);
        parts.iter().for_each(|part| bytes.put_slice(part));
        bytes
    }
}
