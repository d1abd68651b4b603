//! Tampered, replayed, misdirected and forged packets, against each kind of protection.

use tinykv_net::{
    Cipher, Keyring, Options, Scheme, SharedKey, Signatures, SigningKey, VerifyingKey,
};

use crate::support::{endpoint, note, options, pair};

/// Returns a keyring of each kind. All nodes have the same keys, so that only the binding tells them apart.
fn keyrings() -> [Keyring; 5] {
    [
        (Some(Scheme::Ed25519), None),
        (Some(Scheme::EcdsaP256), None),
        (None, Some(Cipher::Aes256Gcm)),
        (None, Some(Cipher::ChaCha20Poly1305)),
        (Some(Scheme::Ed25519), Some(Cipher::Aes256Gcm)),
    ]
    .map(|(scheme, cipher)| Keyring {
        signatures: scheme.map(|scheme| {
            let generated = SigningKey::generate(scheme).unwrap();
            let public = VerifyingKey::from_bytes(&generated.public_bytes()).unwrap();
            let own = SigningKey::from_pkcs8(&generated.to_pkcs8()).unwrap();
            Signatures { own, trusted: (1..=3).map(|id| (id, vec![public.clone()])).collect() }
        }),
        encryption: cipher.map(|cipher| {
            let key = SharedKey::new(cipher, rand::random()).unwrap();
            (1..=3).map(|id| (id, vec![key.clone()])).collect()
        }),
    })
}

fn with(keyring: &Keyring) -> impl Fn(u64) -> Options {
    |id| Options { keyring: keyring.clone(), ..options(id) }
}

#[test]
fn a_packet_is_handled_once_and_never_with_a_byte_changed_or_missing() {
    for keyring in keyrings() {
        let [mut one, mut two] = pair(with(&keyring));
        let packet = note(&mut one, "the secret");
        assert_eq!(packet.windows(10).any(|it| it == b"the secret"), keyring.encryption.is_none());
        for place in 0..packet.len() {
            let mut changed = packet.to_vec();
            changed[place] ^= 1 << (place % 8);
            two.receive(1, changed.into());
            two.receive(1, packet.slice(..place));
        }
        assert_eq!(two.context().counters().rejected, 2 * packet.len() as u64, "{keyring:?}");
        two.receive(1, packet.clone());
        two.receive(1, packet);
        assert_eq!(two.state().notes, ["the secret"]);
    }
}

#[test]
fn a_packet_is_bound_to_cluster_sender_and_receiver() {
    for keyring in keyrings() {
        let packet = note(&mut pair(with(&keyring))[0], "from 1 to 2");
        let ways = [(1, 1, 2), (9, 1, 2), (1, 3, 2), (1, 1, 3), (1, 2, 1)];
        let handled = ways.map(|(cluster_id, from, to)| {
            let mut receiver = endpoint(Options { cluster_id, ..with(&keyring)(to) });
            receiver.receive(from, packet.clone());
            receiver.state().notes.len()
        });
        assert_eq!(handled, [1, 0, 0, 0, 0], "{keyring:?}");
    }
}

#[test]
fn only_the_keys_listed_for_a_sender_count_and_they_can_be_rotated() {
    for (old, new) in keyrings().into_iter().zip(keyrings()) {
        let [mut one, mut two] = pair(with(&old));
        let mut is_accepted = |sender: &Keyring, receiver: &Keyring| {
            one.with(|_, context| *context.keyring() = sender.clone());
            two.with(|_, context| *context.keyring() = receiver.clone());
            two.receive(1, note(&mut one, &"long enough for a proof".repeat(9)));
            two.with(|record, _| record.notes.pop().is_some())
        };
        let also_new_for = |id: u64| {
            let mut both = old.clone();
            if let Some((both, new)) = both.signatures.as_mut().zip(new.signatures.as_ref()) {
                both.trusted.entry(id).or_default().extend(new.trusted[&id].clone());
            }
            if let Some((both, new)) = both.encryption.as_mut().zip(new.encryption.as_ref()) {
                both.entry(id).or_default().extend(new[&id].clone());
            }
            both
        };
        assert!(!is_accepted(&Keyring::default(), &old), "without protection");
        assert!(!is_accepted(&new, &also_new_for(3)), "with the key of another node");
        assert!(is_accepted(&old, &also_new_for(1)) && is_accepted(&new, &also_new_for(1)));
        assert!(!is_accepted(&old, &new), "with a revoked key");
    }
}
