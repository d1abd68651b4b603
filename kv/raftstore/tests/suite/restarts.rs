//! Peers that start from a log which knows less than they did.

use std::path::Path;

use peerproto::peer::{Peer, StoreId};
use raft::NodeId;
use raftstore_testkit::{Host, Net, REGION};
use tinykv_raftstore::{Config, PeerChange, Store, format};
use wal::{FaultyEntry, Fs, Lsn, MemFs, OpenMode, RecoveryReport};

use crate::script::{RIGHT, split};

/// Has store 1 make store 4 a learner, or a voter in place of another.
fn change(net: &mut Net, learner: bool, demote: Option<NodeId>) {
    let store = &mut net.host(1).store;
    let (epoch, peer) =
        (store.region(REGION).unwrap().epoch, Peer { learner, ..Peer::voter(40, 4) });
    store.change_peer(0, REGION, PeerChange { epoch, peer, remove: false, demote }, 100);
    net.settle();
    net.tick(1, 8);
}

fn with_learner() -> Net {
    let mut net = Net::new(3, |_| {});
    net.hosts.insert(4, Host::open(MemFs::new(), Config::new(StoreId(4))));
    change(&mut net, true, None);
    net
}

fn restart_with_both_changes(net: &mut Net, store: u64) {
    let host = net.host(store);
    let restarted = host.after_power_loss(&host.fs).remove(0);
    assert_eq!(restarted.status(REGION).last.index.0, 9, "it has both changes");
    net.hosts.insert(store, restarted);
}

/// Store 2 is a learner by now, and store 3 asks only the old voters.
#[test]
fn a_learner_that_restarts_with_its_promotion_unapplied_campaigns() {
    let mut net = with_learner();
    net.hold(|it| it.to.store.0 >= 3);
    change(&mut net, false, Some(NodeId(20)));
    net.host(4).is_applier_paused = true;
    net.hold(|it| it.to.store.0 == 3);
    net.tick(1, 2);
    assert_eq!(net.host(2).status(REGION).applied.index.0, 9);
    restart_with_both_changes(&mut net, 4);
    net.hold(|it| it.from.store.0 == 1 || it.to.store.0 == 1);
    for _ in 0..100 {
        (2..=4).for_each(|store| net.tick(store, 1));
    }
    assert!((3..=4).any(|store| net.host(store).store.is_leader(REGION)));
}

/// The voters go from the stores 1, 2 and 3 to 1, 3 and 4. The commit index of store 3 is written before both changes.
#[test]
fn a_peer_that_restarts_with_two_unapplied_changes_does_not_count_the_old_voters() {
    let mut net = with_learner();
    net.hold(|it| it.to.store.0 == 3);
    change(&mut net, false, Some(NodeId(20)));
    net.host(3).is_applier_paused = true;
    net.hold(|_| false);
    net.tick(1, 2);
    restart_with_both_changes(&mut net, 3);

    net.hold(|it| [2, 3].contains(&it.from.store.0) != [2, 3].contains(&it.to.store.0));
    net.propose(1, "a+.");
    assert_eq!(net.host(1).answers, [Ok(())]);
    net.tick(2, 10);
    net.host(3).store.campaign(REGION);
    net.settle();
    let (one, three) = (net.host(1).status(REGION).applied, net.host(3).status(REGION).applied);
    assert!(three.index < one.index, "{one:?} and {three:?} are both committed");
    net.hold(|_| false);
    net.tick(1, 5);
    assert_eq!(net.host(3).data(), ["a=."]);
}

/// A repair of the wal has given up a range, so the terms of damaged entries are unknown.
#[test]
fn a_snapshot_replaces_an_applied_last_entry_whose_term_is_lost() {
    let mut net = Net::new(3, |_| {});
    split(&mut net);
    net.propose(1, "needle+.");
    // The damage is no torn tail.
    net.propose(1, "a+.");
    let group = format::group(RIGHT);
    net.host(1).store.free_log(&[(group, 1)]);
    net.settle();
    let old = net.host(3);
    old.applier.engine().flush().unwrap();
    let (last, fs) = (old.status(RIGHT).last, old.fs.crash_states(1, 1).states.remove(0));
    for name in fs.list(Path::new("log")).unwrap() {
        let file = fs.open(&Path::new("log").join(name), OpenMode::Write).unwrap();
        let mut bytes = vec![0; file.len().unwrap() as usize];
        file.read_exact_at(&mut bytes, 0).unwrap();
        if let Some(at) = bytes.windows(6).position(|it| it == b"needle") {
            file.write_all_at(b"?", at as u64).unwrap();
        }
    }
    let mut host = Host::open(fs, old.config.clone());
    let faulty = vec![FaultyEntry { group, index: last.index.0, term: last.term.0, durable: true }];
    let report = RecoveryReport { faulty, given_up: vec![(Lsn(0), Lsn(0))], ..Default::default() };
    let (config, engine) = (host.config.clone(), &**host.applier.engine());
    host.store = Store::open(config, host.wal.reader(), &report, engine, |_| Ok(())).unwrap();
    assert_eq!(host.status(RIGHT).damaged, [last.index]);
    net.hosts.insert(3, host);
    net.tick(1, 10);
    assert_eq!(net.host(3).status(RIGHT).damaged, []);
}

/// The engine is as it was before the split, and the log as it was afterwards.
#[test]
fn a_store_does_not_start_if_its_engine_has_lost_a_split() {
    let [mut before, mut after] = [(); 2].map(|()| Net::new(3, |_| {}));
    after.propose(1, "z+.");
    split(&mut after);
    after.propose(1, "z+.");
    let (host, engine) = (after.host(3), &**before.host(3).applier.engine());
    let (config, report) = (host.config.clone(), RecoveryReport::default());
    let opened = Store::open(config, host.wal.reader(), &report, engine, |_| Ok(()));
    let error = opened.map(|store| host.store = store).unwrap_err().to_string();
    assert!(error.contains("region 2") && error.contains("has lost the split"), "{error}");
}
