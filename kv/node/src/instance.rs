//! Compiles the generic code of a node in this crate, so that debug builds do it only once.
//!
//! Otherwise the simulator, the server and several test programs would each compile all of it, most of them without
//! optimisation. What does not mention the type of a reply serves them all. Only `.cargo/rustc` turns this module on.

use std::sync::Arc;

use engine::{Durability, Engine};
use proto::packet::Packet;
use proto::peer::StoreId;
use raftstore::{Applier, Store, Task};

use crate::{ClusterOptions, Node, RawMachine, Report, Request};

type Reply = u64;

/// Nothing calls these, but they keep the compiler from leaving out what they need.
#[used]
static ROOTS: Roots = Roots {
    solo: Node::solo,
    raft: Node::raft,
    request: Node::request,
    step: Node::step_packet,
    report: Node::report,
    run: |node| {
        node.tick();
        drop((node.ready(), node.link_messages(), node.summary()));
    },
    apply: |applier, tasks| drop(applier.run(tasks)),
};

#[expect(dead_code, reason = "only their existence matters")]
struct Roots {
    solo: fn(Arc<dyn Engine>, Durability) -> engine::Result<Node<Reply>>,
    raft: fn(Store<RawMachine>, Arc<dyn Engine>, ClusterOptions) -> Node<Reply>,
    request: fn(&mut Node<Reply>, Request<Reply>),
    step: fn(&mut Node<Reply>, StoreId, Packet),
    report: fn(&mut Node<Reply>, Report<Reply>),
    run: fn(&mut Node<Reply>),
    apply: fn(&mut Applier<RawMachine>, Vec<Task<RawMachine>>),
}
