//! The network between the stores, which `partition` divides.
//!
//! ```text
//!  store 1 ── Hello { from: 1, to: 2 }, messages ──> forwarder ──> store 2
//! ```
//!
//! Every store names the forwarder's address as its own, so that all connections between stores go through it.
//! Clients and the scheduler reach each store itself.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;

use bytes::BytesMut;
use proto::peer_frame::{PEER_FRAME_BYTES_MAX, PeerFrame};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The forwarder, which runs as long as the runtime.
pub(super) struct Network {
    /// Its `HOST:PORT`.
    pub(super) address: String,
    links: watch::Sender<Links>,
}

#[derive(Default)]
struct Links {
    /// Ports at which the stores listen for each other.
    ports: BTreeMap<u64, u16>,
    /// Stores that reach each other, and none of the others.
    side: BTreeSet<u64>,
}

impl Links {
    fn are_cut(&self, one: u64, other: u64) -> bool {
        self.side.contains(&one) != self.side.contains(&other)
    }
}

impl Network {
    /// Starts the forwarder at an address.
    pub(super) async fn start(address: String) -> io::Result<Network> {
        let listener = TcpListener::bind(&address).await?;
        let links = watch::Sender::new(Links::default());
        let forwarded = links.subscribe();
        tokio::spawn(async move {
            loop {
                let Ok((socket, _)) = listener.accept().await else { continue };
                tokio::spawn(forward(socket, forwarded.clone()));
            }
        });
        Ok(Network { address, links })
    }

    /// Registers the peer port of a store.
    pub(super) fn add(&self, store: u64, port: u16) {
        self.links.send_modify(|links| links.ports.extend([(store, port)]));
    }

    /// Partitions these stores from the others; an empty set heals the network.
    pub(super) fn partition(&self, side: BTreeSet<u64>) {
        self.links.send_modify(|links| links.side = side);
    }
}

/// Forwards a connection until an end closes it, or is cut off.
async fn forward(mut socket: TcpStream, mut links: watch::Receiver<Links>) -> io::Result<()> {
    let mut greeting = BytesMut::new();
    let hello = loop {
        if socket.read_buf(&mut greeting).await? == 0 {
            return Ok(());
        }
        match PeerFrame::decode(&mut greeting.clone(), PEER_FRAME_BYTES_MAX) {
            Ok(None) => {}
            Ok(Some(PeerFrame::Hello(hello))) => break hello,
            _ => return Ok(()),
        }
    };
    let Some(port) = links.borrow().ports.get(&hello.to).copied() else { return Ok(()) };
    let forwarding = async {
        let mut store = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
        socket.set_nodelay(true)?;
        store.set_nodelay(true)?;
        store.write_all(&greeting).await?;
        copy_bidirectional(&mut socket, &mut store).await
    };
    tokio::select! {
        biased;
        _ = links.wait_for(|links| links.are_cut(hello.from, hello.to)) => Ok(()),
        done = forwarding => done.map(drop),
    }
}
