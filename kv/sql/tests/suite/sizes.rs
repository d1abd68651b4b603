//! `information_schema` and `SHOW` tell the sizes of tables from their statistics.

use std::sync::Arc;

use sql::{Instance, Options, Session};

use crate::cluster::{Stores, connect, execute, run};

const ROWS: &str = "SELECT table_rows FROM information_schema.tables WHERE table_name = 't'";

/// Creates a table in which `a` has ten values, and `b` two and null.
fn filled(stores: &Arc<Stores>, rows: usize) -> (Arc<Instance>, Session) {
    let server = stores.server(Options::default(), |_| true);
    let mut session = connect(&server);
    let row = |id: usize| format!("({id}, {}, NULLIF({}, 0), REPEAT('x', 200))", id % 10, id % 3);
    let script = format!(
        "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, pad TEXT, KEY (a, b), UNIQUE u (b, id)); \
         INSERT INTO t VALUES {}",
        (0..rows).map(row).collect::<Vec<_>>().join(", ")
    );
    execute(&mut session, &script).unwrap();
    (server, session)
}

#[test]
fn sizes_are_gathered_once_a_statement_has_read_them() {
    let stores = Stores::new(1000);
    let (server, mut session) = filled(&stores, 60);
    run(
        &mut session,
        "SHOW TABLES; SHOW INDEX FROM t; SELECT engine FROM information_schema.tables",
    );
    server.refresh_statistics().unwrap();
    assert_eq!(run(&mut session, ROWS), "NULL");
    server.refresh_statistics().unwrap();
    assert_eq!(run(&mut session, ROWS), "60");

    stores.take_scanned();
    server.refresh_statistics().unwrap();
    assert!(stores.take_scanned() < 10, "an unchanged table is read again");
    execute(&mut session, "DELETE FROM t WHERE id < 5").unwrap();
    run(&mut session, ROWS);
    server.refresh_statistics().unwrap();
    assert!(run(&mut session, "SHOW TABLE STATUS").contains(" | Dynamic | 55 | "));
    assert_eq!(run(&mut session, &ROWS.replace(".tables", ".partitions")), "55");
}

#[test]
fn sizes_are_scaled_from_the_sample_to_the_table() {
    for rows in [100, 20_000] {
        let (_, mut session) = filled(&Stores::new(100_000), rows);
        let query = format!(
            "ANALYZE TABLE t; SELECT ROUND(table_rows / {rows}, 1), avg_row_length BETWEEN 220 AND 250, \
             data_length DIV table_rows = avg_row_length, index_length / table_rows BETWEEN 80 AND 120 \
             FROM information_schema.tables WHERE table_name = 't'"
        );
        assert_eq!(run(&mut session, &query), "1.0 | 1 | 1 | 1", "{rows} rows");
    }
}

#[test]
fn the_cardinality_of_a_key_grows_with_its_columns() {
    let (_, mut session) = filled(&Stores::new(1000), 60);
    let query = "SELECT GROUP_CONCAT(index_name, ':', IFNULL(cardinality, '?') ORDER BY index_name, seq_in_index) \
                 FROM information_schema.statistics WHERE table_name = 't'";
    assert_eq!(run(&mut session, query), "a:?,a:?,PRIMARY:?,u:?,u:?");
    execute(&mut session, "ANALYZE TABLE t").unwrap();
    assert_eq!(run(&mut session, query), "a:10,a:30,PRIMARY:60,u:3,u:60");
}
