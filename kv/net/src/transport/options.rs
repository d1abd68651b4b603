//! Identity of a node, and the checks of other nodes' greetings: [`PeersOptions`], [`Policy`].

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use proto::peer_frame::PeerHello;
use tokio::net::TcpStream;

use super::{Kind, STRANGER, round_trip};
use crate::tls::{Certificate, Tls};

/// Identity of this node, the other nodes, and limits.
#[derive(Clone, Debug)]
pub struct PeersOptions {
    /// Id of the cluster. Nodes of another one are refused.
    pub cluster_id: u64,
    /// Id of this node.
    pub id: u64,
    /// The addresses of all nodes, `HOST:PORT`; this one's is sent to the others. Other nodes become
    /// known when they connect.
    pub members: BTreeMap<u64, String>,
    /// The `HOST:PORT` where clients reach this node; empty if there is none.
    pub native: String,
    /// Certificates, if connections are mutually authenticated and encrypted. Another node's must have the
    /// role of this one's, and cover the id and the address in its greeting.
    pub tls: Option<Tls>,
    /// Further conditions of the application.
    pub policy: Arc<dyn Policy>,
    /// The application's word for a node, in logs and refusals.
    pub noun: &'static str,
    /// Advice to the operator of a node whose ids do not fit.
    pub advice: &'static str,
    /// Whether each node gets a second connection, for [`Peers::send_bulk`](super::Peers::send_bulk).
    pub has_bulk: bool,
    /// Whether strangers may [`call`](super::call).
    pub takes_calls: bool,
    /// Maximum size of a frame in bytes, sent or received.
    pub frame_bytes_max: usize,
    /// Maximum bytes of queued messages for one node, which a single message may exceed.
    pub lane_bytes_max: usize,
    /// Timeout for connecting, for the progress of a write, and for silence of the other side.
    pub patience: Duration,
    /// First and maximum delay between attempts to connect.
    pub backoff: (Duration, Duration),
}

/// Conditions of an application for connections. An error is a reason for people, and refuses the connection.
pub trait Policy: Debug + Send + Sync {
    /// Adds the application's fields to a greeting of this node.
    fn introduce(&self, _hello: &mut PeerHello) {}

    /// Checks the greeting of another node, in either direction.
    fn check(&self, _hello: &PeerHello) -> Result<(), String> {
        Ok(())
    }

    /// Records the greeting with which a node has answered at its address.
    fn answered(&self, _hello: &PeerHello, _is_member: bool) -> Result<(), String> {
        Ok(())
    }

    /// Records that nodes have become members.
    fn are_members(&self, _nodes: &[u64]) -> Result<(), String> {
        Ok(())
    }

    /// Whether the process can afford an incoming connection.
    fn affords(&self, _socket: &TcpStream) -> bool {
        true
    }
}

/// The policy without conditions.
#[derive(Debug)]
struct Unconditional;

impl Policy for Unconditional {}

impl PeersOptions {
    /// Creates options with the default limits, for plain TCP.
    #[must_use]
    pub fn new(cluster_id: u64, id: u64, members: BTreeMap<u64, String>) -> PeersOptions {
        PeersOptions {
            cluster_id,
            id,
            members,
            native: String::new(),
            tls: None,
            policy: Arc::new(Unconditional),
            noun: "node",
            advice: "compare the ids and the addresses",
            has_bulk: false,
            takes_calls: false,
            frame_bytes_max: proto::peer_frame::PEER_FRAME_BYTES_MAX,
            lane_bytes_max: 64 << 20,
            patience: Duration::from_secs(2),
            backoff: (Duration::from_millis(10), Duration::from_millis(500)),
        }
    }

    /// Returns the greeting of this node to another one.
    pub(super) fn hello(&self, kind: Kind, to: u64) -> PeerHello {
        let mut hello = PeerHello {
            cluster_id: self.cluster_id,
            from: self.id,
            to,
            agent: concat!("tinykv-net ", env!("CARGO_PKG_VERSION")).to_owned(),
            native: self.native.clone(),
            address: self.members.get(&self.id).cloned().unwrap_or_default(),
            snapshots: kind == Kind::Bulk,
            ..PeerHello::default()
        };
        self.policy.introduce(&mut hello);
        if kind == Kind::Messages {
            hello.agent = format!("{} {}", hello.agent, round_trip::ANNOUNCEMENT);
        }
        hello
    }

    /// Checks the greeting of another node, whose address is `known` unless it is new. The error is sent to it.
    pub(super) fn check(
        &self,
        hello: &PeerHello,
        certificate: Option<&Certificate>,
        known: Option<&str>,
    ) -> Result<(), String> {
        let PeersOptions { cluster_id, id, noun, advice, .. } = *self;
        if hello.cluster_id != cluster_id {
            return Err(format!(
                "this is cluster {cluster_id}, not {}: {advice}",
                hello.cluster_id
            ));
        }
        // A node that joins may not know yet whom it asks.
        if hello.to != id && hello.to != 0 {
            return Err(format!("this is {noun} {id}, not {}: {advice}", hello.to));
        }
        if id == STRANGER || hello.from == STRANGER && self.takes_calls {
            return Ok(());
        }
        let is_reachable = self.members.contains_key(&hello.from) || !hello.address.is_empty();
        if hello.from == id || hello.from == STRANGER || !is_reachable {
            let from = hello.from;
            return Err(format!("{noun} {from} is no other member of this cluster: {advice}"));
        }
        if let Some(tls) = &self.tls {
            let certificate = certificate.ok_or("a certificate is needed")?;
            certificate.check_identity(tls.certificate().and_then(|own| own.role), hello.from)?;
            // A certificate without a number is good for the nodes at its hosts.
            let known = known.filter(|_| certificate.id.is_none());
            // The configuration overrides the address that a member claims.
            let claimed = (!self.members.contains_key(&hello.from)).then_some(&*hello.address);
            known.into_iter().chain(claimed).try_for_each(|it| certificate.check_address(it))?;
        }
        self.policy.check(hello)
    }
}
