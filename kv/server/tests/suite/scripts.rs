//! Lua scripts are atomic, get their turn, and keep to the permissions of their user.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use testkit::{SetOnDrop, wait_until};

use crate::collections::{FLAGS, check};
use crate::support::cluster::Cluster;
use crate::support::resp::{Resp, show};
use crate::support::start;

fn eval(client: &mut Resp, script: &str) -> String {
    client.run_words(&[b"EVAL", script.as_bytes(), b"0"])
}

#[test]
fn a_script_may_change_a_large_string_many_times() {
    let server = start::start_memory(&[]);
    let script = "for i = 1, 300 do redis.call('setbit', 'bits', 8000000 + i, 1) end
        return redis.call('bitcount', 'bits')";
    assert_eq!(eval(&mut Resp::connect(start::resp(&server)), script), "300");
}

/// The scripts compute their keys, and a plain command keeps changing one of them.
#[test]
fn scripts_at_all_stores_lose_no_update_and_do_not_starve() {
    const SCRIPT: &str = "local n = (redis.call('hget', 'a', 'n') or 0) + 1
        redis.call('hset', 'a', 'n', n) redis.call('sadd', 'z' .. n % 2, n) return n";
    let (cluster, is_over) = (Cluster::start(3, &FLAGS), AtomicBool::new(false));
    thread::scope(|scope| {
        let (_stop, mut other, is_over) = (SetOnDrop(&is_over), cluster.client(1), &is_over);
        scope.spawn(move || {
            while !is_over.load(Ordering::Relaxed) {
                assert!(!other.run("HINCRBY a other 1").contains("error"));
            }
        });
        thread::scope(|scope| {
            for mut client in [1, 2, 3, 3].map(|store| cluster.client(store)) {
                scope.spawn(move || {
                    (0..10).for_each(|_| {
                        assert_eq!(eval(&mut client, SCRIPT).parse::<u8>().err(), None)
                    })
                });
            }
        });
    });
    check(
        &mut cluster.client(2),
        &[("HGET a n", "\"40\""), ("SCARD z0", "20"), ("SCARD z1", "20")],
    );
    let digest = cluster.client(1).run("SCRIPT LOAD return(7)");
    check(&mut cluster.client(3), &[(&format!("EVALSHA {} 0", digest.trim_matches('"')), "7")]);
}

#[test]
fn a_script_that_is_killed_writes_nothing_and_one_that_fails_keeps_its_writes() {
    let running = start::start_memory(&[]);
    let [mut one, mut other] = [(); 2].map(|()| Resp::connect(start::resp(&running)));
    one.send(&[b"EVAL", b"redis.call('set', 'k', 1) while true do pcall(type, 1) end", b"0"]);
    wait_until("the script is killed", || other.run("SCRIPT KILL") == "OK");
    assert!(show(&one.receive().unwrap()).contains("killed"));
    check(&mut other, &[("GET k", "(nil)")]);
    assert!(
        eval(&mut one, "redis.call('set', 'k', 1, 'ex', 100) redis.call('lpush', 'k', 1)")
            .contains("WRONGTYPE")
    );
    check(&mut other, &[("GET k", "\"1\""), ("EXPIRE k 70 GT", "0"), ("EXPIRE k 101 LT", "0")]);
}

#[test]
fn permissions_cover_the_new_commands_also_in_scripts() {
    let running = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&running));
    check(
        &mut client,
        &[
            ("ACL SETUSER app on nopass ~own:* %R~read:* &news +@all -@sortedset", "OK"),
            ("AUTH app x", "OK"),
        ],
    );
    check(&mut client, &[("SUNIONSTORE own:1 read:1", "0"), ("PUBLISH news x", "0")]);
    for command in [
        "ZADD own:1 1 m",
        "LPOP read:1",
        "SUNIONSTORE read:1 own:1",
        "XREAD STREAMS other 0",
        "SORT own:1 STORE other",
        "PUBLISH other x",
        "PSUBSCRIBE n*",
    ] {
        client.expect(command, "NOPERM");
        let words = command.split(' ').map(|it| format!("'{it}'")).collect::<Vec<_>>().join(",");
        let reply = eval(&mut client, &format!("return redis.call({words})"));
        assert!(
            reply.contains("script can't") || reply.contains("not allowed"),
            "{command}: {reply}"
        );
    }
}

#[test]
fn a_long_script_turns_others_away_only_if_a_threshold_is_set() {
    let running = start::start_memory(&[]);
    let [mut runner, mut other] = [(); 2].map(|()| Resp::connect(start::resp(&running)));
    other.expect("CONFIG SET busy-reply-threshold 1", "OK");
    runner.send(&[b"EVAL", b"while true do end", b"0"]);
    wait_until("the script is overdue", || other.run("PING").contains("BUSY"));
    other.expect("SCRIPT KILL", "OK");
    assert!(show(&runner.receive().unwrap()).contains("killed"));
    other.expect("PING", "PONG");
}

#[test]
fn an_error_that_a_script_passes_on_is_counted_once() {
    let running = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&running));
    client.expect("NONE", "unknown");
    client.expect("CONFIG RESETSTAT", "OK");
    client.expect("LPUSH a 1", "1");
    assert!(eval(&mut client, "return redis.call('get', 'a')").contains("WRONGTYPE"));
    assert!(eval(&mut client, "return redis.error_reply('MINE oh')").contains("MINE"));
    client.expect(
        "INFO errorstats",
        "# Errorstats\r\nerrorstat_MINE:count=1\r\nerrorstat_WRONGTYPE:count=1\r\n",
    );
    client.expect("INFO stats", "total_error_replies:2\r");
}

#[test]
fn a_double_has_the_digits_that_redis_writes() {
    let running = start::start_memory(&[]);
    let mut stream = TcpStream::connect(start::resp(&running)).unwrap();
    stream.write_all(b"HELLO 3\r\nEVAL return{{double=0.1},{double=1e19}} 0\r\nQUIT\r\n").unwrap();
    let mut replies = String::new();
    stream.read_to_string(&mut replies).unwrap();
    assert!(replies.ends_with("*2\r\n,0.10000000000000001\r\n,1e+19\r\n+OK\r\n"), "{replies}");
}
