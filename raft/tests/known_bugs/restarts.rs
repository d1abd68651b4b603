//! A node's state after a restart.

use std::cell::Cell;

use bytes::Bytes;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tinykv_raft::{
    CampaignError, Entries, Entry, Index, InitialState, MemStorage, Node, Payload, Snapshot,
    Storage, StorageError, Term,
};

use crate::cluster::{Member, hard_state, stage_config, storage_of};

/// The commit index need not be synced, so a crash can leave it behind what is applied. What is
/// applied was committed.
#[test]
fn what_is_applied_is_committed() {
    let mut config = stage_config(1);
    config.applied = Index(3);
    let member = Member::new(config, storage_of(&[1, 2, 3], &[1; 4], hard_state(1, None, 1)));
    assert_eq!((member.node.applied_index(), member.node.committed()), (Index(3), Index(3)));
    member.node.assert_invariants();
}

/// Committed entries are handed out piece by piece after a restart; none is skipped, none repeated.
#[test]
fn committed_entries_come_in_pieces() {
    let mut config = stage_config(1);
    config.applying_bytes_max = 40;
    let mut member = Member::new(config, storage_of(&[1, 2, 3], &[1; 9], hard_state(1, None, 9)));
    member.work();
    let expected: Vec<Bytes> = (1..=9).map(|index| Bytes::from(format!("1/{index}"))).collect();
    assert_eq!(member.applied, expected);
    let stored = member.log().into_iter().map(|entry| entry.payload);
    assert!(stored.eq(expected.into_iter().map(Payload::Normal)));
}

/// Storage that counts what is read of it.
struct Counting {
    storage: MemStorage,
    read_bytes: Cell<u64>,
}

impl Storage for Counting {
    fn initial_state(&self) -> Result<InitialState, StorageError> {
        self.storage.initial_state()
    }

    fn entries(&self, lo: Index, hi: Index, max_bytes: u64) -> Result<Entries, StorageError> {
        let entries = self.storage.entries(lo, hi, max_bytes)?;
        self.read_bytes.set(self.read_bytes.get() + entries.size_bytes());
        Ok(entries)
    }

    fn term(&self, index: Index) -> Result<Term, StorageError> {
        self.storage.term(index)
    }

    fn first_index(&self) -> Index {
        self.storage.first_index()
    }

    fn last_index(&self) -> Index {
        self.storage.last_index()
    }

    fn snapshot(&self) -> Result<Snapshot, StorageError> {
        self.storage.snapshot()
    }
}

/// A store whose disk is full starts with a long log that it cannot apply. Each campaign read all of
/// it, and so did each piece that was handed out; meanwhile other stores heard nothing, and gave up the
/// connection.
#[test]
fn a_long_log_that_is_not_applied_is_read_once_and_in_slices() {
    let entries = 100;
    let payload = Payload::Normal(Bytes::from(vec![0; 1 << 20]));
    let log = (1..=entries).map(|index| {
        let (term, index, payload) = (Term(1), Index(index), payload.clone());
        Entry { term, index, payload }
    });
    let mut storage = storage_of(&[1, 2, 3], &[], hard_state(1, None, entries));
    storage.append(&Entries::new(log.collect()));
    let mut config = stage_config(1);
    config.applying_bytes_max = 20 << 20;
    let storage = Counting { storage, read_bytes: Cell::new(0) };
    let mut node = Node::new(config, storage, SmallRng::seed_from_u64(1)).unwrap();
    let read_bytes = |node: &Node<Counting>| node.storage().read_bytes.take();
    let mut handed_out = 0;
    while node.has_ready() {
        handed_out += node.ready().committed().count();
        let bytes = read_bytes(&node);
        assert!(bytes <= 6 << 20, "{bytes} bytes for one piece");
    }
    assert!((15..=20).contains(&handed_out), "{handed_out} entries");
    let (mut campaigns, mut total) = (0, 0);
    while let Err(error) = node.campaign() {
        assert_eq!(error, CampaignError::UnappliedChange { applied: Index(0) });
        let bytes = read_bytes(&node);
        assert!(bytes <= 6 << 20, "{bytes} bytes for one campaign");
        (campaigns, total) = (campaigns + 1, total + bytes);
    }
    assert!((15..=25).contains(&campaigns), "{campaigns} campaigns");
    assert!(total <= 82 << 20, "{total} bytes in all");
    read_bytes(&node);
    node.campaign().unwrap();
    assert_eq!(read_bytes(&node), 0);
}
