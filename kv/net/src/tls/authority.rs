//! A certificate authority in a folder: [`Authority`].
//!
//! ```text
//!  ca.pem  crl.pem          its certificate and its revocation list: for everybody
//!  ca.key                   its key: for nobody
//!  NAME.pem  NAME.key       the newest certificate of a subject, and its key
//!  issued/NAME-SERIAL.pem   every certificate, so that one that was replaced can be revoked
//! ```
//!
//! All keys are ECDSA P-256, which every TLS library and browser accepts.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use graviola::hashing::{Hash, Sha256};
use graviola::signing::ecdsa::{P256, SigningKey};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyUsagePurpose, RevokedCertParams,
    SanType, SerialNumber,
};
use rustls::pki_types::{CertificateRevocationListDer, PrivatePkcs8KeyDer, ServerName};
use x509_cert::crl::CertificateList;
use x509_cert::der::{Decode, pem};

use super::certificate::{Certificate, Role};
use super::error::{TlsError, check_processor};
use super::files::{Pem, TlsFiles, replace};

const CERTIFICATE: &str = "ca.pem";
const KEY: &str = "ca.key";
const REVOCATIONS: &str = "crl.pem";
const ISSUED: &str = "issued";

/// Permissions of files.
const PUBLIC: u32 = 0o644;
const SECRET: u32 = 0o600;

/// Validity of an authority: twenty years.
const LIFETIME: Duration = Duration::from_hours(20 * 365 * 24);

/// Time by which certificates are backdated, for machines whose clocks are behind.
const CLOCK_SKEW: Duration = Duration::from_hours(1);

/// A certificate authority. Its folder is locked while it is open.
pub struct Authority {
    folder: PathBuf,
    key: Key,
    certificate: Certificate,
    _lock: File,
}

/// The subject of a new certificate.
#[derive(Clone, Debug)]
pub struct Subject {
    /// Its common name, and the name of its files: letters, digits, `-`, `_` and `.`.
    pub name: String,
    /// Its role.
    pub role: Role,
    /// The only number under which it may speak; `None` for any at its hosts.
    pub id: Option<u64>,
    /// DNS names and IP addresses where it is reached. Only a client may have none.
    pub hosts: Vec<String>,
    /// End of the validity, which is cut to that of the authority.
    pub expires: SystemTime,
}

/// A key pair as rcgen uses it.
struct Key {
    private: SigningKey<P256>,
    public: Vec<u8>,
}

impl Authority {
    /// Creates an authority, and its folder if that is missing.
    ///
    /// # Errors
    /// If the folder has an authority already, or cannot be written.
    pub fn create(folder: &Path) -> Result<Authority, TlsError> {
        check_processor()?;
        fs::create_dir_all(folder.join(ISSUED)).map_err(|error| TlsError::file(folder, error))?;
        let _lock = lock(folder)?;
        if folder.join(KEY).exists() || folder.join(CERTIFICATE).exists() {
            return Err(TlsError::file(folder, "there is an authority already"));
        }
        let key = Key::generate()?;
        let signed = key.authority().self_signed(&key).map_err(TlsError::invalid)?;
        replace(&folder.join(KEY), &key.to_pem()?, SECRET)?;
        replace(&folder.join(CERTIFICATE), &signed.pem(), PUBLIC)?;
        let certificate = Certificate::parse(signed.der())?;
        let authority = Authority { folder: folder.to_owned(), key, certificate, _lock };
        authority.write_revocations(Vec::new())?;
        Ok(authority)
    }

    /// Opens an authority that [`Authority::create`] made. Waits while it is open elsewhere.
    ///
    /// # Errors
    /// If its files are missing or damaged.
    pub fn open(folder: &Path) -> Result<Authority, TlsError> {
        check_processor()?;
        let _lock = lock(folder)?;
        let file = Pem::read(&folder.join(KEY))?;
        let der: PrivatePkcs8KeyDer<'_> = file.first("private key")?;
        let certificate = Certificate::read(&folder.join(CERTIFICATE))?;
        let key = SigningKey::from_pkcs8_der(der.secret_pkcs8_der()).ok().map(Key::new);
        let key = key.filter(|key| certificate.subject == format!("CN={}", key.authority_name()));
        let key = key.ok_or_else(|| file.error("another program made this authority"))?;
        Ok(Authority { folder: folder.to_owned(), key, certificate, _lock })
    }

    /// Returns the files of a client without a certificate.
    #[must_use]
    pub fn trust(&self) -> TlsFiles {
        TlsFiles {
            authority: Some(self.folder.join(CERTIFICATE)),
            revocations: Some(self.folder.join(REVOCATIONS)),
            ..TlsFiles::default()
        }
    }

    /// Generates a key and issues its certificate. They replace those of the same name, which stay valid.
    ///
    /// # Errors
    /// If the subject is invalid, or the folder cannot be written.
    pub fn issue(&self, subject: &Subject) -> Result<TlsFiles, TlsError> {
        subject.validate()?;
        let Subject { name, role, id, hosts, expires } = subject;
        let key = Key::generate()?;
        let mut params = key.params(name, *expires.min(&self.certificate.expires));
        let named = CertificateParams::new(hosts.clone()).map_err(TlsError::invalid)?;
        params.subject_alt_names = named.subject_alt_names;
        let uri = role.uri(*id).try_into().map_err(TlsError::invalid)?;
        params.subject_alt_names.push(SanType::URI(uri));
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if *role != Role::Client {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        let signed = params.signed_by(&key, &self.issuer()).map_err(TlsError::invalid)?;
        let serial = hex::encode(Certificate::parse(signed.der())?.serial);
        let copy = self.folder.join(format!("{ISSUED}/{name}-{serial}.pem"));
        let path = |extension| self.folder.join(format!("{name}.{extension}"));
        replace(&copy, &signed.pem(), PUBLIC)?;
        replace(&path("key"), &key.to_pem()?, SECRET)?;
        replace(&path("pem"), &signed.pem(), PUBLIC)?;
        Ok(TlsFiles { certificate: Some(path("pem")), key: Some(path("key")), ..self.trust() })
    }

    /// Adds a certificate to the revocation list, unless it is there.
    ///
    /// # Errors
    /// If another authority issued it, or the list cannot be read or written.
    pub fn revoke(&self, certificate: &Certificate) -> Result<(), TlsError> {
        if certificate.issuer != self.certificate.subject || *certificate == self.certificate {
            return Err(TlsError::invalid("this authority has not issued the certificate"));
        }
        let entry = |serial: &[u8], time: SystemTime| RevokedCertParams {
            serial_number: SerialNumber::from_slice(serial),
            revocation_time: time.into(),
            reason_code: None,
            invalidity_date: None,
        };
        let file = Pem::read(&self.folder.join(REVOCATIONS))?;
        let der: CertificateRevocationListDer<'_> = file.first("revocation list")?;
        let list: CertificateList = Decode::from_der(&der).map_err(|error| file.error(error))?;
        let listed = list.tbs_cert_list.revoked_certificates.unwrap_or_default();
        if listed.iter().any(|it| it.serial_number.as_bytes() == certificate.serial) {
            return Ok(());
        }
        let mut revoked = vec![entry(&certificate.serial, SystemTime::now())];
        for it in listed {
            revoked.push(entry(it.serial_number.as_bytes(), it.revocation_date.to_system_time()));
        }
        self.write_revocations(revoked)
    }

    fn write_revocations(&self, revoked_certs: Vec<RevokedCertParams>) -> Result<(), TlsError> {
        let params = CertificateRevocationListParams {
            this_update: (SystemTime::now() - CLOCK_SKEW).into(),
            next_update: self.certificate.expires.into(),
            // The list only grows.
            crl_number: SerialNumber::from(revoked_certs.len() as u64 + 1),
            issuing_distribution_point: None,
            revoked_certs,
            key_identifier_method: KeyIdMethod::PreSpecified(self.key.id()),
        };
        let list = params.signed_by(&self.issuer()).and_then(|list| list.pem());
        replace(&self.folder.join(REVOCATIONS), &list.map_err(TlsError::invalid)?, PUBLIC)
    }

    fn issuer(&self) -> Issuer<'_, &Key> {
        Issuer::new(self.key.authority(), &self.key)
    }
}

impl Subject {
    /// Creates a subject without a number, on this machine, for a year.
    #[must_use]
    pub fn local(role: Role, name: &str) -> Subject {
        let hosts = match role {
            Role::Client => Vec::new(),
            _ => ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into(),
        };
        let expires = SystemTime::now() + Duration::from_hours(365 * 24);
        Subject { name: name.to_owned(), role, id: None, hosts, expires }
    }

    fn validate(&self) -> Result<(), TlsError> {
        let is_plain = self.name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        if !is_plain || self.name.len() > 64 || matches!(&*self.name, "" | "ca" | "crl") {
            let rule = "a name has 1 to 64 letters, digits, `-`, `_` or `.`, and is not ca or crl";
            return Err(TlsError::invalid(rule));
        }
        if self.hosts.is_empty() && self.role != Role::Client {
            return Err(TlsError::invalid("the certificate of a server needs a host"));
        }
        let is_host = |host: &str| ServerName::try_from(host.trim_start_matches("*.")).is_ok();
        match self.hosts.iter().find(|host| !is_host(host)) {
            Some(host) => Err(TlsError::Invalid(format!("`{host}` is no DNS name or IP address"))),
            None => Ok(()),
        }
    }
}

impl Key {
    fn new(private: SigningKey<P256>) -> Key {
        Key { public: private.private_key.public_key_uncompressed().into(), private }
    }

    fn generate() -> Result<Key, TlsError> {
        SigningKey::generate().map(Key::new).map_err(TlsError::invalid)
    }

    fn to_pem(&self) -> Result<String, TlsError> {
        let mut buffer = [0; 256];
        let der = self.private.to_pkcs8_der(&mut buffer).map_err(TlsError::invalid)?;
        pem::encode_string("PRIVATE KEY", pem::LineEnding::LF, der).map_err(TlsError::invalid)
    }

    /// Returns the key identifier, by method 1 of RFC 7093.
    fn id(&self) -> Vec<u8> {
        Sha256::hash(&self.public).as_ref()[..20].to_vec()
    }

    /// Returns a name that no other authority has, so that several can be trusted at once.
    fn authority_name(&self) -> String {
        format!("tinykv authority {}", hex::encode(&self.id()[..8]))
    }

    fn authority(&self) -> CertificateParams {
        let mut params = self.params(&self.authority_name(), SystemTime::now() + LIFETIME);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params
    }

    /// Returns the fields that all certificates have.
    fn params(&self, name: &str, expires: SystemTime) -> CertificateParams {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.key_identifier_method = KeyIdMethod::PreSpecified(self.id());
        // Positive, and always of the same length.
        let serial = (rand::random::<u128>() >> 2) | (1 << 126);
        params.serial_number = Some(SerialNumber::from_slice(&serial.to_be_bytes()));
        params.not_before = (SystemTime::now().min(expires) - CLOCK_SKEW).into();
        params.not_after = expires.into();
        params
    }
}

impl rcgen::PublicKeyData for Key {
    fn der_bytes(&self) -> &[u8] {
        &self.public
    }

    fn algorithm(&self) -> &'static rcgen::SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

impl rcgen::SigningKey for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        let mut buffer = [0; 128];
        let signature = self.private.sign_asn1::<Sha256>(&[message], &mut buffer);
        signature.map(<[u8]>::to_vec).map_err(|_| rcgen::Error::RemoteKeyError)
    }
}

/// Locks a folder, so that of two revocations at once neither is lost.
fn lock(folder: &Path) -> Result<File, TlsError> {
    let locked = File::open(folder).and_then(|file| file.lock().map(|()| file));
    locked.map_err(|error| TlsError::file(folder, error))
}
