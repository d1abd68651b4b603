//! Semantics of each command, alone and in a group, under a test-controlled clock.

mod walk;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Direction, Memory, Range};
use proptest::prelude::*;
use tinykv_node::{
    Chunk, Command, Condition, Cursor, DirectReads, Expiry, Failure, Op, Read, ReadDone, Response,
    SWEEP_KEYS_MAX, Scan, Time, Ttl, Walk, When, Write,
};

use crate::solo::Store;

const CF: Cf = Cf::Default;

fn new_store() -> Store {
    Store::new(Arc::new(Memory::new()), Time(1_000))
}

/// Ways to look at a store.
trait Inspect {
    /// Number of keys in a column family, including expired ones.
    fn stored(&self, cf: Cf) -> usize;
    fn scan(&mut self, keys_only: bool) -> Vec<Bytes>;
    /// Reads beside the node.
    fn read(&self, read: Read) -> Response;
    fn read_nowait(&self, read: &Read) -> Option<Response>;
}

impl Inspect for Store {
    fn stored(&self, cf: Cf) -> usize {
        self.engine.view().unwrap().keys(cf, Range::all(), Direction::Forward).count()
    }

    fn scan(&mut self, keys_only: bool) -> Vec<Bytes> {
        self.page(all(keys_only)).0.into_iter().map(|(key, _)| key).collect()
    }

    fn read(&self, read: Read) -> Response {
        let direct = DirectReads::of(&self.node).unwrap();
        let op = Op::from(Chunk::from(vec![read.into()]));
        let task = direct.task(op, self.now, ()).map_err(|(_, error)| error).unwrap();
        match task.run(self.now) {
            ReadDone::Answer((), outcome) => outcome.unwrap().remove(0),
            ReadDone::Report(_) => panic!("a client waits"),
        }
    }

    fn read_nowait(&self, read: &Read) -> Option<Response> {
        DirectReads::of(&self.node).unwrap().run_nowait(read, self.now)
    }
}

fn all(keys_only: bool) -> Scan {
    Scan {
        cf: CF,
        start: Bytes::new(),
        end: None,
        direction: Direction::Forward,
        keys_only,
        pairs_max: usize::MAX,
        bytes_max: usize::MAX,
    }
}

fn b(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn put(key: &str, value: &str) -> Write {
    Write::Put { cf: CF, key: b(key), value: b(value), expiry: Expiry::Never }
}

fn put_until(key: &str, value: &str, until: u64) -> Write {
    Write::Put { cf: CF, key: b(key), value: b(value), expiry: Expiry::At(Time(until)) }
}

fn get(key: &str) -> Read {
    Read::Get { cf: CF, key: b(key) }
}

fn ttl(key: &str) -> Read {
    Read::Ttl { cf: CF, key: b(key) }
}

fn add(key: &str, delta: i64) -> Write {
    Write::Add { cf: CF, key: b(key), delta }
}

fn value(text: &str) -> Response {
    Response::Value(Some(b(text)))
}

#[test]
fn increments_of_one_group_add_up_in_one_batch() {
    let mut store = new_store();
    let chunks = (0..64).map(|_| vec![add("n", 1).into()]).collect();
    let responses = store.group(chunks);
    let expected: Vec<_> = (1..=64).map(|n| vec![Response::Integer(n)]).collect();
    assert_eq!(responses, expected);
    assert_eq!(store.run(get("n")), value("64"));
    assert_eq!(store.batches.0, 1);
}

#[test]
fn numbers_are_checked() {
    let mut store = new_store();
    store.run(put("text", "x1"));
    assert_eq!(store.run(add("text", 1)), Response::Failed(Failure::NotInteger));
    store.run(put("large", &i64::MAX.to_string()));
    assert_eq!(store.run(add("large", 1)), Response::Failed(Failure::Overflow));
    assert_eq!(store.run(get("large")), value(&i64::MAX.to_string()));
    assert_eq!(store.run(add("new", -5)), Response::Integer(-5));
}

#[test]
fn parts_of_values_are_changed() {
    let mut store = new_store();
    let set_range = |offset, part| Write::SetRange { cf: CF, key: b("k"), offset, part: b(part) };
    assert_eq!(store.run(set_range(1, "")), Response::Count(0));
    assert_eq!(store.run(get("k")), Response::Value(None));
    assert_eq!(store.run(set_range(2, "abc")), Response::Count(5));
    assert_eq!(store.run(set_range(3, "x")), Response::Count(5));
    assert_eq!(store.run(get("k")), value("\0\0axc"));
    let far = store.run(set_range(u64::MAX, "x"));
    assert!(matches!(far, Response::Failed(Failure::ValueTooLong { .. })), "{far:?}");
    let set_bit = |offset, bit| Write::SetBit { cf: CF, key: b("bits"), offset, bit };
    assert_eq!(store.run(set_bit(15, true)), Response::Integer(0));
    assert_eq!(store.run(set_bit(15, false)), Response::Integer(1));
    assert_eq!(store.run(get("bits")), value("\0\0"));
}

/// Each of these commands writes or returns a value of a MiB. They are executed in portions, each on
/// what the one before it left.
#[test]
fn short_commands_need_bounded_memory() {
    let mut store = new_store();
    store.run(put("k", &"x".repeat(1 << 20)));
    let append = || Command::from(Write::Append { cf: CF, key: b("k"), tail: b("y") });
    let get = || Command::from(get("k"));
    for (command, is_write) in [(append(), true), (get(), false)] {
        let (mut left, mut lens) = (vec![command; 100], Vec::new());
        while !left.is_empty() {
            let outcome = store.outcomes(vec![Op::from(Chunk::from(left.clone()))]).remove(0);
            let responses = outcome.unwrap();
            let length = (1 << 20) + (100 - left.len() + 1) as u64;
            assert!(!is_write || responses[0] == Response::Count(length), "{:?}", responses[0]);
            lens.push(responses.len());
            left.drain(..responses.len());
        }
        assert!(lens.iter().all(|len| *len <= 17), "{lens:?}");
    }
    // A transaction is one group, and fails where it would need too much.
    let chunk = Chunk { commands: vec![append(); 200], is_atomic: true };
    let responses = store.outcomes(vec![Op::from(chunk)]).remove(0).unwrap();
    let failed = |it: &&Response| matches!(it, Response::Failed(Failure::TooMuch { .. }));
    assert_eq!((responses.len(), responses.iter().filter(failed).count()), (200, 72));
}

#[test]
fn a_key_is_moved_and_copied_with_its_expiry() {
    let mut store = new_store();
    let copy_key = |from: &str, to: &str, replaces, moves| Write::CopyKey {
        cf: CF,
        from: b(from),
        to: b(to),
        replaces,
        moves,
    };
    assert_eq!(store.run(copy_key("a", "b", true, true)), Response::Failed(Failure::NoSuchKey));
    assert_eq!(store.run(copy_key("a", "b", true, false)), Response::Changed(false));
    store.run(put("a", "1"));
    store.run(put("b", "2"));
    assert_eq!(store.run(copy_key("a", "b", false, true)), Response::Changed(false));
    assert_eq!(store.run(copy_key("a", "a", true, true)), Response::Changed(true));
    assert_eq!(store.run(get("a")), value("1"));
    assert_eq!(store.run(copy_key("a", "b", true, true)), Response::Changed(true));
    assert_eq!(store.run(get("a")), Response::Value(None));
    assert_eq!(store.run(get("b")), value("1"));
}

#[test]
fn a_chunk_sees_its_own_writes_and_those_before_it() {
    let mut store = new_store();
    store.run(put("a", "old"));
    let delete_all = Write::DeleteRange { cf: CF, start: Bytes::new(), end: None };
    let responses = store.group(vec![
        vec![put("a", "1").into(), get("a").into()],
        vec![get("a").into(), delete_all.into(), get("a").into(), put("a", "2").into()],
        vec![
            Read::GetMany { cf: CF, keys: vec![b("a"), b("b")] }.into(),
            Read::Exists { cf: CF, keys: vec![b("a"), b("a"), b("b")] }.into(),
        ],
    ]);
    assert_eq!(responses[0], [Response::Done, value("1")]);
    assert_eq!(responses[1], [value("1"), Response::Done, Response::Value(None), Response::Done]);
    let values = Response::Values(vec![Some(b("2")), None]);
    assert_eq!(responses[2], [values, Response::Count(2)]);
}

#[test]
fn conditions_and_previous_values() {
    let mut store = new_store();
    let mut put_if = |condition, value: &str| {
        let (key, value) = (b("k"), b(value));
        store.run(Write::PutIf { cf: CF, key, value, expiry: Expiry::Never, condition })
    };
    let stored =
        |stored, previous: Option<&str>| Response::Stored { stored, previous: previous.map(b) };
    assert_eq!(put_if(Condition::Present, "0"), stored(false, None));
    assert_eq!(put_if(Condition::Equals(b("")), "0"), stored(false, None));
    assert_eq!(put_if(Condition::Absent, "1"), stored(true, None));
    assert_eq!(put_if(Condition::Absent, "2"), stored(false, Some("1")));
    assert_eq!(put_if(Condition::Present, "3"), stored(true, Some("1")));
    assert_eq!(put_if(Condition::Equals(b("1")), "4"), stored(false, Some("3")));
    assert_eq!(put_if(Condition::Equals(b("3")), ""), stored(true, Some("3")));
    assert_eq!(put_if(Condition::Equals(b("")), "5"), stored(true, Some("")));
    assert_eq!(put_if(Condition::Always, "6"), stored(true, Some("5")));
}

#[test]
fn many_keys_are_set_or_none() {
    let mut store = new_store();
    let pairs = vec![(b("a"), b("1")), (b("b"), b("2")), (b("a"), b("3"))];
    let expiry = Expiry::Never;
    store.run(Write::PutMany { cf: CF, pairs: pairs.clone(), expiry });
    assert_eq!(store.run(get("a")), value("3"));
    let some_exist = vec![(b("c"), b("1")), (b("b"), b("9"))];
    let if_absent = |pairs| Write::PutManyIfAbsent { cf: CF, pairs };
    assert_eq!(store.run(if_absent(some_exist)), Response::Changed(false));
    assert_eq!(store.run(get("c")), Response::Value(None));
    assert_eq!(store.run(if_absent(vec![(b("c"), b("1"))])), Response::Changed(true));
    let too_long = Bytes::from(vec![b'x'; tinykv_node::format::KEY_BYTES_MAX + 1]);
    let pairs = vec![(b("d"), b("1")), (too_long, b("2"))];
    let response = store.run(Write::PutMany { cf: CF, pairs, expiry });
    assert!(matches!(response, Response::Failed(Failure::KeyTooLong { .. })));
    assert_eq!(store.run(get("d")), Response::Value(None));
}

#[test]
fn deleting_counts_each_key_once() {
    let mut store = new_store();
    store.run(put("a", "1"));
    store.run(put("b", ""));
    let keys = vec![b("a"), b("b"), b("a"), b("c")];
    assert_eq!(store.run(Write::Delete { cf: CF, keys }), Response::Count(2));
    store.run(put("a", "1"));
    assert_eq!(store.run(Write::GetDelete { cf: CF, key: b("a") }), value("1"));
    assert_eq!(store.run(Write::GetDelete { cf: CF, key: b("a") }), Response::Value(None));
    assert_eq!(store.stored(CF), 0);
}

#[test]
fn an_expired_key_is_gone_before_it_is_swept() {
    let mut store = new_store();
    store.run(put_until("a", "1", 2_000));
    store.run(put("b", "2"));
    store.now = Time(1_999);
    assert_eq!(store.run(get("a")), value("1"));
    assert_eq!(store.run(ttl("a")), Response::Ttl(Ttl::Until { time: Time(2_000), left_ms: 1 }));
    assert_eq!(store.run(ttl("b")), Response::Ttl(Ttl::Forever));
    store.now = Time(2_000);
    assert_eq!(store.run(get("a")), Response::Value(None));
    assert_eq!(store.run(ttl("a")), Response::Ttl(Ttl::Absent));
    assert_eq!(store.read(get("a")), Response::Value(None));
    assert_eq!(store.read_nowait(&get("a")), Some(Response::Value(None)));
    let both = Read::Exists { cf: CF, keys: vec![b("a"), b("b")] };
    assert_eq!(store.read(both), Response::Count(1));
    assert_eq!(store.scan(false), ["b"]);
    assert_eq!(store.scan(true), ["b"]);
    assert_eq!(store.run(Write::Delete { cf: CF, keys: vec![b("a")] }), Response::Count(0));
    assert_eq!(store.stored(CF), 2, "nothing swept it yet");
    store.sweep();
    assert_eq!((store.stored(CF), store.stored(Cf::Expiry)), (1, 0));
}

#[test]
fn an_expired_key_counts_as_absent_for_writes() {
    let mut store = new_store();
    for key in ["nx", "incr", "append", "keep"] {
        store.run(put_until(key, "7", 2_000));
    }
    store.now = Time(3_000);
    let nx = Write::PutIf {
        cf: CF,
        key: b("nx"),
        value: b("8"),
        expiry: Expiry::Never,
        condition: Condition::Absent,
    };
    assert_eq!(store.run(nx), Response::Stored { stored: true, previous: None });
    assert_eq!(store.run(add("incr", 1)), Response::Integer(1));
    let tail = Write::Append { cf: CF, key: b("append"), tail: b("x") };
    assert_eq!(store.run(tail), Response::Count(1));
    let keep = Write::Put { cf: CF, key: b("keep"), value: b("y"), expiry: Expiry::Keep };
    store.run(keep);
    for key in ["nx", "incr", "append", "keep"] {
        assert_eq!(store.run(ttl(key)), Response::Ttl(Ttl::Forever), "{key}");
    }
    store.sweep();
    assert_eq!((store.stored(CF), store.stored(Cf::Expiry)), (4, 0));
}

#[test]
fn a_key_has_one_entry_whatever_happens_to_it() {
    let mut store = new_store();
    for until in [5_000, 6_000, 7_000] {
        store.run(put_until("a", "1", until));
        assert_eq!(store.stored(Cf::Expiry), 1);
    }
    store.run(add("a", 1));
    assert_eq!(
        store.run(ttl("a")),
        Response::Ttl(Ttl::Until { time: Time(7_000), left_ms: 6_000 })
    );
    let expiry = |at| Write::SetExpiry { cf: CF, key: b("a"), expiry: at, when: When::default() };
    store.run(expiry(Expiry::At(Time(9_000))));
    assert_eq!(store.stored(Cf::Expiry), 1);
    assert_eq!(store.run(expiry(Expiry::Never)), Response::Changed(true));
    assert_eq!(store.run(expiry(Expiry::Never)), Response::Changed(false));
    assert_eq!(store.stored(Cf::Expiry), 0);
    store.run(put_until("a", "1", 9_000));
    store.run(put("a", "1"));
    assert_eq!(store.stored(Cf::Expiry), 0, "a plain put takes the expiry away");
    store.run(put_until("a", "1", 9_000));
    store.run(Write::Delete { cf: CF, keys: vec![b("a")] });
    assert_eq!(store.stored(Cf::Expiry), 0);
    store.run(put_until("a", "1", 9_000));
    store.run(Write::DeleteRange { cf: CF, start: Bytes::new(), end: None });
    assert_eq!(store.stored(Cf::Expiry), 0);
}

#[test]
fn a_stale_entry_removes_nothing() {
    let mut store = new_store();
    store.run(put_until("a", "1", 2_000));
    // The range delete leaves the entry.
    store.run(Write::DeleteRange { cf: CF, start: b("a"), end: Some(b("b")) });
    store.run(put("a", "2"));
    store.now = Time(3_000);
    store.sweep();
    assert_eq!(store.run(get("a")), value("2"));
    assert_eq!(store.stored(Cf::Expiry), 0);
}

#[test]
fn an_expiry_in_the_past_removes_at_once() {
    let mut store = new_store();
    store.run(put("a", "1"));
    store.run(put_until("a", "2", 500));
    assert_eq!((store.stored(CF), store.stored(Cf::Expiry)), (0, 0));
    store.run(put("a", "1"));
    let past = Write::SetExpiry {
        cf: CF,
        key: b("a"),
        expiry: Expiry::At(Time(1)),
        when: When::default(),
    };
    assert_eq!(store.run(past), Response::Changed(true));
    assert_eq!(store.stored(CF), 0);
}

/// A read of a view tells what was there when the view was taken, also of what has expired since.
#[test]
fn a_view_is_read_at_its_own_time() {
    let mut store = new_store();
    store.run(put_until("a", "1", 2_000));
    store.now = Time(1_999);
    let direct = DirectReads::of(&store.node).unwrap();
    let both = Read::GetMany { cf: CF, keys: vec![b("a"), b("b")] };
    let op = Op::from(Chunk::from(vec![both.into()]));
    let task = direct.task(op, store.now, ()).map_err(|(_, error)| error).unwrap();
    store.run(put("a", "2"));
    let values = Response::Values(vec![Some(b("1")), None]);
    match task.run(Time(2_001)) {
        ReadDone::Answer((), outcome) => assert_eq!(outcome.unwrap(), [values]),
        ReadDone::Report(_) => panic!("a client waits"),
    }
}

#[test]
fn conditions_on_expiries() {
    let mut store = new_store();
    store.run(put("a", "1"));
    let mut expire = |at: u64, when| {
        let expiry = Expiry::At(Time(at));
        store.run(Write::SetExpiry { cf: CF, key: b("a"), expiry, when }) == Response::Changed(true)
    };
    let none = When::default();
    assert!(!expire(5_000, When { expiring: true, ..none }));
    assert!(!expire(5_000, When { later: true, ..none }), "never is later than all");
    assert!(expire(5_000, When { earlier: true, ..none }));
    assert!(!expire(6_000, When { forever: true, ..none }));
    assert!(!expire(4_000, When { later: true, ..none }));
    assert!(expire(6_000, When { later: true, expiring: true, ..none }));
    assert!(expire(4_000, When { earlier: true, ..none }));
}

#[test]
fn a_sweep_is_bounded_and_time_does_not_go_back() {
    let mut store = new_store();
    for n in 0..SWEEP_KEYS_MAX + 10 {
        store.run(put_until(&n.to_string(), "x", 2_000));
    }
    store.now = Time(2_000);
    let (batches, largest) = store.sweep();
    assert_eq!(batches, 2);
    assert!(largest <= 2 * SWEEP_KEYS_MAX, "{largest}");
    assert_eq!((store.stored(CF), store.stored(Cf::Expiry)), (0, 0));
    store.run(put_until("a", "1", 3_000));
    store.now = Time(3_000);
    store.run(get("a"));
    store.now = Time(1_000);
    let again = store.group(vec![vec![get("a").into()]]);
    assert_eq!(again[0], [Response::Value(None)], "once expired, always expired");
}

#[test]
fn pages_of_a_scan() {
    let mut store = new_store();
    for key in ["a", "b", "c", "d"] {
        store.run(put(key, "value"));
    }
    let mut run = |range: Scan| {
        let (pairs, has_more) = store.page(range);
        (pairs.into_iter().map(|(key, _)| key).collect::<Vec<_>>(), has_more)
    };
    let base = all(false);
    assert_eq!(run(Scan { pairs_max: 2, ..base.clone() }), (vec![b("a"), b("b")], true));
    assert!(!run(Scan { pairs_max: 4, ..base.clone() }).1);
    assert_eq!(run(Scan { bytes_max: 6, ..base.clone() }).0.len(), 2);
    let back = Scan { direction: Direction::Backward, end: Some(b("c")), ..base.clone() };
    assert_eq!(run(back).0, ["b", "a"]);
    assert_eq!(run(Scan { start: b("b"), end: Some(b("d")), ..base }).0, ["b", "c"]);
}

/// The reference model: value and expiry by key.
type Model = BTreeMap<u8, (i64, Option<u64>)>;

proptest! {
    /// Any commands at any times do what a map with expiries does, in whatever groups they come,
    /// and the entries of expiring keys are exactly those of the map.
    #[test]
    fn it_is_a_map(steps in prop::collection::vec((0_u8..7, 0_u8..4, 0_u64..50, any::<bool>()), 1..80)) {
        let mut store = new_store();
        let mut model = Model::new();
        let mut group: Vec<Vec<Command>> = Vec::new();
        let mut expected = Vec::new();
        for (kind, key, number, flush) in steps {
            let (name, at) = (key.to_string(), store.now.0 + number);
            let old = model.get(&key).copied().filter(|(_, end)| end.is_none_or(|end| store.now.0 < end));
            if old.is_none() {
                model.remove(&key);
            }
            let (command, response): (Command, _) = match kind {
                0 => {
                    model.insert(key, (number as i64, None));
                    (put(&name, &number.to_string()).into(), Response::Done)
                }
                1 => {
                    model.insert(key, (1, Some(at)));
                    if number == 0 { model.remove(&key); }
                    (put_until(&name, "1", at).into(), Response::Done)
                }
                2 => {
                    let sum = old.map_or(0, |(old, _)| old) + 1;
                    model.insert(key, (sum, old.and_then(|(_, end)| end)));
                    (add(&name, 1).into(), Response::Integer(sum))
                }
                3 => {
                    model.remove(&key);
                    let delete = Write::Delete { cf: CF, keys: vec![b(&name)] };
                    (delete.into(), Response::Count(u64::from(old.is_some())))
                }
                4 => {
                    model.clear();
                    let range = Write::DeleteRange { cf: CF, start: Bytes::new(), end: None };
                    (range.into(), Response::Done)
                }
                _ => {
                    let value = old.map(|(old, _)| b(&old.to_string()));
                    (get(&name).into(), Response::Value(value))
                }
            };
            group.push(vec![command]);
            expected.push(vec![response]);
            if flush {
                prop_assert_eq!(store.group(std::mem::take(&mut group)), std::mem::take(&mut expected));
                store.now = Time(store.now.0 + number);
                if kind == 6 {
                    store.sweep();
                }
            }
        }
        prop_assert_eq!(store.group(group), expected);
        store.sweep();
        model.retain(|_, (_, end)| end.is_none_or(|end| store.now.0 < end));
        prop_assert_eq!(store.stored(CF), model.len());
        let expiring = model.values().filter(|(_, end)| end.is_some()).count();
        prop_assert_eq!(store.stored(Cf::Expiry), expiring);
    }
}

#[test]
fn reads_of_ranges_see_the_writes_before_them() {
    let mut store = new_store();
    for key in ["a", "b", "c"] {
        store.run(put(key, "1"));
    }
    let size = || Command::from(Read::Size { cf: CF });
    let all = || {
        let (cursor, start) = (Cursor::default(), Bytes::new());
        let (keys_max, bytes_max) = (usize::MAX, usize::MAX);
        Read::Walk(Walk { cf: CF, start, end: None, cursor, keys_max, bytes_max }).into()
    };
    let remove = |start: &str, end: Option<&str>| {
        Command::from(Write::DeleteRange { cf: CF, start: b(start), end: end.map(b) })
    };
    let commands = vec![
        put("d", "1").into(),
        put("a", "2").into(),
        Write::Delete { cf: CF, keys: vec![b("b"), b("x")] }.into(),
        size(),
        all(),
        remove("c", Some("d")),
        size(),
        all(),
        remove("", None),
        size(),
        put("a", "3").into(),
        size(),
        all(),
    ];
    let responses = store.group(vec![commands]).remove(0);
    let keys = |response: &Response| match response {
        Response::Page { pairs, has_more: false } => {
            pairs.iter().map(|(key, _)| String::from_utf8_lossy(key).into_owned()).collect()
        }
        other => format!("{other:?}"),
    };
    let count = |at: usize| responses[at].clone();
    assert_eq!((count(3), keys(&responses[4])), (Response::Count(3), "acd".to_owned()));
    assert_eq!((count(6), keys(&responses[7])), (Response::Count(2), "ad".to_owned()));
    assert_eq!((count(9), count(11)), (Response::Count(0), Response::Count(1)));
    assert_eq!(keys(&responses[12]), "a");
    assert_eq!(store.run(Read::Size { cf: CF }), Response::Count(1));
}
