//! Counters of the connections between nodes: [`PeerMetrics`].

use prometheus_client_25::metrics::counter::Counter;
use prometheus_client_25::metrics::gauge::Gauge;

/// Counters of all connections to and from other nodes.
#[derive(Debug, Default)]
pub struct PeerMetrics {
    /// Messages sent.
    pub sent_messages: Counter,
    /// Frames sent, each with many messages.
    pub sent_frames: Counter,
    /// Bytes sent.
    pub sent_bytes: Counter,
    /// Messages received.
    pub received_messages: Counter,
    /// Bytes received.
    pub received_bytes: Counter,
    /// Messages dropped without a connection.
    pub dropped_offline: Counter,
    /// Messages dropped at a full lane.
    pub dropped_full: Counter,
    /// Established connections, in both directions.
    pub connections: Counter,
    /// Incoming connections whose messages are delivered now.
    pub receiving: Gauge,
    /// Failed outgoing connections and attempts.
    pub failures: Counter,
    /// Refused incoming connections.
    pub refused: Counter,
}
