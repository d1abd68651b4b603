//! Client options: limits, timeouts and retries.

use std::time::Duration;

use net::tls::Tls;
use proto::Credentials;
use proto::frame::SizeLimits;

use crate::error::{Error, Result};

/// The settings of a [`Client`](crate::Client). Limits are per client unless stated otherwise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The user as which it logs in to stores and schedulers; `None` means the default user, without a
    /// password.
    pub credentials: Option<Credentials>,
    /// Connections per server, at least 1, used round-robin.
    pub connections: usize,
    /// Certificates with which [`Client::connect`](crate::Client::connect) speaks TLS; `None` for plain TCP.
    pub tls: Option<Tls>,
    /// Requests in flight on one connection, at least 1. Further ones wait in order.
    pub in_flight_max: usize,
    /// Total timeout of a request, including retries and reconnects.
    pub timeout: Duration,
    /// Timeout of one connection attempt.
    pub connect_timeout: Duration,
    /// Time after which a read fails over to another server, if there are several. A scan or a large step of a transaction
    /// stays until its server has executed no request for that long.
    pub attempt_timeout: Duration,
    /// Maximum number of retries of a request that certainly had no effect.
    pub retries: u32,
    /// The pause before the first retry or reconnect; each further one doubles it.
    pub backoff_min: Duration,
    /// The longest pause between two retries or reconnects.
    pub backoff_max: Duration,
    /// Idle time after which a connection is pinged. It is closed if it stays silent for as long again.
    pub keepalive: Duration,
    /// The largest frame accepted, in bytes. The server announces its own limits for requests.
    pub frame_bytes_max: usize,
    /// The largest response accepted, in bytes; it may span several frames. 0 limits responses to one frame.
    pub message_bytes_max: usize,
}

impl Default for Options {
    /// One connection, 1024 requests in flight, and a timeout of 10 s: twice as long as a server waits for a leader, so
    /// that its response can tell whether the request was executed.
    fn default() -> Options {
        Options {
            credentials: None,
            connections: 1,
            tls: None,
            in_flight_max: 1024,
            timeout: Duration::from_secs(10),
            connect_timeout: Duration::from_secs(2),
            attempt_timeout: Duration::from_secs(1),
            retries: 10,
            backoff_min: Duration::from_millis(10),
            backoff_max: Duration::from_secs(1),
            keepalive: Duration::from_secs(10),
            frame_bytes_max: proto::frame::FRAME_BYTES_MAX,
            message_bytes_max: 1 << 30,
        }
    }
}

impl Options {
    /// Size limits for responses.
    pub(crate) fn sizes(&self) -> SizeLimits {
        SizeLimits { frame_bytes: self.frame_bytes_max, message_bytes: self.message_bytes_max }
    }

    /// Checks that every setting has a legal value.
    ///
    /// # Errors
    /// [`Error::Invalid`] that names the setting.
    pub fn validate(&self) -> Result<()> {
        let rules = [
            (self.connections >= 1, "connections must be at least 1"),
            (self.in_flight_max >= 1, "in_flight_max must be at least 1"),
            (
                self.in_flight_max <= tokio::sync::Semaphore::MAX_PERMITS,
                "in_flight_max is larger than a semaphore can count",
            ),
            (!self.timeout.is_zero(), "timeout must be more than 0"),
            (!self.connect_timeout.is_zero(), "connect_timeout must be more than 0"),
            (!self.attempt_timeout.is_zero(), "attempt_timeout must be more than 0"),
            (!self.keepalive.is_zero(), "keepalive must be more than 0"),
            (self.backoff_min <= self.backoff_max, "backoff_min must not exceed backoff_max"),
            (
                self.frame_bytes_max >= proto::frame::HEAD_BYTES,
                "frame_bytes_max must hold at least the head of a frame",
            ),
        ];
        match rules.iter().find(|(holds, _)| !holds) {
            Some((_, rule)) => Err(Error::Invalid((*rule).to_owned())),
            None => Ok(()),
        }
    }
}
