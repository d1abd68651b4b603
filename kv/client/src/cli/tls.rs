//! The global options for TLS.

use std::path::PathBuf;

use tinykv_client::{Tls, TlsError, TlsFiles};

use super::GLOBAL;

#[derive(Clone, clap::Args)]
pub(super) struct TlsArgs {
    /// Connect with TLS, and trust the authorities in this file
    #[arg(long, env = "TINYKV_TLS_CA", value_name = "FILE", global = true, help_heading = GLOBAL)]
    tls_ca: Option<PathBuf>,
    /// The certificate of this client, for servers that require one
    #[arg(long, env = "TINYKV_TLS_CERT", value_name = "FILE", global = true, help_heading = GLOBAL)]
    tls_cert: Option<PathBuf>,
    /// The private key of that certificate
    #[arg(long, env = "TINYKV_TLS_KEY", value_name = "FILE", global = true, help_heading = GLOBAL)]
    tls_key: Option<PathBuf>,
    /// Refuse servers whose certificates are in this revocation list
    #[arg(long, env = "TINYKV_TLS_CRL", value_name = "FILE", global = true, help_heading = GLOBAL)]
    tls_crl: Option<PathBuf>,
}

impl TlsArgs {
    /// Reads the files; `None` if none is named.
    pub(super) fn open(&self) -> Result<Option<Tls>, TlsError> {
        let TlsArgs {
            tls_ca: authority,
            tls_cert: certificate,
            tls_key: key,
            tls_crl: revocations,
        } = self.clone();
        match (TlsFiles { certificate, key, authority, revocations }) {
            files if files.authority.is_some() => Tls::open(files).map(Some),
            files if files == TlsFiles::default() => Ok(None),
            _ => Err(TlsError::Invalid("TLS needs --tls-ca, to verify the server".to_owned())),
        }
    }
}
