//! An [`Instance`] on the network: [`Server`].

mod balance;
mod discovery;
mod socket;
mod status;
mod workers;

use std::io;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use net::tls::{Accept, Tls};
use tokio::net::{TcpListener, TcpStream};

use crate::error::Result;
use crate::instance::Instance;
use workers::Workers;

pub use discovery::Discovery;

/// Interval between runs of [`Instance::clean_up`] and [`Instance::refresh_statistics`].
const CLEANUP_INTERVAL: Duration = Duration::from_secs(5);

/// Pause after a failed accept, such as for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A server that is ready to run.
pub struct Server {
    /// The databases.
    pub instance: Arc<Instance>,
    /// For MySQL's clients.
    pub listener: TcpListener,
    /// With certificates, MySQL's clients must use TLS.
    pub tls: Option<(Tls, Accept)>,
    /// For `/status`, `/ready` and `/metrics`.
    pub status: Option<TcpListener>,
    /// Time that open transactions get to end when the server stops.
    pub grace: Duration,
}

impl Server {
    /// Serves until `stop` is ready. Then it closes each connection as soon as that is outside of a transaction.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub async fn run(self, stop: impl Future<Output = ()>) -> io::Result<()> {
        let regular = Server::default_threads();
        self.run_with_spare(regular, cores().saturating_sub(regular), stop).await
    }

    /// Returns the number of threads for sessions: half of the cores, since fewer threads send larger batches. While those are
    /// saturated, [`Server::run`] also uses one for each other core.
    #[must_use]
    pub fn default_threads() -> usize {
        cores().div_ceil(2)
    }

    /// The same as [`Server::run`] with a fixed number of threads for sessions.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub async fn run_on(self, threads: usize, stop: impl Future<Output = ()>) -> io::Result<()> {
        self.run_with_spare(threads.max(1), 0, stop).await
    }

    async fn run_with_spare(
        mut self,
        regular: usize,
        spare: usize,
        stop: impl Future<Output = ()>,
    ) -> io::Result<()> {
        let workers = Workers::start(&self.instance, regular, spare)?;
        let instance = self.instance.clone();
        let cleanup =
            thread::Builder::new().name("cleanup".to_owned()).spawn(move || clean_up(&instance))?;
        let status =
            self.status.take().map(|it| tokio::spawn(status::serve(it, self.instance.clone())));
        tokio::select! {
            () = stop => {}
            () = self.accept(&workers) => {}
        }
        let Server { instance, listener, grace, .. } = self;
        instance.stopping.raise(true);
        drop(listener);
        let drained = tokio::task::spawn_blocking(move || {
            instance.processes.drain(grace);
            drop(cleanup.join());
        });
        drained.await?;
        status.inspect(|it| it.abort());
        Ok(())
    }

    async fn accept(&self, workers: &Arc<Workers>) {
        loop {
            match self.listener.accept().await {
                Ok((stream, peer)) => {
                    if let Err(error) = self.admit(stream, workers) {
                        self.instance.metrics.count_error(&error);
                        log::debug!("a client is not served"; "peer" => peer.to_string(), "reason" => error.message);
                    }
                }
                Err(error) => {
                    log::warn!("cannot accept a connection"; "error" => error.to_string());
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    fn admit(&self, stream: TcpStream, workers: &Arc<Workers>) -> Result<()> {
        let config = self.tls.as_ref().map(|(tls, accept)| tls.server_config(*accept));
        workers.serve(stream.into_std()?, config.transpose()?);
        Ok(())
    }
}

fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

fn clean_up(instance: &Instance) {
    // A join that is planned without them may take many times as long.
    if let Err(error) = instance.store.load_statistics() {
        log::info!("the statistics will be read later"; "reason" => error.message);
    }
    while instance.store.sleep(CLEANUP_INTERVAL, &instance.stopping).is_ok() {
        if let Err(error) = instance.clean_up().and(instance.refresh_statistics()) {
            log::info!("the cleanup will be repeated"; "reason" => error.message);
        }
    }
}
