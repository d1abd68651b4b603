//! Files of keys and certificates in PEM: [`TlsFiles`].

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use rustls::pki_types::pem::PemObject;

use super::error::TlsError;

/// The files of a process, all in PEM. A server needs `certificate` and `key`, a client `authority`, and a
/// member of a cluster all three.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// Its certificate, followed by those of intermediate authorities.
    pub certificate: Option<PathBuf>,
    /// The private key of the certificate: ECDSA P-256 or P-384, Ed25519, or RSA.
    pub key: Option<PathBuf>,
    /// Certificates of the trusted authorities.
    pub authority: Option<PathBuf>,
    /// Their certificate revocation lists.
    pub revocations: Option<PathBuf>,
}

/// Contents of [`TlsFiles`] at one moment.
#[derive(PartialEq, Eq)]
pub(super) struct Contents {
    /// Certificate and key.
    pub(super) own: Option<(Pem, Pem)>,
    pub(super) authority: Option<Pem>,
    pub(super) revocations: Option<Pem>,
}

/// A file that has been read.
#[derive(PartialEq, Eq)]
pub(super) struct Pem {
    path: PathBuf,
    text: Vec<u8>,
}

impl TlsFiles {
    pub(super) fn read(&self) -> Result<Contents, TlsError> {
        if self.certificate.is_some() != self.key.is_some() {
            return Err(TlsError::invalid("a certificate and its key are needed together"));
        }
        if self.revocations.is_some() && self.authority.is_none() {
            return Err(TlsError::invalid("a revocation list needs its authority's certificate"));
        }
        let read = |path: &Option<PathBuf>| path.as_deref().map(Pem::read).transpose();
        Ok(Contents {
            own: read(&self.certificate)?.zip(read(&self.key)?),
            authority: read(&self.authority)?,
            revocations: read(&self.revocations)?,
        })
    }
}

impl Pem {
    pub(super) fn read(path: &Path) -> Result<Pem, TlsError> {
        let text = fs::read(path).and_then(|file| Ok(proto::text::without_mark(&file)?.to_vec()));
        let text = text.map_err(|error| TlsError::file(path, error))?;
        Ok(Pem { path: path.to_owned(), text })
    }

    /// Returns all sections of one kind, at least one. `kind` names it in errors.
    pub(super) fn all<T: PemObject>(&self, kind: &str) -> Result<Vec<T>, TlsError> {
        match T::pem_slice_iter(&self.text).collect::<Result<Vec<T>, _>>() {
            Ok(sections) if !sections.is_empty() => Ok(sections),
            Ok(_) => Err(self.error(format!("there is no {kind} in PEM format"))),
            // The parser's message may quote a part of a key.
            Err(_) => Err(self.error("a PEM section is damaged or incomplete")),
        }
    }

    /// Returns the first section of one kind.
    pub(super) fn first<T: PemObject>(&self, kind: &str) -> Result<T, TlsError> {
        Ok(self.all(kind)?.swap_remove(0))
    }

    pub(super) fn error(&self, reason: impl ToString) -> TlsError {
        TlsError::file(&self.path, reason)
    }
}

/// Replaces a file atomically and durably by one with the permissions `mode`.
pub(super) fn replace(path: &Path, text: &str, mode: u32) -> Result<(), TlsError> {
    let new = path.with_extension(format!("{:016x}", rand::random::<u64>()));
    let write = || -> io::Result<()> {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&new)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&new, path)?;
        File::open(path.with_file_name("."))?.sync_all()
    };
    write().map_err(|error| TlsError::file(path, error))
}
