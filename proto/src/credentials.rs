//! The name and password with which a client authenticates: [`Credentials`].

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Name of the user of clients that name none.
pub const DEFAULT_USER: &str = "default";

/// A user's name and password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credentials {
    /// Name of the user; [`DEFAULT_USER`] for a server that only has a password.
    #[serde(rename = "u")]
    pub user: String,
    /// One of the user's passwords.
    #[serde(rename = "p")]
    pub password: Password,
}

impl Credentials {
    /// Creates credentials.
    #[must_use]
    pub fn new(user: impl Into<String>, password: impl Into<Bytes>) -> Credentials {
        Credentials { user: user.into(), password: Password::new(password) }
    }
}

/// A password. Its `Debug` output hides it, so that it does not end up in a log.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Password(Bytes);

impl Password {
    /// Creates a password from any bytes.
    #[must_use]
    pub fn new(bytes: impl Into<Bytes>) -> Password {
        Password(bytes.into())
    }

    /// Returns the secret bytes.
    #[must_use]
    pub fn expose(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(redacted)")
    }
}
