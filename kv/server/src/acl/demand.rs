//! The permissions that a request needs, and the reasons to refuse it: [`Demand`], [`Denial`].

use super::catalog::Operation;

/// The permissions that one command needs.
#[derive(Debug)]
pub(crate) struct Demand<'a> {
    pub(crate) operation: &'static Operation,
    /// The subcommand, or else the first argument, which a rule such as `+select|0` names.
    pub(crate) argument: Option<&'a [u8]>,
    pub(crate) targets: Vec<(Target<'a>, KeyAccess)>,
}

/// Keys or channels that a command touches.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Target<'a> {
    Key(&'a [u8]),
    /// The first key and the key after the last; `None` means no bound.
    Range(&'a [u8], Option<&'a [u8]>),
    Channel(&'a [u8]),
    /// A pattern of channels.
    Channels(&'a [u8]),
}

impl<'a> Target<'a> {
    /// Returns the key, or the start of the range.
    pub(crate) fn first_key(self) -> &'a [u8] {
        let (Target::Key(key)
        | Target::Range(key, _)
        | Target::Channel(key)
        | Target::Channels(key)) = self;
        key
    }
}

/// Kinds of access to the value of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyAccess {
    pub(super) read: bool,
    pub(super) write: bool,
}

impl KeyAccess {
    /// Existence or size only, which either permission allows.
    pub(crate) const METADATA: KeyAccess = KeyAccess { read: false, write: false };
    pub(crate) const READ: KeyAccess = KeyAccess { read: true, write: false };
    pub(crate) const WRITE: KeyAccess = KeyAccess { read: false, write: true };
    pub(crate) const BOTH: KeyAccess = KeyAccess { read: true, write: true };

    pub(super) fn union(self, other: KeyAccess) -> KeyAccess {
        KeyAccess { read: self.read || other.read, write: self.write || other.write }
    }
}

/// Reason why a client or a request is refused. Nothing was executed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Denial {
    #[error("authentication required: give a user and a password")]
    Unauthenticated,
    #[error("invalid username-password pair or user is disabled.")]
    WrongPassword,
    #[error(
        "tinykv is running in protected mode: the default user has no password, so it is only \
         accepted from the loopback interface. Set a password with --requirepass-file or --aclfile, \
         or, if everybody who can reach this server is trusted, start it with --protected-mode=false"
    )]
    Protected,
    #[error("this user has no permissions to run the '{0}' command")]
    Command(&'static Operation),
    /// Holds the key.
    #[error("this user has no permissions to access one of the keys used as arguments")]
    Key(Vec<u8>),
    /// Holds the start of the range.
    #[error("this user has no permissions to access all keys of the range: narrow it to a prefix")]
    Range(Vec<u8>),
    /// Holds the channel.
    #[error("this user has no permissions to access one of the channels used as arguments")]
    Channel(Vec<u8>),
    #[error("max number of clients reached for this user")]
    Connections,
    #[error("this user is over its quota of {unit} per second, try again in {after_ms} ms")]
    Rate { unit: &'static str, after_ms: u64 },
}
