//! The state of keys that may have changed.

use bytes::Bytes;
use proto::txn::changes::{Changes, Newest, PENDING_MAX, Position};

use crate::store::{Store, b, commit, delete, keys, lock, prewrite, put, rollback, ts};

fn describe(store: &Store, in_flight: &[&str], written: Option<&[Bytes]>) -> Option<Changes> {
    let mut changes = Changes::new(b("b")..b("x"), Position::new(1, 1, 0));
    changes.pending = keys(in_flight);
    txn::describe_changes(&*store.view(), changes, written, ts(5)).expect("memory is readable")
}

fn newest(key: &str, value: Option<&str>, since: u64) -> Newest {
    Newest::new(b(key), value.map(b), ts(since))
}

#[test]
fn each_written_key_of_the_range_is_pending_or_has_its_newest_version() {
    let (mut store, long) = (Store::new(), "v".repeat(1000));
    for key in ["a", "deleted", "flying", "held", "locked", "rolled back", "x"] {
        store.write(key, 10, 11, Some("old"));
    }
    store.write("deleted", 20, 21, None);
    store.write("long", 20, 22, Some(&long));
    store.must(lock(30, 30, &["held"]));
    store.must(prewrite(40, vec![delete("locked")]));
    store.must(rollback(50, &["rolled back"]));
    let written =
        ["x", "rolled back", "never", "long", "long", "locked", "held", "flying", "deleted", "a"];
    let changes = describe(&store, &["flying", "a"], Some(&keys(&written))).unwrap();
    assert_eq!(changes.pending, keys(&["flying", "locked"]));
    let versions = [
        newest("deleted", None, 21),
        newest("held", Some("old"), 11),
        newest("long", Some(&long), 22),
        newest("never", None, 5),
        newest("rolled back", Some("old"), 11),
    ];
    assert_eq!(changes.versions, versions);

    let first = describe(&store, &["flying"], None).unwrap();
    assert_eq!((first.pending, first.versions), (keys(&["flying", "locked"]), vec![]));
    store.must(commit(40, 60, &["locked"]));
    let later = describe(&store, &[], Some(&keys(&["locked"]))).unwrap();
    assert_eq!((later.pending, later.versions), (vec![], vec![newest("locked", None, 60)]));
}

#[test]
fn too_many_locks_or_bytes_are_refused() {
    let mut store = Store::new();
    let names: Vec<String> = (0..=PENDING_MAX).map(|it| format!("k{it}")).collect();
    let written: Vec<Bytes> = names.iter().map(|it| b(it)).collect();
    store.must(prewrite(10, names[1..].iter().map(|it| put(it, "v")).collect()));
    assert!(
        describe(&store, &[], None).is_some() && describe(&store, &[], Some(&written)).is_some()
    );
    store.must(prewrite(20, vec![put(&names[0], "v")]));
    assert_eq!([None, Some(&written[..])].map(|it| describe(&store, &[], it)), [None, None]);

    store.write("large", 30, 31, Some(&"v".repeat(5 << 20)));
    assert_eq!(describe(&store, &[], Some(&keys(&["large"]))), None);
}
