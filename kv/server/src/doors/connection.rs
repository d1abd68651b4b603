//! Connections of clients, of any protocol, and the list of all of them.
//!
//! A connection's task is aborted only while it waits for its client: idle, or stalled in a write. A
//! task of the same worker checks and aborts, and a worker runs one task at a time, so that no request
//! is lost in between.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use node::Time;
use parking_lot::Mutex;
use tokio::task::AbortHandle;

/// Protocol of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Door {
    /// The native protocol.
    Native,
    /// The Redis protocol.
    Resp,
}

impl Door {
    /// Returns the protocols that it offers in a TLS handshake.
    pub(super) fn protocols(self) -> &'static [&'static str] {
        match self {
            Door::Native => &["h2", "http/1.1"],
            Door::Resp => &[],
        }
    }
}

/// One connection.
#[derive(Debug)]
pub(crate) struct Connection {
    /// Number of the connection, from 1.
    pub(crate) id: u64,
    pub(crate) door: Door,
    /// The client's address and ours.
    pub(crate) peer: SocketAddr,
    pub(crate) local: SocketAddr,
    /// Index of its worker.
    pub(crate) worker: usize,
    /// Time at which it was accepted.
    pub(crate) since: Time,
    /// Time of its last answer, in milliseconds since the epoch.
    active_ms: AtomicU64,
    /// Whether it has unanswered requests.
    busy: AtomicBool,
    /// Time since when its client reads no answers, or sends no more of a large request, in milliseconds
    /// since the epoch; 0 if it does.
    stalled_ms: AtomicU64,
    /// Names that the client has set.
    pub(crate) names: Mutex<Names>,
    task: Mutex<Task>,
}

/// The task of a connection.
#[derive(Debug)]
enum Task {
    /// Started, and its handle is not yet known.
    Starting,
    Running(AbortHandle),
    /// Closed before its handle was known, or ended.
    Closed,
}

/// Names that a client sets for itself, and what else describes it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    pub(crate) name: String,
    /// Name of its user.
    pub(crate) user: String,
    pub(crate) library: String,
    pub(crate) library_version: String,
    /// The version of RESP.
    pub(crate) resp: u8,
    /// The last command of its last input, or `NULL`.
    pub(crate) command: &'static str,
    pub(crate) database: u8,
    /// Numbers of its channels, patterns and shard channels.
    pub(crate) subscriptions: [usize; 3],
    pub(crate) is_blocked: bool,
    pub(crate) is_monitor: bool,
}

impl Connection {
    /// Records that requests are in flight.
    pub(crate) fn begin(&self) {
        self.busy.store(true, Ordering::Relaxed);
    }

    /// Records that all requests are answered.
    pub(crate) fn finish(&self, now: Time) {
        self.busy.store(false, Ordering::Relaxed);
        self.active_ms.store(now.0, Ordering::Relaxed);
    }

    /// Records since when the client reads no answers; `None` if it does.
    pub(crate) fn set_stalled(&self, since: Option<Time>) {
        self.stalled_ms.store(since.map_or(0, |time| time.0), Ordering::Relaxed);
    }

    /// Whether requests are in flight.
    pub(crate) fn is_busy(&self) -> bool {
        self.busy.load(Ordering::Relaxed)
    }

    /// Whether it waits for publications.
    pub(crate) fn is_subscribed(&self) -> bool {
        self.names.lock().subscriptions != [0; 3]
    }

    /// Whether it waits for publications or monitors commands, so that its silence is not idleness.
    pub(crate) fn is_listening(&self) -> bool {
        self.is_subscribed() || self.names.lock().is_monitor
    }

    /// Returns the milliseconds since its last answer; 0 while a request is in flight.
    pub(crate) fn idle_ms(&self, now: Time) -> u64 {
        match self.is_busy() {
            true => 0,
            false => now.since_ms(Time(self.active_ms.load(Ordering::Relaxed))),
        }
    }

    /// Returns the milliseconds since when its client reads no answers; 0 if it does.
    pub(crate) fn stalled_ms(&self, now: Time) -> u64 {
        match self.stalled_ms.load(Ordering::Relaxed) {
            0 => 0,
            since => now.since_ms(Time(since)),
        }
    }

    /// Formats it with the fields of `CLIENT LIST` in redis; those that mean nothing here are 0. `running` is
    /// the name and the size of the command that is being executed, if that is known.
    pub(crate) fn describe(&self, now: Time, running: Option<(String, usize)>) -> String {
        let Connection { id, peer, local, .. } = self;
        let is_subscribed = self.is_subscribed();
        let Names {
            name,
            user,
            library,
            library_version,
            resp,
            command,
            database,
            subscriptions,
            is_blocked,
            is_monitor,
        } = &*self.names.lock();
        let [channels, patterns, shards] = subscriptions;
        let flags = match () {
            () if *is_monitor => 'O',
            () if *is_blocked => 'b',
            () if is_subscribed => 'P',
            () => 'N',
        };
        let (age, idle) = (now.since_ms(self.since) / 1000, self.idle_ms(now) / 1000);
        let (command, input_bytes) = running.unwrap_or_else(|| ((*command).to_owned(), 0));
        format!(
            "id={id} addr={peer} laddr={local} fd={id} name={name} age={age} idle={idle} flags={flags} \
             db={database} sub={channels} psub={patterns} ssub={shards} multi=-1 \
             qbuf={input_bytes} qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 \
             rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r cmd={command} user={user} redir=-1 resp={resp} \
             lib-name={library} lib-ver={library_version}"
        )
    }

    /// Sets the task that serves it.
    pub(crate) fn set_task(&self, task: AbortHandle) {
        let mut state = self.task.lock();
        match *state {
            // It was closed before its task was known.
            Task::Closed => task.abort(),
            _ => *state = Task::Running(task),
        }
    }

    /// Whether it was closed, or has ended.
    pub(crate) fn has_ended(&self) -> bool {
        matches!(*self.task.lock(), Task::Closed)
    }

    /// Aborts its task.
    pub(crate) fn close(&self) {
        if let Task::Running(task) = std::mem::replace(&mut *self.task.lock(), Task::Closed) {
            task.abort();
        }
    }
}

/// All connections of a server.
#[derive(Debug)]
pub(crate) struct Connections {
    open: Mutex<BTreeMap<u64, Arc<Connection>>>,
    next_id: AtomicU64,
    max: usize,
}

/// Registration of a connection in the list, which ends when it is dropped.
#[derive(Debug)]
pub(crate) struct Registration {
    all: Arc<Connections>,
    pub(crate) connection: Arc<Connection>,
}

impl Connections {
    /// Creates an empty list of at most `max` connections.
    pub(crate) fn new(max: usize) -> Connections {
        Connections { open: Mutex::default(), next_id: AtomicU64::new(1), max }
    }

    /// Registers a connection, within the limit.
    pub(crate) fn enter(
        self: &Arc<Self>,
        door: Door,
        (peer, local): (SocketAddr, SocketAddr),
        worker: usize,
        now: Time,
    ) -> Option<Registration> {
        let mut open = self.open.lock();
        if open.len() >= self.max {
            return None;
        }
        let connection = Arc::new(Connection {
            id: self.next_id.fetch_add(1, Ordering::Relaxed),
            door,
            peer,
            local,
            worker,
            since: now,
            active_ms: AtomicU64::new(now.0),
            busy: AtomicBool::new(false),
            stalled_ms: AtomicU64::new(0),
            names: Mutex::new(Names {
                user: proto::DEFAULT_USER.to_owned(),
                resp: 2,
                command: "NULL",
                ..Names::default()
            }),
            task: Mutex::new(Task::Starting),
        });
        open.insert(connection.id, Arc::clone(&connection));
        Some(Registration { all: Arc::clone(self), connection })
    }

    /// Returns all connections, the oldest first.
    pub(crate) fn list(&self) -> Vec<Arc<Connection>> {
        self.open.lock().values().cloned().collect()
    }

    /// Returns the number of connections.
    pub(crate) fn len(&self) -> usize {
        self.open.lock().len()
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.all.open.lock().remove(&self.connection.id);
    }
}
