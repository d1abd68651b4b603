//! Flags for TLS, of stores and schedulers alike: [`TlsConfig`].

use std::path::PathBuf;
use std::time::SystemTime;

use net::tls::{Accept, Role, Tls, TlsError, TlsFiles};

/// Certificates of a server. The files are in PEM, and are reloaded when they change.
#[derive(Clone, Debug, clap::Args)]
pub struct TlsConfig {
    /// The certificate of this server (see `tinykv cert`): with one, every address speaks TLS and nothing else.
    /// All files of TLS are reloaded when they change.
    #[arg(long, value_name = "FILE", default_value = "")]
    pub tls_cert: String,

    /// The private key of `tls-cert`.
    #[arg(long, value_name = "FILE", default_value = "")]
    pub tls_key: String,

    /// Certificates of the authorities that vouch for other servers of the cluster, and for clients.
    #[arg(long, value_name = "FILE", default_value = "")]
    pub tls_ca: String,

    /// Their revocation lists. A revoked certificate also loses its open connections.
    #[arg(long, value_name = "FILE", default_value = "")]
    pub tls_crl: String,

    /// Clients need a certificate from `tls-ca`. Other servers of the cluster always do.
    #[arg(long, value_name = "YES", default_value = "false", default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub tls_auth_clients: bool,

    /// `status-addr` speaks plain HTTP all the same, for probes that have no certificate.
    #[arg(long, value_name = "YES", default_value = "false", default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub tls_plain_status: bool,

    /// The files, once the server has read them.
    #[arg(skip)]
    opened: Option<Tls>,
}

impl TlsConfig {
    /// Whether the server speaks TLS.
    #[must_use]
    pub fn is_on(&self) -> bool {
        !self.tls_cert.is_empty()
    }

    /// Checks the flags, and reads the files of a server with this role.
    pub(crate) fn open(&mut self, role: Role, is_clustered: bool) -> Result<(), TlsError> {
        let path = |flag: &str| (!flag.is_empty()).then(|| PathBuf::from(flag));
        let files = TlsFiles {
            certificate: path(&self.tls_cert),
            key: path(&self.tls_key),
            authority: path(&self.tls_ca),
            revocations: path(&self.tls_crl),
        };
        if files == TlsFiles::default() && !self.tls_auth_clients {
            return Ok(());
        }
        let invalid = |reason: &str| Err(TlsError::Invalid(reason.to_owned()));
        let verifies = is_clustered || role == Role::Scheduler || self.tls_auth_clients;
        if verifies && files.authority.is_none() {
            return invalid("--tls-ca is needed, to verify the certificates of others");
        }
        let tls = Tls::open(files)?;
        let Some(own) = tls.certificate() else {
            return invalid("--tls-cert and --tls-key are needed");
        };
        if own.expires < SystemTime::now() {
            return invalid("--tls-cert has expired: `tinykv cert issue` makes a new one");
        }
        match own.role {
            Some(other) if other != role => {
                return invalid(&format!("--tls-cert has the role {other}, not {role}"));
            }
            None if is_clustered => log::warn!(
                "--tls-cert states no role: any certificate of the authority without one passes for a \
                 server at its hosts"
            ),
            _ => {}
        }
        self.opened = Some(tls);
        Ok(())
    }

    /// Returns the certificates of a running server; `None` without TLS.
    pub(crate) fn opened(&self) -> Option<Tls> {
        self.opened.clone()
    }

    /// Returns how an address for clients with these application protocols accepts connections; `None`
    /// without TLS.
    pub(crate) fn door(&self, protocols: &'static [&'static str]) -> Option<(Tls, Accept)> {
        Some((self.opened()?, Accept { requires_certificate: self.tls_auth_clients, protocols }))
    }

    /// Returns the same for the status address.
    pub(crate) fn status(&self) -> Option<(Tls, Accept)> {
        self.door(&["http/1.1"]).filter(|_| !self.tls_plain_status)
    }
}
