//! Configuration of rustls from one version of the files: [`Settings`].

use std::io;
use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, Error, RootCertStore, ServerConfig};

use super::Accept;
use super::certificate::Certificate;
use super::error::TlsError;
use super::files::{Contents, Pem};

/// Keys and verifiers, ready for handshakes.
pub(super) struct Settings {
    pub(super) certificate: Option<Certificate>,
    provider: Arc<CryptoProvider>,
    key: Option<Arc<SingleCertAndKey>>,
    /// `None` if no authority is trusted.
    verifiers: Option<Verifiers>,
}

struct Verifiers {
    server: Arc<WebPkiServerVerifier>,
    client: Arc<dyn ClientCertVerifier>,
    /// Also accepts a client without a certificate.
    optional_client: Arc<dyn ClientCertVerifier>,
}

impl Settings {
    pub(super) fn new(contents: &Contents) -> Result<Settings, TlsError> {
        let provider = Arc::new(rustls_graviola::default_provider());
        let own = contents.own.as_ref().map(|(chain, key)| certified_key(chain, key, &provider));
        let (certificate, key) = own.transpose()?.unzip();
        let verifiers = |roots| Verifiers::new(roots, contents.revocations.as_ref(), &provider);
        let verifiers = contents.authority.as_ref().map(verifiers).transpose()?;
        Ok(Settings { certificate, provider, key, verifiers })
    }

    pub(super) fn server(&self, accept: Accept) -> io::Result<Arc<ServerConfig>> {
        let key = self.key.clone().ok_or_else(|| missing("a certificate for this server"))?;
        let verifier = match (&self.verifiers, accept.requires_certificate) {
            (Some(verifiers), true) => Arc::clone(&verifiers.client),
            (Some(verifiers), false) => Arc::clone(&verifiers.optional_client),
            (None, true) => return Err(missing("an authority to verify clients")),
            (None, false) => WebPkiClientVerifier::no_client_auth(),
        };
        let mut config = ServerConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(key);
        config.alpn_protocols = accept.protocols.iter().map(|name| (*name).into()).collect();
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config))
    }

    pub(super) fn client(&self) -> io::Result<Arc<ClientConfig>> {
        let verifiers = self.verifiers.as_ref();
        let verifiers = verifiers.ok_or_else(|| missing("an authority to verify servers"))?;
        let builder = ClientConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_webpki_verifier(Arc::clone(&verifiers.server));
        let mut config = match self.key.clone() {
            Some(key) => builder.with_client_cert_resolver(key),
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        Ok(Arc::new(config))
    }

    /// Verifies the chain of a server with this name, or else of a client. An empty one is accepted.
    pub(super) fn verify(
        &self,
        chain: &[CertificateDer<'_>],
        server: Option<&ServerName<'_>>,
        at: UnixTime,
    ) -> Result<(), Error> {
        let Some((leaf, rest)) = chain.split_first() else { return Ok(()) };
        let verifiers = self.verifiers.as_ref().ok_or(CertificateError::UnknownIssuer)?;
        match server {
            Some(name) => verifiers.server.verify_server_cert(leaf, rest, name, &[], at).map(drop),
            None => verifiers.client.verify_client_cert(leaf, rest, at).map(drop),
        }
    }
}

impl Verifiers {
    fn new(
        authority: &Pem,
        revocations: Option<&Pem>,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Verifiers, TlsError> {
        let mut roots = RootCertStore::empty();
        for certificate in authority.all("certificate")? {
            roots.add(certificate).map_err(|error| authority.error(error))?;
        }
        let roots = Arc::new(roots);
        let lists: Vec<CertificateRevocationListDer<'_>> =
            revocations.map(|file| file.all("revocation list")).transpose()?.unwrap_or_default();
        // An authority without a list has revoked nothing.
        let client = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
            .with_crls(lists.clone())
            .allow_unknown_revocation_status();
        let server = WebPkiServerVerifier::builder_with_provider(roots, provider.clone())
            .with_crls(lists)
            .allow_unknown_revocation_status();
        let invalid = |error| revocations.unwrap_or(authority).error(error);
        Ok(Verifiers {
            server: server.build().map_err(invalid)?,
            optional_client: client.clone().allow_unauthenticated().build().map_err(invalid)?,
            client: client.build().map_err(invalid)?,
        })
    }
}

/// Parses a chain of certificates and the key of its first one.
fn certified_key(
    chain: &Pem,
    key: &Pem,
    provider: &CryptoProvider,
) -> Result<(Certificate, Arc<SingleCertAndKey>), TlsError> {
    let certificates: Vec<CertificateDer<'_>> = chain.all("certificate")?;
    let own = Certificate::parse(&certificates[0]).map_err(|error| chain.error(error))?;
    match CertifiedKey::from_der(certificates, key.first("unencrypted private key")?, provider) {
        Ok(certified) => Ok((own, Arc::new(certified.into()))),
        Err(Error::InconsistentKeys(_)) => Err(key.error("this is not the key of the certificate")),
        Err(Error::InvalidCertificate(reason)) => {
            Err(chain.error(format!("this is no valid X.509 certificate of version 3: {reason}")))
        }
        Err(error) => Err(key.error(error)),
    }
}

fn missing(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, format!("TLS needs {what}"))
}
