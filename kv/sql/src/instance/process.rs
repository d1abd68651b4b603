//! The sessions of a server as others see them, for `SHOW PROCESSLIST`, `KILL` and stopping: [`Processes`].

use std::collections::BTreeMap;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::error::{Result, bail};
use crate::store::Interrupt;

/// Time that killed sessions get to release their locks.
const KILL_WAIT: Duration = Duration::from_secs(2);

pub(crate) struct Processes {
    by_id: Mutex<BTreeMap<u32, Arc<Process>>>,
    left: Condvar,
    next_id: AtomicU32,
}

pub(crate) struct Process {
    pub(crate) id: u32,
    /// `None` for a session within this process.
    pub(crate) peer: Option<SocketAddr>,
    socket: Option<Arc<TcpStream>>,
    pub(crate) interrupt: Interrupt,
    pub(crate) activity: Mutex<Activity>,
}

#[derive(Clone, Default)]
pub(crate) struct Activity {
    /// Empty before the login.
    pub(crate) user: String,
    pub(crate) database: Option<String>,
    pub(crate) statement: Option<String>,
    pub(crate) since: Option<Instant>,
    pub(crate) is_in_transaction: bool,
}

impl Processes {
    pub(super) fn new() -> Processes {
        // Behind a load balancer a KILL may reach another server, where it should not hit a stranger.
        let next_id = AtomicU32::new(rand::random_range(1..1000) * 1_000_000);
        Processes { by_id: Mutex::default(), left: Condvar::new(), next_id }
    }

    pub(crate) fn add(&self, socket: Option<Arc<TcpStream>>, limit: usize) -> Result<Arc<Process>> {
        let peer = socket.as_ref().map(|it| it.peer_addr()).transpose()?;
        let mut by_id = self.by_id.lock();
        if by_id.len() >= limit {
            bail!(TooManyConnections, "Too many connections");
        }
        let mut ids = std::iter::repeat_with(|| self.next_id.fetch_add(1, Ordering::Relaxed));
        let id = ids.find(|id| !by_id.contains_key(id)).unwrap_or_default();
        let process = Process {
            id,
            peer,
            interrupt: Interrupt::of_client(socket.as_ref()),
            socket,
            activity: Mutex::default(),
        };
        Ok(by_id.entry(id).or_insert(Arc::new(process)).clone())
    }

    pub(crate) fn remove(&self, id: u32) {
        self.by_id.lock().remove(&id);
        self.left.notify_all();
    }

    pub(crate) fn all(&self) -> Vec<Arc<Process>> {
        self.by_id.lock().values().cloned().collect()
    }

    /// Closes idle sessions, gives the others time to end, and kills the rest.
    pub(crate) fn drain(&self, grace: Duration) {
        let is_idle = |it: &Activity| it.statement.is_none() && !it.is_in_transaction;
        // A statement that has just arrived can still be answered.
        self.all()
            .iter()
            .filter(|it| is_idle(&it.activity.lock()))
            .for_each(|it| it.close(Shutdown::Read));
        let mut by_id = self.by_id.lock();
        self.left.wait_while_for(&mut by_id, |it| !it.is_empty(), grace);
        by_id.values().for_each(|it| it.kill());
        self.left.wait_while_for(&mut by_id, |it| !it.is_empty(), KILL_WAIT);
    }
}

impl Process {
    /// Ends the session, which rolls its transaction back.
    pub(crate) fn kill(&self) {
        self.interrupt.raise(true);
        self.close(Shutdown::Both);
    }

    fn close(&self, how: Shutdown) {
        // The client may have closed it already.
        let _ = self.socket.as_ref().map(|it| it.shutdown(how));
    }
}
