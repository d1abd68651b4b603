//! Threads that serve connections: [`Worker`]. Each has an event loop and a mailbox, and a connection
//! stays with its worker.

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};
use tokio::sync::Notify;

use crate::doors::connection::{Connection, Door, Registration};
use crate::doors::context::Context;
use crate::doors::pacer::Pacer;
use crate::doors::socket::{IoQueue, Socket};
use crate::doors::stream::Stream;
use crate::doors::{grpc, native, resp, tls};
use crate::service::Mailbox;

/// Maximum number of tasks polled before the system is asked for more input.
const ROUND_TASKS_MAX: u32 = 1024;

/// Maximum number of scripts that run at once for a worker, each on a thread.
const SCRIPTS_MAX: usize = 16;

/// Interval between checks of the connections' time limits.
const SWEEP: Duration = Duration::from_millis(250);

/// Interval at which a stopping worker checks whether its connections have ended.
const DRAIN_STEP: Duration = Duration::from_millis(5);

/// A thread that serves connections.
#[derive(Debug)]
pub(crate) struct Worker {
    shared: Arc<Shared>,
    handle: Handle,
    thread: Option<JoinHandle<()>>,
}

/// State shared by a worker's tasks.
#[derive(Debug)]
pub(crate) struct Shared {
    index: usize,
    pub(crate) context: Arc<Context>,
    pub(crate) mailbox: Arc<Mailbox>,
    /// Pages of the status address, which clients of HTTP get at the native one, too.
    pages: axum::Router,
    batches: Arc<resp::Batches>,
    io: Option<Arc<IoQueue>>,
    pacer: Option<Arc<Pacer>>,
    stop: Notify,
}

impl Worker {
    /// Starts a worker.
    pub(crate) fn start(
        index: usize,
        context: Arc<Context>,
        pages: axum::Router,
        batches: Arc<resp::Batches>,
    ) -> io::Result<Worker> {
        let mailbox = Arc::new(Mailbox::new(Arc::clone(&context.service)));
        let io = context.config.io_uring.then(IoQueue::new);
        if let (0, Some(Err(error))) = (index, &io) {
            log::info!("io_uring is unavailable, so connections share no system calls"; "error" => error.to_string());
        }
        let io = io.and_then(Result::ok).map(Arc::new);
        // A round serves all connections with input before it asks for more, so that their writes form
        // one group.
        let mut builder = Builder::new_current_thread();
        builder.enable_all().event_interval(ROUND_TASKS_MAX);
        let pacer = context.config.coalesce_requests.then(|| pace(&mut builder));
        let shared = Arc::new(Shared {
            index,
            context,
            mailbox,
            pages,
            batches,
            io,
            pacer,
            stop: Notify::new(),
        });
        let runtime = builder
            .max_blocking_threads(SCRIPTS_MAX)
            .thread_stack_size(resp::SCRIPT_STACK_BYTES)
            .build()?;
        let handle = runtime.handle().clone();
        let body = {
            let shared = Arc::clone(&shared);
            move || runtime.block_on(shared.run())
        };
        let thread = thread::Builder::new().name(format!("worker-{index}")).spawn(body)?;
        Ok(Worker { shared, handle, thread: Some(thread) })
    }

    /// Returns its index among the workers.
    pub(crate) fn index(&self) -> usize {
        self.shared.index
    }

    /// Starts serving a connection.
    pub(crate) fn serve(&self, socket: std::net::TcpStream, registration: Registration) {
        let shared = Arc::clone(&self.shared);
        let connection = Arc::clone(&registration.connection);
        let task = self.handle.spawn(async move {
            let id = registration.connection.id;
            if let Err(error) = shared.serve(socket, &registration.connection).await {
                log::debug!("a connection failed"; "id" => id, "error" => error.to_string());
            }
            drop(registration);
        });
        connection.set_task(task.abort_handle());
    }

    /// Stops it once its connections have ended, or after the grace time. Dropping it joins the thread.
    pub(crate) fn stop(&self) {
        self.shared.stop.notify_one();
    }
}

/// Creates a pacer and hooks it into the runtime. It parks the thread, because tokio's timers are too coarse and IO would wake it.
fn pace(builder: &mut Builder) -> Arc<Pacer> {
    let pacer = Arc::new(Pacer::new(Instant::now()));
    let (woken, idle) = (Arc::clone(&pacer), Arc::clone(&pacer));
    builder.on_thread_unpark(move || woken.begin_round(Instant::now()));
    builder.on_thread_park(move || {
        if let Some(pause) =
            idle.next_round().and_then(|it| it.checked_duration_since(Instant::now()))
        {
            thread::park_timeout(pause);
        }
    });
    pacer
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.stop();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Shared {
    /// Serves connections until the worker is stopped.
    async fn run(self: Arc<Self>) {
        // Answers that are ready must not wait for the sync of a round.
        let io = self.io.clone();
        tokio::spawn(
            Arc::clone(&self.mailbox).forward(move || io.iter().for_each(|it| it.submit())),
        );
        tokio::spawn(Arc::clone(&self).sweep());
        if self.index == 0 {
            let context = Arc::clone(&self.context);
            tokio::spawn(async move { context.hub.follow().await });
        }
        self.stop.notified().await;
        self.drain().await;
    }

    /// Serves one connection.
    async fn serve(
        &self,
        socket: std::net::TcpStream,
        connection: &Arc<Connection>,
    ) -> io::Result<()> {
        let mut socket =
            tls::accept(TcpStream::from_std(socket)?, connection, &self.context).await?;
        if connection.door == Door::Native && socket.peek().await?.is_some_and(grpc::is_http) {
            let pages = self.pages.clone();
            return grpc::serve(socket, connection, &self.context, &self.mailbox, pages).await;
        }
        let socket = Socket::new(socket, self.io.clone());
        let stream = Stream::new(socket, Arc::clone(connection), Arc::clone(&self.context))
            .paced(self.pacer.as_ref());
        match connection.door {
            Door::Resp => resp::serve(stream, &self.context, &self.mailbox, &self.batches).await,
            Door::Native => native::serve(stream, &self.context, &self.mailbox).await,
        }
    }

    /// Returns this worker's connections.
    fn connections(&self) -> impl Iterator<Item = Arc<Connection>> {
        let index = self.index;
        self.context.connections.list().into_iter().filter(move |it| it.worker == index)
    }

    /// Closes connections that are idle or stalled for too long.
    async fn sweep(self: Arc<Self>) {
        let limit = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let idle_max = limit(self.context.config.idle_timeout.0);
        let stalled_max = limit(self.context.config.write_timeout.0);
        let mut interval = tokio::time::interval(SWEEP);
        loop {
            interval.tick().await;
            let now = self.context.now();
            for connection in self.connections() {
                let rejected = &self.context.metrics.rejected;
                if idle_max > 0 && connection.idle_ms(now) >= idle_max && !connection.is_listening()
                {
                    rejected.idle.inc();
                } else if connection.stalled_ms(now) >= stalled_max.max(1) {
                    rejected.slow.inc();
                } else {
                    continue;
                }
                log::info!("a connection is closed by a limit of time"; "id" => connection.id,
                    "peer" => connection.peer.to_string());
                connection.close();
            }
        }
    }

    /// Closes idle connections at once, busy ones after their answers, all after the grace time.
    async fn drain(&self) {
        let deadline = Instant::now() + self.context.config.shutdown_grace.0;
        loop {
            let mut left = 0;
            for connection in self.connections() {
                left += 1;
                if !connection.is_busy() || Instant::now() >= deadline {
                    connection.close();
                }
            }
            if left == 0 {
                return;
            }
            tokio::time::sleep(DRAIN_STEP).await;
        }
    }
}
