//! Connections of the status address, with limits: [`Bounded`].

use std::io;
use std::net::SocketAddr;

use axum::extract::connect_info::Connected;
use axum::serve::IncomingStream;

use crate::descriptors::{self, Peer};
use crate::doors::Remote;

/// A bounded listener that also leaves file descriptors to the data.
#[derive(Debug)]
pub(super) struct Bounded(pub(super) net::Bounded);

impl axum::serve::Listener for Bounded {
    type Io = net::Timed;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (net::Timed, SocketAddr) {
        self.0.accept(|socket| descriptors::leaves_enough(socket, Peer::Client)).await
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

impl Connected<IncomingStream<'_, Bounded>> for Remote {
    fn connect_info(stream: IncomingStream<'_, Bounded>) -> Remote {
        Remote(stream.remote_addr().ip())
    }
}
