//! A plan is used again exactly when a new one would give the same result.

use rand::prelude::*;
use sql::{Options, Parsed, Rows, Script, Session, Value};

use crate::cluster::{Stores, connect, execute, run};
use crate::plans::{COLUMNS, DEFINITION, KEYS, pick};

fn parse(text: &str) -> Parsed {
    Script::new(text.as_bytes()).unwrap().only_statement().unwrap()
}

fn rows(session: &mut Session, parsed: &Parsed, parameters: &[Value]) -> String {
    let mut rows = Rows::default();
    let done = session.execute(parsed, parameters, &mut rows);
    format!(
        "{done:?} {:?} {:?}",
        rows.columns.iter().map(|it| &it.ty).collect::<Vec<_>>(),
        rows.rows
    )
}

fn plans(session: &mut Session) -> u64 {
    // The statement itself is planned too.
    run(session, "SHOW STATUS LIKE 'Tinysql_plans'").rsplit(' ').next().unwrap().parse().unwrap()
}

/// Returns the number of plans that the server of a session makes during some work.
pub(crate) fn plans_for(session: &mut Session, work: impl FnOnce(&mut Session)) -> u64 {
    let before = plans(session);
    work(session);
    let (after, later) = (plans(session), plans(session));
    after - before - (later - after)
}

#[test]
fn prepared_and_repeated_statements_are_planned_once() {
    let mut session = Stores::new(100).connect();
    execute(&mut session, "CREATE TABLE t (id INT PRIMARY KEY, k INT, s VARCHAR(9), KEY (k))")
        .unwrap();
    let (prepared, before) =
        (parse("SELECT s FROM t WHERE id BETWEEN ? AND ? ORDER BY s"), plans(&mut session));
    for id in 0..20 {
        execute(&mut session, &format!("INSERT INTO t VALUES ({id}, {id}, 'a{id}')")).unwrap();
        execute(&mut session, &format!("UPDATE t SET k = k + {id}, s = 'b{id}' WHERE id = {id}"))
            .unwrap();
        assert_eq!(
            run(&mut session, &format!("SELECT id FROM t WHERE k = {} AND s = 'B{id}'", 2 * id)),
            id.to_string()
        );
        assert!(rows(&mut session, &prepared, &[id.into(), 99.into()]).contains(&format!("b{id}")));
    }
    let (after, later) = (plans(&mut session), plans(&mut session));
    assert_eq!(after - before - (later - after), 4);
}

#[test]
fn statements_with_binary_keys_are_planned_once() {
    let mut session = Stores::new(100).connect();
    execute(&mut session, "CREATE TABLE t (id BINARY(2) PRIMARY KEY, data BLOB)").unwrap();
    let (insert, select) =
        (parse("INSERT INTO t VALUES (?, ?)"), parse("SELECT HEX(data) FROM t WHERE id = ?"));
    let before = plans(&mut session);
    for byte in 0xa0..0xb0 {
        let id = Value::Bytes(vec![byte, 0xff].into());
        rows(&mut session, &insert, &[id.clone(), id.clone()]);
        assert!(rows(&mut session, &select, &[id]).contains(&format!("{byte:X}FF")));
    }
    let (after, later) = (plans(&mut session), plans(&mut session));
    assert_eq!(after - before - (later - after), 2);
}

#[test]
fn statements_with_prices_and_times_of_change_are_planned_once() {
    let mut session = Stores::new(100).connect();
    let table = "CREATE TABLE t (id INT PRIMARY KEY, price DECIMAL(9, 2), seen DATETIME(6), \
        made TIMESTAMP(6) DEFAULT CURRENT_TIMESTAMP(6), changed DATETIME(6) DEFAULT NOW(6) ON UPDATE NOW(6))";
    execute(&mut session, &format!("{table}; SET time_zone = '+05:30'")).unwrap();
    let before = plans(&mut session);
    for id in 0..20 {
        execute(&mut session, &format!("INSERT INTO t (id, price) VALUES ({id}, {id}.75)"))
            .unwrap();
        let update = format!("UPDATE t SET price = price - {id}.25, seen = NOW(6) WHERE id = {id}");
        execute(&mut session, &update).unwrap();
    }
    for price in [-1, -2, -1, -2] {
        execute(&mut session, &format!("DELETE FROM t WHERE price = {price}")).unwrap();
    }
    let (after, later) = (plans(&mut session), plans(&mut session));
    assert_eq!(after - before - (later - after), 4);
    let summary = "SELECT SUM(price), COUNT(DISTINCT made), SUM(made < changed AND changed = seen), \
        SUM(made BETWEEN NOW(6) - INTERVAL 10 MINUTE AND NOW(6)) FROM t";
    assert_eq!(run(&mut session, summary), "10.00 | 20 | 20 | 20");
    // The planner computes this sum, from the same time.
    let mixed = "UPDATE t SET seen = NOW(6) + INTERVAL 0 SECOND; SELECT SUM(seen = changed) FROM t";
    assert_eq!(run(&mut session, mixed), "20");
}

#[test]
fn statements_with_quoted_ids_dates_and_short_lists_are_planned_once() {
    let mut session = Stores::new(100).connect();
    let table =
        "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9), day DATE, seen TIMESTAMP, KEY (s))";
    execute(&mut session, table).unwrap();
    for id in 10..28 {
        let row = format!("{id}, 's{id}', '2024-02-{id}', '2024-02-{id} 12:00:00'");
        execute(&mut session, &format!("INSERT INTO t VALUES ({row})")).unwrap();
    }
    for condition in [
        "id = '$'",
        "id BETWEEN '$' AND '$'",
        "day = '2024-02-$'",
        "seen BETWEEN '2024-02-$' AND '2024-02-$ 23:59:59'",
        "id IN (7, $, 9$)",
        "id IN ('$', '1$')",
        "s IN ('S$', 't$')",
    ] {
        let before = plans(&mut session);
        for id in (10..28).map(|it: u32| it.to_string()) {
            let query = format!("SELECT id FROM t WHERE {}", condition.replace('$', &id));
            assert_eq!(run(&mut session, &query), id, "{query}");
        }
        let (after, later) = (plans(&mut session), plans(&mut session));
        assert_eq!(after - before - (later - after), 1, "{condition}");
    }
    // This zone has no offset in winter.
    let summer = "UPDATE t SET seen = '2024-07-01 12:00:00' WHERE id = 11";
    execute(&mut session, &format!("SET time_zone = 'Europe/London'; {summer}")).unwrap();
    for (day, id) in [("02-10", "10"), ("07-01", "11")] {
        let query = format!("SELECT id FROM t WHERE seen = '2024-{day} 12:00:00'");
        assert_eq!(run(&mut session, &query), id);
    }
}

#[test]
fn a_kept_plan_gives_the_result_of_a_new_one_for_any_parameters() {
    let (mut session, rng) = (Stores::new(5).connect(), &mut StdRng::seed_from_u64(1));
    let keys = "y YEAR, e ENUM('a', '2'), PRIMARY KEY (id), KEY (i), KEY (s), KEY (d), KEY (t)";
    execute(&mut session, &format!("CREATE TABLE t ({DEFINITION}, {keys})")).unwrap();
    for id in 0..20 {
        let cells = COLUMNS.map(|it| pick(rng, &[it.1, &["NULL"]])).join(", ");
        execute(
            &mut session,
            &format!("INSERT INTO t VALUES ({id}, {cells}, {}, {})", 2000 + id % 3, 1 + id % 2),
        )
        .unwrap();
    }
    let literals = "0, 1, 2, -1, 2001, 20240229, 18446744073709551615, 1.25, 1.250, 0.01, 0.1e0, 1e20, NULL, \
                    '1', '2', '02', '2x', '1', '', '-1', '9223372036854775808', 'a', 'AB', 'a%', '1.25', \
                    '2024-02-29', '2024-02-30', '2024-03-01', '0000-00-00', '2024-02-29 00:00:00', \
                    '2024-02-29 01:00:00+01:00', '2024-02-29 00:00:00.5', x'61', x'ff', DATE '2024-02-29', \
                    DATE '2024-03-01', TIMESTAMP '2024-02-29 00:00:00'";
    let values = execute(&mut session, &format!("SELECT {literals}")).unwrap().0.rows.remove(0);
    for column in COLUMNS.map(|it| it.0).into_iter().chain(["y", "e", "id"]) {
        for text in [
            "SELECT id FROM t WHERE $ = ? OR ? > $ ORDER BY id",
            "SELECT id FROM t WHERE $ BETWEEN ? AND ? ORDER BY id",
            "SELECT $ + ?, ? FROM t WHERE id = 3",
            "SELECT ? - $, $ * ? FROM t WHERE id = 4",
            "SELECT id FROM t WHERE $ LIKE ? OR $ IN (?) ORDER BY id",
            "SELECT id FROM t WHERE $ IN (?, ?) ORDER BY id",
            "SELECT id, $ IN (?, 1), $ NOT IN (?, 'a') FROM t ORDER BY id",
            "UPDATE t SET $ = ? WHERE id = ?",
        ] {
            let text = text.replace('$', column);
            let kept = parse(&text);
            let mut places = [rng.random_range(0..values.len()); 2];
            for _ in 0..values.len() * 3 / 2 {
                // Neighbours in the list mostly have the same type.
                *places.choose_mut(rng).unwrap() += rng.random_range(1..3);
                let parameters = places.map(|at| values[at % values.len()].clone());
                let [old, new] = [&kept, &parse(&text)].map(|parsed| {
                    execute(&mut session, "BEGIN").unwrap();
                    let result = rows(&mut session, parsed, &parameters);
                    let result = (result, run(&mut session, "SHOW WARNINGS"));
                    let written = text
                        .starts_with("UPDATE")
                        .then(|| run(&mut session, "SELECT * FROM t LIMIT 3"));
                    execute(&mut session, "ROLLBACK").map(|_| (result, written)).unwrap()
                });
                assert_eq!(old, new, "{text} with {parameters:?}");
            }
        }
    }
}

#[test]
fn a_template_gives_the_result_of_its_literals() {
    let (mut session, rng) = (Stores::new(5).connect(), &mut StdRng::seed_from_u64(2));
    execute(&mut session, &format!("CREATE TABLE t ({DEFINITION}, {KEYS})")).unwrap();
    for id in 0..20 {
        let cells = COLUMNS.map(|it| pick(rng, &[it.1, &["NULL"]])).join(", ");
        execute(&mut session, &format!("INSERT INTO t VALUES ({id}, {cells})")).unwrap();
    }
    let texts = ["'0'", "'1'", "'01'", "'1x'", "'2024-02-30'", "'2024-02-29 01:00:00+01:00'"];
    for (column, stored, others) in COLUMNS {
        for shape in [
            "$ > ?",
            "$ BETWEEN ? AND ?",
            "$ IN (?, ?)",
            "NOT $ IN (?, ?) OR id IN (1, ?)",
            "id IN (SELECT id + 1 FROM t WHERE $ <= ?) AND $ <> ?",
            "EXISTS (SELECT 1 FROM t u WHERE u.$ = t.$ AND u.$ IN (?, ?) AND u.id > t.id)",
            "$ = (SELECT MAX($) FROM (SELECT $ FROM t WHERE $ < ?) d WHERE $ >= ?)",
        ] {
            for _ in 0..30 {
                let mut query = format!("SELECT id FROM t WHERE {shape} ORDER BY id");
                while query.contains('?') {
                    query = query.replacen('?', pick(rng, &[stored, others, &texts]), 1);
                }
                // A script has no template.
                let [shared, own] = ["", ";"].map(|end| {
                    let result = run(&mut session, &(query.replace('$', column) + end));
                    (result, run(&mut session, "SHOW WARNINGS"))
                });
                assert_eq!(shared, own, "{query} on {column}");
            }
        }
    }
}

#[test]
fn a_kept_plan_follows_the_schema_the_session_and_the_privileges() {
    let stores = Stores::new(5);
    let (mut session, mut other) = (stores.connect(), stores.connect());
    let setup = "CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1); CREATE DATABASE d; \
                 CREATE TABLE d.t (id INT PRIMARY KEY); CREATE USER u; GRANT SELECT ON d.t TO u";
    execute(&mut session, setup).unwrap();
    let query = "SELECT * FROM t WHERE id = 1";
    assert_eq!(run(&mut session, query), "1");
    execute(&mut other, "ALTER TABLE t ADD a INT DEFAULT 7").unwrap();
    assert_eq!(run(&mut session, query), "1 | 7");
    for value in ["3", "4"] {
        execute(&mut session, &format!("SET @v = {value}")).unwrap();
        assert_eq!(run(&mut session, "SELECT @v FROM t WHERE id = 1"), value);
    }
    execute(&mut session, "USE d").unwrap();
    assert_eq!(run(&mut session, query), "(no rows)");
    session.log_in("u", &[], &[]).unwrap();
    execute(&mut session, "USE d").unwrap();
    assert_eq!(run(&mut session, query), "(no rows)");
    execute(&mut other, "REVOKE SELECT ON d.t FROM u").unwrap();
    assert!(run(&mut session, query).starts_with("error 1142"));
}

#[test]
fn subqueries_long_texts_and_traced_statements_are_planned_once() {
    let mut session = Stores::new(100).connect();
    let setup =
        "CREATE TABLE t (id INT PRIMARY KEY, k INT); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)";
    execute(&mut session, setup).unwrap();
    let long = format!("SELECT id {} FROM t WHERE id = $", " ".repeat(5000));
    for shape in [
        "SELECT id FROM t WHERE id IN (SELECT k FROM t WHERE id = $)",
        "SELECT COUNT(*) FROM (SELECT 1 FROM t WHERE k <= $) d",
        "WITH c AS (SELECT id FROM t WHERE k = $) SELECT id FROM c",
        "/* trace=$ */ SELECT id FROM t WHERE id = $ /* span=$ */",
        &long,
    ] {
        let queries = |session: &mut Session| {
            for id in ["1", "2", "3"] {
                assert_eq!(run(session, &shape.replace('$', id)), id, "{shape}");
            }
        };
        assert_eq!(plans_for(&mut session, queries), 1, "{shape}");
    }
}

#[test]
fn a_plan_serves_all_values_that_select_a_similar_number_of_rows() {
    let mut session = Stores::new(1000).connect();
    let setup = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, KEY (a), KEY (b)); \
        INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) \
        SELECT i, i, i FROM n; ANALYZE TABLE t";
    execute(&mut session, setup).unwrap();
    let mut plans = |limits: &[(u32, u32)]| {
        plans_for(&mut session, |session| {
            for (a, b) in limits {
                let query = format!("SELECT COUNT(*) FROM t WHERE a <= {a} AND b <= {b}");
                assert_eq!(run(session, &query), a.min(b).to_string());
            }
        })
    };
    assert_eq!(plans(&[(40, 900), (30, 1000), (60, 700)]), 1);
    assert_eq!(plans(&[(900, 40), (800, 50)]), 1, "the other index is better now");
}

#[test]
fn sessions_share_a_plan_only_if_it_means_the_same_to_them() {
    let server = Stores::new(100).server(Options::default(), |_| true);
    let mut first = connect(&server);
    let setup = "CREATE TABLE t (id INT PRIMARY KEY, seen TIMESTAMP); CREATE USER u; CREATE DATABASE d; \
        GRANT INSERT ON test.t TO u; INSERT INTO t VALUES (1, '2024-01-01 12:00:00'); CREATE TABLE d.t LIKE t";
    execute(&mut first, setup).unwrap();
    let (query, noon) = ("SELECT seen FROM t WHERE id = 1", "2024-01-01 12:00:00");
    assert_eq!(run(&mut first, query), noon);
    assert_eq!(plans_for(&mut connect(&server), |it| assert_eq!(run(it, query), noon)), 0);
    for (change, expected) in [
        ("USE d", "(no rows)"),
        ("SET time_zone = '+02:00'", "2024-01-01 14:00:00"),
        (
            "CREATE TEMPORARY TABLE t (id INT PRIMARY KEY, seen INT DEFAULT 7); INSERT INTO t (id) VALUES (1)",
            "7",
        ),
    ] {
        let mut other = connect(&server);
        execute(&mut other, change).unwrap();
        assert_eq!(run(&mut other, query), expected);
        assert_eq!(run(&mut connect(&server), query), noon, "after {change}");
    }
    first.log_in("u", &[], &[]).unwrap();
    execute(&mut first, "USE test").unwrap();
    assert!(run(&mut first, query).starts_with("error 1142"));
}

#[test]
fn a_plan_that_leaves_out_a_side_of_a_union_serves_only_its_label() {
    let mut session = Stores::new(100).connect();
    execute(&mut session, "CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)").unwrap();
    let sides = "SELECT 'a' kind, id FROM t UNION ALL SELECT 'b', id + 1 FROM t";
    for (kind, expected) in [("a", "1"), ("B", "2"), ("c", "(no rows)"), ("a", "1")] {
        let query = format!("SELECT id FROM ({sides}) d WHERE kind = '{kind}'");
        assert_eq!(run(&mut session, &query), expected);
    }
}
