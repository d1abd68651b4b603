//! The only server that writes reads its cache without asking the stores, and no result shows it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use parking_lot::Mutex;
use proto::Request;
use proto::txn::{Read, Write};
use rand::prelude::*;
use sql::{Kind, Session};
use sql_testkit::stepped::Stepped;

use crate::claims::{Hooked, prewrites};
use crate::cluster::{RUNTIME, Stores, connect, execute, run};
use crate::row_cache::{Cached, status, table, warm};

const FIRST: &str = "SELECT v FROM t WHERE id = 1";

/// Reads for some milliseconds. Returns whether the server has the lease afterwards.
fn read_for(stores: &Stores, session: &mut Session, ms: u64) -> bool {
    for _ in 0..ms / 20 {
        stores.advance(20);
        execute(session, FIRST).expect("the stores answer");
    }
    status(session, "leased") == 1
}

/// Returns a table with a server that has the lease and all rows, and a session of a server without a cache.
fn held() -> (Arc<Stores>, Cached, Session) {
    let (stores, other) = table(100);
    let mut holder = warm(&stores);
    assert!(read_for(&stores, &mut holder.session, 1200));
    (stores, holder, other)
}

/// The same with a holder whose requests a test can watch.
fn held_by_hooked() -> (Arc<Stores>, Hooked, Session) {
    let (stores, _) = table(100);
    let server = Hooked::start(&stores);
    server.0.set_row_cache(64 << 10);
    let mut session = connect(&server.0);
    assert!(read_for(&stores, &mut session, 1200));
    (stores, server, session)
}

/// Returns the milliseconds that a statement takes.
fn duration_ms(stores: &Stores, session: &mut Session, statement: &str) -> u64 {
    let start = stores.now_ms();
    execute(session, statement).expect(statement);
    stores.now_ms() - start
}

/// Writes keys without a SQL server.
pub(crate) fn write_directly(
    stores: &Arc<Stores>,
    write: impl AsyncFnOnce(&mut client::Transaction),
) {
    let txns = client::Transactions::new(stores.link(|_| true));
    RUNTIME.block_on(async {
        let mut txn = txns.begin_with(client::TxnOptions::default()).await.expect("a timestamp");
        write(&mut txn).await;
        txn.commit().await.expect("no conflict");
    });
}

async fn delete_all_rows(txn: &mut client::Transaction) {
    for (key, _) in txn.scan("t", Some("u".into()), usize::MAX).await.expect("a scan") {
        txn.delete(key);
    }
}

#[test]
fn the_holder_asks_the_stores_only_for_what_it_has_written() {
    let (_stores, mut holder, _) = held();
    // It has yet to refresh its rows within the term.
    holder.run(FIRST);
    for (statements, result, reads) in [
        ("SELECT v FROM t WHERE id = 7", "7", 0),
        ("SELECT v FROM t WHERE u = 8", "8", 0),
        ("SELECT SUM(v) FROM t WHERE id BETWEEN 10 AND 60", "1785", 0),
        ("UPDATE t SET v = -v WHERE id = 20", "1 affected", 0),
        ("SELECT v FROM t WHERE id = 21", "21", 0),
        ("SELECT v FROM t WHERE id = 20", "-20", 1),
        ("SELECT v FROM t WHERE id = 20", "-20", 0),
        ("DELETE FROM t WHERE id = 30", "1 affected", 0),
        ("SELECT SUM(v) FROM t WHERE id BETWEEN 31 AND 32", "63", 0),
        ("SELECT SUM(v) FROM t WHERE id BETWEEN 29 AND 32", "92", 1),
        (
            "UPDATE t SET v = v + 1 WHERE id = 40; UPDATE t SET v = v + 1 WHERE id = 40",
            "1 affected",
            1,
        ),
        ("SELECT v FROM t WHERE id = 40", "42", 1),
    ] {
        assert_eq!(holder.run(statements), (result.to_owned(), reads), "{statements}");
    }
}

#[test]
fn commits_with_more_keys_than_it_lists_are_seen() {
    // One commit with too many keys, and many commits that fill the list of the region.
    for rows_each in [300, 20] {
        let (_stores, mut holder, _) = held();
        holder.run(FIRST);
        let ids: Vec<String> = (1000..1600).map(|id| format!("({id}, {id}, {id})")).collect();
        for rows in ids.chunks(rows_each) {
            // Their reads do not refresh the region.
            let insert = format!(
                "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; INSERT INTO t VALUES {}",
                rows.join(",")
            );
            execute(&mut holder.session, &insert).unwrap();
        }
        assert_eq!(holder.run("SELECT v FROM t WHERE id = 1599").0, "1599", "{rows_each}");
    }
}

#[test]
fn a_commit_is_seen_before_its_answer_arrives() {
    let (stores, server, mut session) = held_by_hooked();
    let seen = Arc::new(Mutex::new(Vec::new()));
    execute(&mut session, "CREATE TABLE big (s MEDIUMTEXT)").unwrap();
    for rows in [6, 100] {
        assert!(read_for(&stores, &mut session, 400));
        let (mut reader, noted, mut commits) = (connect(&server.0), seen.clone(), 0);
        server.set(move |request| {
            if matches!(request, Request::TxnWrite(Write::Commit { .. })) {
                commits += 1;
                noted.lock().extend((commits == 2).then(|| run(&mut reader, FIRST)));
            }
            true
        });
        let script = format!(
            "BEGIN; UPDATE t SET v = -{rows} WHERE id = 1; \
             INSERT INTO big SELECT REPEAT('x', 50000) FROM t LIMIT {rows}; COMMIT"
        );
        execute(&mut session, &script).unwrap();
    }
    assert_eq!(*seen.lock(), ["-6", "-100"]);
}

#[test]
fn a_commit_during_a_refresh_is_seen() {
    let (stores, _) = table(100);
    let refreshes = Arc::new(AtomicUsize::new(0));
    let counted = refreshes.clone();
    let mut stepped = Stepped::new(&stores, move |request| {
        counted.fetch_add(matches!(request, Request::TxnRead(Read::Scan { .. })).into(), Relaxed);
        true
    });
    stepped.server().set_row_cache(64 << 10);
    let mut session = stepped.connect();
    assert!(read_for(&stores, &mut session, 1200));
    execute(&mut session, "UPDATE t SET v = -2 WHERE id = 2").unwrap();
    refreshes.store(0, Relaxed);
    stepped.start("SELECT v FROM t WHERE id = 2");
    stepped.until(|_| refreshes.load(Relaxed) == 1);
    execute(&mut session, "UPDATE t SET v = -1 WHERE id = 1").unwrap();
    assert_eq!(stepped.finish(), ["-2"]);
    assert_eq!(run(&mut session, FIRST), "-1");
}

#[test]
fn a_statement_commits_after_a_snapshot_that_has_read_its_row_from_the_cache() {
    let (stores, server, mut session) = held_by_hooked();
    stores.commit_early();
    // The statement has taken its timestamp when it reads the row that is not cached.
    let reader = Arc::new(Mutex::new(connect(&server.0)));
    let early = reader.clone();
    server.set(move |request| {
        if matches!(request, Request::TxnRead(_)) {
            assert_eq!(run(&mut early.lock(), &format!("BEGIN; {FIRST}")), "1");
        }
        !matches!(request, Request::TxnRead(Read::Scan { .. }))
    });
    execute(&mut session, "UPDATE t SET v = -1 WHERE id IN (1, 90)").unwrap();
    server.set(|_| true);
    let mut reader = reader.lock();
    assert_eq!(run(&mut reader, "SELECT v FROM t WHERE id IN (1, 90)"), "1\n90");
    assert_eq!(run(&mut reader, "COMMIT; SELECT v FROM t WHERE id IN (1, 90)"), "-1\n-1");
}

#[test]
fn a_commit_that_arrives_after_its_error_is_seen() {
    let (stores, server, mut session) = held_by_hooked();
    let delayed = Arc::new(Mutex::new(None));
    let kept = delayed.clone();
    server.set(move |request| {
        if prewrites(request, "t") {
            *kept.lock() = Some(request.clone());
        }
        !matches!(request, Request::TxnWrite(_))
    });
    let error = execute(&mut session, "UPDATE t SET v = -1 WHERE id = 1").unwrap_err();
    assert_eq!(error.kind, Kind::Undetermined);
    server.set(|_| true);
    assert_eq!(run(&mut session, FIRST), "1");
    let prewrite = delayed.lock().take().unwrap();
    RUNTIME.block_on(stores.link(|_| true).send(prewrite)).unwrap();
    assert_eq!(run(&mut session, FIRST), "-1");
}

#[test]
fn the_write_of_another_server_is_seen_whenever_the_holder_has_last_checked() {
    for last_check in 0..24 {
        let (stores, mut holder, _) = held();
        let (writer, mut old) = (Hooked::start(&stores), connect(&holder.server));
        let mut session = connect(&writer.0);
        assert_eq!(run(&mut old, &format!("BEGIN; {FIRST}")), "1");
        let (mut reader, clock, mut requests) = (connect(&holder.server), stores.clone(), 0);
        writer.set(move |_| {
            requests += 1;
            if requests <= last_check {
                clock.advance(60);
                run(&mut reader, "SELECT v FROM t WHERE id = 2");
            }
            true
        });
        execute(&mut session, "UPDATE t SET v = -1 WHERE id = 1").unwrap();
        assert_eq!(holder.run(FIRST).0, "-1", "after {last_check} requests");
        assert_eq!(run(&mut old, FIRST), "1", "after {last_check} requests");
    }
}

#[test]
fn a_write_just_before_the_claim_is_seen() {
    let (stores, mut other) = table(100);
    let mut cached = warm(&stores);
    // After a long rest it is not busy, and learns of the last change of the catalog, which would also make it refresh.
    stores.advance(600_000);
    cached.run("BEGIN; SELECT v FROM t WHERE id = 1; SELECT v FROM t WHERE id = 2; COMMIT");
    execute(&mut other, "UPDATE t SET v = -1 WHERE id = 1").unwrap();
    // Without the lease, these count as reads but refresh nothing.
    let is_leased = (0..45).any(|_| {
        stores.advance(20);
        cached.run("UPDATE t SET v = 0 WHERE id = -1");
        status(&mut cached.session, "leased") == 1
    });
    assert!(is_leased);
    assert_eq!(cached.run(FIRST).0, "-1");
}

#[test]
fn a_writer_waits_once_and_not_for_an_idle_holder() {
    let update = "UPDATE t SET v = v + 1 WHERE id = 1";
    for (idle_ms, waits) in [(0, 1), (11_000, 0)] {
        let (stores, mut holder, mut other) = held();
        stores.advance(idle_ms);
        assert_eq!([(); 2].map(|()| duration_ms(&stores, &mut other, update) / 200), [waits, 0]);
        assert_eq!(holder.run(FIRST).0, "3");
    }
}

#[test]
fn a_term_outlasts_idle_time_and_readers_of_other_servers() {
    let (stores, mut holder, mut other) = held();
    assert!(!read_for(&stores, &mut other, 1000));
    assert!(read_for(&stores, &mut holder.session, 30_000));
    stores.advance(60_000);
    assert!(!read_for(&stores, &mut holder.session, 20));
    assert!(read_for(&stores, &mut holder.session, 400), "it needs no new notice");
}

#[test]
fn a_busy_reader_takes_over_from_a_holder_that_has_gone() {
    let (stores, _holder, _) = held();
    let mut next = warm(&stores);
    assert!(!read_for(&stores, &mut next.session, 8000));
    assert!(read_for(&stores, &mut next.session, 3000));
}

#[test]
fn another_writer_is_rarely_delayed() {
    // The interval of its writes, whether it reads in between, and its most waits in ten minutes.
    for (interval_ms, reads, waits_max) in [(200, false, 0), (5000, true, 2), (5000, false, 8)] {
        let (stores, mut other) = table(100);
        let (mut busy, mut waits) = (warm(&stores), 0);
        for step in 0..600_000 / 200 {
            if step % (interval_ms / 200) == 0 {
                waits +=
                    duration_ms(&stores, &mut other, "UPDATE t SET v = v + 1 WHERE id = 2") / 200;
            } else if reads {
                run(&mut other, FIRST);
            }
            stores.advance(200);
            busy.run(FIRST);
        }
        assert!(waits <= waits_max, "{waits} waits at {interval_ms} ms, with reads: {reads}");
    }
}

#[test]
fn a_commit_that_began_before_a_claim_succeeds_and_is_seen() {
    for padding in [0, 100] {
        let (stores, _) = table(100);
        let (writer, mut cached) = (Hooked::start(&stores), warm(&stores));
        let mut session = connect(&writer.0);
        execute(&mut session, "CREATE TABLE big (s MEDIUMTEXT)").unwrap();
        let (clock, mut reader) = (stores.clone(), Some(connect(&cached.server)));
        writer.set(move |request| {
            if let Some(mut reader) = reader.take_if(|_| prewrites(request, "t")) {
                assert!(read_for(&clock, &mut reader, 1200));
            }
            true
        });
        let script = format!(
            "BEGIN; UPDATE t SET v = -1 WHERE id = 1; \
             INSERT INTO big SELECT REPEAT('x', 50000) FROM t LIMIT {padding}; COMMIT"
        );
        execute(&mut session, &script).unwrap();
        assert_eq!(cached.run(FIRST).0, "-1");
    }
}

#[test]
fn a_writer_finishes_what_a_dead_one_has_begun() {
    let (stores, mut holder, mut other) = held();
    let (dying, changes) = (Hooked::start(&stores), Arc::new(AtomicUsize::new(0)));
    let mut session = connect(&dying.0);
    dying.set(move |request| {
        changes.load(Relaxed) == 0
            && (!prewrites(request, "m_writer") || changes.fetch_add(1, Relaxed) == 0)
    });
    execute(&mut session, "UPDATE t SET v = -2 WHERE id = 2").unwrap_err();
    execute(&mut other, "UPDATE t SET v = -1 WHERE id = 1").unwrap();
    assert_eq!(holder.run(FIRST).0, "-1");
}

#[test]
fn a_record_of_another_format_is_ended() {
    let (stores, mut session) = table(2);
    write_directly(&stores, async |txn| txn.put("m_writer", "{}"));
    stores.advance(1000);
    assert_eq!(duration_ms(&stores, &mut session, "DELETE FROM t") / 200, 1);
}

#[test]
fn rows_that_bypass_the_servers_show_with_a_new_catalog_or_after_a_second() {
    for (changes_catalog, ms) in [(true, 250), (false, 1100)] {
        let (stores, mut holder, _) = held();
        holder.run(FIRST);
        write_directly(&stores, async |txn| {
            delete_all_rows(txn).await;
            changes_catalog.then(|| txn.put("m_version", "100"));
        });
        stores.advance(ms);
        assert_eq!(holder.run(FIRST).0, "(no rows)");
    }
}

#[test]
fn a_cluster_that_may_have_older_servers_has_no_holder() {
    let (stores, _) = table(100);
    write_directly(&stores, async |txn| {
        txn.delete("m_object/lessee");
        txn.put("m_version", "100");
    });
    assert!(!read_for(&stores, &mut warm(&stores).session, 3000));
}

#[test]
fn servers_that_write_in_shifts_read_what_a_server_without_a_cache_reads() {
    for seed in 0..std::env::var("SQL_SEEDS").map_or(2, |it| it.parse().unwrap()) {
        let ((stores, _), rng) = (table(40), &mut StdRng::seed_from_u64(seed));
        stores.commit_early();
        let servers = [(); 2].map(|()| Cached::new(&stores, 64 << 10).server);
        let mut writers = servers.each_ref().map(connect);
        let mut pairs = [0, 0, 1, 1].map(|at| [stores.connect(), connect(&servers[at])]);
        let (mut on_duty, mut leased) = (0, 0);
        for step in 0..4000 {
            stores.advance([0, 0, 5, 30][rng.random_range(0..4)]);
            let (id, pair) = (rng.random_range(0..50), pairs.choose_mut(rng).unwrap());
            let text = match rng.random_range(0..1000) {
                0..2 => {
                    on_duty = 1 - on_duty;
                    stores.advance(rng.random_range(0..20_000));
                    continue;
                }
                2..5 => {
                    stores.split(rng.random_range(20..100));
                    continue;
                }
                5..200 => {
                    let writes = [
                        format!("REPLACE INTO t VALUES ({id}, {}, {step})", step % 60),
                        format!("UPDATE t SET v = v + 1 WHERE id BETWEEN {id} AND {id} + 2"),
                        format!("BEGIN; DELETE FROM t WHERE u = {id}; COMMIT"),
                    ];
                    execute(&mut writers[on_duty], writes.choose(rng).unwrap()).unwrap();
                    leased += status(&mut writers[on_duty], "leased");
                    continue;
                }
                200..240 => format!("BEGIN; {FIRST}"),
                240..360 => "ROLLBACK".to_owned(),
                360..600 => format!("SELECT * FROM t WHERE id = {id}"),
                600..750 => format!("SELECT * FROM t WHERE u = {id}"),
                750..850 => format!("SELECT * FROM t WHERE id < {id} ORDER BY id DESC LIMIT 3"),
                _ => format!("SELECT * FROM t WHERE id BETWEEN {id} AND {id} + 3"),
            };
            let [plain, cached] = pair.each_mut().map(|session| run(session, &text));
            assert_eq!(plain, cached, "seed {seed}, step {step}: {text}");
        }
        assert!(leased > 50, "seed {seed}: {leased} writes under the lease");
    }
}

/// Returns the holder of the lease, which has generated the id 1 in the table `a`.
fn held_with_counter() -> (Arc<Stores>, Cached) {
    let (stores, _) = table(100);
    let mut holder = warm(&stores);
    holder.run("CREATE TABLE a (id INT AUTO_INCREMENT PRIMARY KEY, v INT)");
    assert!(read_for(&stores, &mut holder.session, 1200));
    assert_eq!(holder.run("INSERT INTO a (v) VALUES (1)").0, "1 affected, id 1");
    (stores, holder)
}

#[test]
fn the_holder_generates_ids_without_a_read() {
    let (_stores, mut holder) = held_with_counter();
    for (statements, id) in [("", 2), ("BEGIN;", 3), ("", 4)] {
        let insert = format!("{statements} INSERT INTO a (v) VALUES (0)");
        assert_eq!(holder.run(&insert), (format!("1 affected, id {id}"), 0));
    }
}

#[test]
fn the_holder_skips_an_id_that_another_server_has_yet_to_commit() {
    for begin in ["", "BEGIN;"] {
        let (stores, mut holder) = held_with_counter();
        // A server that has written before would object to the lease anyway.
        let mut other = stores.connect();
        execute(&mut other, "BEGIN OPTIMISTIC; INSERT INTO a VALUES (2, 2)").unwrap();
        let insert = format!("{begin} INSERT INTO a (v) VALUES (3)");
        assert_eq!(holder.run(&insert).0, "1 affected, id 3");
    }
}

#[test]
fn a_server_that_only_inserts_keeps_the_lease() {
    let (stores, mut holder) = held_with_counter();
    let mut reads = 0;
    for _ in 0..1500 {
        stores.advance(10);
        reads += holder.run("INSERT INTO a (v) VALUES (0)").1;
    }
    assert_eq!(status(&mut holder.session, "leased"), 1);
    // It still checks the catalog.
    assert!(reads < 500, "{reads} reads");
}
