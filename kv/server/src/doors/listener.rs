//! Acceptance of connections, and their distribution over the workers: [`Listener`].

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};

use crate::descriptors::{self, Peer};
use crate::doors::connection::Door;
use crate::doors::context::Context;
use crate::doors::overflow::Overflow;
use crate::doors::worker::Worker;

/// Maximum delay after a failed accept.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Listener of one protocol.
#[derive(Debug)]
pub(crate) struct Listener {
    pub(crate) door: Door,
    pub(crate) listener: TcpListener,
    pub(crate) context: Arc<Context>,
    pub(crate) workers: Arc<Vec<Worker>>,
    /// Index of the next worker, shared by all listeners.
    pub(crate) next_worker: Arc<AtomicUsize>,
}

impl Listener {
    /// Accepts connections until the task is aborted.
    pub(crate) async fn run(self) {
        let mut backoff = Duration::from_millis(1);
        let overflow = Overflow::new(self.door);
        loop {
            match self.listener.accept().await {
                Ok((socket, _)) => {
                    backoff = Duration::from_millis(1);
                    if let Err(error) = self.take(socket, &overflow) {
                        log::debug!("a connection was lost"; "error" => error.to_string());
                    }
                }
                Err(error) => {
                    // Usually out of file descriptors, which ending connections release.
                    log::warn!("cannot take a connection"; "error" => error.to_string());
                    tokio::time::sleep(backoff).await;
                    backoff = (backoff * 2).min(BACKOFF_MAX);
                }
            }
        }
    }

    /// Passes a connection to a worker, or refuses it.
    fn take(&self, socket: TcpStream, overflow: &Overflow) -> io::Result<()> {
        socket.set_nodelay(true)?;
        SockRef::from(&socket).set_keepalive(true)?;
        let worker =
            &self.workers[self.next_worker.fetch_add(1, Ordering::Relaxed) % self.workers.len()];
        let addresses = (socket.peer_addr()?, socket.local_addr()?);
        let now = self.context.now();
        let is_afforded = descriptors::leaves_enough(&socket, Peer::Client);
        let registration = match is_afforded {
            true => self.context.connections.enter(self.door, addresses, worker.index(), now),
            false => None,
        };
        match registration {
            Some(registration) => {
                match self.door {
                    Door::Native => self.context.metrics.connections_native.inc(),
                    Door::Resp => self.context.metrics.connections_resp.inc(),
                };
                worker.serve(socket.into_std()?, registration);
            }
            None => {
                self.context.metrics.rejected.connections.inc();
                match is_afforded {
                    true => overflow.refuse(socket, &self.context),
                    false => overflow.refuse_at_once(&socket),
                }
            }
        }
        Ok(())
    }
}
