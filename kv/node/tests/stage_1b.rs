//! Stage 1b: the raw API of a standalone store, on each engine. The first ten tests are the
//! scenarios of TinyKV's project 1.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Direction, Durability, Engine, Memory, Range, bitcask};
use node_testkit::solo::Store;
use tinykv_node::format::{KEY_BYTES_MAX, VALUE_BYTES_MAX, decode_expiry};
use tinykv_node::{
    Chunk, Condition, EngineWrite, Expiry, Failure, Read, Report, Request, RequestError, Response,
    SWEEP_KEYS_MAX, Scan, Time, When, Write,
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
        let (pairs, _) = self.page(Scan { pairs_max: limit, ..all() });
        let text = |bytes: Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        pairs.into_iter().map(|(key, value)| (text(key), text(value))).collect()
    }
}

/// A scan without limits, from the key `1` on.
fn all() -> Scan {
    Scan {
        cf: Cf::Default,
        start: bytes("1"),
        end: None,
        direction: Direction::Forward,
        keys_only: false,
        pairs_max: usize::MAX,
        bytes_max: usize::MAX,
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

fn in_memory() -> Store {
    Store::new(Arc::new(Memory::new()), NOW)
}

fn put(key: &str, value: impl Into<Bytes>, expiry: Expiry) -> Write {
    Write::Put { cf: Cf::Default, key: bytes(key), value: value.into(), expiry }
}

/// Returns the times in the expiry index, in milliseconds after `NOW`.
fn expiries(store: &Store) -> Vec<u64> {
    let view = store.engine.view().unwrap();
    let entries = view.keys(Cf::Expiry, Range::all(), Direction::Forward);
    entries.map(|entry| decode_expiry(&entry.unwrap()).unwrap().0.0 - NOW.0).collect()
}

#[test]
fn many_keys_are_read_in_their_order() {
    on_each_engine(|store| {
        store.put(Cf::Default, "1", "one");
        store.put(Cf::Default, "3", "three");
        let (cf, keys) = (Cf::Default, ["3", "2", "1", "3"].map(bytes).to_vec());
        let values = [Some("three"), None, Some("one"), Some("three")].map(|it| it.map(bytes));
        let found = store.run(Read::GetMany { cf, keys: keys.clone() });
        assert_eq!(found, Response::Values(values.into()));
        let count = store.run(Read::Exists { cf, keys });
        assert_eq!(count, Response::Count(3), "a repeated key counts each time");
    });
}

#[test]
fn an_answer_has_a_size_limit() {
    let mut store = in_memory();
    store.run(put("1", vec![0; VALUE_BYTES_MAX / 512], Expiry::Never));
    for (count, fits) in [(512, true), (513, false)] {
        let found = store.run(Read::GetMany { cf: Cf::Default, keys: vec![bytes("1"); count] });
        let is_refused = matches!(found, Response::Failed(Failure::TooMuch { .. }));
        assert_eq!(is_refused, !fits, "{count} values, of which 512 make `ANSWER_BYTES_MAX`");
    }
}

#[test]
fn a_scan_says_whether_a_limit_has_ended_it() {
    on_each_engine(|store| {
        (1..=4).for_each(|n| store.put(Cf::Default, &n.to_string(), "12345"));
        // Each pair has 6 bytes.
        let cases = [
            (4, 99, 4, false),
            (3, 99, 3, true),
            (9, 0, 1, true),
            (9, 11, 2, true),
            (9, 12, 3, true),
        ];
        for (pairs_max, bytes_max, count, has_more) in cases {
            let (pairs, more) = store.page(Scan { pairs_max, bytes_max, ..all() });
            let rule =
                format!("at most {pairs_max} pairs, and none after more than {bytes_max} bytes");
            assert_eq!((pairs.len(), more), (count, has_more), "{rule}");
        }
    });
}

/// The node falls back to `scan_pairs` when more than 4,096 keys have expired.
#[test]
fn a_scan_of_keys_returns_no_values() {
    let mut store = in_memory();
    let expiring = (0..5000).map(|n| put(&format!("2-{n}"), "gone", Expiry::After(1)).into());
    store.group(vec![expiring.collect()]);
    store.put(Cf::Default, "1", "value");
    store.now = Time(NOW.0 + 1);
    let page = store.page(Scan { keys_only: true, pairs_max: 2, ..all() });
    assert_eq!(page, (vec![(bytes("1"), Bytes::new())], false));
}

#[test]
fn the_expiry_index_follows_the_puts() {
    on_each_engine(|store| {
        let steps: [(Expiry, &[u64], &str); 6] = [
            (Expiry::After(10), &[10], "a key with an expiry has an entry"),
            (Expiry::Keep, &[10], "`Keep` keeps it"),
            (Expiry::At(Time(NOW.0 + 20)), &[20], "a new expiry replaces it"),
            (Expiry::Never, &[], "a key without an expiry has none"),
            (Expiry::After(30), &[30], "a key with an expiry has an entry"),
            (Expiry::At(NOW), &[], "an expiry that has passed deletes the key"),
        ];
        for (expiry, expected, rule) in steps {
            store.run(put("1", "value", expiry));
            assert_eq!(expiries(store), expected, "{rule}");
        }
        let key = tinykv_node::format::encode_key(b"1");
        assert_eq!(store.engine.get(Cf::Default, &key).unwrap(), None, "the key must be deleted");
        store.run(put("1", "old", Expiry::After(10)));
        store.now = Time(NOW.0 + 10);
        store.run(put("1", "new", Expiry::Keep));
        let rule = "`Keep` drops an expiry that has passed";
        assert_eq!(store.get(Cf::Default, "1").as_deref(), Some("new"), "{rule}");
    });
}

#[test]
fn a_sweep_goes_on_until_nothing_is_due() {
    let mut store = in_memory();
    let expiring = (0..=SWEEP_KEYS_MAX).map(|n| put(&n.to_string(), "", Expiry::After(1)).into());
    store.group(vec![expiring.collect()]);
    store.now = Time(NOW.0 + 1);
    store.sweep();
    assert_eq!(expiries(&store).len(), 0, "copy `may_expire` back, and honour `has_more`");
}

#[test]
fn only_the_removal_of_all_keys_empties_the_expiry_index() {
    let mut store = in_memory();
    store.run(put("2", "value", Expiry::After(10)));
    let cases: [(&str, Option<&str>, &[u64]); 3] =
        [("", Some("2"), &[10]), ("3", None, &[10]), ("", None, &[])];
    for (start, end, expected) in cases {
        store.run(Write::DeleteRange { cf: Cf::Default, start: bytes(start), end: end.map(bytes) });
        assert_eq!(expiries(&store), expected, "after the removal from {start:?} to {end:?}");
    }
}

#[test]
fn an_expiry_changes_only_under_its_condition() {
    let mut store = in_memory();
    store.put(Cf::Default, "1", "value");
    let (always, later) = (When::default(), When { later: true, ..When::default() });
    let steps = [
        (Expiry::Never, always, false),
        (Expiry::After(20), always, true),
        (Expiry::After(10), later, false),
        (Expiry::After(30), later, true),
        (Expiry::Never, always, true),
    ];
    for (expiry, when, changes) in steps {
        let response =
            store.run(Write::SetExpiry { cf: Cf::Default, key: bytes("1"), expiry, when });
        assert_eq!(response, Response::Changed(changes), "{expiry:?} if {when:?}");
    }
}

#[test]
fn what_is_too_long_is_refused() {
    let mut store = in_memory();
    // Zeroed pages that are never touched take no memory.
    let huge = Bytes::from(vec![0; VALUE_BYTES_MAX + 1]);
    let long = Bytes::from(vec![b'k'; KEY_BYTES_MAX + 1]);
    let (cf, key, expiry, condition) = (Cf::Default, bytes("1"), Expiry::Never, Condition::Always);
    let pairs = vec![(key.clone(), bytes("small")), (bytes("2"), huge.clone())];
    let writes = [
        ("put_many", Write::PutMany { cf, pairs, expiry }),
        ("put_if", Write::PutIf { cf, key: key.clone(), value: huge.clone(), expiry, condition }),
        ("append", Write::Append { cf, key: key.clone(), tail: huge }),
        ("delete_range", Write::DeleteRange { cf, start: long.clone(), end: None }),
        ("delete_range", Write::DeleteRange { cf, start: key, end: Some(long) }),
    ];
    for (name, write) in writes {
        let is_refused = matches!(store.run(write), Response::Failed(_));
        assert!(is_refused, "`{name}` must check the lengths of its keys and values");
    }
    assert_eq!(store.batches.0, 0, "a group that changes nothing writes nothing");
}

#[test]
fn a_group_ends_at_its_limits() {
    // The chunks and the bytes of their values; then the batches, and the puts in the largest.
    for (chunks, value_bytes, expected) in
        [(3, 1, (1, 3)), (4097, 1, (2, 4096)), (3, (8 << 20) - 2, (2, 2))]
    {
        let mut store = in_memory();
        let value = Bytes::from(vec![0; value_bytes]);
        let chunk =
            |n| Chunk::from(vec![put(&format!("{n:04}"), value.clone(), Expiry::Never).into()]);
        store.outcomes((0..chunks).map(|n| chunk(n).into()).collect());
        assert_eq!(store.batches, expected, "{chunks} chunks of {value_bytes} bytes");
        assert_eq!(store.run(Read::Size { cf: Cf::Default }), Response::Count(chunks));
    }
}

/// Submits a put for each reply, and takes the write that follows.
#[track_caller]
fn next_write(store: &mut Store, replies: &[usize]) -> EngineWrite {
    for reply in replies {
        let chunk = Chunk::from(vec![put(&reply.to_string(), "value", Expiry::Never).into()]);
        store.node.request(Request::new(chunk.into(), 1, *reply));
    }
    store.node.ready().write.expect("queued chunks must be written")
}

#[test]
fn a_write_that_is_reported_again_answers_nobody() {
    let mut store = in_memory();
    let first = next_write(&mut store, &[1]).number;
    store.node.report(Report::Written(first, Ok(())));
    next_write(&mut store, &[2]);
    store.node.report(Report::Written(first, Ok(())));
    assert_eq!(store.node.ready().answers, [], "each write needs a number of its own");
}

#[test]
fn a_write_that_finds_the_disk_full_is_retried_chunk_by_chunk() {
    let mut store = in_memory();
    let source = || std::io::ErrorKind::StorageFull.into();
    let full = || Err(engine::Error::DiskFull { file: "f".into(), source: source() });
    let mut write = next_write(&mut store, &[1, 2, 3]);
    // The result of a write; then who is answered, whether with success, and the puts of the next write.
    let steps = [(full(), None, 1), (full(), Some((1, false)), 1), (Ok(()), Some((2, true)), 1)];
    for (result, answer, puts) in steps {
        store.node.report(Report::Written(write.number, result));
        let ready = store.node.ready();
        let answers = Vec::from_iter(ready.answers.iter().map(|(to, it)| (*to, it.is_ok())));
        assert_eq!(answers, Vec::from_iter(answer), "a chunk fails only once it was tried alone");
        write = ready.write.expect("a full disk does not stop the store");
        assert_eq!(write.batch.len(), puts, "the chunks of the failed group go one by one");
    }
    store.node.report(Report::Written(write.number, Ok(())));
    assert_eq!(next_write(&mut store, &[4, 5]).batch.len(), 2, "later chunks share a batch again");
}

#[test]
fn a_write_that_fails_is_answered_and_an_io_error_stops_the_store() {
    let source = std::io::ErrorKind::Other.into();
    let io = engine::Error::Io { action: "write", file: "f".into(), source };
    for (error, stops) in [(engine::Error::Invalid("too large".into()), false), (io, true)] {
        let mut store = in_memory();
        let write = next_write(&mut store, &[1, 2]);
        store.node.report(Report::Written(write.number, Err(error)));
        let ready = store.node.ready();
        let is_failed = |(_, it): &&(usize, _)| matches!(it, Err(RequestError::Engine(_)));
        assert_eq!(ready.answers.iter().filter(is_failed).count(), 2, "{:?}", ready.answers);
        assert_eq!(ready.stop.is_some(), stops, "only `Io` and `Poisoned` halt the store");
    }
}
