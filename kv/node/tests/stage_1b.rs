//! Stage 1b: the raw API of a standalone store, on each engine. The first ten tests are the
//! scenarios of TinyKV's project 1.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Direction, Durability, Engine, Memory, Range, bitcask};
use node_testkit::solo::Store;
use tinykv_node::format::KEY_BYTES_MAX;
use tinykv_node::{
    Chunk, Condition, Expiry, Failure, Read, Report, Request, Response, Scan, Time, When, Write,
};

const NOW: Time = Time(1_000_000);

/// The calls of TinyKV's raw API.
trait RawApi {
    fn put(&mut self, cf: Cf, key: &str, value: &str);
    fn get(&mut self, cf: Cf, key: &str) -> Option<String>;
    fn delete(&mut self, cf: Cf, key: &str) -> Response;
    fn scan(&mut self, limit: usize) -> Vec<(String, String)>;
}

impl RawApi for Store {
    fn put(&mut self, cf: Cf, key: &str, value: &str) {
        let (key, value) = (bytes(key), bytes(value));
        let put = Write::Put { cf, key, value, expiry: Expiry::Never };
        assert_eq!(self.run(put), Response::Done);
    }

    fn get(&mut self, cf: Cf, key: &str) -> Option<String> {
        match self.run(Read::Get { cf, key: bytes(key) }) {
            Response::Value(value) => value.map(|value| String::from_utf8(value.to_vec()).unwrap()),
            other => panic!("a get was answered with {other:?}"),
        }
    }

    fn delete(&mut self, cf: Cf, key: &str) -> Response {
        self.run(Write::Delete { cf, keys: vec![bytes(key)] })
    }

    fn scan(&mut self, limit: usize) -> Vec<(String, String)> {
        let range = Scan {
            cf: Cf::Default,
            start: bytes("1"),
            end: None,
            direction: Direction::Forward,
            keys_only: false,
            pairs_max: limit,
            bytes_max: usize::MAX,
        };
        let (pairs, _) = self.page(range);
        let text = |bytes: Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        pairs.into_iter().map(|(key, value)| (text(key), text(value))).collect()
    }
}

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn pairs(numbers: &[u32]) -> Vec<(String, String)> {
    numbers.iter().map(|n| (n.to_string(), format!("233-{n}"))).collect()
}

/// Runs a scenario on a new store of each engine.
fn on_each_engine(scenario: impl Fn(&mut Store)) {
    let options = bitcask::Options { background: false, ..bitcask::Options::default() };
    let fs = Arc::new(wal::MemFs::new());
    let engines: [Arc<dyn Engine>; 2] =
        [Arc::new(Memory::new()), Arc::new(bitcask::open(fs, "/data", options).unwrap())];
    for engine in engines {
        scenario(&mut Store::new(engine, NOW));
    }
}

#[test]
fn a_value_in_the_engine_is_read() {
    on_each_engine(|store| {
        let mut batch = engine::Batch::new();
        let key = tinykv_node::format::encode_key(b"99");
        batch.put(Cf::Default, key, tinykv_node::format::encode_value(b"42", None));
        store.engine.write(batch, Durability::Always).unwrap();
        assert_eq!(store.get(Cf::Default, "99").as_deref(), Some("42"));
    });
}

#[test]
fn a_missing_key_is_no_error() {
    on_each_engine(|store| assert_eq!(store.get(Cf::Default, "99"), None));
}

#[test]
fn a_put_is_seen_by_a_view() {
    on_each_engine(|store| {
        store.put(Cf::Default, "99", "42");
        let view = store.engine.view().unwrap();
        let key = tinykv_node::format::encode_key(b"99");
        let value = view.get(Cf::Default, &key).unwrap().unwrap();
        assert_eq!(tinykv_node::format::decode_value(&value).unwrap().data, "42");
    });
}

#[test]
fn column_families_do_not_mix() {
    on_each_engine(|store| {
        store.put(Cf::Default, "99", "42");
        store.put(Cf::Write, "99", "233");
        assert_eq!(store.get(Cf::Default, "99").as_deref(), Some("42"));
        assert_eq!(store.get(Cf::Write, "99").as_deref(), Some("233"));
        assert_eq!(store.get(Cf::Lock, "99"), None);
    });
}

#[test]
fn a_deleted_key_is_missing() {
    on_each_engine(|store| {
        store.put(Cf::Default, "99", "42");
        assert_eq!(store.delete(Cf::Default, "99"), Response::Count(1));
        assert_eq!(store.get(Cf::Default, "99"), None);
        assert_eq!(store.delete(Cf::Default, "99"), Response::Count(0));
    });
}

#[test]
fn a_deleted_key_is_missing_in_a_view() {
    on_each_engine(|store| {
        store.put(Cf::Default, "99", "42");
        store.delete(Cf::Default, "99");
        let view = store.engine.view().unwrap();
        let key = tinykv_node::format::encode_key(b"99");
        assert_eq!(view.get(Cf::Default, &key).unwrap(), None);
    });
}

#[test]
fn a_scan_is_ordered_and_limited() {
    on_each_engine(|store| {
        for n in [5, 3, 1, 4, 2] {
            store.put(Cf::Default, &n.to_string(), &format!("233-{n}"));
        }
        assert_eq!(store.scan(3), pairs(&[1, 2, 3]));
        assert_eq!(store.scan(10), pairs(&[1, 2, 3, 4, 5]));
    });
}

#[test]
fn a_scan_sees_a_put_before_it() {
    on_each_engine(|store| {
        for n in [1, 2, 3, 4] {
            store.put(Cf::Default, &n.to_string(), &format!("233-{n}"));
        }
        assert_eq!(store.scan(10), pairs(&[1, 2, 3, 4]));
        store.put(Cf::Default, "5", "233-5");
        assert_eq!(store.scan(10), pairs(&[1, 2, 3, 4, 5]));
    });
}

#[test]
fn a_scan_skips_deleted_keys() {
    on_each_engine(|store| {
        for n in [1, 2, 3, 4] {
            store.put(Cf::Default, &n.to_string(), &format!("233-{n}"));
        }
        store.delete(Cf::Default, "3");
        assert_eq!(store.scan(10), pairs(&[1, 2, 4]));
    });
}

#[test]
fn a_view_from_before_a_delete_sees_the_key() {
    on_each_engine(|store| {
        store.put(Cf::Default, "99", "42");
        let view = store.engine.view().unwrap();
        store.delete(Cf::Default, "99");
        let found = view.iter(Cf::Default, Range::all(), Direction::Forward).count();
        assert_eq!(found, 1);
        assert_eq!(store.get(Cf::Default, "99"), None);
    });
}

/// No sweep runs here, so the engine still has the key.
#[test]
fn a_key_is_missing_once_it_has_expired() {
    on_each_engine(|store| {
        let (key, value) = (bytes("1"), bytes("233-1"));
        store.run(Write::Put { cf: Cf::Default, key, value, expiry: Expiry::After(10) });
        store.now = Time(NOW.0 + 9);
        assert_eq!(store.get(Cf::Default, "1").as_deref(), Some("233-1"));
        store.now = Time(NOW.0 + 11);
        assert_eq!(store.get(Cf::Default, "1"), None);
        assert_eq!(store.scan(10), []);
    });
}

#[test]
fn many_keys_are_put_all_or_none() {
    on_each_engine(|store| {
        let put = |keys: [&str; 2]| {
            let pairs = keys.map(|key| (bytes(key), bytes(&format!("233-{key}")))).into();
            Write::PutMany { cf: Cf::Default, pairs, expiry: Expiry::Never }
        };
        assert_eq!(store.run(put(["1", "2"])), Response::Done);
        let refused = store.run(put(["3", &"4".repeat(KEY_BYTES_MAX + 1)]));
        assert!(matches!(refused, Response::Failed(Failure::KeyTooLong { .. })), "{refused:?}");
        assert_eq!(store.scan(10), pairs(&[1, 2]));
    });
}

/// Both clients want to replace the same value, and the engine gets their writes in one batch.
#[test]
fn a_compare_and_swap_sees_the_writes_of_its_group() {
    on_each_engine(|store| {
        store.put(Cf::Default, "1", "old");
        let swap = |value: &str| {
            let (key, value, condition) =
                (bytes("1"), bytes(value), Condition::Equals(bytes("old")));
            vec![
                Write::PutIf { cf: Cf::Default, key, value, expiry: Expiry::Never, condition }
                    .into(),
            ]
        };
        let found = |stored, value| [Response::Stored { stored, previous: Some(bytes(value)) }];
        let responses = store.group(vec![swap("first"), swap("second")]);
        assert_eq!(responses, [found(true, "old"), found(false, "first")]);
        assert_eq!(store.get(Cf::Default, "1").as_deref(), Some("first"));
    });
}

#[test]
fn a_deleted_range_keeps_its_end() {
    on_each_engine(|store| {
        for n in [1, 2, 3, 4, 5] {
            store.put(Cf::Default, &n.to_string(), &format!("233-{n}"));
        }
        let delete = |start: &str, end: Option<&str>| Write::DeleteRange {
            cf: Cf::Default,
            start: bytes(start),
            end: end.map(bytes),
        };
        assert_eq!(store.run(delete("2", Some("4"))), Response::Done);
        assert_eq!(store.scan(10), pairs(&[1, 4, 5]));
        assert_eq!(store.run(delete("4", None)), Response::Done);
        assert_eq!(store.scan(10), pairs(&[1]));
    });
}

#[test]
fn a_sum_that_fails_changes_nothing() {
    on_each_engine(|store| {
        let add = |key: &str, delta| Write::Add { cf: Cf::Default, key: bytes(key), delta };
        assert_eq!(store.run(add("1", 5)), Response::Integer(5));
        assert_eq!(store.run(add("1", -2)), Response::Integer(3));
        assert_eq!(store.run(add("1", i64::MAX)), Response::Failed(Failure::Overflow));
        assert_eq!(store.get(Cf::Default, "1").as_deref(), Some("3"));
        store.put(Cf::Default, "2", "text");
        assert_eq!(store.run(add("2", 1)), Response::Failed(Failure::NotInteger));
    });
}

#[test]
fn an_append_keeps_the_expiry_that_was_set() {
    on_each_engine(|store| {
        let (cf, key) = (Cf::Default, bytes("1"));
        let append = |tail| Write::Append { cf, key: key.clone(), tail: bytes(tail) };
        let (expiry, when) = (Expiry::After(10), When::default());
        let expire = || Write::SetExpiry { cf, key: key.clone(), expiry, when };
        assert_eq!(store.run(expire()), Response::Changed(false), "there is no such key");
        assert_eq!(store.run(append("23")), Response::Count(2));
        assert_eq!(store.run(expire()), Response::Changed(true));
        assert_eq!(store.run(append("3-1")), Response::Count(5));
        assert_eq!(store.scan(10), pairs(&[1]));
        store.now = Time(NOW.0 + 11);
        assert_eq!(store.get(cf, "1"), None);
    });
}

#[test]
fn a_put_is_answered_after_the_engine_has_written_it() {
    on_each_engine(|store| {
        let (key, value) = (bytes("99"), bytes("42"));
        let put = Write::Put { cf: Cf::Default, key, value, expiry: Expiry::Never };
        store.node.request(Request::new(Chunk::from(vec![put.into()]).into(), 1, 0));
        let ready = store.node.ready();
        assert!(ready.answers.is_empty(), "nothing is written yet");
        let write = ready.write.unwrap();
        let written = store.engine.write(write.batch, write.durability);
        store.node.report(Report::Written(write.number, written));
        assert_eq!(store.node.ready().answers, [(0, Ok(vec![Response::Done]))]);
    });
}
