//! Work on one table does not grow with the number of the others, and work on many is done together.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use proto::Request;
use proto::txn::Write;
use sql::{Options, Session};

use crate::cluster::{Event, Stores, connect, execute, run};
use crate::write_lease::write_directly;

/// Returns the names `t0` to `t99`, separated by commas.
fn all() -> String {
    Vec::from_iter((0..100).map(|it| format!("t{it}"))).join(", ")
}

/// Creates those tables, each with one row.
fn filled() -> (Arc<Stores>, Session) {
    let stores = Stores::new(1000);
    let mut session = stores.connect();
    for name in all().split(", ") {
        let script =
            format!("CREATE TABLE {name} (id INT PRIMARY KEY); INSERT INTO {name} VALUES (1)");
        execute(&mut session, &script).unwrap();
    }
    (stores, session)
}

/// Returns the tables that have statistics, with their numbers of rows. It asks for no further ones.
fn analyzed(session: &mut Session) -> String {
    let query =
        "SELECT table_name, cardinality FROM information_schema.statistics WHERE cardinality >= 0";
    run(session, query)
}

#[test]
fn the_remains_of_many_dropped_tables_take_few_changes() {
    let (stores, mut session) = filled();
    execute(&mut session, &format!("ANALYZE TABLE {}", all())).unwrap();
    let changes = Arc::new(AtomicUsize::new(0));
    let counter = changes.clone();
    let server = stores.server(Options::default(), move |event| {
        if let Event::Send(Request::TxnWrite(Write::Prewrite(prewrite))) = event {
            let is_version = |key: &[u8]| key == b"m_version" || key == b"m_stats";
            counter.fetch_add(
                prewrite.mutations.iter().filter(|it| is_version(&it.key)).count(),
                Relaxed,
            );
        }
        true
    });
    execute(&mut connect(&server), "ANALYZE TABLE t0").unwrap();
    execute(&mut session, &format!("DROP TABLE {}", all())).unwrap();
    changes.store(0, Relaxed);
    // The third change takes the claim on the catalog from the server that has dropped the tables.
    for expected in [3, 0] {
        server.clean_up().and(server.refresh_statistics()).unwrap();
        assert_eq!((stores.table_keys(), changes.swap(0, Relaxed)), (0, expected));
    }
}

#[test]
fn a_server_reads_only_the_statistics_that_have_changed() {
    let (stores, mut session) = filled();
    execute(&mut session, &format!("ANALYZE TABLE {}", all())).unwrap();
    let server = stores.server(Options::default(), |_| true);
    let mut reader = connect(&server);
    execute(&mut reader, "ANALYZE TABLE t0").unwrap();
    let mut refresh = || {
        stores.take_scanned();
        server.refresh_statistics().unwrap();
        (stores.take_scanned(), analyzed(&mut reader))
    };
    assert_eq!(refresh().0, 100);
    execute(&mut session, "INSERT INTO t7 VALUES (2); ANALYZE TABLE t7").unwrap();
    let (scanned, tables) = refresh();
    assert!(scanned == 0 && tables.lines().count() == 100 && tables.contains("t7 | 2"), "{tables}");

    // A server of an earlier release keeps no history, and so leaves a gap in it.
    write_directly(&stores, async |txn| {
        let first = txn.scan("m_stats/", None, 1).await.unwrap().remove(0);
        txn.delete(first.0);
        txn.put("m_stats", "17");
    });
    execute(&mut session, "ANALYZE TABLE t50").unwrap();
    assert_eq!(refresh().0, 99);
}

#[test]
fn a_pattern_keeps_other_tables_from_being_looked_at() {
    let (stores, _) = filled();
    let server = stores.server(Options::default(), |_| true);
    let mut session = connect(&server);
    assert!(run(&mut session, "SHOW TABLE STATUS LIKE '_7'").starts_with("t7 | InnoDB"));
    let query = "SELECT table_name, table_rows FROM information_schema.tables WHERE table_name";
    assert_eq!(run(&mut session, &format!("{query} LIKE 't4%2'")), "t42 | NULL");
    assert_eq!(run(&mut session, &query.replace("WHERE", "WHERE 't9' =")), "t9 | NULL");
    server.refresh_statistics().unwrap();
    assert_eq!(analyzed(&mut session), "t42 | 1\nt7 | 1\nt9 | 1");
}
