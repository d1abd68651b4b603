//! Results of `SHOW` that the scripts cannot hold: names of columns, and figures of the server.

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
