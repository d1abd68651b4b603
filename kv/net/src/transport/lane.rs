//! Queue of messages to one node: [`Lane`].

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{Payload, PeerMetrics, PeersOptions};

/// Bytes after which a frame takes no further message.
const FRAME_BYTES: usize = 4 << 20;

/// Queue of messages to one node.
pub(super) struct Lane<M> {
    state: Mutex<State<M>>,
    /// Notified when a message is queued.
    filled: Notify,
    /// Notified when there may be room.
    drained: Notify,
    metrics: Arc<PeerMetrics>,
    bytes_max: usize,
}

struct State<M> {
    connected: bool,
    messages: VecDeque<M>,
    /// Bytes of `messages`.
    bytes: usize,
    /// Bytes of the messages taken last, which are being written.
    writing: usize,
    native: Option<String>,
}

impl<M> fmt::Debug for Lane<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lane").finish_non_exhaustive()
    }
}

impl<M: Payload> Lane<M> {
    pub(super) fn new(options: &PeersOptions, metrics: Arc<PeerMetrics>) -> Lane<M> {
        Lane {
            state: Mutex::new(State {
                connected: false,
                messages: VecDeque::new(),
                bytes: 0,
                writing: 0,
                native: None,
            }),
            filled: Notify::new(),
            drained: Notify::new(),
            metrics,
            bytes_max: options.lane_bytes_max,
        }
    }

    pub(super) fn metrics(&self) -> &Arc<PeerMetrics> {
        &self.metrics
    }

    /// Queues messages up to the limit. Returns the others.
    pub(super) fn send(&self, messages: Vec<M>) -> Vec<M> {
        let mut state = self.state.lock();
        if !state.connected {
            drop(state);
            self.metrics.dropped_offline.inc_by(messages.len() as u64);
            return messages;
        }
        let mut messages = messages.into_iter();
        while state.bytes < self.bytes_max {
            let Some(message) = messages.next() else { break };
            state.bytes += message.bytes();
            state.messages.push_back(message);
        }
        drop(state);
        self.filled.notify_one();
        let unsent: Vec<M> = messages.collect();
        self.metrics.dropped_full.inc_by(unsent.len() as u64);
        unsent
    }

    /// Waits for messages, and takes about as many as fit into a frame.
    pub(super) async fn take(&self) -> Vec<M> {
        loop {
            let messages = self.take_now();
            if !messages.is_empty() {
                self.drained.notify_waiters();
                return messages;
            }
            self.filled.notified().await;
        }
    }

    fn take_now(&self) -> Vec<M> {
        let mut state = self.state.lock();
        let (mut messages, mut bytes) = (Vec::new(), 0);
        while bytes < FRAME_BYTES
            && let Some(message) = state.messages.pop_front()
        {
            bytes += message.bytes();
            messages.push(message);
        }
        state.bytes = if state.messages.is_empty() { 0 } else { state.bytes - bytes };
        state.writing = bytes;
        messages
    }

    /// Records a connection to a node with this native address.
    pub(super) fn open(&self, native: String) {
        let mut state = self.state.lock();
        state.connected = true;
        state.native = (!native.is_empty()).then_some(native);
        self.drained.notify_waiters();
    }

    /// Records the loss of the connection, and drops all queued messages.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.connected = false;
        (state.bytes, state.writing) = (0, 0);
        self.metrics.dropped_offline.inc_by(state.messages.len() as u64);
        state.messages.clear();
    }

    pub(super) fn has_room(&self) -> bool {
        let state = self.state.lock();
        state.connected && state.bytes * 2 < self.bytes_max
    }

    /// Waits until there is room.
    pub(super) async fn room(&self) {
        loop {
            let drained = self.drained.notified();
            if self.has_room() {
                return;
            }
            drained.await;
        }
    }

    pub(super) fn is_connected(&self) -> bool {
        self.state.lock().connected
    }

    pub(super) fn native(&self) -> Option<String> {
        self.state.lock().native.clone()
    }

    /// Returns the bytes that a message would wait for; `None` without a connection.
    pub(super) fn load(&self) -> Option<usize> {
        let state = self.state.lock();
        state.connected.then_some(state.bytes + state.writing)
    }

    pub(super) fn queued_bytes(&self) -> usize {
        self.state.lock().bytes
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;

    use super::*;

    fn message(bytes: usize) -> Bytes {
        Bytes::from(vec![0; bytes])
    }

    #[test]
    fn what_finds_no_connection_or_no_room_is_given_back() {
        let mut options = PeersOptions::new(1, 1, BTreeMap::new());
        options.lane_bytes_max = 10;
        let lane = Lane::<Bytes>::new(&options, Arc::default());
        assert_eq!(lane.send(vec![message(1)]), [message(1)], "no connection");
        lane.open(String::new());
        let unsent = lane.send(vec![message(8), message(8), message(1)]);
        assert_eq!(unsent, [message(1)], "one may go beyond");
        assert_eq!((lane.take_now().len(), lane.queued_bytes()), (2, 0));
        assert_eq!(lane.load(), Some(16), "they are being written");
        assert!(lane.send(vec![message(1)]).is_empty());
        lane.close();
        assert!(lane.take_now().is_empty(), "what waited is lost with the connection");
        let metrics = lane.metrics();
        assert_eq!((metrics.dropped_offline.get(), metrics.dropped_full.get()), (2, 1));
    }
}
