//! Identity that a certificate states: [`Certificate`], [`Role`].
//!
//! Role and number are a URI among the subject's alternative names, beside its hosts: `tinykv://store` or
//! `tinykv://store/3`. Any authority can issue that.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::str::FromStr;
use std::time::SystemTime;

use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use x509_cert::der::Decode;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use super::error::TlsError;
use super::files::Pem;

/// Beginning of the URI with role and number.
const SCHEME: &str = "tinykv://";

/// Kind of process to which a certificate belongs. Only processes of one role are peers of each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A `tinykv-server`.
    Store,
    /// A `tinyscheduler-server`.
    Scheduler,
    /// A `tinysql-server`, which is a client of the stores.
    Sql,
    /// A member of another protocol on this library.
    Node,
    /// A client. Its certificate is not valid for a server.
    Client,
}

/// The statements of an X.509 certificate. Those of a [`Stream`](crate::Stream) are verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// Distinguished name of its subject, such as `CN=alice`.
    pub subject: String,
    /// Distinguished name of its authority.
    pub issuer: String,
    /// Its serial number, big-endian.
    pub serial: Vec<u8>,
    /// Role of its subject; `None` if it states none.
    pub role: Option<Role>,
    /// The only number under which its subject may speak; `None` for any at its hosts.
    pub id: Option<u64>,
    /// DNS names and IP addresses of its subject.
    pub hosts: Vec<String>,
    /// End of its validity.
    pub expires: SystemTime,
    der: CertificateDer<'static>,
}

impl Role {
    const ALL: [Role; 5] = [Role::Store, Role::Scheduler, Role::Sql, Role::Node, Role::Client];

    /// Returns its name in certificates and on command lines.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Role::Store => "store",
            Role::Scheduler => "scheduler",
            Role::Sql => "sql",
            Role::Node => "node",
            Role::Client => "client",
        }
    }

    pub(super) fn uri(self, id: Option<u64>) -> String {
        format!("{SCHEME}{self}{}", id.map(|id| format!("/{id}")).unwrap_or_default())
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Role {
    type Err = TlsError;

    fn from_str(name: &str) -> Result<Role, TlsError> {
        Role::ALL.into_iter().find(|role| role.name() == name).ok_or_else(|| {
            TlsError::Invalid(format!("a role is one of {}", Role::ALL.map(Role::name).join(", ")))
        })
    }
}

impl Certificate {
    /// Reads the first certificate of a PEM file, without verifying it.
    ///
    /// # Errors
    /// If the file cannot be read, or holds no certificate.
    pub fn read(path: &Path) -> Result<Certificate, TlsError> {
        let file = Pem::read(path)?;
        Certificate::parse(&file.first("certificate")?).map_err(|error| file.error(error))
    }

    /// Checks that its subject has this role, and may speak under this number.
    ///
    /// # Errors
    /// The reason why not, for people.
    pub fn check_identity(&self, role: Option<Role>, id: u64) -> Result<(), String> {
        let name = |role: Option<Role>| role.map_or("none", Role::name);
        let subject = &self.subject;
        if self.role != role {
            let (has, needs) = (name(self.role), name(role));
            return Err(format!("the certificate {subject} has the role {has}, not {needs}"));
        }
        match self.id {
            Some(own) if own != id => {
                Err(format!("the certificate {subject} is for number {own}, not {id}"))
            }
            _ => Ok(()),
        }
    }

    /// Checks that it is valid for the host of `HOST:PORT`.
    ///
    /// # Errors
    /// The reason why not, for people.
    pub fn check_address(&self, address: &str) -> Result<(), String> {
        let verify = |name| {
            let parsed = ParsedCertificate::try_from(&self.der).ok()?;
            rustls::client::verify_server_name(&parsed, &name).ok()
        };
        server_name(address).and_then(verify).ok_or_else(|| {
            let (subject, hosts) = (&self.subject, self.hosts.join(", "));
            format!("the certificate {subject} is for the hosts [{hosts}], not for {address}")
        })
    }

    pub(super) fn parse(der: &CertificateDer<'_>) -> Result<Certificate, TlsError> {
        let parsed = x509_cert::Certificate::from_der(der).map_err(TlsError::invalid)?;
        let body = parsed.tbs_certificate();
        let mut certificate = Certificate {
            subject: body.subject().to_string(),
            issuer: body.issuer().to_string(),
            serial: body.serial_number().as_bytes().to_vec(),
            role: None,
            id: None,
            hosts: Vec::new(),
            expires: body.validity().not_after.to_system_time(),
            der: der.clone().into_owned(),
        };
        let names = body.get_extension::<SubjectAltName>().map_err(TlsError::invalid)?;
        for name in names.into_iter().flat_map(|(_, names)| names.0) {
            match name {
                GeneralName::DnsName(host) => certificate.hosts.push(host.to_string()),
                GeneralName::IpAddress(bytes) => certificate.hosts.extend(ip(bytes.as_bytes())),
                GeneralName::UniformResourceIdentifier(uri) => {
                    let Some(identity) = uri.as_str().strip_prefix(SCHEME) else { continue };
                    let (role, id) = identity.split_once('/').unzip();
                    certificate.role = Some(role.unwrap_or(identity).parse()?);
                    certificate.id = id.map(str::parse).transpose().map_err(TlsError::invalid)?;
                }
                _ => {}
            }
        }
        Ok(certificate)
    }
}

/// Returns the host of `HOST:PORT`.
pub(super) fn server_name(address: &str) -> Option<ServerName<'static>> {
    let (host, _) = address.rsplit_once(':')?;
    ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).ok()
}

fn ip(bytes: &[u8]) -> Option<String> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    Some(v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()?.to_string())
}
