//! `MONITOR`.

use crate::collections::check;
use crate::support::resp::{Resp, show};
use crate::support::start;

/// Returns the next line without its time, and with `client` for an address.
fn next(monitor: &mut Resp) -> String {
    let line = show(&monitor.receive().unwrap());
    let (time, rest) = line.split_once(' ').unwrap();
    assert!(time.parse::<f64>().unwrap() > 1e9, "{line}");
    match rest.split_once("127.0.0.1:") {
        Some((before, port)) => {
            format!("{before}client{}", port.trim_start_matches(char::is_numeric))
        }
        None => rest.to_owned(),
    }
}

#[test]
fn a_monitor_sees_commands_as_text_and_no_passwords() {
    let running = start::start_memory(&[]);
    let [mut client, mut monitor] = [(); 2].map(|()| Resp::connect(start::resp(&running)));
    check(&mut monitor, &[("MONITOR", "OK")]);
    client.run_words(&[b"SET", b"k", b"a\r\n+\"\xff'"]);
    for command in [
        "AUTH ann secret",
        "CONFIG SET requirepass",
        "CONFIG GET port",
        "SELECT 2",
        "EVAL redis.call('incr','n') 0",
    ] {
        client.run(command);
    }
    for line in [
        r#"[0 client] "SET" "k" "a\r\n+\"\xff'""#,
        r#"[0 client] "AUTH" "(redacted)" "(redacted)""#,
        r#"[0 client] "SELECT" "2""#,
        r#"[2 client] "EVAL" "redis.call('incr','n')" "0""#,
        r#"[2 lua] "incr" "n""#,
    ] {
        assert_eq!(next(&mut monitor), line);
    }
    monitor.expect("GET k", "can't interact with the keyspace");
    check(&mut monitor, &[("RESET", "RESET"), ("EXISTS k", "1"), ("PING", "PONG")]);
}

#[test]
fn a_monitor_is_not_listed_as_a_subscriber() {
    let running = start::start_memory(&[]);
    let [mut client, mut monitor] = [(); 2].map(|()| Resp::connect(start::resp(&running)));
    check(&mut monitor, &[("MONITOR", "OK")]);
    client.expect("CLIENT LIST", "flags=O db=0 sub=0");
    check(&mut client, &[("CLIENT KILL TYPE pubsub", "0")]);
    check(&mut monitor, &[("RESET", "RESET")]);
    monitor.expect("CLIENT INFO", "flags=N");
}

#[test]
fn a_monitor_needs_its_permission_for_as_long_as_it_listens() {
    let running = start::start_memory(&[]);
    let [mut admin, mut monitor] = [(); 2].map(|()| Resp::connect(start::resp(&running)));
    check(&mut admin, &[("ACL SETUSER ann on nopass ~* +@all -@dangerous", "OK")]);
    check(&mut monitor, &[("AUTH ann any", "OK")]);
    monitor.expect("MONITOR", "NOPERM");
    check(&mut admin, &[("ACL SETUSER ann +monitor", "OK")]);
    check(&mut monitor, &[("MONITOR", "OK")]);
    check(&mut admin, &[("ACL SETUSER ann -monitor", "OK"), ("SET secret 1", "OK")]);
    assert_eq!(monitor.receive(), None);
}
