//! Lookups in long ranges, of which a query needs the first rows or a few.

use sql::{Options, Session};

use crate::cluster::{Stores, connect, execute, run};

/// Subqueries on the readings of the sensor `s`.
const SUBQUERIES: &[&str] = &[
    "SELECT n FROM readings WHERE sensor = s.id ORDER BY at DESC LIMIT 1",
    "SELECT MAX(at) FROM readings WHERE sensor = s.id",
    "SELECT n FROM readings WHERE sensor = s.id AND at <= 3 * s.id ORDER BY at DESC LIMIT 1",
    "SELECT MIN(sensor) FROM readings WHERE sensor > s.id",
    // Through an index, and with a filter that differs for equal ranges.
    "SELECT note FROM readings WHERE n > 100 * s.id ORDER BY n LIMIT 1",
    "SELECT n FROM readings WHERE sensor > s.id % 2 AND n % 100 = s.id ORDER BY sensor, at LIMIT 1",
    "SELECT COUNT(*) FROM readings WHERE sensor > s.id % 3 AND n % 30 = s.id",
    // Their rows give further keys.
    "SELECT note FROM readings WHERE sensor = s.id AND at = (SELECT MAX(at) FROM readings WHERE sensor = s.id)",
];

/// Returns a session on 30 sensors with 200 readings each, in several regions whose stores send up to `page` pairs at once.
fn sensors(page: u32) -> Session {
    let stores = Stores::new(page);
    let ids = |count| (1..=count).map(|id| format!("({id})")).collect::<Vec<_>>().join(",");
    let script = format!(
        "CREATE TABLE sensors (id INT PRIMARY KEY); INSERT INTO sensors VALUES {}; \
         CREATE TABLE times (at INT PRIMARY KEY); INSERT INTO times VALUES {}; \
         CREATE TABLE readings (sensor INT, at INT, n INT, note TEXT, PRIMARY KEY (sensor, at), KEY (n)); \
         INSERT INTO readings SELECT id, at, 200 * id + at, CONCAT(id, '/', at) FROM sensors, times; \
         ANALYZE TABLE sensors, readings",
        ids(30),
        ids(200)
    );
    execute(&mut stores.connect(), &script).unwrap();
    if page < 100 {
        stores.split(333);
    }
    connect(&stores.server(Options::default(), |_| true))
}

#[test]
fn no_lookup_waits_for_a_request_of_its_own() {
    let mut session = sensors(1000);
    for subquery in SUBQUERIES {
        let plan =
            run(&mut session, &format!("EXPLAIN ANALYZE SELECT ({subquery}) FROM sensors s"));
        let lookups: Vec<&str> = plan.lines().filter(|it| it.contains(" of readings")).collect();
        let waits = |line: &&str| !line.contains(" requests=0 ") && !line.contains("never run");
        assert!(!lookups.is_empty() && !lookups.iter().any(waits), "{plan}");
    }
}

#[test]
fn a_rehearsal_reads_no_further_than_the_first_pages() {
    let inner = "SELECT id FROM sensors WHERE id = r.at - 150";
    let query = format!(
        "EXPLAIN ANALYZE SELECT (SELECT at FROM readings r WHERE sensor = s.id AND n % 50 + at > ({inner}) + 190 \
         ORDER BY at LIMIT 1) FROM sensors s"
    );
    let plan = run(&mut sensors(1000), &query);
    let requests = |text| {
        let (_, line) =
            plan.lines().find(|it| it.contains(text)).unwrap().split_once("requests=").unwrap();
        line.split(' ').next().unwrap().parse::<usize>().unwrap()
    };
    // The batch's own requests are those that no operator of the subquery has made.
    assert!(requests("Compute") - requests("Limit") < 45, "{plan}");
}

/// A serializable transaction makes its lookups one by one.
#[test]
fn a_scan_goes_on_from_its_first_page_and_sees_the_own_writes() {
    let writes = "DELETE FROM readings WHERE at > 190 AND sensor % 3 = 0; \
                  INSERT INTO readings VALUES (4, 900, 401, 'new'); UPDATE readings SET n = 1 WHERE n = 501";
    let mut session = sensors(20);
    for writes in ["DO 0", writes] {
        let [batched, single] = ["REPEATABLE READ", "SERIALIZABLE"].map(|level| {
            let begin =
                format!("ROLLBACK; SET TRANSACTION ISOLATION LEVEL {level}; BEGIN; {writes}");
            execute(&mut session, &begin).unwrap();
            let query = |it| run(&mut session, &format!("SELECT ({it}) FROM sensors s"));
            SUBQUERIES.iter().map(query).collect::<Vec<_>>()
        });
        assert!(single.iter().all(|it| it.lines().count() == 30), "{single:?}");
        assert_eq!(batched, single, "after {writes}");
    }
}
