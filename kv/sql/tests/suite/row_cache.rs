//! The row cache changes which requests a server sends, and never a result.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use proto::Request;
use proto::txn::{Read, Write};
use rand::prelude::*;
use sql::{Instance, Options, Session};
use sql_testkit::stepped::Stepped;

use crate::cluster::{Event, Stores, connect, execute, run};
use crate::plans::DEFINITION;
use crate::pushdown::{insert, query};

/// A server with a cache, which counts its reads from the stores.
pub(crate) struct Cached {
    pub(crate) server: Arc<Instance>,
    pub(crate) session: Session,
    reads: Arc<AtomicUsize>,
}

impl Cached {
    pub(crate) fn new(stores: &Arc<Stores>, bytes: usize) -> Cached {
        let reads = Arc::new(AtomicUsize::new(0));
        let counted = reads.clone();
        let server = stores.server(Options::default(), move |event| {
            let is_read = matches!(event, Event::Send(Request::TxnRead(_)));
            counted.fetch_add(is_read.into(), Ordering::Relaxed);
            matches!(event, Event::Send(_))
        });
        server.set_row_cache(bytes);
        Cached { session: connect(&server), server, reads }
    }

    /// Returns the result of statements, and their reads.
    pub(crate) fn run(&mut self, text: &str) -> (String, usize) {
        self.reads.store(0, Ordering::Relaxed);
        (run(&mut self.session, text), self.reads.load(Ordering::Relaxed))
    }

    /// Reads these rows one by one. Returns the number of reads.
    fn select(&mut self, ids: impl IntoIterator<Item = usize>) -> usize {
        ids.into_iter().map(|id| self.run(&format!("SELECT v FROM t WHERE id = {id}")).1).sum()
    }
}

pub(crate) fn status(session: &mut Session, name: &str) -> usize {
    let row = run(session, &format!("SHOW STATUS LIKE 'Tinysql_row_cache_{name}'"));
    row.rsplit(' ').next().unwrap().parse().unwrap()
}

/// Returns stores with a table in which each row has its id in all columns, and a session without a cache.
pub(crate) fn table(rows: usize) -> (Arc<Stores>, Session) {
    let stores = Stores::new(1000);
    let mut session = stores.connect();
    let rows: Vec<String> = (0..rows).map(|id| format!("({id}, {id}, {id})")).collect();
    let create = "CREATE TABLE t (id INT PRIMARY KEY, u INT UNIQUE, v INT); INSERT INTO t VALUES";
    execute(&mut session, &format!("{create} {}", rows.join(","))).unwrap();
    (stores, session)
}

/// Returns a server that has all 100 rows of the table in its cache.
pub(crate) fn warm(stores: &Arc<Stores>) -> Cached {
    let mut cached = Cached::new(stores, 64 << 10);
    cached.run("BEGIN");
    cached.select(0..=100);
    (0..100).for_each(|u| drop(cached.run(&format!("SELECT v FROM t WHERE u = {u}"))));
    cached.run("COMMIT");
    cached
}

#[test]
fn a_transaction_needs_one_request_for_all_its_reads_of_a_region() {
    let (stores, _) = table(100);
    let mut cached = warm(&stores);
    cached.run("BEGIN");
    for (query, result, reads) in [
        ("SELECT v FROM t WHERE id = 7", "7", 1),
        ("SELECT v FROM t WHERE id IN (9, 80)", "9\n80", 0),
        ("SELECT SUM(v) FROM t WHERE id BETWEEN 10 AND 60", "1785", 0),
        ("SELECT v FROM t WHERE id < 50 ORDER BY id DESC LIMIT 2", "49\n48", 0),
        ("SELECT v FROM t WHERE u BETWEEN 20 AND 21 OR u BETWEEN 70 AND 71", "20\n21\n70\n71", 0),
        ("SELECT v FROM t WHERE id = 99 + 1", "(no rows)", 0),
        ("COMMIT; SELECT v FROM t WHERE u = 5", "5", 1),
    ] {
        assert_eq!(cached.run(query), (result.to_owned(), reads), "{query}");
    }
}

#[test]
fn lone_reads_rarely_pay_for_a_refresh_but_a_transaction_does_at_its_second() {
    let (stores, _) = table(100);
    let mut cached = Cached::new(&stores, 128 << 20);
    cached.select(0..100);
    let hits = status(&mut cached.session, "hits");
    cached.select((0..1000).map(|it| it % 100));
    let hits = status(&mut cached.session, "hits") - hits;
    assert!((16..100).contains(&hits), "{hits} refreshes for one read each");
    cached.run("BEGIN");
    assert_eq!(cached.select(0..100), 2);
    let mut pair =
        || cached.run("BEGIN; SELECT v FROM t WHERE id = 1; SELECT v FROM t WHERE id = 2").1;
    let reads: Vec<usize> = (0..400).map(|_| pair()).collect();
    assert!(reads[300..].iter().sum::<usize>() < 110, "two reads end the rest: {reads:?}");
}

#[test]
fn a_long_scan_is_left_to_the_stores() {
    let (stores, _) = table(1000);
    let mut cached = Cached::new(&stores, 128 << 10);
    cached.select(0..1000);
    stores.take_scanned();
    assert_eq!(cached.run("SELECT COUNT(*) FROM t"), ("1000".to_owned(), 1));
    assert_eq!(stores.take_scanned(), 1);
}

#[test]
fn writes_of_other_servers_are_seen_at_once_and_only_by_later_snapshots() {
    let (stores, mut other) = table(100);
    let mut cached = warm(&stores);
    let mut old = connect(&cached.server);
    assert_eq!(run(&mut old, "BEGIN; SELECT v FROM t WHERE id = 1"), "1");
    let writes = "UPDATE t SET v = -1 WHERE id = 1; DELETE FROM t WHERE id = 2; \
                  INSERT INTO t VALUES (-1, -1, 9)";
    execute(&mut other, writes).unwrap();
    let all = "SELECT v FROM t WHERE id BETWEEN -5 AND 3";
    assert_eq!(cached.run("SELECT v FROM t WHERE id = 1"), ("-1".to_owned(), 1));
    assert_eq!(cached.run(all), ("9\n0\n-1\n3".to_owned(), 1));
    // Its blocks are packed again, which drops the deleted row.
    for _ in 0..2 {
        assert_eq!(run(&mut old, "SELECT v FROM t WHERE id = 2"), "2");
        assert_eq!(run(&mut old, all), "0\n1\n2\n3");
        for _ in 0..10 {
            execute(&mut other, "UPDATE t SET v = v + 1 WHERE id = 3").unwrap();
            cached.run(all);
        }
    }
}

#[test]
fn a_commit_whose_locks_remain_is_seen() {
    // A read removes the lock that it meets, so each needs a commit of its own.
    assert_eq!(read_among_locks("SELECT v FROM t WHERE id BETWEEN 49 AND 51"), "49\n-50\n51");
    assert_eq!(read_among_locks("SELECT v FROM t WHERE id = 50"), "-50");
}

/// Runs a query on a full cache, after a commit that has negated two rows and left its locks.
fn read_among_locks(query: &str) -> String {
    let (stores, _) = table(100);
    let (mut cached, is_cut_off) = (warm(&stores), Arc::new(AtomicBool::new(false)));
    let cut_off = is_cut_off.clone();
    // More keys than commit in one phase. Only the first of its commits arrives.
    let mut writer = connect(&stores.server(Options::default(), move |event| match event {
        Event::Send(Request::TxnWrite(Write::Commit { .. })) => {
            !cut_off.swap(true, Ordering::Relaxed)
        }
        event => matches!(event, Event::Send(_)),
    }));
    let script = "CREATE TABLE big (s MEDIUMTEXT); BEGIN; UPDATE t SET v = -id WHERE id IN (5, 50); \
                  INSERT INTO big SELECT REPEAT('x', 50000) FROM t";
    execute(&mut writer, script).expect("nothing is lost yet");
    is_cut_off.store(false, Ordering::Relaxed);
    execute(&mut writer, "COMMIT").expect("the primary key is committed");
    assert!(stores.locks() > 0);
    cached.run(query).0
}

#[test]
fn a_new_leader_empties_the_cache() {
    let (stores, mut other) = table(100);
    let mut cached = warm(&stores);
    stores.change_leaders();
    execute(&mut other, "UPDATE t SET v = -1 WHERE id = 1").unwrap();
    let before = status(&mut cached.session, "bytes");
    assert_eq!(cached.run("SELECT v FROM t WHERE id = 1").0, "-1");
    assert!(10 * status(&mut cached.session, "bytes") < before);
}

#[test]
fn a_statement_waits_only_once_for_a_silent_store() {
    let ((stores, _), lost) = (table(100), Arc::new(AtomicUsize::new(0)));
    let counted = lost.clone();
    let server = stores.server(Options::default(), move |event| match event {
        Event::Send(Request::TxnRead(_)) if counted.load(Ordering::Relaxed) > 0 => {
            counted.fetch_add(1, Ordering::Relaxed);
            false
        }
        event => matches!(event, Event::Send(_)),
    });
    server.set_row_cache(64 << 10);
    let (mut session, query) = (connect(&server), "SELECT v FROM t WHERE id = 1");
    assert_eq!(run(&mut session, query), "1");
    lost.store(1, Ordering::Relaxed);
    assert!(run(&mut session, query).starts_with("error"));
    assert_eq!(lost.swap(0, Ordering::Relaxed), 2);
    assert_eq!(run(&mut session, query), "1");
}

#[test]
fn it_keeps_its_size_and_its_hot_rows_while_others_pass_through() {
    let (stores, _) = table(3000);
    let mut cached = Cached::new(&stores, 32 << 10);
    cached.select(0..10);
    for id in (100..3000).step_by(20) {
        cached.select([id]);
        assert!(status(&mut cached.session, "bytes") <= 32 << 10);
        let hits = status(&mut cached.session, "hits");
        cached.run("BEGIN");
        cached.select(0..10);
        cached.run("COMMIT");
        assert_eq!(status(&mut cached.session, "hits"), hits + 10, "after row {id}");
    }
    assert!(status(&mut cached.session, "bytes") > 30 << 10);
}

#[test]
fn a_cache_that_saves_nothing_soon_costs_little() {
    for case in ["no row is read twice", "the stores are old", "writes outweigh the reads"] {
        let (stores, mut other) = table(8000);
        let mut cached = Cached::new(&stores, 16 << 10);
        if case == "the stores are old" {
            stores.ignore_programs();
        }
        let mut read = |ids: std::ops::Range<usize>| -> usize {
            let mut one = |id: usize| {
                if case != "writes outweigh the reads" {
                    return cached.select([4 * id]);
                }
                execute(&mut other, "UPDATE t SET v = v + 1 WHERE id BETWEEN 100 AND 120").unwrap();
                let hits = status(&mut cached.session, "hits");
                // Each hit has paid for a refresh with all those rows.
                cached.select([0]) + status(&mut cached.session, "hits") - hits
            };
            ids.map(&mut one).sum()
        };
        read(0..1500);
        let reads = read(1500..2000);
        assert!(reads < 550, "{case}: {reads} requests for 500 reads");
    }
}

/// Returns a server in lockstep, which counts its refreshes, and has the rows around the first one in its cache.
fn stepped(stores: &Arc<Stores>) -> (Stepped, Arc<AtomicUsize>) {
    let refreshes = Arc::new(AtomicUsize::new(0));
    let counted = refreshes.clone();
    let stepped = Stepped::new(stores, move |request| {
        let is_refresh = matches!(request, Request::TxnRead(Read::Scan { keys_only: true, .. }));
        counted.fetch_add(is_refresh.into(), Ordering::Relaxed);
        true
    });
    stepped.server().set_row_cache(64 << 10);
    run(&mut stepped.connect(), "SELECT v FROM t WHERE id = 1");
    refreshes.store(0, Ordering::Relaxed);
    (stepped, refreshes)
}

#[test]
fn readers_share_a_refresh_but_none_that_was_sent_before_they_began() {
    for query in ["SELECT v FROM t WHERE id = 1", "SELECT SUM(v) FROM t WHERE id BETWEEN 1 AND 1.5"]
    {
        let (stores, mut other) = table(100);
        let (mut stepped, refreshes) = stepped(&stores);
        stepped.start(query);
        stepped.until(|_| refreshes.load(Ordering::Relaxed) == 1);
        execute(&mut other, "UPDATE t SET v = 2 WHERE id = 1").unwrap();
        (0..5).for_each(|_| stepped.start(query));
        let results = stepped.finish();
        assert_eq!(results, ["1", "2", "2", "2", "2", "2"], "{query}");
        assert!(refreshes.load(Ordering::Relaxed) <= 3, "{query}: {refreshes:?}");
    }
}

#[test]
fn a_reader_that_is_killed_leaves_the_refresh_to_the_next() {
    let (stores, _) = table(100);
    let (mut stepped, refreshes) = stepped(&stores);
    let (mut first, mut killer) = (stepped.connect(), stepped.connect());
    let id = run(&mut first, "SELECT CONNECTION_ID()");
    stepped.start_in(first, "SELECT v FROM t WHERE id = 1");
    stepped.start("SELECT v FROM t WHERE id = 2");
    stepped.until(|_| refreshes.load(Ordering::Relaxed) == 1);
    execute(&mut killer, &format!("KILL QUERY {id}")).unwrap();
    assert_eq!(stepped.finish(), ["error 1317: Query execution was interrupted", "2"]);
}

#[test]
fn a_write_at_any_moment_of_a_load_is_seen() {
    for rounds in 1..8 {
        let (stores, mut other) = table(100);
        let (mut stepped, _) = stepped(&stores);
        stepped.start("SELECT v FROM t WHERE id = 50");
        stepped.rounds(rounds);
        execute(&mut other, "UPDATE t SET v = -1 WHERE id = 51").unwrap();
        let mut session = stepped.connect();
        assert_eq!(run(&mut session, "SELECT v FROM t WHERE id = 1"), "1");
        stepped.rounds(10);
        let hits = status(&mut session, "hits");
        assert_eq!(
            run(&mut session, "SELECT v FROM t WHERE id = 51"),
            "-1",
            "after {rounds} rounds"
        );
        assert_eq!(status(&mut session, "hits"), hits + 1);
    }
}

#[test]
fn random_queries_among_writes_have_the_same_rows_with_and_without_it() {
    for seed in 0..std::env::var("SQL_SEEDS").map_or(3, |it| it.parse().unwrap()) {
        let (stores, rng) = (Stores::new(6), &mut StdRng::seed_from_u64(seed));
        let mut writer = stores.connect();
        let create = format!(
            "CREATE TABLE t ({DEFINITION}, PRIMARY KEY (id), KEY (i), KEY (s, d), added INT DEFAULT 5, \
             e ENUM('z', 'a') DEFAULT 'a', w SET('z', 'a'))"
        );
        execute(&mut writer, &create).unwrap();
        (0..60).for_each(|id| insert(&mut writer, rng, id));
        let cached = Cached::new(&stores, [12 << 10, 48 << 10, 128 << 10][seed as usize % 3]);
        let mut pairs = [(); 3].map(|()| [stores.connect(), connect(&cached.server)]);
        for _ in 0..1200 {
            let (id, pair) = (rng.random_range(0..80), pairs.choose_mut(rng).unwrap());
            let text = match rng.random_range(0..200) {
                0 => {
                    stores.split(rng.random_range(40..200));
                    continue;
                }
                1..20 => {
                    insert(&mut writer, rng, id);
                    continue;
                }
                20..28 => {
                    execute(&mut writer, &format!("DELETE FROM t WHERE id = {id}")).unwrap();
                    continue;
                }
                28..34 => "BEGIN; SELECT 1 FROM t LIMIT 1".to_owned(),
                34..40 => format!("DELETE FROM t WHERE id % 20 = {id} % 20; {}", query(rng)),
                40..56 => "ROLLBACK".to_owned(),
                56..90 => format!("SELECT * FROM t WHERE id = {id}"),
                90..110 => {
                    format!("SELECT * FROM t WHERE id < {id} ORDER BY id DESC LIMIT {}", id % 9)
                }
                110..130 => format!("SELECT * FROM t WHERE id BETWEEN {id} AND {id} + 9"),
                _ => query(rng),
            };
            let [plain, with_cache] = pair.each_mut().map(|session| {
                if !text.starts_with("DELETE") {
                    return run(session, &text);
                }
                let rows = run(session, &format!("BEGIN; {text}"));
                execute(session, "ROLLBACK").unwrap();
                rows
            });
            // A row that the stores drop cannot overflow in the select list.
            assert!(
                plain == with_cache || with_cache.starts_with("error 1690"),
                "seed {seed}: {text}\n{plain}\n--\n{with_cache}"
            );
        }
        let hits = status(&mut pairs[0][1], "hits");
        assert!(hits > 20, "seed {seed}: {hits} hits");
    }
}
