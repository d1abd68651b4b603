//! The clients of a store that have sent `MONITOR`: [`Monitors`], [`Monitor`].

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use proto::doors::Topic;

use super::channels::{Channels, Subscriber};
use crate::doors::connection::Connection;

/// The monitors of a store. They subscribe to a private channel, so the queue limit of subscribers applies to them.
#[derive(Debug, Default)]
pub(crate) struct Monitors {
    channels: Arc<Channels>,
    /// Their number, which every command reads without a lock.
    count: AtomicUsize,
}

/// The subscription of one connection. It ends when it is dropped.
#[derive(Debug)]
pub(crate) struct Monitor {
    pub(crate) subscriber: Subscriber,
    monitors: Arc<Monitors>,
    connection: Arc<Connection>,
}

impl Monitors {
    /// Queues a line for all monitors, if there are any.
    pub(crate) fn tell(&self, line: impl FnOnce() -> Option<String>) {
        if self.count.load(Ordering::Relaxed) > 0
            && let Some(line) = line()
        {
            self.channels.publish(Topic::Channel, &Bytes::new(), Some(&line.into()));
        }
    }
}

impl Monitor {
    pub(crate) fn new(monitors: &Arc<Monitors>, connection: &Arc<Connection>) -> Monitor {
        let mut subscriber = Subscriber::new(&monitors.channels, connection);
        subscriber.subscribe(Topic::Channel, b"");
        monitors.count.fetch_add(1, Ordering::Relaxed);
        let mut names = connection.names.lock();
        (names.subscriptions, names.is_monitor) = ([0; 3], true);
        Monitor { subscriber, monitors: Arc::clone(monitors), connection: Arc::clone(connection) }
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        self.monitors.count.fetch_sub(1, Ordering::Relaxed);
        self.connection.names.lock().is_monitor = false;
    }
}
