//! The answers to commands of a store that leads several terms.

use peerproto::peer::{Epoch, RegionError, RegionId};
use raft::{Body, NodeId};
use raftstore_testkit::{Net, REGION};
use tinykv_raftstore::{NewRegion, Split};

use crate::script::raft_body;

/// `StaleCommand` says that a command was not executed, so the node would propose it again.
#[test]
fn a_command_at_the_index_of_one_from_an_earlier_term_gets_its_own_answer() {
    let mut net = Net::new(3, |_| {});
    // Store 2 leads term 7, and nobody gets its no-op, its split and its command at the indexes 7 to 9.
    net.hold(|it| matches!(raft_body(it), Some(Body::Append { .. })) && it.from.store.0 == 2);
    net.host(1).store.transfer_leader(REGION, NodeId(20)).unwrap();
    net.settle();
    let peers = [11, 21, 31].map(NodeId).into();
    let parts = vec![NewRegion { id: RegionId(2), start: "m".into(), peers }];
    net.host(2).store.split(0, REGION, &Split { epoch: Epoch::FIRST, parts }, 100);
    net.propose(2, "lost+.");
    assert_eq!(net.host(2).status(REGION).last.index.0, 9);

    // It steps down before it learns that its entries are replaced.
    net.hold(|it| it.to.store.0 == 2);
    net.host(1).store.campaign(REGION);
    net.settle();
    net.tick(2, 25);
    assert!(!net.host(2).store.is_leader(REGION));
    net.hold(|_| false);
    net.tick(1, 3);
    assert_eq!((net.host(2).status(REGION).last.index.0, net.host(2).answers.len()), (7, 0));

    // It proposes at index 9 again, in the round in which it wins.
    net.hold(|it| matches!(raft_body(it), Some(Body::VoteResponse(_))));
    net.host(1).store.transfer_leader(REGION, NodeId(20)).unwrap();
    net.settle();
    let vote = net.held.pop().unwrap();
    net.host(2).store.step(vote);
    net.propose(2, "kept+.");

    let host = net.host(2);
    assert_eq!((host.status(REGION).last.index.0, host.data()), (9, vec!["kept=.".to_owned()]));
    let answers = &host.answers[..];
    assert!(matches!(answers, [Err(RegionError::Undetermined { .. }), Ok(())]), "{answers:?}");
}
