//! Keys for signatures and for authenticated encryption. The algorithms are graviola's.

use std::fmt;
use std::sync::Arc;

use graviola::aead::{AesGcm, ChaCha20Poly1305};
use graviola::hashing::Sha256;
use graviola::hashing::hmac::Hmac;
use graviola::signing::ecdsa::{self, P256};
use graviola::signing::eddsa::{Ed25519SigningKey, Ed25519VerifyingKey};

use crate::error::{Error, Result};
use crate::tls::check_processor;

pub(crate) const SIGNATURE_BYTES: usize = 64;
pub(crate) const NONCE_BYTES: usize = 12;
pub(crate) const TAG_BYTES: usize = 16;

/// Algorithm of signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// Ed25519 (RFC 8032).
    Ed25519,
    /// ECDSA on P-256 with SHA-256; a signature is `r` and `s` in 32 bytes each.
    EcdsaP256,
}

/// Algorithm of authenticated encryption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cipher {
    /// AES-256-GCM.
    Aes256Gcm,
    /// ChaCha20-Poly1305 (RFC 8439).
    ChaCha20Poly1305,
}

/// A private key.
#[derive(Clone)]
pub struct SigningKey(Private);

#[derive(Clone)]
enum Private {
    Ed25519(Arc<Ed25519SigningKey>),
    EcdsaP256(Arc<ecdsa::SigningKey<P256>>),
}

/// A public key.
#[derive(Clone)]
pub struct VerifyingKey(Public);

#[derive(Clone)]
enum Public {
    Ed25519(Arc<Ed25519VerifyingKey>),
    EcdsaP256(Arc<ecdsa::VerifyingKey<P256>>),
}

/// A secret that two nodes share.
#[derive(Clone)]
pub struct SharedKey {
    cipher: Cipher,
    secret: [u8; 32],
}

impl SigningKey {
    /// Generates a key.
    ///
    /// # Errors
    /// If the processor is not supported, or the system has no randomness.
    pub fn generate(scheme: Scheme) -> Result<SigningKey> {
        check_processor().map_err(Error::invalid)?;
        let private = match scheme {
            Scheme::Ed25519 => Ed25519SigningKey::generate().map(Arc::new).map(Private::Ed25519),
            Scheme::EcdsaP256 => {
                ecdsa::SigningKey::generate().map(Arc::new).map(Private::EcdsaP256)
            }
        };
        private.map(SigningKey).map_err(Error::invalid)
    }

    /// Decodes a key from PKCS #8 in DER.
    ///
    /// # Errors
    /// If it is no key of a [`Scheme`], or the processor is not supported.
    pub fn from_pkcs8(der: &[u8]) -> Result<SigningKey> {
        check_processor().map_err(Error::invalid)?;
        let ecdsa =
            |_| ecdsa::SigningKey::from_pkcs8_der(der).map(Arc::new).map(Private::EcdsaP256);
        let private = Ed25519SigningKey::from_pkcs8_der(der).map(Arc::new).map(Private::Ed25519);
        private.or_else(ecdsa).map(SigningKey).map_err(Error::invalid)
    }

    /// Encodes it as PKCS #8 in DER.
    #[must_use]
    pub fn to_pkcs8(&self) -> Vec<u8> {
        let mut buffer = [0; 256];
        let der = match &self.0 {
            Private::Ed25519(key) => key.to_pkcs8_der(&mut buffer),
            Private::EcdsaP256(key) => key.to_pkcs8_der(&mut buffer),
        };
        der.expect("a key has fewer than 256 bytes").to_vec()
    }

    /// Returns its public key, as [`VerifyingKey::from_bytes`] takes it.
    #[must_use]
    pub fn public_bytes(&self) -> Vec<u8> {
        match &self.0 {
            Private::Ed25519(key) => key.public_key().as_bytes().into(),
            Private::EcdsaP256(key) => key.private_key.public_key_uncompressed().into(),
        }
    }

    /// Signs a message.
    ///
    /// # Errors
    /// If the system has no randomness.
    pub fn sign(&self, message: &[u8]) -> Result<[u8; SIGNATURE_BYTES]> {
        match &self.0 {
            Private::Ed25519(key) => Ok(key.sign(message)),
            Private::EcdsaP256(key) => {
                let mut signature = [0; SIGNATURE_BYTES];
                key.sign::<Sha256>(&[message], &mut signature).map_err(Error::invalid)?;
                Ok(signature)
            }
        }
    }
}

impl VerifyingKey {
    /// Decodes a key: 32 bytes for Ed25519, an uncompressed point of 65 bytes for P-256.
    ///
    /// # Errors
    /// If it is neither, or the processor is not supported.
    pub fn from_bytes(bytes: &[u8]) -> Result<VerifyingKey> {
        check_processor().map_err(Error::invalid)?;
        let public = match bytes.len() {
            32 => Ed25519VerifyingKey::from_bytes(bytes).map(Arc::new).map(Public::Ed25519),
            _ => ecdsa::VerifyingKey::from_x962_uncompressed(bytes)
                .map(Arc::new)
                .map(Public::EcdsaP256),
        };
        public.map(VerifyingKey).map_err(Error::invalid)
    }

    /// Whether its private key made this signature of the message.
    #[must_use]
    pub fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        match &self.0 {
            Public::Ed25519(key) => key.verify(signature, message).is_ok(),
            Public::EcdsaP256(key) => key.verify::<Sha256>(&[message], signature).is_ok(),
        }
    }
}

impl SharedKey {
    /// Creates a key from random bytes, which must not be a password.
    ///
    /// # Errors
    /// If the processor is not supported.
    pub fn new(cipher: Cipher, secret: [u8; 32]) -> Result<SharedKey> {
        check_processor().map_err(Error::invalid)?;
        Ok(SharedKey { cipher, secret })
    }

    /// Derives an independent key for a context, by HMAC-SHA-256.
    #[must_use]
    pub fn derive(&self, context: &[u8]) -> SharedKey {
        let mut mac = Hmac::<Sha256>::new(self.secret);
        mac.update(context);
        let secret = mac.finish().as_ref().try_into().expect("SHA-256 has 32 bytes");
        SharedKey { cipher: self.cipher, secret }
    }

    /// Encrypts `data` in place, and returns the tag. A nonce must never be used twice with one key.
    pub fn encrypt(
        &self,
        nonce: &[u8; NONCE_BYTES],
        aad: &[u8],
        data: &mut [u8],
    ) -> [u8; TAG_BYTES] {
        let mut tag = [0; TAG_BYTES];
        match self.cipher {
            Cipher::Aes256Gcm => AesGcm::new(&self.secret).encrypt(nonce, aad, data, &mut tag),
            Cipher::ChaCha20Poly1305 => {
                ChaCha20Poly1305::new(self.secret).encrypt(nonce, aad, data, &mut tag);
            }
        }
        tag
    }

    /// Returns the plaintext; `None` if anything differs from what was encrypted.
    #[must_use]
    pub fn decrypt(
        &self,
        nonce: &[u8; NONCE_BYTES],
        aad: &[u8],
        data: &[u8],
        tag: &[u8; TAG_BYTES],
    ) -> Option<Vec<u8>> {
        let mut data = data.to_vec();
        let verdict = match self.cipher {
            Cipher::Aes256Gcm => AesGcm::new(&self.secret).decrypt(nonce, aad, &mut data, tag),
            Cipher::ChaCha20Poly1305 => {
                ChaCha20Poly1305::new(self.secret).decrypt(nonce, aad, &mut data, tag)
            }
        };
        verdict.is_ok().then_some(data)
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SigningKey").finish_non_exhaustive()
    }
}

impl fmt::Debug for VerifyingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("VerifyingKey").finish_non_exhaustive()
    }
}

impl fmt::Debug for SharedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedKey").field("cipher", &self.cipher).finish_non_exhaustive()
    }
}
