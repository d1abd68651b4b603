//! A step needs only the writes of its own keys.

use engine::{Batch, Cf, Range};
use txn::WrittenKeys;

use crate::store::{Store, commit, prewrite, put, rollback};

#[test]
fn it_finds_the_locks_and_values_of_the_keys() {
    let (store, mut batch, mut written) = (Store::new(), Batch::new(), WrittenKeys::default());
    batch.append(store.execute(prewrite(10, vec![put("a", "1"), put("b", "2")])).batch);
    assert_eq!(written.affecting(&batch, &commit(10, 11, &["b"])), Some(vec![1]));
    batch.append(store.execute(prewrite(12, vec![put("c", &"long".repeat(100))])).batch);
    assert_eq!(written.affecting(&batch, &rollback(12, &["c", "a"])), Some(vec![0, 2, 3]));
    assert_eq!(written.affecting(&batch, &rollback(12, &["ab"])), Some(vec![]));
}

#[test]
fn a_hot_key_needs_the_whole_batch() {
    let (store, mut batch, mut written) = (Store::new(), Batch::new(), WrittenKeys::default());
    for start_ts in (10..100).step_by(2) {
        batch.append(store.execute(prewrite(start_ts, vec![put("a", "1")])).batch);
    }
    assert_eq!(written.affecting(&batch, &rollback(100, &["a"])), None);
    assert_eq!(written.affecting(&batch, &rollback(100, &["b"])), Some(vec![]));
}

#[test]
fn a_removed_range_needs_the_whole_batch() {
    let mut batch = Batch::new();
    batch.delete_range(Cf::Write, Range::all());
    assert_eq!(WrittenKeys::default().affecting(&batch, &rollback(10, &["a"])), None);
}

#[test]
fn a_large_step_finds_an_earlier_write_of_its_first_key() {
    let (store, mut batch, mut written) = (Store::new(), Batch::new(), WrittenKeys::default());
    let names = Vec::from_iter((100..200).map(|it| it.to_string()));
    let step = rollback(12, &Vec::from_iter(names.iter().rev().map(String::as_str)));
    batch.append(store.execute(prewrite(10, vec![put("099", "1")])).batch);
    assert_eq!(written.affecting(&batch, &step), Some(vec![]));
    batch.append(store.execute(prewrite(10, vec![put("100", "1")])).batch);
    assert_eq!(written.affecting(&batch, &step), Some(vec![1]));
    batch.append(store.execute(prewrite(10, vec![put("098", "1")])).batch);
    assert_eq!(written.affecting(&batch, &step), Some(vec![1]));

    let mut batch = Batch::new();
    batch.delete_range(Cf::Write, Range::all());
    assert_eq!(WrittenKeys::default().affecting(&batch, &step), None);
}
