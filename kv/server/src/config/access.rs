//! Flags for users and passwords, of stores and schedulers: [`AccessConfig`].
//!
//! Flags name files and never hold a password, so that none appears in a list of processes or in the output of
//! `--print-config`.

use std::path::PathBuf;

use client::read_password;
use proto::{Credentials, DEFAULT_USER, Password};

/// The users of a server, and its own credentials.
#[derive(Clone, Debug, clap::Args)]
pub struct AccessConfig {
    /// File whose first line is the password of the default user; it overrides those in `aclfile`.
    #[arg(long = "requirepass-file", value_name = "FILE", value_parser = read_password)]
    pub requirepass: Option<Password>,

    /// File of users in the format of Redis: `user NAME on >PASSWORD ~KEYS +COMMANDS`. They apply to all
    /// protocols.
    #[arg(long, value_name = "FILE")]
    pub aclfile: Option<PathBuf>,

    /// While the default user has no password, accept it only from the loopback interface.
    #[arg(long, value_name = "YES", default_value = "true", action = clap::ArgAction::Set, value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true)]
    pub protected_mode: bool,

    /// The user as which a store logs in to the schedulers, and a scheduler to the stores. It needs all
    /// permissions there.
    #[arg(long, value_name = "NAME", default_value = DEFAULT_USER)]
    pub cluster_user: String,

    /// File whose first line is the password of `cluster-user` [default: `requirepass-file`].
    #[arg(long = "cluster-password-file", value_name = "FILE", value_parser = read_password)]
    pub cluster_password: Option<Password>,
}

impl AccessConfig {
    /// Returns the credentials of this process at the others of its cluster; `None` if it has no password.
    pub(crate) fn credentials(&self) -> Option<Credentials> {
        let password = self.cluster_password.as_ref().or(self.requirepass.as_ref())?;
        Some(Credentials { user: self.cluster_user.clone(), password: password.clone() })
    }
}
