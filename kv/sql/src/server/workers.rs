//! Threads that serve sessions: [`Workers`]. Each has an event loop, on which its sessions run as [fibers](crate::fiber).

use std::io;
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use rustls::ServerConfig;
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio::task::LocalSet;

use super::socket::Socket;
use crate::error::Result;
use crate::fiber::Fiber;
use crate::instance::Instance;
use crate::mysql;
use crate::session::Session;

/// A new connection, with the configuration of TLS if it must use that.
type Accepted = (TcpStream, Option<Arc<ServerConfig>>);

/// The queue of each thread, and the number of its connections. The threads end with their last session after this is
/// dropped.
pub(super) struct Workers(Vec<(mpsc::UnboundedSender<Accepted>, Arc<AtomicUsize>)>);

impl Workers {
    pub(super) fn start(instance: &Arc<Instance>, count: usize) -> io::Result<Workers> {
        let start = |number: usize| {
            let ((queue, accepted), load) =
                (mpsc::unbounded_channel(), Arc::new(AtomicUsize::new(0)));
            let runtime = Builder::new_current_thread().enable_all().build()?;
            let (instance, own_load) = (instance.clone(), load.clone());
            thread::Builder::new().name(format!("worker-{number}")).spawn(move || {
                let sessions = LocalSet::new();
                sessions.spawn_local(run(instance, accepted, own_load));
                runtime.block_on(sessions);
            })?;
            Ok((queue, load))
        };
        (0..count.max(1)).map(start).collect::<io::Result<_>>().map(Workers)
    }

    /// Passes a connection to the thread that has the fewest.
    pub(super) fn serve(&self, accepted: Accepted) {
        if let Some((queue, load)) =
            self.0.iter().min_by_key(|(_, load)| load.load(Ordering::Relaxed))
        {
            load.fetch_add(1, Ordering::Relaxed);
            // The thread ends only after its queue.
            let _ = queue.send(accepted);
        }
    }
}

async fn run(
    instance: Arc<Instance>,
    mut accepted: mpsc::UnboundedReceiver<Accepted>,
    load: Arc<AtomicUsize>,
) {
    while let Some(accepted) = accepted.recv().await {
        let (instance, load) = (instance.clone(), load.clone());
        let session = tokio::task::spawn_local(async move {
            let peer = accepted.0.peer_addr().map(|it| it.to_string()).unwrap_or_default();
            if let Err(error) = serve(instance.clone(), accepted).await {
                instance.metrics.count_error(&error);
                log::debug!("a client is not served"; "peer" => peer, "reason" => error.message);
            }
        });
        // Also after a panic.
        tokio::task::spawn_local(async move {
            drop(session.await);
            load.fetch_sub(1, Ordering::Relaxed);
        });
    }
}

async fn serve(instance: Arc<Instance>, (stream, tls): Accepted) -> Result<()> {
    let session = move || {
        let stream = Arc::new(stream);
        let mut socket = Socket::new(stream.clone(), tls)?;
        let session = Session::open(&instance, Some(stream))
            .inspect_err(|it| drop(mysql::refuse(&mut socket, &it.clone().into())))?;
        mysql::serve(&mut socket, session);
        Ok(())
    };
    Fiber::new(Session::STACK_BYTES, session)?.await
}
