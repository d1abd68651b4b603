//! Writes that need only the beginning of an old value take it from bitcask's index.

use std::sync::Arc;

use bytes::Bytes;
use engine::bitcask;
use proto::resp::Version;
use tinykv_node::{Called, Chunk, Command, Time};
use types::Call;
use wal::{ErrFs, Failure, Fault, FsOp, MemFs};

use crate::solo::Store;

/// Opens a store without a cache, so that every read reaches the disk.
fn open(fs: &Arc<ErrFs>) -> Store {
    let options = bitcask::Options { background: false, cache_bytes: 0, ..Default::default() };
    Store::new(Arc::new(bitcask::open(fs.clone(), "/data", options).unwrap()), Time(1000))
}

fn disk() -> Arc<ErrFs> {
    Arc::new(ErrFs::over_memory(MemFs::new()))
}

fn call(text: &str) -> Command {
    let words = text.split(' ').map(|it| Bytes::from(it.to_owned())).collect();
    Call::new(0, Version::V2, 1, words).unwrap().into()
}

/// Runs calls as one chunk, and returns their replies with spaces for line ends.
fn replies(store: &mut Store, calls: &[&str]) -> String {
    let chunk = Chunk::from(Vec::from_iter(calls.iter().map(|it| call(it))));
    let responses = store.outcomes(vec![chunk.into()]).remove(0).unwrap();
    let reply = |it| String::from_utf8_lossy(Called::reply_of(it).expect("no read fails"));
    responses.iter().map(reply).collect::<String>().replace("\r\n", " ")
}

/// A first write, later ones, and their replies.
const CASES: [(&str, [&str; 2], &str); 3] = [
    ("sadd s a b", ["sadd s a c", "srem s b d"], ":1 :1 "),
    ("hset h a long-enough b 2", ["hset h a 3 c 4", "hdel h b d"], ":1 :1 "),
    ("zadd z 0.1 a 2 b", ["zadd z ch 0.1 a 3 c", "zincrby z 5 b"], ":1 $1 7 "),
];

#[test]
fn writes_of_members_read_only_the_header() {
    for (first, later, expected) in CASES {
        for together in [1, 2] {
            let fs = disk();
            let mut store = open(&fs);
            store.run(call(first));
            let run = |calls| {
                fs.heal();
                fs.inject(Fault::nth(FsOp::Read, 1, Failure::Io));
                replies(&mut store, calls)
            };
            assert_eq!(later.chunks(together).map(run).collect::<String>(), expected);
            assert_eq!(fs.fired(), 0, "{later:?}");
        }
    }
}

#[test]
fn members_are_found_after_a_restart_or_a_merge() {
    for (first, later, expected) in CASES {
        let (fs, mut merged) = (disk(), open(&disk()));
        open(&fs).run(call(first));
        merged.run(call(first));
        merged.engine.merge().unwrap();
        assert_eq!([open(&fs), merged].map(|mut it| replies(&mut it, &later)), [expected; 2]);
    }
}
