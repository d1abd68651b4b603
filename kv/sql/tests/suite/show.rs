//! Results that the scripts cannot hold: names and types of columns, and figures of the server.

use crate::cluster::{Stores, execute, on_thread, run};

#[test]
fn a_heading_repeats_its_pattern() {
    on_thread(|| {
        let mut session = Stores::new(1).connect();
        for (statement, heading) in [
            ("SHOW TABLES", "Tables_in_test"),
            ("SHOW FULL TABLES LIKE 'a`, b%'", "Tables_in_test (a`, b%)"),
            ("SHOW DATABASES LIKE 't%'", "Database (t%)"),
        ] {
            assert_eq!(execute(&mut session, statement).unwrap().0.columns[0].name, heading);
        }
    });
}

#[test]
fn the_status_has_the_figures_that_clients_expect() {
    on_thread(|| {
        let mut session = Stores::new(1).connect();
        assert_eq!(
            run(&mut session, "SHOW GLOBAL STATUS LIKE 'Opened_tables'"),
            "Opened_tables | 0"
        );
    });
}

/// Drivers such as sqlx refuse to read a signed column into an unsigned variable.
#[test]
fn ids_and_ranks_are_unsigned() {
    on_thread(|| {
        let mut session = Stores::new(1).connect();
        let query = "SELECT LAST_INSERT_ID(), CONNECTION_ID(), ROW_NUMBER() OVER (), RANK() OVER (), \
                     DENSE_RANK() OVER (), NTILE(2) OVER (), INET_ATON('1.2.3.4')";
        for column in execute(&mut session, query).unwrap().0.columns {
            assert_eq!(column.ty, sql::Type::Unsigned(64), "{}", column.name);
        }
        execute(&mut session, "CREATE TABLE t (id INT PRIMARY KEY)").unwrap();
        let mut explain =
            |id| run(&mut session, &format!("EXPLAIN SELECT * FROM t WHERE id = {id}"));
        let keys = |plan: String| plan.lines().last().map(|it| it.trim().to_owned());
        assert_eq!(keys(explain("LAST_INSERT_ID()")), keys(explain("0")));
    });
}
