//! Certificates and TLS: [`Tls`] for connections, [`Authority`] to issue and revoke certificates.
//!
//! The protocol is rustls' and the algorithms are graviola's, which needs no C compiler.
//!
//! Invariants: the files are read again every second, and replace the settings only if all of them are
//! valid together. Sessions are not resumed, so every connection proves a certificate that is valid now.
//! An open connection ends before its next byte once the certificate of its other side is revoked.

mod authority;
mod certificate;
mod error;
mod files;
mod session;
mod settings;

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{fmt, thread};

use parking_lot::{Mutex, RwLock};
use rustls::ServerConfig;

pub use authority::{Authority, Subject};
pub use certificate::{Certificate, Role};
pub(crate) use error::check_processor;
pub use error::{Refusal, TlsError};
pub use files::TlsFiles;
pub(crate) use session::Session;

use files::Contents;
use settings::Settings;

/// Interval at which the files are compared with those in use.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The certificate of a process and the authorities that it trusts, kept up to date with their files.
///
/// Clones share everything. [`Stream`](crate::Stream) opens connections with it.
#[derive(Clone)]
pub struct Tls(Arc<Shared>);

struct Shared {
    files: TlsFiles,
    /// Contents from which `settings` were made. Locked for the whole of a reload.
    contents: Mutex<Contents>,
    settings: RwLock<Arc<Settings>>,
    /// Number of times that `settings` were replaced.
    reloads: AtomicU64,
    /// Ends the thread that reloads when it is dropped.
    _stop: mpsc::Sender<()>,
}

/// Terms on which a listener accepts connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Accept {
    /// Whether a client without a certificate is refused. One that is presented is always verified.
    pub requires_certificate: bool,
    /// Application protocols (ALPN) such as `h2`, the preferred one first; empty to negotiate none.
    pub protocols: &'static [&'static str],
}

impl Tls {
    /// Reads the files, and starts a thread that follows their changes until the last clone is dropped.
    ///
    /// # Errors
    /// [`TlsError`] names the file that cannot be used.
    pub fn open(files: TlsFiles) -> Result<Tls, TlsError> {
        check_processor()?;
        let contents = files.read()?;
        let settings = RwLock::new(Arc::new(Settings::new(&contents)?));
        let (_stop, stopped) = mpsc::channel();
        let (contents, reloads) = (Mutex::new(contents), AtomicU64::new(0));
        let shared = Arc::new(Shared { files, contents, settings, reloads, _stop });
        let weak = Arc::downgrade(&shared);
        let thread = thread::Builder::new().name("certificates".into());
        thread.spawn(move || follow(&weak, &stopped)).map_err(TlsError::Thread)?;
        Ok(Tls(shared))
    }

    /// Takes up changes of the files now, instead of within a second.
    ///
    /// # Errors
    /// Those of [`Tls::open`]. The settings stay as they were.
    pub fn reload(&self) -> Result<(), TlsError> {
        let mut in_use = self.0.contents.lock();
        let contents = self.0.files.read()?;
        if contents != *in_use {
            *self.0.settings.write() = Arc::new(Settings::new(&contents)?);
            *in_use = contents;
            self.0.reloads.fetch_add(1, Ordering::Release);
            log::info!("the certificates are reloaded");
        }
        Ok(())
    }

    /// Returns the number of times that changed files were taken up.
    #[must_use]
    pub fn reloads(&self) -> u64 {
        self.0.reloads.load(Ordering::Acquire)
    }

    /// Returns the certificate of this process, if it has one.
    #[must_use]
    pub fn certificate(&self) -> Option<Certificate> {
        self.settings().certificate.clone()
    }

    /// Returns the present configuration for one connection, for a protocol that does its own handshake.
    ///
    /// # Errors
    /// `InvalidInput` without a certificate, or if clients need one and no authority is trusted.
    pub fn server_config(&self, accept: Accept) -> io::Result<Arc<ServerConfig>> {
        self.settings().server(accept)
    }

    fn settings(&self) -> Arc<Settings> {
        Arc::clone(&self.0.settings.read())
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tls").field(&self.0.files).finish()
    }
}

/// Two are equal if they follow the same files.
impl PartialEq for Tls {
    fn eq(&self, other: &Tls) -> bool {
        self.0.files == other.0.files
    }
}

impl Eq for Tls {}

/// Whether a connection whose client sends this byte first begins a TLS handshake.
#[must_use]
pub fn is_handshake(first: u8) -> bool {
    first == u8::from(rustls::ContentType::Handshake)
}

/// Reloads the files at intervals, and logs each new reason why that fails.
fn follow(shared: &Weak<Shared>, stopped: &mpsc::Receiver<()>) {
    let mut logged = None;
    while stopped.recv_timeout(RELOAD_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let Some(shared) = shared.upgrade() else { return };
        let failure = Tls(shared).reload().err().map(|error| error.to_string());
        if let Some(reason) = failure.as_ref().filter(|_| failure != logged) {
            log::warn!("the certificates are not reloaded: the old ones stay in use";
                "reason" => reason.clone());
        }
        logged = failure;
    }
}
