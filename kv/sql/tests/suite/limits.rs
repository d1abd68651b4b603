//! No statement takes a server down: limits, `KILL`, and damaged text.

use std::sync::mpsc::channel;

use rand::prelude::*;
use sql::{Kind, Options, Session};

use crate::cluster::{Event, Stores, connect, execute, on_thread, run};

fn failure(session: &mut Session, text: &str) -> Option<Kind> {
    execute(session, text).err().map(|it| it.kind)
}

#[test]
fn a_long_text_may_change_the_dialect_only_so_often() {
    on_thread(|| {
        let mut session = Stores::new(3).connect();
        let text = |pairs| {
            format!(
                "{}DO 1 -- {}",
                "SET sql_mode = 'ANSI'; SET sql_mode = ''; ".repeat(pairs),
                "x".repeat(1 << 20)
            )
        };
        assert_eq!(failure(&mut session, &text(4)), None);
        assert_eq!(failure(&mut session, &text(1000)), Some(Kind::TooComplex));
    });
}

#[test]
fn stored_programs_are_refused_as_such() {
    on_thread(|| {
        let mut session = Stores::new(3).connect();
        for text in ["CREATE PROCEDURE p() again: LOOP LEAVE again; END LOOP", "DROP TRIGGER t"] {
            assert_eq!(failure(&mut session, text), Some(Kind::Unsupported), "{text}");
        }
    });
}

#[test]
fn deep_statements_run_or_are_refused() {
    let shapes = [
        ("(", ")"),
        ("NOT ", ""),
        ("- ", ""),
        ("", " + 1"),
        ("", " = 1"),
        ("ABS(", ")"),
        ("(SELECT ", ")"),
        ("", " EXCEPT SELECT 1"),
        ("", " EXCEPT SELECT 1 UNION SELECT 2"),
        ("* FROM (SELECT ", ") t"),
        ("1 BETWEEN 0 AND ", ""),
    ];
    on_thread(|| {
        let mut session = Stores::new(3).connect();
        for (before, after) in shapes {
            for depth in [30, 60, 190, 590, 950, 1190, 5000] {
                let failure = failure(
                    &mut session,
                    &format!("SELECT {}1{}", before.repeat(depth), after.repeat(depth)),
                );
                assert!(
                    matches!((depth, failure), (..5000, None) | (60.., Some(Kind::TooComplex))),
                    "{before}{after} {depth}: {failure:?}"
                );
            }
        }
        let chains =
            format!("SET @a = {}1{}", "(".repeat(50), format!("{})", "+1".repeat(400)).repeat(50));
        assert_eq!(
            sql::Script::new(chains.as_bytes()).unwrap().only_statement().err().map(|it| it.kind),
            Some(Kind::TooComplex)
        );
        let doubling: String = (1..40)
            .map(|it| format!(", t{it} AS (SELECT 1 FROM t{0} a, t{0} b)", it - 1))
            .collect();
        assert_eq!(
            failure(&mut session, &format!("WITH t0 AS (SELECT 1){doubling} SELECT * FROM t39")),
            Some(Kind::TooComplex)
        );
        let unions = doubling.replace(" a, ", " UNION ALL SELECT 1 FROM ");
        assert_eq!(
            failure(&mut session, &format!("WITH t0 AS (SELECT 1){unions} SELECT * FROM t39")),
            Some(Kind::TooComplex)
        );
        execute(
            &mut session,
            "CREATE VIEW v AS SELECT 1; CREATE VIEW w AS SELECT * FROM v; DROP VIEW v; RENAME TABLE w TO v",
        )
        .unwrap();
        assert_eq!(failure(&mut session, "SELECT * FROM v"), Some(Kind::TooComplex));
    });
}

#[test]
fn memory_and_connections_are_limited_and_results_stream() {
    let options = Options {
        connections_max: 1,
        query_bytes_max: 50_000,
        txn_bytes_max: 20_000,
        ..Options::default()
    };
    let server = Stores::new(3).server(options, |_| true);
    let mut session = connect(&server);
    assert_eq!(
        Session::open(&server, None).err().map(|it| it.kind),
        Some(Kind::TooManyConnections)
    );
    execute(
        &mut session,
        "CREATE TABLE t (a INT); INSERT INTO t VALUES (1), (2), (3), (4), (5), (6)",
    )
    .unwrap();
    let product = "* FROM t a, t b, t c, t d";
    for (statement, expected) in [
        (format!("SELECT {product}"), None),
        (format!("SELECT {product} ORDER BY 2 LIMIT 5"), None),
        (format!("SELECT {product} ORDER BY 2"), None),
        (
            "SELECT JSON_ARRAYAGG(a.a) FROM t e, t a, t b, t c, t d".to_owned(),
            Some(Kind::OutOfMemory),
        ),
        ("SELECT REPEAT('x', 1e12)".to_owned(), Some(Kind::OutOfMemory)),
        ("SET max_execution_time = 1; SELECT SLEEP(1e6)".to_owned(), Some(Kind::Timeout)),
    ] {
        assert_eq!(failure(&mut session, &statement), expected, "{statement}");
    }
    drop(session);
    assert_eq!(run(&mut connect(&server), "SELECT COUNT(*) FROM t"), "6");
}

#[test]
fn kill_query_ends_a_lock_wait_and_keeps_the_transaction() {
    let (waiting, waits) = channel();
    let server = Stores::new(3).server(Options::default(), move |event| {
        !matches!(event, Event::Wait) || waiting.send(()).is_ok()
    });
    let (mut holder, mut victim) = (connect(&server), connect(&server));
    execute(&mut holder, "CREATE TABLE t (id INT PRIMARY KEY); BEGIN; INSERT INTO t VALUES (1)")
        .unwrap();
    execute(&mut victim, "BEGIN; INSERT INTO t VALUES (2)").unwrap();
    let victim = std::thread::spawn(move || {
        let failure = failure(&mut victim, "INSERT INTO t VALUES (3), (1)");
        (failure, run(&mut victim, "COMMIT; SELECT * FROM t"))
    });
    waits.recv().unwrap();
    let id =
        run(&mut holder, "SELECT id FROM information_schema.processlist WHERE info LIKE 'INSERT%'");
    execute(&mut holder, &format!("KILL QUERY {id}")).unwrap();
    assert_eq!(victim.join().unwrap(), (Some(Kind::Interrupted), "2".to_owned()));
}

/// Each statement of the scripts is run with some words replaced, and then as it is.
#[test]
fn damaged_statements_cause_no_panic() {
    let extremes = [
        "NULL",
        "''",
        "'é'",
        "x'ff'",
        "0",
        "-1",
        "1e308",
        "-9223372036854775808",
        "18446744073709551615",
        "0.5",
        "",
    ];
    for seed in 0..std::env::var("SQL_SEEDS").map_or(2, |it| it.parse().unwrap()) {
        for name in ["expressions", "types", "queries", "writes", "schema", "explain"] {
            let (mut session, rng) = (Stores::new(3).connect(), &mut StdRng::seed_from_u64(seed));
            let script = std::fs::read_to_string(crate::scripts::path(name)).unwrap();
            for line in script.lines().filter_map(|it| it.strip_prefix("> ")) {
                let spaced = line.replace('(', "( ").replace(')', " )").replace(',', " ,");
                for _ in 0..8 {
                    let mut words: Vec<&str> = spaced.split(' ').collect();
                    let word = *if rng.random() { extremes.choose(rng) } else { words.choose(rng) }
                        .unwrap();
                    *words.choose_mut(rng).unwrap() = word;
                    let text = words.join(" ");
                    let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
                        failure(&mut session, &text)
                    }));
                    assert!(
                        outcome.is_ok_and(|it| it != Some(Kind::Internal)),
                        "seed {seed}: {text}"
                    );
                }
                run(&mut session, line);
            }
        }
    }
}

#[test]
fn sessions_begin_with_the_idle_timeout_of_their_server() {
    let server = Stores::new(3).server(Options::default(), |_| true);
    assert_eq!(run(&mut connect(&server), "SELECT @@wait_timeout"), "28800");
    server.set_idle_timeout(std::time::Duration::from_secs(90));
    assert_eq!(run(&mut connect(&server), "SELECT @@wait_timeout"), "90");
    let mut session = connect(&server);
    run(&mut session, "SET wait_timeout = 5");
    run(&mut session, "SET wait_timeout = DEFAULT");
    assert_eq!(run(&mut session, "SELECT @@wait_timeout"), "90");
}

#[test]
fn a_short_pattern_with_many_states_obeys_the_time_limit() {
    let mut session = Stores::new(3).connect();
    let text =
        "SET max_execution_time = 20; SELECT REPEAT('a', 100) REGEXP '(?:(?:a?){200}){200}b'";
    assert_eq!(failure(&mut session, text), Some(Kind::Timeout));
}
