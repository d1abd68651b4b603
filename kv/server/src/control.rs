//! The control thread: takes connections of clients, and answers at the status address.
//!
//! It begins before the data is recovered and ends after the last client is served, so that `/live` and
//! `/ready` tell of both.

use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::{io, mem};

use net::tls::{Accept, Tls};
use socket2::{Domain, Socket, Type};
use tokio::runtime::Builder;
use tokio::sync::oneshot;

use crate::config::{Address, Config};
use crate::doors::{Context, Door, Listener, Worker};
use crate::error::StartError;
use crate::observe::{self, Observed};

/// Maximum number of connections that wait to be accepted; the system may allow fewer
/// (`net.core.somaxconn`).
const BACKLOG: i32 = 4096;

/// The running control thread. Dropping it ends the thread.
#[derive(Debug)]
pub(crate) struct Control {
    /// Where it answers about the server.
    status: Option<SocketAddr>,
    observed: Observed,
    stage: Stage,
    /// Ends the thread when it is dropped.
    end: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

/// Other tasks of the thread that answers about the server.
#[derive(Debug)]
enum Stage {
    /// It waits for the doors.
    Starting(oneshot::Sender<Opened>),
    /// It takes connections until the sender is dropped, and says when it has stopped.
    Open {
        close: oneshot::Sender<()>,
        closed: mpsc::Receiver<()>,
    },
    Closed,
}

/// The listening sockets of the doors; `None` if a door is off.
#[derive(Debug)]
pub(crate) struct Doors {
    native: Option<TcpListener>,
    resp: Option<TcpListener>,
}

/// Doors through which connections are taken.
#[derive(Debug)]
struct Opened {
    doors: Doors,
    context: Arc<Context>,
    workers: Arc<Vec<Worker>>,
    close: oneshot::Receiver<()>,
    closed: mpsc::Sender<()>,
}

impl Control {
    /// Starts the thread, which answers at the status address from the beginning.
    pub(crate) fn start(
        status: &Address,
        tls: Option<(Tls, Accept)>,
    ) -> Result<Control, StartError> {
        let listener = listen_at(status)?;
        let status = listener.as_ref().map(TcpListener::local_addr).transpose()?;
        let observed = Observed::default();
        let (open, opened) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let body = {
            let observed = Arc::clone(&observed);
            move || runtime.block_on(run(listener, tls, observed, opened, ended))
        };
        let thread = Some(thread::Builder::new().name("control".into()).spawn(body)?);
        Ok(Control { status, observed, stage: Stage::Starting(open), end: Some(end), thread })
    }

    /// Returns the address where it answers about the server.
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        self.status
    }

    /// Returns what it answers about the server.
    pub(crate) fn pages(&self) -> axum::Router {
        observe::router(Arc::clone(&self.observed))
    }

    /// Passes connections to the workers from now on.
    pub(crate) fn serve(&mut self, doors: Doors, context: Arc<Context>, workers: Arc<Vec<Worker>>) {
        let _ = self.observed.set(Arc::clone(&context));
        let (close, closing) = oneshot::channel();
        let (closed, has_closed) = mpsc::channel();
        let opened = Opened { doors, context, workers, close: closing, closed };
        let open = Stage::Open { close, closed: has_closed };
        if let Stage::Starting(sender) = mem::replace(&mut self.stage, open) {
            // An error means that the thread has ended.
            let _ = sender.send(opened);
        }
    }

    /// Takes no more connections. When it returns, the thread has no handle of the workers.
    pub(crate) fn close_doors(&mut self) {
        if let Stage::Open { close, closed } = mem::replace(&mut self.stage, Stage::Closed) {
            drop(close);
            // An error means that the thread has ended.
            let _ = closed.recv();
        }
    }
}

impl Drop for Control {
    fn drop(&mut self) {
        self.stage = Stage::Closed;
        self.end = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Runs the control thread.
async fn run(
    status: Option<TcpListener>,
    tls: Option<(Tls, Accept)>,
    observed: Observed,
    opened: oneshot::Receiver<Opened>,
    ended: oneshot::Receiver<()>,
) {
    match status.map(tokio::net::TcpListener::from_std) {
        Some(Ok(listener)) => drop(tokio::spawn(observe::serve(listener, tls, observed))),
        Some(Err(error)) => log::error!("the status address failed"; "error" => error.to_string()),
        None => {}
    }
    // An error means that the server did not start.
    if let Ok(opened) = opened.await {
        opened.run().await;
    }
    // An error means that the sender was dropped, which is the sign to end.
    let _ = ended.await;
}

impl Opened {
    /// Takes connections until the doors are closed.
    async fn run(self) {
        let Opened { doors, context, workers, close, closed } = self;
        let next_worker = Arc::new(AtomicUsize::new(0));
        let mut listening = tokio::task::JoinSet::new();
        if let Some((sync, local)) = context.user_sync() {
            // A store may have missed the removal of a user.
            if local.scheduling.is_none() {
                sync.catch_up(local).await;
            }
            let context = Arc::clone(&context);
            listening.spawn(async move {
                if let Some((sync, local)) = context.user_sync() {
                    sync.follow(local).await;
                }
            });
        }
        for (door, listener) in [(Door::Native, doors.native), (Door::Resp, doors.resp)] {
            let Some(listener) = listener else { continue };
            match tokio::net::TcpListener::from_std(listener) {
                Ok(listener) => listening.spawn(
                    Listener {
                        door,
                        listener,
                        context: Arc::clone(&context),
                        workers: Arc::clone(&workers),
                        next_worker: Arc::clone(&next_worker),
                    }
                    .run(),
                ),
                Err(error) => {
                    context.halt.halt(format!("a listener failed: {error}"));
                    continue;
                }
            };
        }
        listening.spawn(observe::record(context));
        let _ = close.await;
        listening.shutdown().await;
        drop(workers);
        let _ = closed.send(());
    }
}

impl Doors {
    /// Listens at the configured addresses.
    pub(crate) fn listen(config: &Config) -> Result<Doors, StartError> {
        Ok(Doors { native: listen_at(&config.addr)?, resp: listen_at(&config.resp_addr)? })
    }

    /// Returns the address of the native protocol.
    pub(crate) fn native_address(&self) -> Option<SocketAddr> {
        self.native.as_ref()?.local_addr().ok()
    }

    /// Returns the address of the Redis protocol.
    pub(crate) fn resp_address(&self) -> Option<SocketAddr> {
        self.resp.as_ref()?.local_addr().ok()
    }
}

/// Listens at an address of the configuration, unless it is off.
fn listen_at(address: &Address) -> Result<Option<TcpListener>, StartError> {
    match address {
        Address::At(address) => listen(address).map(Some),
        _ => Ok(None),
    }
}

/// Listens at `HOST:PORT`, at the first of its addresses where that succeeds.
pub(crate) fn listen(address: &str) -> Result<TcpListener, StartError> {
    let bind = |at: SocketAddr| -> io::Result<TcpListener> {
        let socket = Socket::new(Domain::for_address(at), Type::STREAM, None)?;
        // A restart does not wait for the connections of the process before.
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        socket.bind(&at.into())?;
        socket.listen(BACKLOG)?;
        Ok(socket.into())
    };
    let listen = || {
        let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
        for at in address.to_socket_addrs()? {
            match bind(at) {
                Ok(listener) => return Ok(listener),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    };
    listen().map_err(|source| StartError::Listen { address: address.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpStream;

    use super::{Address, Control};

    #[test]
    fn a_store_that_recovers_its_data_lives_and_is_not_ready() {
        let control = Control::start(&Address::At("127.0.0.1:0".to_owned()), None).unwrap();
        let code = |path: &str| {
            let mut socket = TcpStream::connect(control.address().unwrap()).unwrap();
            write!(socket, "GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").unwrap();
            let mut answer = String::new();
            socket.read_to_string(&mut answer).unwrap();
            answer.split(' ').nth(1).unwrap().to_owned()
        };
        assert_eq!(
            ["/live", "/ready", "/health", "/status"].map(code),
            ["200", "503", "503", "503"]
        );
    }
}
