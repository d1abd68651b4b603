//! Libraries of functions are stored as keys are, and their functions run as scripts do.

use proto::resp::Value;
use testkit::wait_until;

use crate::collections::{FLAGS, check};
use crate::support::cluster::Cluster;
use crate::support::resp::{Resp, show};
use crate::support::start;

/// Returns a library whose function `add` adds `step` to its keys, and whose function `peek` reads the first.
fn counter(step: u8) -> String {
    format!(
        "#!lua name=counter
        local step = {step}
        redis.register_function('add', function(keys)
            for _, key in ipairs(keys) do redis.call('incrby', key, step) end
            return step
        end)
        redis.register_function{{function_name = 'peek', flags = {{'no-writes'}},
            callback = function(keys) return redis.call('get', keys[1]) end}}"
    )
}

fn load(client: &mut Resp, source: &str) -> String {
    client.run_words(&[b"FUNCTION", b"LOAD", b"REPLACE", source.as_bytes()])
}

#[test]
fn a_library_holds_at_all_stores_at_once_and_outlives_them() {
    let mut cluster = Cluster::start(3, &FLAGS);
    for step in 1..=3 {
        assert_eq!(load(&mut cluster.client(step.into()), &counter(step)), "\"counter\"");
        for store in 1..=3 {
            check(&mut cluster.client(store), &[("FCALL add 2 a z", &step.to_string())]);
        }
    }
    check(&mut cluster.client(1), &[("FCALL_RO peek 1 z", "\"18\""), ("FLUSHALL", "OK")]);
    (1..=3).for_each(|store| cluster.kill(store));
    (1..=3).for_each(|store| cluster.start_store(store));
    (1..=3).for_each(|store| cluster.wait_ready(store));
    let size = cluster.client(2).run("DBSIZE");
    assert!(size == "0" || !crate::support::program::counts_keys(), "{size} keys");
    check(&mut cluster.client(2), &[("EXISTS a z", "0"), ("FCALL ADD 1 a", "3")]);
    check(&mut cluster.client(3), &[("FUNCTION DELETE counter", "OK")]);
    cluster.client(2).expect("FCALL add 1 a", "Function not found");
}

#[test]
fn a_library_that_is_refused_changes_nothing() {
    let running = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&running));
    load(&mut client, &counter(1));
    for (source, error) in [
        ("return 1", "Missing library metadata"),
        ("#!js name=counter\n", "Engine 'js' not found"),
        ("#!lua name=counter\nreturn 1", "No functions registered"),
        ("#!lua name=counter\nlocal = 1", "Error compiling function"),
        ("#!lua name=counter\nredis.call('set', 'a', 1)", "nonexistent global variable 'call'"),
        ("#!lua name=counter\nwhile true do end", "FUNCTION LOAD timeout"),
        ("#!lua name=other\nredis.register_function('ADD', function() end)", "ADD already exists"),
    ] {
        let reply = load(&mut client, source);
        assert!(reply.contains(error), "{source}: {reply}");
        check(&mut client, &[("FCALL add 0", "1"), ("EVAL return(type(math)) 0", "\"table\"")]);
    }
    client.expect("FCALL_RO add 1 a", "write flag");
    check(&mut client, &[("DBSIZE", "0")]);
}

#[test]
fn a_transaction_calls_what_it_loads_and_loads_nothing_if_it_is_aborted() {
    let running = start::start_memory(&[]);
    let [mut client, mut other] = [(); 2].map(|()| Resp::connect(start::resp(&running)));
    for is_aborted in [true, false] {
        check(&mut client, &[("WATCH w", "OK"), ("MULTI", "OK")]);
        assert_eq!(load(&mut client, &counter(5)), "QUEUED");
        check(&mut client, &[("FCALL add 1 a", "QUEUED")]);
        if is_aborted {
            other.expect("INCR w", "1");
        }
        client.expect("EXEC", if is_aborted { "nil" } else { "counter" });
        other.expect("FCALL_RO peek 1 a", if is_aborted { "not found" } else { "\"5\"" });
    }
}

#[test]
fn the_locals_of_a_library_keep_nothing_between_calls() {
    let running = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&running));
    let source = "#!lua name=calls
        local calls = 0
        redis.register_function('count', function() calls = calls + 1 return calls end)";
    load(&mut client, source);
    check(&mut client, &[("FCALL count 0", "1"), ("FCALL count 0", "1")]);
}

#[test]
fn a_dump_restores_the_libraries() {
    let running = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&running));
    load(&mut client, &counter(1));
    client.send(&[b"FUNCTION", b"DUMP"]);
    let Some(Value::Bulk(dump)) = client.receive() else { panic!("a dump is a string") };
    load(&mut client, &counter(2));
    assert!(client.run_words(&[b"FUNCTION", b"RESTORE", &dump]).contains("already exists"));
    check(&mut client, &[("FCALL add 0", "2")]);
    assert_eq!(client.run_words(&[b"FUNCTION", b"RESTORE", &dump, b"REPLACE"]), "OK");
    check(&mut client, &[("FCALL add 0", "1")]);
}

#[test]
fn a_function_that_is_killed_writes_nothing() {
    let running = start::start_memory(&[]);
    let [mut runner, mut other] = [(); 2].map(|()| Resp::connect(start::resp(&running)));
    let body = "function() redis.call('set', 'k', 1) while true do end end";
    load(&mut runner, &format!("#!lua name=slow\nredis.register_function('spin', {body})"));
    runner.send(&[b"FCALL", b"spin", b"0"]);
    wait_until("the function runs", || other.run("FUNCTION STATS").contains("spin"));
    other.expect("SCRIPT KILL", "FUNCTION KILL");
    other.expect("FUNCTION KILL", "OK");
    assert!(show(&runner.receive().unwrap()).contains("killed"));
    check(&mut other, &[("GET k", "(nil)")]);
}

#[test]
fn a_user_who_may_not_write_changes_no_library_and_no_key() {
    let running = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&running));
    load(&mut client, &counter(1));
    check(
        &mut client,
        &[("ACL SETUSER app on nopass ~* +@all -@write", "OK"), ("AUTH app x", "OK")],
    );
    assert!(load(&mut client, &counter(2)).contains("NOPERM"));
    client.expect("FUNCTION FLUSH", "NOPERM");
    client.expect("FCALL add 1 a", "script can't");
    check(&mut client, &[("FCALL peek 1 a", "(nil)")]);
}
