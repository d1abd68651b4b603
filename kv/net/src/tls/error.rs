//! Errors of files with keys and certificates, and of handshakes.

use std::io;
use std::path::{Path, PathBuf};

use rustls::{AlertDescription as Alert, CertificateError, Error};

/// Reason why keys or certificates cannot be used or made.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read or written, or its contents are invalid.
    #[error("{}: {reason}", file.display())]
    File {
        /// The file.
        file: PathBuf,
        /// Description, which never quotes the contents.
        reason: String,
    },
    /// Arguments are invalid, or contradict each other.
    #[error("{0}")]
    Invalid(String),
    /// The processor lacks instructions that the algorithms need.
    #[error(
        "encryption needs a processor with AES, AVX2 and ADX, or with the cryptography of ARMv8"
    )]
    Processor,
    /// The thread that follows the files cannot be started.
    #[error("cannot start a thread")]
    Thread(#[source] io::Error),
}

impl TlsError {
    pub(super) fn file(file: &Path, reason: impl ToString) -> TlsError {
        TlsError::File { file: file.to_owned(), reason: reason.to_string() }
    }

    pub(super) fn invalid(reason: impl ToString) -> TlsError {
        TlsError::Invalid(reason.to_string())
    }
}

/// Fails on a processor on which graviola would panic.
pub(crate) fn check_processor() -> Result<(), TlsError> {
    graviola::util::is_cpu_supported().then_some(()).ok_or(TlsError::Processor)
}

/// Failure of TLS itself, as opposed to one of the network. Streams return it inside an [`io::Error`].
#[derive(Debug, thiserror::Error)]
#[error("TLS: {}", describe(.0))]
pub struct Refusal(pub(super) Error);

impl Refusal {
    /// Whether an error of a stream is one of TLS.
    #[must_use]
    pub fn is_cause_of(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|cause| cause.is::<Refusal>())
    }

    /// Replaces an error of rustls by one in words for people.
    pub(super) fn explain(error: io::Error) -> io::Error {
        error.downcast::<Error>().map_or_else(|other| other, |error| Refusal(error).into())
    }
}

impl From<Refusal> for io::Error {
    fn from(refusal: Refusal) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, refusal)
    }
}

fn describe(error: &Error) -> String {
    let text = match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "the other side's certificate is not from a trusted authority"
        }
        Error::InvalidCertificate(CertificateError::Revoked) => {
            "the other side's certificate is revoked"
        }
        Error::InvalidCertificate(CertificateError::ExpiredContext { .. }) => {
            "the other side's certificate has expired"
        }
        Error::InvalidCertificate(CertificateError::NotValidYetContext { .. }) => {
            "the other side's certificate is not valid yet: compare the clocks"
        }
        Error::NoCertificatesPresented => "the other side has no certificate",
        Error::AlertReceived(Alert::CertificateRequired) => "the server requires a certificate",
        Error::AlertReceived(Alert::CertificateRevoked) => "our certificate is revoked",
        Error::AlertReceived(Alert::CertificateExpired) => "our certificate has expired",
        Error::AlertReceived(Alert::UnknownCA) => {
            "our certificate is not from an authority that the other side trusts"
        }
        Error::InvalidMessage(_) => "the other side does not speak TLS",
        other => return other.to_string(),
    };
    text.to_owned()
}
