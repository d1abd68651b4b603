//! File descriptors: those of the engine and the log come before connections.
//!
//! The system allocates the lowest free descriptor. So a high one shows that nearly all are in use,
//! whoever uses them, and a connection that gets it is refused.

use std::os::fd::{AsRawFd, RawFd};

use rustix::process::{Resource, getrlimit};

/// The remote end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Peer {
    /// A client, on any port for clients.
    Client,
    /// Another store, which this one needs to serve clients.
    Store,
}

/// Part of the descriptors that connections of clients leave free.
const FREE_PART: u64 = 4;

/// Maximum number of descriptors that they leave free.
const FREE_MAX: u64 = 1024;

/// Whether enough descriptors are free beside that of a new connection.
pub(crate) fn leaves_enough(socket: &impl AsRawFd, peer: Peer) -> bool {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    is_below(socket.as_raw_fd(), limit, peer)
}

fn is_below(descriptor: RawFd, limit: u64, peer: Peer) -> bool {
    let free = (limit / FREE_PART).min(FREE_MAX);
    let free = match peer {
        Peer::Client => free,
        Peer::Store => free / 2,
    };
    u64::try_from(descriptor).is_ok_and(|descriptor| descriptor < limit - free)
}

#[cfg(test)]
mod tests {
    use super::{Peer, is_below};

    #[test]
    fn clients_leave_a_quarter_and_stores_half_of_that() {
        let last = |limit, peer| (0..).find(|fd| !is_below(*fd, limit, peer));
        assert_eq!(last(1024, Peer::Client), Some(768));
        assert_eq!(last(1024, Peer::Store), Some(896));
        assert_eq!(last(20_000, Peer::Client), Some(18_976));
        assert!(is_below(i32::MAX, u64::MAX, Peer::Client));
    }
}
