//! Threads that serve sessions: [`Workers`]. Each has an event loop, on which its sessions run as [fibers](crate::fiber).
//!
//! A fiber cannot change threads. So a session that [moves](super::balance) ends its fiber between two commands, and goes on in a
//! new one, with the same stack.

use std::io;
use std::net::TcpStream;
use std::sync::Arc;
use std::thread;
use std::time::Instant;

use rustls::ServerConfig;
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio::task::LocalSet;

use super::balance::Balance;
use super::socket::Socket;
use crate::error::Result;
use crate::fiber::{self, Fiber, Stack};
use crate::instance::Instance;
use crate::mysql::{self, Client};
use crate::session::Session;

/// The threads of a server. They end together, once this is dropped and no session is left: a session that has moved may still
/// have tasks on its old loop.
pub(super) struct Workers {
    instance: Arc<Instance>,
    balance: Arc<Balance>,
    queues: Vec<mpsc::UnboundedSender<(Seat, Arrival)>>,
}

/// The place of a connection on a loop.
struct Seat {
    workers: Arc<Workers>,
    number: usize,
}

enum Arrival {
    /// A new connection, with the configuration of TLS if it must use that.
    Accepted(TcpStream, Option<Arc<ServerConfig>>),
    Moved(Box<Connection>, Stack),
}

/// A connection between two commands.
struct Connection {
    socket: Socket,
    client: Client,
}

impl Workers {
    pub(super) fn start(
        instance: &Arc<Instance>,
        regular: usize,
        spare: usize,
    ) -> io::Result<Arc<Workers>> {
        let balance = Arc::new(Balance::new(regular, spare, Instant::now()));
        let start = |number: usize| {
            let (queue, arrivals) = mpsc::unbounded_channel();
            let report = |is_busy| {
                let balance = balance.clone();
                move || balance.set_busy(number, is_busy, Instant::now())
            };
            let runtime = Builder::new_current_thread()
                .enable_all()
                .on_thread_park(report(false))
                .on_thread_unpark(report(true))
                .build()?;
            thread::Builder::new().name(format!("worker-{number}")).spawn(move || {
                let sessions = LocalSet::new();
                sessions.spawn_local(run(arrivals));
                runtime.block_on(sessions);
            })?;
            Ok(queue)
        };
        let queues = (0..regular + spare).map(start).collect::<io::Result<_>>()?;
        Ok(Arc::new(Workers { instance: instance.clone(), balance, queues }))
    }

    /// Serves a new connection.
    pub(super) fn serve(self: &Arc<Self>, stream: TcpStream, tls: Option<Arc<ServerConfig>>) {
        self.send(self.balance.first_loop(), Arrival::Accepted(stream, tls));
    }

    fn send(self: &Arc<Self>, number: usize, arrival: Arrival) {
        self.balance.enter(number);
        // The thread ends only after its queue.
        let _ = self.queues[number].send((Seat { workers: self.clone(), number }, arrival));
    }
}

impl Seat {
    /// Serves a connection until it ends or moves.
    async fn serve(self, arrival: Arrival) -> Result<()> {
        let (workers, number) = (self.workers.clone(), self.number);
        let mut fiber = match arrival {
            Arrival::Accepted(stream, tls) => {
                Fiber::new(Session::STACK_BYTES, move || -> Result<_> {
                    Ok(Connection::open(&workers.instance, stream, tls)?.serve(&workers, number))
                })?
            }
            Arrival::Moved(mut connection, stack) => Fiber::on(stack, move || {
                connection.socket.follow_thread();
                Ok(connection.serve(&workers, number))
            }),
        };
        if let Some((next, connection)) = (&mut fiber).await? {
            self.workers.instance.metrics.moves.inc();
            self.workers.send(next, Arrival::Moved(connection, fiber.into_stack()));
        }
        Ok(())
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.workers.balance.leave(self.number);
    }
}

impl Connection {
    fn open(
        instance: &Arc<Instance>,
        stream: TcpStream,
        tls: Option<Arc<ServerConfig>>,
    ) -> Result<Connection> {
        let stream = Arc::new(stream);
        let mut socket = Socket::new(stream.clone(), tls)?;
        let session = Session::open(instance, Some(stream))
            .inspect_err(|it| drop(mysql::refuse(&mut socket, &it.clone().into())))?;
        Ok(Connection { socket, client: Client::new(session) })
    }

    /// Serves the connection on loop `number`. If it must move, returns the target loop and the connection.
    fn serve(self, workers: &Workers, number: usize) -> Option<(usize, Box<Connection>)> {
        let (Connection { mut socket, client }, mut next) = (self, None);
        let client = client.serve(&mut socket, &mut || {
            next = workers.balance.next_loop(number, fiber::is_alone(), Instant::now());
            next.is_some()
        })?;
        Some((next?, Box::new(Connection { socket, client })))
    }
}

async fn run(mut arrivals: mpsc::UnboundedReceiver<(Seat, Arrival)>) {
    while let Some((seat, arrival)) = arrivals.recv().await {
        tokio::task::spawn_local(async move {
            let instance = seat.workers.instance.clone();
            let peer = match &arrival {
                Arrival::Accepted(stream, _) => stream.peer_addr().ok(),
                Arrival::Moved(..) => None,
            };
            if let Err(error) = seat.serve(arrival).await {
                instance.metrics.count_error(&error);
                let peer = peer.map(|it| it.to_string()).unwrap_or_default();
                log::debug!("a client is not served"; "peer" => peer, "reason" => error.message);
            }
        });
    }
}
