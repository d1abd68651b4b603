//! Generated statements with thousands of items: the time for a row does not grow with their number.

use rand::prelude::*;
use sql::{Rows, Script, Session, Value};

use crate::cluster::{Stores, execute, run};

/// Returns a session with 200 rows. Each column has nulls, and `s` is equal in different spellings.
fn session() -> Session {
    let mut session = Stores::new(1000).connect();
    let row = |id: usize| match id % 11 {
        0 => format!("({id}, NULL, {}, NULL, NULL)", id % 3),
        1 => format!("({id}, {}, NULL, 'K{}', {id}.5)", id % 70, id % 50),
        _ => format!("({id}, {}, {}, 'k{}', {})", id % 70, id % 3, id % 50, id % 60),
    };
    let script = format!(
        "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, s VARCHAR(9), d DECIMAL(6,1)); INSERT INTO t VALUES {}",
        Vec::from_iter((0..200).map(row)).join(",")
    );
    execute(&mut session, &script).unwrap();
    session
}

fn plan(session: &mut Session, query: &str) -> String {
    run(session, &format!("EXPLAIN {query}"))
}

#[test]
fn a_search_tree_has_the_value_of_its_branches() {
    let (mut session, rng) = (session(), &mut StdRng::seed_from_u64(1));
    for (column, prefix) in [("a", ""), ("d", ""), ("s", "k"), ("s", "K")] {
        let mut draw = |_| (rng.random_range(0..80), rng.random_range(0..3));
        let items: Vec<(u32, u32)> = (0..90).map(&mut draw).collect();
        let list = |item: &dyn Fn(&(u32, u32)) -> String, by: &str| {
            items.iter().map(item).collect::<Vec<_>>().join(by)
        };
        let rows = list(&|(value, b)| format!("({b}, '{prefix}{value}')"), ",");
        let tests = list(&|(value, b)| format!("'{prefix}{value}' = $ AND b = {b}"), " OR ");
        let cases = list(&|(value, b)| format!("WHEN $ = '{prefix}{value}' THEN {b}.5"), " ");
        for query in [
            format!("SELECT id FROM t WHERE (b, $) IN ({rows})"),
            format!("SELECT id FROM t WHERE (b, $) NOT IN ({rows})"),
            format!("SELECT id FROM t WHERE {tests} OR b IS NULL"),
            format!("SELECT CONCAT(CASE {cases} ELSE id END) FROM t"),
            format!("SELECT CASE {} ELSE id END FROM t", cases.replace(" THEN", " AND b = 1 THEN")),
        ] {
            let [tree, plain] =
                [column, &format!("COALESCE({column})")].map(|it| query.replace('$', it));
            let rows = run(&mut session, &tree);
            assert!(rows.lines().count() > 20, "{tree}: {rows}");
            assert_eq!(rows, run(&mut session, &plain), "{tree}");
            assert!(plan(&mut session, &tree).contains(&format!("t.{column} <= ")), "{tree}");
        }
    }
}

#[test]
fn a_search_tree_has_the_value_of_ranges_that_overlap() {
    let (mut session, rng) = (session(), &mut StdRng::seed_from_u64(1));
    for (column, prefix) in [("a", ""), ("d", ""), ("s", "k"), ("s", "K")] {
        let branch = |at: usize| {
            let low = rng.random_range(10..70);
            // A few long ranges reach past those that begin after them.
            let high = low + rng.random_range(0..if at.is_multiple_of(16) { 25 } else { 2 });
            let [low, high] = [low, high].map(|it| format!("'{prefix}{it}'"));
            match at % 4 {
                0 => format!("$ BETWEEN {low} AND {high} AND b = {}", at % 3),
                1 => format!("{low} < $ AND {high} >= $"),
                2 => format!("$ <> {low} AND $ < {high} AND $ >= {low}"),
                _ => format!("$ = {low} AND b > 0"),
            }
        };
        let tests = Vec::from_iter((0..48).map(branch)).join(" OR ");
        for test in [format!("({tests})"), format!("NOT ({tests})"), format!("{tests} OR id = 3")] {
            let [tree, plain] = [column, &format!("COALESCE({column})")]
                .map(|it| format!("SELECT id FROM t WHERE {test}").replace('$', it));
            let rows = run(&mut session, &tree);
            assert!((20..=180).contains(&rows.lines().count()), "{tree}: {rows}");
            assert_eq!(rows, run(&mut session, &plain), "{tree}");
            assert!(plan(&mut session, &tree).contains(&format!("(t.{column} <= ")), "{tree}");
        }
    }
}

#[test]
fn many_narrow_ranges_are_read_by_an_index() {
    let mut session = session();
    let script = "CREATE TABLE u (id INT PRIMARY KEY, k INT, v INT, KEY (k));
        INSERT INTO u SELECT x.id * 200 + y.id, y.id * 100 + x.id, 1 FROM t x, t y WHERE x.id < 100; ANALYZE TABLE u";
    execute(&mut session, script).unwrap();
    for (width, uses_index) in [(0, true), (150, false)] {
        let range = |at: usize| format!("k BETWEEN {} AND {}", at * 197, at * 197 + width);
        let tests = Vec::from_iter((0..100).map(range)).join(" OR ");
        let plan = plan(&mut session, &format!("SELECT SUM(v) FROM u WHERE {tests}"));
        assert_eq!(plan.contains("Range scan of u by k"), uses_index, "{plan}");
    }
}

#[test]
fn branches_with_bound_binary_keys_are_searched() {
    let mut session = Stores::new(1000).connect();
    let script = "CREATE TABLE t (id BINARY(2)); INSERT INTO t VALUES ('17'), ('99')";
    execute(&mut session, script).unwrap();
    let query = format!("SELECT CASE id {} END FROM t", "WHEN ? THEN 1 ".repeat(40));
    let keys: Vec<Value> =
        (10..50).map(|it| Value::Bytes(it.to_string().into_bytes().into())).collect();
    let [rows, plan] = ["", "EXPLAIN "].map(|prefix| {
        let text = format!("{prefix}{query}");
        let (parsed, mut rows) =
            (Script::new(text.as_bytes()).unwrap().only_statement().unwrap(), Rows::default());
        session.execute(&parsed, &keys, &mut rows).unwrap();
        rows.rows
    });
    assert_eq!(rows, [[Value::Int(1)], [Value::Null]]);
    assert!(format!("{plan:?}").contains("t.id <= "), "{plan:?}");
}

#[test]
fn a_list_of_numbers_of_another_type_is_searched() {
    let mut session = session();
    let list = Vec::from_iter((0..40).map(|it| (it * 7 % 90).to_string())).join(",");
    let count = run(&mut session, &format!("SELECT COUNT(*) FROM t WHERE a IN ({list})"));
    for operand in ["CONCAT(a)", "a + 0e0", "a + 0.0"] {
        let query = format!("SELECT COUNT(*) FROM t WHERE {operand} IN ({list}, 0.5, NULL)");
        assert_eq!(run(&mut session, &query), count, "{operand}");
        assert!(plan(&mut session, &query).matches(" or ").count() <= 4, "{operand}");
    }
}

#[test]
fn a_chain_of_unions_handles_each_row_once() {
    let mut session = session();
    let chain = Vec::from_iter((0..30).map(|it| format!("SELECT b FROM t WHERE id = {it}")));
    let query = chain.join(" UNION ");
    assert_eq!(run(&mut session, &query), "0\nNULL\n2\n1");
    let plan = plan(&mut session, &query);
    assert_eq!(
        [plan.matches("Distinct").count(), plan.matches("Compute").count()],
        [1, 30],
        "{plan}"
    );
    for (query, expected) in [
        ("SELECT 1 UNION SELECT 1 UNION ALL SELECT 1", "1\n1"),
        ("SELECT 1 UNION ALL SELECT 1 UNION ALL SELECT 2 EXCEPT SELECT 2", "1"),
        ("SELECT 1 UNION SELECT 1 UNION SELECT 2 EXCEPT ALL SELECT 1", "2"),
        ("SELECT 'a' UNION SELECT 'A' UNION SELECT 'b' COLLATE utf8mb4_bin", "a\nA\nb"),
    ] {
        assert_eq!(run(&mut session, query), expected, "{query}");
    }
}

#[test]
fn a_union_may_have_thousands_of_sides() {
    let mut session = session();
    // The operator before the side at a position is a `UNION ALL`, unless it is given here.
    let mut rows = |other: fn(usize) -> Option<&'static str>| {
        let link = |at| format!(" {} SELECT {}", other(at).unwrap_or("UNION ALL"), at % 1000);
        let chain = String::from_iter((1..3000).map(link));
        let rows = run(&mut session, &format!("SELECT 0{chain}"));
        Vec::from_iter(rows.lines().map(|it| it.parse::<usize>().expect(it)))
    };
    let values = |range: std::ops::Range<usize>| range.map(|it| it % 1000);
    assert_eq!(rows(|_| None), Vec::from_iter(values(0..3000)));
    assert_eq!(rows(|_| Some("UNION")), Vec::from_iter(0..1000));
    let distinct = (0..1000).chain(values(1701..3000));
    assert_eq!(rows(|at| [300, 1700].contains(&at).then_some("UNION")), Vec::from_iter(distinct));
    let without = (0..1000).filter(|it| *it != 700).chain(values(1701..3000));
    assert_eq!(rows(|at| (at == 1700).then_some("EXCEPT")), Vec::from_iter(without));
}

/// Comparing each row with all of the subquery would not end in the time that a test has.
#[test]
fn a_row_is_looked_up_in_a_subquery_by_the_columns_whose_types_agree() {
    let mut session = session();
    let pairs = "SELECT x.id * 200 + y.id k, y.a, y.d FROM t x, t y";
    let query =
        format!("WITH p AS ({pairs}) SELECT COUNT(*) FROM p WHERE (k, a) IN (SELECT k, d FROM p)");
    assert_eq!(run(&mut session, &query), "9600");
    for (row, expected) in
        [("2, 2", "1"), ("2, 3", "0"), ("0, 3", "NULL"), ("NULL, 3", "NULL"), ("2, NULL", "NULL")]
    {
        assert_eq!(
            run(&mut session, &format!("SELECT ({row}) IN (SELECT id, d FROM t)")),
            expected
        );
    }
}

/// With a copy of it in each node of a tree, the plan would fit in no memory.
#[test]
fn the_last_result_of_a_long_case_is_planned_once() {
    let branches: String = (0..40).map(|it| format!(" WHEN a = {it} THEN {it}")).collect();
    let nested =
        (0..12).fold("777".to_owned(), |last, _| format!("CASE{branches} ELSE {last} END"));
    assert_eq!(
        run(&mut session(), &format!("SELECT {nested} FROM t WHERE id IN (5, 50)")),
        "5\n777"
    );
}

/// A correlated subquery is compared row by row.
#[test]
fn a_row_with_nulls_is_looked_up_by_its_other_columns() {
    let mut session = session();
    for (row, columns, filter) in [
        ("a + 30, b", "a, b", "a IS NOT NULL"),
        ("b, a", "b, a", "id < 20"),
        ("a, id % 7, s", "a, b, s", "id > 20 AND a IS NOT NULL"),
    ] {
        let [hashed, compared] = ["", "AND x.id >= 0"].map(|outer| {
            let test = format!("({row}) IN (SELECT {columns} FROM t WHERE {filter} {outer})");
            run(&mut session, &format!("SELECT {test} FROM t x ORDER BY id"))
        });
        assert_eq!(hashed, compared, "{row}");
        assert!(hashed.contains('1') && hashed.contains('0') && hashed.contains("NULL"), "{row}");
    }
    // Comparing each row with all that have a null would not end in the time that a test has.
    let pairs = "SELECT x.id * 200 + y.id k, IF(y.id % 4, NULL, 1) n FROM t x, t y";
    let test = "(k + 30000, n) NOT IN (SELECT k, n FROM p)";
    let query = format!("WITH p AS ({pairs}) SELECT COUNT(*) FROM p WHERE {test}");
    assert_eq!(run(&mut session, &query), "30000");
}

#[test]
fn a_list_of_dates_is_searched_for_a_computed_date() {
    let mut session = session();
    let list = Vec::from_iter((10..30).map(|day| format!("'2024-01-{day}'"))).join(",");
    let test = format!("DATE('2024-01-01' + INTERVAL id DAY) IN ({list}, '2024-02-02 01:00')");
    let query = format!("SELECT COUNT(*) FROM t WHERE {test}");
    assert_eq!(run(&mut session, &query), "20");
    assert!(plan(&mut session, &query).contains("in (21 values)"));
}
