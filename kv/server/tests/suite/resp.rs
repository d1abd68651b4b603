//! The Redis protocol: each dialogue is what redis-server 7.0.15 answers.

use crate::support::resp::{Resp, encode, show};
use crate::support::start;

/// Runs commands and compares the replies.
fn dialogue(lines: &[(&str, &str)]) {
    let server = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&server));
    // RocksDB and lsm know their keys only about.
    let counts = !matches!(start::engine().as_deref(), Some("rocksdb" | "lsm"));
    for (command, reply) in lines {
        let said = client.run(command);
        assert!(said == *reply || (*command == "DBSIZE" && !counts), "{command}: {said}");
    }
}

#[test]
fn strings() {
    dialogue(&[
        ("PING", "PONG"),
        ("ping hello", "\"hello\""),
        ("ECHO x", "\"x\""),
        ("GET a", "(nil)"),
        ("SET a 1", "OK"),
        ("get a", "\"1\""),
        ("SETNX a 2", "0"),
        ("SETNX b 2", "1"),
        ("GETSET a 3", "\"1\""),
        ("GETDEL a", "\"3\""),
        ("GETDEL a", "(nil)"),
        ("MSET a 1 b 2 c 3", "OK"),
        ("MGET a b x c", "[\"1\", \"2\", (nil), \"3\"]"),
        ("MSETNX c 4 d 5", "0"),
        ("MSETNX e 4 d 5", "1"),
        ("APPEND a 23", "3"),
        ("STRLEN a", "3"),
        ("STRLEN x", "0"),
        ("TYPE a", "string"),
        ("TYPE x", "none"),
        ("EXISTS a b x a", "3"),
        ("DEL a b x", "2"),
        ("UNLINK c", "1"),
        ("DBSIZE", "2"),
        ("FLUSHALL", "OK"),
        ("DBSIZE", "0"),
    ]);
}

#[test]
fn options_of_set() {
    dialogue(&[
        ("SET a 1 XX", "(nil)"),
        ("SET a 1 NX", "OK"),
        ("SET a 2 NX", "(nil)"),
        ("SET a 2 NX GET", "\"1\""),
        ("SET a 3 GET", "\"1\""),
        ("SET a 4 XX GET", "\"3\""),
        ("SET b 1 GET", "(nil)"),
        ("SET a 5 IFEQ 0", "(nil)"),
        ("SET a 5 IFEQ 4", "OK"),
        ("SET a 1 EX 100", "OK"),
        ("TTL a", "100"),
        ("SET a 2 KEEPTTL", "OK"),
        ("TTL a", "100"),
        ("SET a 3", "OK"),
        ("TTL a", "-1"),
        ("SET a 1 PX 100000", "OK"),
        ("TTL a", "100"),
        ("SET a 1 EXAT 99999999999", "OK"),
        ("EXPIRETIME a", "99999999999"),
        ("SET a 1 PXAT 99999999999999", "OK"),
        ("PEXPIRETIME a", "99999999999999"),
        ("SET a 1 EX 0", "(error) ERR invalid expire time in 'set' command"),
        ("SET a 1 EX -1", "(error) ERR invalid expire time in 'set' command"),
        ("SET a 1 EX 9223372036854775807", "(error) ERR invalid expire time in 'set' command"),
        ("SET a 1 EX x", "(error) ERR value is not an integer or out of range"),
        ("SET a 1 EX", "(error) ERR syntax error"),
        ("SET a 1 NX XX", "(error) ERR syntax error"),
        ("SET a 1 EX 1 PX 1", "(error) ERR syntax error"),
        ("SET a 1 EX 1 KEEPTTL", "(error) ERR syntax error"),
        ("SET a 1 FOO", "(error) ERR syntax error"),
        ("SETEX a 100 v", "OK"),
        ("TTL a", "100"),
        ("SETEX a 0 v", "(error) ERR invalid expire time in 'setex' command"),
        ("PSETEX a 100000 v", "OK"),
        ("TTL a", "100"),
    ]);
}

#[test]
fn numbers() {
    dialogue(&[
        ("INCR n", "1"),
        ("INCRBY n 41", "42"),
        ("DECR n", "41"),
        ("DECRBY n 50", "-9"),
        ("GET n", "\"-9\""),
        ("SET n x", "OK"),
        ("INCR n", "(error) ERR value is not an integer or out of range"),
        ("SET n 9223372036854775807", "OK"),
        ("INCR n", "(error) ERR increment or decrement would overflow"),
        ("INCRBY n 1.5", "(error) ERR value is not an integer or out of range"),
        ("DECRBY n -9223372036854775808", "(error) ERR decrement would overflow"),
        ("SET n 01", "OK"),
        ("INCR n", "(error) ERR value is not an integer or out of range"),
    ]);
}

#[test]
fn fractions() {
    dialogue(&[
        ("INCRBYFLOAT f 1.5", "\"1.5\""),
        ("INCRBYFLOAT f -1.6", "\"-0.1\""),
        ("INCRBYFLOAT f 5.0e3", "\"4999.89999999999999991\""),
        ("INCRBYFLOAT f x", "(error) ERR value is not a valid float"),
        ("INCRBYFLOAT f inf", "(error) ERR increment would produce NaN or Infinity"),
        ("SET f x", "OK"),
        ("INCRBYFLOAT f 1", "(error) ERR value is not a valid float"),
    ]);
}

#[test]
fn parts_of_values() {
    dialogue(&[
        ("SETRANGE a 2 xyz", "5"),
        ("GET a", "\"\0\0xyz\""),
        ("SETRANGE a 3 !", "5"),
        ("GETRANGE a 2 -1", "\"x!z\""),
        ("GETRANGE a -3 -2", "\"x!\""),
        ("SUBSTR a 4 2", "\"\""),
        ("GETRANGE nothing 0 -1", "\"\""),
        ("SETRANGE a -1 x", "(error) ERR offset is out of range"),
        ("SETBIT b 9 1", "0"),
        ("SETBIT b 9 1", "1"),
        ("GET b", "\"\0@\""),
        ("GETBIT b 9", "1"),
        ("GETBIT b 8", "0"),
        ("GETBIT b 4294967295", "0"),
        ("SETBIT b 4294967296 1", "(error) ERR bit offset is not an integer or out of range"),
        ("SETBIT b 1 2", "(error) ERR bit is not an integer or out of range"),
    ]);
}

#[test]
fn names_of_keys() {
    dialogue(&[
        ("RENAME a b", "(error) ERR no such key"),
        ("SET a 1 EX 100", "OK"),
        ("RENAME a b", "OK"),
        ("EXISTS a b", "1"),
        ("TTL b", "100"),
        ("SET c 2", "OK"),
        ("RENAMENX b c", "0"),
        ("COPY b c", "0"),
        ("COPY b c REPLACE", "1"),
        ("TTL c", "100"),
        ("COPY c c", "(error) ERR source and destination objects are the same"),
        ("RENAMENX c d", "1"),
        ("TOUCH b c d", "2"),
    ]);
}

#[test]
fn commands_at_one_moment() {
    dialogue(&[
        ("EXEC", "(error) ERR EXEC without MULTI"),
        ("DISCARD", "(error) ERR DISCARD without MULTI"),
        ("MULTI", "OK"),
        ("SET a 1", "QUEUED"),
        ("INCR a", "QUEUED"),
        ("PING", "QUEUED"),
        ("INCR a x", "(error) ERR wrong number of arguments for 'incr' command"),
        ("EXEC", "(error) EXECABORT Transaction discarded because of previous errors."),
        ("GET a", "(nil)"),
        ("MULTI", "OK"),
        ("SET a x", "QUEUED"),
        ("INCR a", "QUEUED"),
        ("ECHO hi", "QUEUED"),
        ("APPEND a y", "QUEUED"),
        ("GET a", "QUEUED"),
        ("MULTI", "(error) ERR MULTI calls can not be nested"),
        ("EXEC", "[OK, (error) ERR value is not an integer or out of range, \"hi\", 2, \"xy\"]"),
        ("MULTI", "OK"),
        ("GET a", "QUEUED"),
        ("EXEC", "[\"xy\"]"),
        ("MULTI", "OK"),
        ("EXEC", "[]"),
        ("MULTI", "OK"),
        ("SET a 2", "QUEUED"),
        ("DISCARD", "OK"),
        ("GET a", "\"xy\""),
    ]);
}

#[test]
fn a_transaction_depends_on_watched_keys() {
    let server = start::start_memory(&[]);
    let mut one = Resp::connect(start::resp(&server));
    let mut other = Resp::connect(start::resp(&server));
    let mut check = |lines: &[(&str, &str)]| {
        for (command, reply) in lines {
            let said = match command.strip_prefix("other: ") {
                Some(command) => other.run(command),
                None => one.run(command),
            };
            assert_eq!(said, *reply, "{command}");
        }
    };
    let exec = [("MULTI", "OK"), ("INCR x", "QUEUED"), ("PING", "QUEUED")];
    // Nobody has changed them.
    check(&[("SET x 1", "OK"), ("WATCH x absent", "OK"), ("GET x", "\"1\"")]);
    check(&exec);
    check(&[("EXEC", "[2, PONG]"), ("other: SET x 5", "OK")]);
    // They are watched until EXEC.
    check(&exec);
    check(&[("EXEC", "[6, PONG]")]);
    let changes = [
        ("other: SET x 7", "OK"),
        ("other: DEL x", "1"),
        ("other: SETNX absent 1", "1"),
        ("INCR x", "7"),
    ];
    for change in changes {
        check(&[("SET x 6", "OK"), ("WATCH x absent", "OK"), change]);
        check(&exec);
        check(&[("EXEC", "(nil)"), ("MULTI", "OK"), ("PING", "QUEUED"), ("EXEC", "[PONG]")]);
    }
    // A transaction without keys of its own depends on them too.
    check(&[("WATCH x", "OK"), ("other: SET x 8", "OK"), ("MULTI", "OK"), ("EXEC", "(nil)")]);
    for forget in [&[("UNWATCH", "OK")][..], &[("MULTI", "OK"), ("DISCARD", "OK")]] {
        check(&[("WATCH x", "OK"), ("other: SET x 8", "OK"), ("other: SET x 9", "OK")]);
        check(forget);
        check(&[("MULTI", "OK"), ("GET x", "QUEUED"), ("EXEC", "[\"9\"]")]);
    }
    check(&[
        ("MULTI", "OK"),
        ("WATCH x", "(error) ERR WATCH inside MULTI is not allowed"),
        ("UNWATCH", "QUEUED"),
        ("EXEC", "[OK]"),
        ("WATCH", "(error) ERR wrong number of arguments for 'watch' command"),
    ]);
}

#[test]
fn everything_in_a_transaction_runs_in_it_and_in_order() {
    dialogue(&[
        ("SET old 1", "OK"),
        ("MULTI", "OK"),
        ("SET a 1", "QUEUED"),
        ("KEYS *", "QUEUED"),
        ("DBSIZE", "QUEUED"),
        ("FLUSHALL", "QUEUED"),
        ("DBSIZE", "QUEUED"),
        ("SCAN 0", "QUEUED"),
        ("SET b 1", "QUEUED"),
        ("SCAN 0 COUNT 100", "QUEUED"),
        ("SELECT 0", "QUEUED"),
        ("SELECT 16", "QUEUED"),
        ("AUTH default x", "QUEUED"),
        ("CLIENT SETNAME me", "QUEUED"),
        ("CLIENT GETNAME", "QUEUED"),
        (
            "EXEC",
            "[OK, [\"a\", \"old\"], 2, OK, 0, [\"0\", []], OK, [\"0\", [\"b\"]], OK, \
             (error) ERR DB index is out of range, OK, OK, \"me\"]",
        ),
        ("MULTI", "OK"),
        ("GET b", "QUEUED"),
        ("DBSIZE", "QUEUED"),
        ("EXEC", "[\"1\", 1]"),
    ]);
}

#[test]
fn a_transaction_may_change_the_protocol_of_the_answers_behind() {
    let server = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&server));
    for command in ["MULTI", "CONFIG GET save", "HELLO 3", "CONFIG GET save", "HELLO 2"] {
        client.run(command);
    }
    let answers = client.run("EXEC");
    assert!(answers.starts_with("[[\"save\", \"\"], {\"server\": "), "{answers}");
    assert!(answers.contains("}, {\"save\": \"\"}, [\"server\", "), "{answers}");
}

#[test]
fn what_is_wrong_with_a_command_is_told_when_it_is_queued() {
    let wrong = [
        ("CLIENT FOO", "(error) ERR unknown subcommand 'FOO'. Try CLIENT HELP."),
        ("CLIENT SETNAME", "(error) ERR wrong number of arguments for 'client|setname' command"),
        ("CLIENT", "(error) ERR wrong number of arguments for 'client' command"),
        ("COMMAND COUNT x", "(error) ERR wrong number of arguments for 'command|count' command"),
        ("CONFIG GET", "(error) ERR wrong number of arguments for 'config|get' command"),
    ];
    let aborted = "(error) EXECABORT Transaction discarded because of previous errors.";
    for (command, answer) in wrong {
        dialogue(&[("MULTI", "OK"), (command, answer), ("SET a 1", "QUEUED"), ("EXEC", aborted)]);
    }
}

#[test]
fn connections_are_selected_as_clients_ask() {
    let server = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&server));
    let mut other = Resp::connect(start::resp(&server));
    let id = other.run("CLIENT ID");
    assert_eq!(other.run("SET a 1"), "OK");
    for (command, answer) in [
        ("CLIENT KILL ID abc", "(error) ERR client-id should be greater than 0"),
        ("CLIENT KILL ID -1", "(error) ERR client-id should be greater than 0"),
        ("CLIENT KILL ID 1 ADDR", "(error) ERR syntax error"),
        ("CLIENT KILL TYPE foo", "(error) ERR Unknown client type 'foo'"),
        ("CLIENT KILL USER foo", "(error) ERR No such user 'foo'"),
        ("CLIENT KILL 1.1.1.1:1", "(error) ERR No such client"),
        ("CLIENT KILL TYPE replica", "0"),
        ("CLIENT KILL ID 999", "0"),
        ("CLIENT LIST TYPE pubsub", ""),
        ("CLIENT LIST ID x", "(error) ERR Invalid client ID"),
        ("CLIENT LIST FOO", "(error) ERR syntax error"),
    ] {
        assert_eq!(client.run(command).trim_matches('"'), answer, "{command}");
    }
    let line = client.run(&format!("CLIENT LIST ID {id}"));
    assert!(line.contains(&format!("id={id} ")) && line.contains(" cmd=set "), "{line}");
    assert_eq!(line.matches("id=").count(), 1, "{line}");
    let address = other.socket.local_addr().unwrap();
    assert_eq!(client.run(&format!("CLIENT KILL ADDR {address} TYPE normal USER default")), "1");
    assert_eq!(other.receive(), None);
    assert_eq!(client.run("CLIENT KILL SKIPME yes TYPE normal"), "0");
}

#[test]
fn a_client_that_wants_no_replies_gets_none() {
    let server = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&server));
    let silent: [&[&[u8]]; 4] = [
        &[b"CLIENT", b"REPLY", b"SKIP"],
        &[b"SET", b"a", b"1"],
        &[b"ECHO", b"heard"],
        &[b"CLIENT", b"REPLY", b"OFF"],
    ];
    silent.into_iter().for_each(|command| client.send(command));
    client.send(&[b"INCR", b"a"]);
    client.send(&[b"PING"]);
    client.send(&[b"CLIENT", b"REPLY", b"ON"]);
    client.send(&[b"GET", b"a"]);
    let replies: Vec<String> = (0..3).map(|_| show(&client.receive().unwrap())).collect();
    assert_eq!(replies, ["\"heard\"", "OK", "\"2\""]);
}

#[test]
fn counters_say_what_was_found_and_can_be_set_back() {
    let server = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&server));
    client.run("SET a 1");
    client.run("MGET a b c");
    client.run("GET a");
    let stats = client.run("INFO stats");
    assert!(stats.contains("keyspace_hits:2\r\nkeyspace_misses:2\r\n"), "{stats}");
    assert!(client.run("INFO commandstats").contains("cmdstat_mget:calls=1,"));
    assert_eq!(client.run("CONFIG RESETSTAT"), "OK");
    assert!(client.run("INFO stats").contains("keyspace_hits:0\r\nkeyspace_misses:0\r\n"));
    assert_eq!(
        client.run("CONFIG SET save x").split(" -").next(),
        Some("(error) ERR CONFIG SET failed (possibly related to argument 'save')")
    );
    let stats = client.run("INFO commandstats");
    assert!(stats.contains("failed_calls=1") && !stats.contains("cmdstat_mget"), "{stats}");
    client.expect("CONFIG SET slowlog-max-len 1 SLOWLOG-MAX-LEN 2", "duplicate parameter");
    client.expect("CONFIG GET slowlog-max-len", "128");
}

/// The whole error arrives, though the client is still sending when it is written.
#[test]
fn a_request_that_is_too_large_is_answered_and_not_cut_off() {
    let server = start::start_memory(&["--max-request-size=1MiB"]);
    let mut client = Resp::connect(start::resp(&server));
    client.send(&[b"SET", b"k", &vec![b'x'; 40 << 20]]);
    let error = client.run("PING");
    assert!(error.starts_with("(error) ERR Protocol error"), "{error}");
    assert_eq!(client.receive(), None);
}

#[test]
fn times_to_live() {
    dialogue(&[
        ("TTL a", "-2"),
        ("PTTL a", "-2"),
        ("EXPIRE a 100", "0"),
        ("SET a 1", "OK"),
        ("TTL a", "-1"),
        ("EXPIRETIME a", "-1"),
        ("EXPIRE a 100", "1"),
        ("TTL a", "100"),
        ("PERSIST a", "1"),
        ("PERSIST a", "0"),
        ("PEXPIRE a 100000", "1"),
        ("EXPIRE a 50 GT", "0"),
        ("EXPIRE a 200 GT", "1"),
        ("EXPIRE a 100 NX", "0"),
        ("EXPIRE a 100 LT", "1"),
        ("EXPIRE a 100 XX", "1"),
        (
            "EXPIRE a 1 NX XX",
            "(error) ERR NX and XX, GT or LT options at the same time are not compatible",
        ),
        ("EXPIRE a 1 GT LT", "(error) ERR GT and LT options at the same time are not compatible"),
        ("EXPIRE a 1 FOO", "(error) ERR Unsupported option FOO"),
        ("EXPIRE a x", "(error) ERR value is not an integer or out of range"),
        ("EXPIRE a 9223372036854775807", "(error) ERR invalid expire time in 'expire' command"),
        ("EXPIREAT a 99999999999", "1"),
        ("PEXPIREAT a 99999999999999", "1"),
        ("GETEX a PERSIST", "\"1\""),
        ("TTL a", "-1"),
        ("GETEX a EX 100", "\"1\""),
        ("TTL a", "100"),
        ("GETEX a", "\"1\""),
        ("TTL a", "100"),
        ("GETEX a EX 0", "(error) ERR invalid expire time in 'getex' command"),
        ("GETEX a FOO", "(error) ERR syntax error"),
        ("EXPIRE a -1", "1"),
        ("EXISTS a", "0"),
    ]);
}

#[test]
fn errors() {
    dialogue(&[
        ("FOO", "(error) ERR unknown command 'FOO', with args beginning with: "),
        ("foo a b", "(error) ERR unknown command 'foo', with args beginning with: 'a' 'b' "),
        ("GET", "(error) ERR wrong number of arguments for 'get' command"),
        ("GET a b", "(error) ERR wrong number of arguments for 'get' command"),
        ("MSET a", "(error) ERR wrong number of arguments for 'mset' command"),
        ("MSET a 1 b", "(error) ERR wrong number of arguments for 'mset' command"),
        ("PING a b", "(error) ERR wrong number of arguments for 'ping' command"),
        ("SELECT 0", "OK"),
        ("SELECT 16", "(error) ERR DB index is out of range"),
        ("SELECT x", "(error) ERR value is not an integer or out of range"),
        ("CLIENT FOO", "(error) ERR unknown subcommand 'FOO'. Try CLIENT HELP."),
        ("SCAN x", "(error) ERR invalid cursor"),
        ("SCAN 0 COUNT", "(error) ERR syntax error"),
        ("SCAN 0 COUNT 0", "(error) ERR syntax error"),
        ("SCAN 0 COUNT x", "(error) ERR value is not an integer or out of range"),
        ("FLUSHALL FOO", "(error) ERR syntax error"),
        (
            "AUTH x",
            "(error) ERR AUTH <password> called without any password configured for the default \
             user. Are you sure your configuration is correct?",
        ),
        ("AUTH someone x", "(error) WRONGPASS invalid username-password pair or user is disabled."),
        ("AUTH default x", "OK"),
    ]);
}

#[test]
fn connections() {
    let server = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&server));
    let id = client.run("CLIENT ID");
    assert_eq!(client.run("CLIENT GETNAME"), "(nil)");
    assert_eq!(client.run("CLIENT SETNAME me"), "OK");
    assert_eq!(client.run("CLIENT GETNAME"), "\"me\"");
    assert_eq!(client.run("CLIENT SETINFO LIB-NAME lib"), "OK");
    assert_eq!(client.run("CLIENT SETINFO LIB-VER 1.2"), "OK");
    assert!(client.run("CLIENT SETINFO FOO 1").contains("Unrecognized option 'FOO'"));
    let info = client.run("CLIENT INFO");
    assert!(info.contains(&format!("id={id} ")) && info.contains(" name=me "), "{info}");
    assert!(info.contains(" lib-name=lib lib-ver=1.2"), "{info}");
    assert_eq!(client.run("HELLO 4"), "(error) NOPROTO unsupported protocol version");
    let hello = client.run("HELLO 3 AUTH default x SETNAME you");
    assert!(hello.starts_with("{\"server\": \"redis\", \"version\": \"7.0"), "{hello}");
    assert!(hello.contains("\"proto\": 3") && hello.contains("\"modules\": []"), "{hello}");
    assert_eq!(client.run("CLIENT GETNAME"), "\"you\"");
    assert_eq!(client.run("GET nothing"), "(nil)");
    assert!(client.run("CONFIG GET save").starts_with("{\"save\": \"\"}"));
    assert_eq!(client.run("RESET"), "RESET");
    let durable = if start::engine().is_some() { "yes" } else { "no" };
    let appendonly = format!("[\"appendonly\", \"{durable}\"]");
    assert_eq!(client.run("CONFIG GET appendonl[y]"), appendonly);
    assert!(client.run("INFO persistence").contains("loading:0"));
    assert_eq!(client.run("INFO nothing"), "\"\"");
    let mut other = Resp::connect(start::resp(&server));
    let other_id = other.run("CLIENT ID");
    assert_eq!(client.run(&format!("CLIENT KILL ID {other_id}")), "1");
    assert_eq!(other.receive(), None);
    assert_eq!(client.run("QUIT"), "OK");
    assert_eq!(client.receive(), None);
}

#[test]
fn commands_are_described() {
    let server = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&server));
    let count: usize = client.run("COMMAND COUNT").parse().unwrap();
    client.send(&[b"COMMAND"]);
    let Some(proto::resp::Value::Array(all)) = client.receive() else { panic!("no array") };
    assert_eq!(all.len(), count);
    assert!(
        client
            .run("COMMAND INFO get nothing")
            .starts_with("[[\"get\", 2, [readonly, fast], 1, 1, 1")
    );
    assert!(client.run("COMMAND INFO get nothing").ends_with(", (nil)]"));
    client.expect("COMMAND INFO xread", "movablekeys");
    assert_eq!(client.run("COMMAND GETKEYS eval script 0"), "[]");
    assert!(client.run("COMMAND DOCS get").starts_with("[\"get\", [\"summary\""));
    client.run("HELLO 3");
    assert!(client.run("COMMAND DOCS get").starts_with("{\"get\": {\"summary\""));
}

#[test]
fn a_pipeline_is_answered_in_order_and_sees_itself() {
    let server = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&server));
    let mut pipeline = Vec::new();
    for n in 0..3_000 {
        let n = n.to_string();
        pipeline.extend(encode(&[b"SET", b"k", n.as_bytes()]));
        pipeline.extend(encode(&[b"GET", b"k"]));
        pipeline.extend(encode(&[b"ECHO", n.as_bytes()]));
        pipeline.extend(encode(&[b"INCR", b"counter"]));
        pipeline.extend(encode(&[b"INCR", b"k", b"too many"]));
    }
    let mut socket = client.socket.try_clone().unwrap();
    let sender = std::thread::spawn(move || std::io::Write::write_all(&mut socket, &pipeline));
    for n in 0..3_000 {
        let replies: Vec<String> = (0..5).map(|_| show(&client.receive().unwrap())).collect();
        let bulk = format!("\"{n}\"");
        let arity = "(error) ERR wrong number of arguments for 'incr' command";
        assert_eq!(replies, ["OK", &bulk, &bulk, &(n + 1).to_string(), arity]);
    }
    sender.join().unwrap().unwrap();
}

#[test]
fn a_scan_finds_every_key_that_stays() {
    let server = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&server));
    for n in 0..500 {
        client.run(&format!("SET stay:{n:04} x"));
        client.run(&format!("SET go:{n:04} x"));
    }
    let (mut cursor, mut found, mut rounds) = ("0".to_owned(), Vec::new(), 0);
    loop {
        client.send(&[b"SCAN", cursor.as_bytes(), b"MATCH", b"s[t]ay:*", b"COUNT", b"7"]);
        let Some(proto::resp::Value::Array(reply)) = client.receive() else { panic!("no array") };
        let proto::resp::Value::Array(keys) = &reply[1] else { panic!("no keys") };
        found.extend(keys.iter().map(show));
        cursor = show(&reply[0]).trim_matches('"').to_owned();
        // Keys come and go meanwhile.
        client.run(&format!("DEL go:{rounds:04}"));
        client.run(&format!("SET stax:{rounds:04} x"));
        rounds += 1;
        if cursor == "0" {
            break;
        }
    }
    found.sort();
    let expected: Vec<_> = (0..500).map(|n| format!("\"stay:{n:04}\"")).collect();
    assert_eq!(found, expected);
    assert!(rounds > 500 / 7, "{rounds} rounds");
    assert_eq!(client.run("KEYS stay:000?").matches("stay").count(), 10);
    assert_eq!(client.run("SCAN 0 MATCH stay:0001* TYPE string"), "[\"0\", [\"stay:0001\"]]");
    assert_eq!(client.run("SCAN 0 TYPE hash COUNT 100000"), "[\"0\", []]");
}

#[test]
fn keys_and_values_are_any_bytes() {
    let server = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&server));
    let bytes: Vec<u8> = (0..=255).collect();
    assert_eq!(client.run_words(&[b"SET", &bytes, &bytes]), "OK");
    assert_eq!(client.run_words(&[b"STRLEN", &bytes]), "256");
    assert_eq!(client.run_words(&[b"SET", b"empty", b""]), "OK");
    assert_eq!(client.run("GET empty"), "\"\"");
    assert_eq!(client.run("EXISTS empty"), "1");
    let long = vec![b'k'; 70_000];
    assert!(client.run_words(&[b"SET", &long, b"x"]).starts_with("(error) ERR the key has 70000"));
}

#[test]
fn lines_that_a_person_types() {
    let server = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&server));
    client.send_raw(b"SET a \"x y\"\r\nGET a\nPING\r\n");
    let replies: Vec<_> = (0..3).map(|_| show(&client.receive().unwrap())).collect();
    assert_eq!(replies, ["OK", "\"x y\"", "PONG"]);
    client.send_raw(b"*1\r\n!3\r\n");
    let error = show(&client.receive().unwrap());
    assert_eq!(error, "(error) ERR Protocol error: expected '$', got '!'");
    assert_eq!(client.receive(), None);
}

#[test]
fn randomkey_reaches_all_parts_of_the_key_space() {
    let server = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&server));
    client.expect("RANDOMKEY", "(nil)");
    for (command, reply) in [
        ("MULTI", "OK"),
        ("SET key: v", "QUEUED"),
        ("RANDOMKEY", "QUEUED"),
        ("EXEC", "[OK, \"key:\"]"),
    ] {
        client.expect(command, reply);
    }
    let pairs: String =
        (0..300).map(|number| format!(" key:a{number} v key:b{number} v")).collect();
    client.expect(&format!("MSET{pairs}"), "OK");
    // A half is missed with a probability of about 2^-100.
    let keys = [(); 100].map(|()| client.run("RANDOMKEY"));
    assert!(keys.iter().all(|key| key.starts_with("\"key:")), "{keys:?}");
    assert!([":a", ":b"].iter().all(|half| keys.concat().contains(half)), "{keys:?}");
}
