//! Values go to redis and come back through `DUMP` and `RESTORE`.

use std::net::TcpStream;

use proto::resp::Value;

use super::commands::Random;
use super::connection::Connection;
use super::redis::Redis;
use crate::support::ours::Ours;
use crate::support::resp::show;

/// Each type: a command that adds to it, with `#` for a number and `*` for a word, and one that reads all of it.
const TYPES: [(&str, &str); 7] = [
    ("APPEND k *", "GET k"),
    ("RPUSH k *", "LRANGE k 0 -1"),
    ("SADD k *", "SORT k ALPHA"),
    ("SADD k #", "SORT k ALPHA"),
    ("ZADD k # *", "ZRANGE k 0 -1 WITHSCORES"),
    (
        "HSET k * *",
        "EVAL local~t=redis.call('hgetall','k')for~i=2,#t,2~do~t[i]=t[i-1]..t[i]end~table.sort(t)return~t 0",
    ),
    ("XADD k 7-* f * * #", "XRANGE k - +"),
];

const GROUPS: [&str; 6] = [
    "XGROUP CREATE k g 0",
    "XGROUP CREATE k idle $",
    "XREADGROUP GROUP g bob COUNT 2 STREAMS k >",
    "XREADGROUP GROUP g ann COUNT 1 STREAMS k >",
    "XGROUP CREATECONSUMER k g eve",
    "XDEL k 7-1",
];

fn ask(server: &mut Connection, line: &str) -> Value {
    server.command(&line.split(' ').map(|it| it.replace('~', " ").into_bytes()).collect::<Vec<_>>())
}

/// Returns a command with integers of all widths, and strings at the lengths where their forms change.
fn filled(template: &str, random: &mut Random, is_long: bool) -> String {
    let word = |word| match (word, random.below(3)) {
        ("#", _) | ("*", 0) => ((random.below(2000) as i64 - 1000) << random.below(50)).to_string(),
        ("*", 1) if is_long => {
            "ab".repeat(9000)[..random.of(&[63, 64, 126, 300, 4096, 16_378])].to_owned()
        }
        ("*", _) => format!("w{}", random.below(1000)),
        _ => word.to_owned(),
    };
    template.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

fn transfer(from: &mut Connection, to: &mut Connection) {
    let Value::Bulk(payload) = ask(from, "DUMP k") else { panic!("there is no payload") };
    let words = [&b"RESTORE"[..], b"k", b"0", &payload, b"REPLACE"].map(Vec::from);
    assert_eq!(show(&to.command(&words)), "OK");
}

#[test]
fn every_encoding_goes_both_ways() {
    let (our_server, their_server) = (Ours::start(), Redis::start());
    let mut ours = Connection::new(TcpStream::connect(our_server.resp_addr()).unwrap());
    let (mut theirs, mut random) = (their_server.connect(), Random::new(1));
    assert_eq!(show(&ask(&mut theirs, "CONFIG SET sanitize-dump-payload yes")), "OK");
    for (add, read) in TYPES {
        for (count, is_long) in [(1, false), (60, false), (60, true), (700, false)] {
            ask(&mut theirs, "DEL k");
            for _ in 0..count {
                let reply = ask(&mut theirs, &filled(add, &mut random, is_long));
                assert!(!matches!(reply, Value::Error(_)), "{add}: {reply:?}");
            }
            let is_stream = add.starts_with('X');
            GROUPS.iter().filter(|_| is_stream).for_each(|it| drop(ask(&mut theirs, it)));
            let state = |server: &mut Connection| {
                let groups = ["XINFO GROUPS k", "XPENDING k g"].into_iter().filter(|_| is_stream);
                groups.chain([read]).map(|it| ask(server, it)).collect::<Vec<_>>()
            };
            let before = state(&mut theirs);
            assert!(!before.iter().any(|it| matches!(it, Value::Error(_))), "{before:?}");
            transfer(&mut theirs, &mut ours);
            assert!(state(&mut ours) == before, "{count} times {add}, from redis");
            transfer(&mut ours, &mut theirs);
            assert!(state(&mut theirs) == before, "{count} times {add}, back to redis");
        }
    }
}
