//! Reports that join a large table with small ones: the large one streams, and the stores filter and combine its rows.

use rand::prelude::*;
use sql::Options;

use crate::cluster::{Stores, connect, execute, run};
use crate::plans::{COLUMNS, DEFINITION, condition, pick};
use crate::shapes::Shop;

/// Returns a shop with 8,000 sales: two for each of 40 products on each of 100 days. No index leads to them.
fn with_sales(options: Options) -> Shop {
    let mut shop = Shop::new(options);
    let (result, ..) = shop.measure(
        "CREATE TABLE products (id INT PRIMARY KEY, kind VARCHAR(9), price INT); \
         CREATE TABLE days (id INT PRIMARY KEY, week INT); \
         CREATE TABLE sales (id INT PRIMARY KEY, product INT, day INT, amount INT); \
         INSERT INTO products SELECT id, IF(id <= 10, 'tea', 'cake'), id FROM users WHERE id <= 40; \
         INSERT INTO days SELECT id, id DIV 7 FROM users WHERE id <= 100; \
         INSERT INTO sales SELECT 1000 * d.id + 10 * p.id + u.id, p.id, d.id, u.id \
         FROM days d, products p, users u WHERE u.id <= 2; \
         ANALYZE TABLE products, days, sales; SELECT COUNT(*) FROM sales",
    );
    assert!(result.ends_with("8000"), "{result}");
    shop
}

const BY_PRODUCT: &str = "sales s JOIN products p ON p.id = product";

#[test]
fn the_stores_combine_the_rows_of_a_table_before_its_joins() {
    let mut shop = with_sales(Options::default());
    for (query, expected) in [
        (
            "SELECT kind, COUNT(*), SUM(amount) FROM $ GROUP BY kind",
            "cake | 6000 | 9000\ntea | 2000 | 3000",
        ),
        (
            "SELECT SUM(price), AVG(price), MAX(price), COUNT(DISTINCT kind) FROM $",
            "164000 | 20.5000 | 40 | 2",
        ),
        ("SELECT SUM(amount * price) FROM $", "246000"),
        ("SELECT SUM(worth) FROM (SELECT amount * price worth, kind FROM $) d", "246000"),
        (
            "SELECT kind, SUM(amount) FROM $ GROUP BY kind WITH ROLLUP",
            "cake | 9000\ntea | 3000\nNULL | 12000",
        ),
        (
            "SELECT amount, COUNT(*) FROM sales GROUP BY amount WITH ROLLUP",
            "1 | 4000\n2 | 4000\nNULL | 8000",
        ),
        (
            "SELECT COUNT(DISTINCT product), SUM(day), GROUP_CONCAT(DISTINCT amount) FROM sales",
            "40 | 404000 | 1,2",
        ),
        ("SELECT DISTINCT kind FROM $ ORDER BY 1", "cake\ntea"),
        (
            "SELECT COUNT(*), COUNT(s.id), SUM(amount), SUM(d.id) FROM days d LEFT JOIN sales s ON product = d.id",
            "8060 | 8000 | 12000 | 168230",
        ),
        (
            "SELECT COUNT(*), SUM(amount) FROM days d LEFT JOIN sales ON product = d.id AND amount < week",
            "4773 | 6700",
        ),
        // Each sale finds up to ten products, or none.
        (
            "SELECT COUNT(*), COUNT(p.id), SUM(amount) FROM sales LEFT JOIN products p ON p.id DIV 10 = product",
            "13400 | 6200 | 20100",
        ),
    ] {
        let (result, _, pairs) = shop.measure(&query.replace('$', BY_PRODUCT));
        assert_eq!(result, expected, "{query}");
        assert!(pairs < 1000, "{pairs} pairs for {query}");
    }
}

#[test]
fn texts_that_are_spelled_differently_find_their_own_partners() {
    let mut shop = with_sales(Options::default());
    shop.measure(
        "CREATE TABLE tags (id INT PRIMARY KEY, tag VARCHAR(9)); \
         CREATE TABLE codes (code VARCHAR(9) COLLATE utf8mb4_bin PRIMARY KEY, n INT); \
         INSERT INTO tags SELECT id, IF(id % 4, 'a', 'A') FROM users; INSERT INTO codes VALUES ('a', 1), ('A', 2); \
         ANALYZE TABLE tags, codes",
    );
    let (result, _, pairs) =
        shop.measure("SELECT n, COUNT(*) FROM tags LEFT JOIN codes ON code = tag GROUP BY n");
    assert!(result == "1 | 750\n2 | 250" && pairs < 100, "{result} after {pairs} pairs");
}

#[test]
fn a_subquery_beside_the_joined_rows_sees_each_of_them() {
    let mut shop = with_sales(Options::default());
    let rows =
        format!("SELECT amount, (SELECT week FROM days WHERE id = price) week FROM {BY_PRODUCT}");
    let query = format!("SELECT COUNT(*), SUM(amount), week FROM ({rows}) d WHERE amount > 0");
    assert!(shop.measure(&query).0.starts_with("8000 | 12000 | "));
}

#[test]
fn a_large_table_streams_past_the_rows_of_small_ones() {
    let mut shop = with_sales(Options { query_bytes_max: 200_000, ..Options::default() });
    shop.server.set_temp_space(std::env::temp_dir(), 0);
    let both = "(SELECT id, day FROM sales UNION ALL SELECT id, total FROM orders)";
    for (table, count) in [("sales", 3840), (both, 3888)] {
        let query = format!("SELECT s.id FROM days d JOIN {table} s ON day = d.id WHERE week < 7");
        let (result, _, pairs) = shop.measure(&query);
        assert_eq!(result.lines().count(), count, "{result:.200}");
        assert!(pairs <= count + 100, "{pairs} pairs for {query}");
    }
    let (result, requests, _) =
        shop.measure("SELECT s.id FROM days d JOIN sales s ON day = d.id WHERE week * 2 = 1");
    assert_eq!((&*result, requests), ("(no rows)", 1));
}

#[test]
fn each_join_that_drops_most_rows_filters_the_rest_of_the_scan() {
    let mut shop = with_sales(Options::default());
    let (result, _, pairs) = shop.measure(
        "SELECT s.id FROM sales s JOIN days d ON d.id = day \
         JOIN (SELECT id FROM products ORDER BY id LIMIT 4) p ON p.id = product WHERE week < 7",
    );
    assert_eq!(result.lines().count(), 384);
    assert!(pairs < 1000, "{pairs} pairs");
}

#[test]
fn few_outer_rows_filter_the_groups_of_a_join() {
    let mut shop = with_sales(Options::default());
    let groups = "SELECT day, s.id, SUM(price) total FROM sales s LEFT JOIN products p ON p.id = product GROUP BY day, s.id";
    let query = format!(
        "SELECT SUM(total) FROM days d LEFT JOIN ({groups}) g ON day = d.id WHERE d.id < 3"
    );
    let (result, _, pairs) = shop.measure(&query);
    assert!(result == "3280" && pairs < 300, "{result} after {pairs} pairs");
}

#[test]
fn a_common_table_expression_that_joins_groups_is_computed_once() {
    let mut shop = with_sales(Options::default());
    let (result, _, pairs) = shop.measure(
        "WITH c AS (SELECT p.id FROM products p JOIN (SELECT DISTINCT id, product + 0 n FROM sales) s ON n = price) \
         SELECT (SELECT COUNT(*) FROM c), (SELECT SUM(id) FROM c)",
    );
    assert!(result == "8000 | 164000" && pairs < 9000, "{result} after {pairs} pairs");
}

/// Returns a report on the large table `x`, in which `[` and `]` enclose the conditions of its joins. `#` stands for columns that
/// depend on the order of the rows.
fn random_report(rng: &mut StdRng) -> String {
    let column = |rng: &mut StdRng| COLUMNS.choose(rng).unwrap().0;
    let filter =
        |rng: &mut StdRng| if rng.random_bool(0.4) { condition(rng, 0) } else { "TRUE".to_owned() };
    let is_first = rng.random_ratio(2, 3);
    let mut from =
        pick(rng, &[&["big x", "big x", "(SELECT * FROM big UNION ALL SELECT * FROM small) x"]])
            .to_owned();
    for name in &["y", "z"][..rng.random_range(1..=2)] {
        let (own, local) = (column(rng), filter(rng).replace("x.", &format!("{name}.")));
        let other = pick(rng, &[&[own, own, own, "id", "s", "b"]]);
        let join = pick(rng, &[&["JOIN", "JOIN", "LEFT JOIN"]]);
        let on = format!("ON [x.{own} = {name}.{other} AND {local}]");
        from = match is_first || *name == "z" {
            true => format!("{from} {join} small {name} {on}"),
            false => format!("small y LEFT JOIN {from} {on}"),
        };
    }
    let (key, filter) = (column(rng), filter(rng));
    let keys =
        ["y.id", "y.s", "x.i", "x.s", "HEX(x.s)", "CONCAT(x.s, y.id)", "x.d + y.i", "YEAR(x.t)"];
    let calls = [
        "COUNT(*)",
        "SUM(x.id)",
        "AVG(x.d)",
        "MAX(x.t)",
        "SUM(y.id)",
        "AVG(y.d)",
        "BIT_XOR(y.id)",
        "SUM(x.i * y.id)",
        "COUNT(DISTINCT x.s)",
        "COUNT(y.s)",
        "SUM(IF(y.id % 2, x.d, 1))",
    ];
    let (group, calls) = (pick(rng, &[&keys]), [(); 2].map(|()| pick(rng, &[&calls])).join(","));
    match rng.random_range(0..6) {
        0 => format!("SELECT {calls} # FROM {from} WHERE {filter}"),
        1 => format!("SELECT {calls} FROM {from} WHERE {filter} GROUP BY {group} WITH ROLLUP"),
        2 => format!("SELECT DISTINCT y.id, HEX(x.{key}) FROM {from} WHERE {filter}"),
        _ => format!("SELECT {calls} # FROM {from} WHERE {filter} GROUP BY {group}"),
    }
}

#[test]
fn random_star_joins_have_the_results_of_nested_loops() {
    for seed in 0..std::env::var("SQL_SEEDS").map_or(2, |it| it.parse().unwrap()) {
        let (stores, rng) = (Stores::new(200), &mut StdRng::seed_from_u64(seed));
        // In odd seeds, groups spill and the transaction has written some of the rows.
        let query_bytes_max = if seed % 2 == 1 { 64 << 10 } else { 64 << 20 };
        let mut session =
            connect(&stores.server(Options { query_bytes_max, ..Options::default() }, |_| true));
        for (table, count) in [("big", 1000), ("small", 12)] {
            let row = |id| {
                format!("({id}, {})", COLUMNS.map(|it| pick(rng, &[it.1, &["NULL"]])).join(","))
            };
            let rows = (0..count).map(row).collect::<Vec<_>>().join(",");
            let script = format!(
                "CREATE TABLE {table} ({DEFINITION}, PRIMARY KEY (id)); INSERT INTO {table} VALUES {rows}"
            );
            execute(&mut stores.connect(), &script).unwrap();
            execute(&mut session, &format!("ANALYZE TABLE {table}")).unwrap();
        }
        if seed % 2 == 1 {
            execute(&mut session, "BEGIN; UPDATE big SET i = 3, s = 'A' WHERE id IN (7, 500)")
                .unwrap();
        }
        let mut combined = 0;
        for _ in 0..30 {
            let query = random_report(rng);
            let mut rows = |pushdown: &str, query: &str| {
                execute(&mut session, &format!("SET tinysql_pushdown = {pushdown}")).unwrap();
                run(&mut session, query)
            };
            let planned = query.replace(['[', ']'], "");
            let spelled = planned.replace('#', ", MIN(x.s), x.id, y.id");
            assert_eq!(rows("ON", &spelled), rows("OFF", &spelled), "seed {seed}: {spelled}");
            let nested = query.replace('[', "COALESCE(").replace(']', ")");
            let [found, expected] =
                [("ON", &planned), ("OFF", &nested)].map(|(pushdown, query)| {
                    let mut lines: Vec<_> = rows(pushdown, &query.replace('#', ""))
                        .lines()
                        .map(str::to_owned)
                        .collect();
                    lines.sort();
                    lines
                });
            assert_eq!(found, expected, "seed {seed}: {query}");
            let plan = rows("ON", &format!("EXPLAIN {}", planned.replace('#', "")));
            combined += usize::from(plan.contains("aggregate") || plan.contains("distinct"));
        }
        assert!(combined >= 10, "the stores combine the rows of only {combined} queries");
    }
}
