//! `DUMP`, `RESTORE` and `MEMORY USAGE`. `kv/server` exchanges payloads with Redis.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use proto::outcome::Time;
use proto::resp::Version;
use types::{Call, View, layout, rdb};

use super::Keys;

/// Commands that fill a key of each type, and one that reads it.
const TYPES: [(&str, &str); 6] = [
    ("bitfield k set u16 0 24930", "bitcount k"),
    ("hset k b 1 a 2", "hgetall k"),
    ("sadd k 2 x", "smembers k"),
    ("rpush k b a b", "lrange k 0 -1"),
    ("zadd k 0.1 b -inf a 1e300 c", "zrange k 0 -1 withscores"),
    (
        "xadd k 1-5 f v; xadd k 2 g w; xadd k 3 h x; xdel k 3; xgroup create k g 0; xreadgroup group g ann count 1 streams k >",
        "xinfo stream k full",
    ),
];

/// Each call needs a seed of its own.
static SEED: AtomicU64 = AtomicU64::new(1);

fn restoring(ttl: &str, payload: &[u8], options: &[&str]) -> Call {
    let words = [b"restore", &b"k"[..], ttl.as_bytes(), payload]
        .into_iter()
        .chain(options.iter().map(|it| it.as_bytes()));
    Call::new(
        0,
        Version::V2,
        SEED.fetch_add(1, Ordering::Relaxed),
        words.map(Bytes::copy_from_slice).collect(),
    )
    .unwrap()
}

fn execute(keys: &mut Keys, call: &Call) -> String {
    let executed = call.execute(keys, 1 << 20).unwrap();
    assert!(executed.changes.is_empty() || executed.reply == "+OK\r\n");
    keys.changes.extend(executed.changes);
    String::from_utf8_lossy(&executed.reply).trim_end().to_owned()
}

fn filled(commands: &str) -> (Keys, Bytes) {
    let mut keys = Keys::default();
    commands.split("; ").for_each(|it| drop(keys.run(it)));
    let dump = Call::new(0, Version::V2, 0, vec!["dump".into(), "k".into()]).unwrap();
    let reply = dump.execute(&keys, 0).unwrap().reply;
    let payload =
        reply.slice(reply.iter().position(|it| *it == b'\n').unwrap() + 1..reply.len() - 2);
    (keys, payload)
}

#[test]
fn a_restored_value_replaces_one_of_any_type() {
    for (fill, read) in TYPES {
        let (mut source, payload) = filled(fill);
        for (other, _) in TYPES {
            let (mut keys, _) = filled(other);
            assert!(execute(&mut keys, &restoring("0", &payload, &[])).starts_with("-BUSYKEY"));
            assert_eq!(execute(&mut keys, &restoring("0", &payload, &["replace"])), "+OK");
            assert_eq!(keys.run(read), source.run(read));
        }
    }
}

#[test]
fn a_time_to_live_counts_from_now_or_is_a_time_of_day() {
    for (fill, _) in TYPES {
        let (mut keys, payload) = filled(fill);
        let mut expiry = |call: Call| {
            assert_eq!(execute(&mut keys, &call), "+OK");
            keys.value(&layout::key(0, &"k".into())).unwrap().map(|it| it.expiry)
        };
        let absolute = |time| restoring(time, &payload, &["absttl", "replace"]);
        assert_eq!(expiry(restoring("500", &payload, &["replace"])), Some(Some(Time(1500))));
        assert_eq!(expiry(absolute("1200")), Some(Some(Time(1200))));
        assert_eq!(expiry(absolute("1200").later(70).unwrap()), Some(Some(Time(1270))));
        assert_eq!(expiry(absolute("0")), Some(None));
        assert_eq!(expiry(absolute("999")), None);
        assert_eq!(
            (absolute("0").later(70), restoring("500", &payload, &[]).later(70)),
            (None, None)
        );
    }
}

/// Encodings that Redis has, and that `DUMP` does not write.
const PACKED: [(&[u8], &str, &str); 4] = [
    (b"\x0b\x0c\x02\0\0\0\x02\0\0\0\xfe\xff\x07\0", "smembers k", "*2 $2 -2 $1 7"),
    (b"\x0d\x10\x10\0\0\0\x0d\0\0\0\x02\0\0\x01a\x03\xf6\xff", "hgetall k", "*2 $1 a $1 5"),
    (b"\x11\x0d\x0d\0\0\0\x02\0\x81a\x02\xdf\xff\x02\xff", "zscore k a", "$2 -1"),
    (b"\x12\x01\x01\xc3\x06\x0c\x01ab\xe0\x01\x01", "lindex k 0", "$12 abababababab"),
];

#[test]
fn packed_and_compressed_values_are_read() {
    for (body, read, expected) in PACKED {
        let mut keys = Keys::default();
        assert_eq!(execute(&mut keys, &restoring("0", &rdb::sealed(body.to_vec()), &[])), "+OK");
        assert_eq!(keys.run(read), expected);
    }
}

#[test]
fn damaged_payloads_are_refused_or_give_a_whole_value() {
    let own = TYPES.map(|(fill, read)| (rdb::body(&filled(fill).1).unwrap().to_vec(), read));
    let (mut random, mut counts) = (Keys::default(), [0, 0]);
    for (body, read) in own.into_iter().chain(PACKED.map(|(body, read, _)| (body.to_vec(), read))) {
        for _ in 0..3000 {
            let (mut damaged, mut keys) = (body.clone(), Keys::default());
            for _ in 0..=random.random(3) {
                damaged[random.random(body.len())] =
                    [0, 1, 0x7f, 0x80, 0x81, 0xc3, 0xff, random.random(256) as u8]
                        [random.random(8)];
            }
            let is_ok = execute(&mut keys, &restoring("0", &rdb::sealed(damaged), &[])) == "+OK";
            assert!(!keys.run(read).contains("do not match its header"));
            counts[usize::from(is_ok)] += 1;
        }
    }
    assert!(counts.iter().all(|it| *it > 1000), "{counts:?}");
}

#[test]
fn forged_payloads_are_refused_at_once() {
    let header = filled("sadd k 1").0.value(&layout::key(0, &"k".into())).unwrap().unwrap().data;
    for (body, error) in [
        (&[&[0, header.len() as u8], &header[..]].concat()[..], "header of a collection"),
        (b"\x02\x02\x01a\x01a", "Bad data format"),
        (b"\x01\x00", "Bad data format"),
        (b"\x01\x81\xff\xff\xff\xff\xff\xff\xff\xff\x01a", "Bad data format"),
        (b"\x00\xc3\x01\x80\xff\xff\xff\xff\x00", "536870912"),
    ] {
        let reply =
            execute(&mut Keys::default(), &restoring("0", &rdb::sealed(body.to_vec()), &[]));
        assert!(reply.contains(error), "{reply}");
    }
    let reply = execute(&mut Keys::default(), &restoring("0", b"\0\x01a\x0a\0wrongsum", &[]));
    assert_eq!(reply, "-ERR DUMP payload version or checksum are wrong");
}

#[test]
fn only_known_versions_are_read() {
    let is_read = |version: u16| {
        let payload = [&b"\0\x01a"[..], &version.to_le_bytes()].concat();
        let sum = crc::Crc::<u64>::new(&crc::CRC_64_REDIS).checksum(&payload);
        rdb::body(&[&payload[..], &sum.to_le_bytes()].concat()).is_some()
    };
    assert_eq!([9, 14, 15, 80, 81].map(is_read), [true, true, false, true, false]);
}

#[test]
fn the_size_of_a_large_collection_is_estimated_from_few_elements() {
    for add in ["hset k f# value", "sadd k m#", "rpush k v#", "zadd k # m#", "xadd k # f v"] {
        let mut keys = Keys::default();
        (1000..2000).for_each(|it| drop(keys.run(&add.replace('#', &it.to_string()))));
        let exact: f64 = keys.run("memory usage k samples 0")[1..].parse().unwrap();
        keys.reads.set(0);
        let estimate: f64 = keys.run("memory usage k")[1..].parse().unwrap();
        assert!(
            exact > 30_000.0 && (estimate / exact - 1.0).abs() < 0.1,
            "{add}: {estimate} for {exact}"
        );
        assert_eq!(keys.reads.get(), 5);
    }
}
