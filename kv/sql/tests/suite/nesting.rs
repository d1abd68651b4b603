//! Correlated subqueries take few requests wherever they stand, also within each other.

use sql::Options;

use crate::shapes::Shop;

/// A subquery on the order `o`, for which `$` stands.
const SUBQUERY: &str = "(SELECT total FROM orders p WHERE p.id = 3001 - o.id)";

/// Each needs a hundred lookups or more.
const QUERIES: &[&str] = &[
    "SELECT GROUP_CONCAT(id ORDER BY $) FROM orders o WHERE id <= 100",
    "SELECT id, SUM($) FROM orders o WHERE id <= 300 GROUP BY id ORDER BY id LIMIT 100",
    "SELECT $ t, COUNT(*) FROM orders o WHERE id <= 100 GROUP BY t WITH ROLLUP",
    "SELECT id, SUM($) OVER (ORDER BY id) FROM orders o WHERE id <= 100 ORDER BY id",
    "SELECT id, RANK() OVER (ORDER BY $) FROM orders o WHERE id <= 100 ORDER BY id",
    "SELECT id, COUNT(*) OVER (PARTITION BY $ % 7) FROM orders o WHERE id <= 100 ORDER BY id",
    // In the key of a lookup, and on either side of a hash table.
    "SELECT o.id, b.user FROM orders o LEFT JOIN orders b ON b.id = $ WHERE o.id <= 100 ORDER BY 1",
    "SELECT o.id, u.id FROM orders o LEFT JOIN users u ON u.org = $ % 10 AND u.id < 20 WHERE o.id <= 100 ORDER BY 1, 2",
    "SELECT u.id, o.id FROM users u LEFT JOIN orders o ON u.org = $ % 10 AND o.id <= 100 WHERE u.id < 3 ORDER BY 1, 2",
    "SELECT (SELECT user FROM orders WHERE id = $) FROM orders o WHERE id <= 100",
    // The latest order of each user.
    "SELECT u.id, o.total FROM users u JOIN orders o ON o.id = (SELECT MAX(id) FROM orders WHERE user = u.id) \
     WHERE u.id <= 100 ORDER BY 1",
    "SELECT u.id, o.total FROM users u LEFT JOIN orders o \
     ON o.id = (SELECT id FROM orders WHERE user = u.id ORDER BY id DESC LIMIT 1) WHERE u.id <= 100 ORDER BY 1",
    // For each row of another lookup.
    "SELECT u.id, o.id FROM users u LEFT JOIN orders o ON user = u.id AND $ > 1500 WHERE u.id <= 100 ORDER BY 1, 2",
    "SELECT (SELECT SUM($) FROM orders o WHERE user = u.id) FROM users u WHERE id <= 100",
    "SELECT (SELECT $ FROM orders o WHERE user = u.id ORDER BY id LIMIT 1) FROM users u WHERE id <= 100",
    "SELECT id, t FROM users u, LATERAL (SELECT $ t FROM orders o WHERE user = u.id) l WHERE id <= 100 ORDER BY 1, 2",
    "SELECT id FROM users u WHERE id <= 100 AND NOT EXISTS (SELECT 1 FROM orders o WHERE user = u.id \
     AND NOT EXISTS (SELECT 1 FROM orders p WHERE p.id = o.id + 1 AND p.total % 7))",
    "SELECT (SELECT JSON_ARRAYAGG((SELECT JSON_ARRAYAGG($) FROM orders o WHERE o.user = a.id % 500)) \
     FROM orders a WHERE a.id = u.id) FROM users u WHERE id <= 100",
];

/// A serializable transaction makes its lookups one by one.
#[test]
fn subqueries_are_fetched_together_wherever_they_stand() {
    let mut shop = Shop::new(Options::default());
    let fails = |query: &&&str| {
        let query = query.replace('$', SUBQUERY);
        let (result, reads, _) = shop.measure(&query);
        let (expected, single_reads, _) =
            shop.measure(&format!("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; BEGIN; {query}"));
        shop.measure("ROLLBACK");
        assert!(
            !expected.starts_with("error") && single_reads >= 100,
            "{single_reads}, {expected}: {query}"
        );
        assert_eq!(result, expected, "{query}");
        println!("{reads} reads: {query}");
        reads > 25
    };
    assert_eq!(QUERIES.iter().filter(fails).count(), 0);
}

#[test]
fn a_subquery_is_fetched_for_the_rows_of_a_hash_table() {
    let mut shop = Shop::new(Options::default());
    let (result, reads, _) = shop.measure(
        "SELECT SUM((SELECT (SELECT SUM(total) FROM orders p WHERE p.id > o.id AND p.id < o.id + 2) \
         FROM orders o WHERE o.total = u.id)) FROM users u WHERE id <= 500",
    );
    assert_eq!(result, (2..=501).sum::<i32>().to_string());
    // The first batch has no table to rehearse on.
    assert!(reads <= 50, "{reads}");
}

#[test]
fn a_correlated_list_gives_the_keys_of_a_table() {
    let list = "(SELECT total + 1 FROM orders WHERE user = u.id)";
    for analyze in ["DO 0", "ANALYZE TABLE p"] {
        let mut shop = Shop::new(Options::default());
        shop.measure(&format!(
            "CREATE TABLE p (id INT PRIMARY KEY, n INT, KEY (n)); INSERT INTO p SELECT id, id FROM orders; {analyze}"
        ));
        for query in [
            format!(
                "SELECT SUM((SELECT SUM(n) FROM p WHERE id IN {list})) FROM users u WHERE id BETWEEN 2 AND 101"
            ),
            format!(
                "SELECT SUM((SELECT SUM(id) FROM p WHERE n IN {list})) FROM users u WHERE id BETWEEN 2 AND 101"
            ),
            format!(
                "SELECT SUM(n) FROM users u JOIN p ON p.id IN {list} WHERE u.id BETWEEN 2 AND 101"
            ),
            format!(
                "SELECT SUM(n) FROM users u LEFT JOIN p ON p.id IN {list} WHERE u.id BETWEEN 2 AND 101"
            ),
        ] {
            let (result, reads, pairs) = shop.measure(&query);
            assert_eq!(
                result,
                (2..=101).map(|id| 3 * id + 3000).sum::<i32>().to_string(),
                "{query}"
            );
            assert!(
                reads <= 25 && pairs <= 1000,
                "{reads} reads, {pairs} pairs after {analyze}: {query}"
            );
        }
    }
}

#[test]
fn a_subquery_that_links_two_tables_leads_from_either_one_to_the_other() {
    let mut shop = Shop::new(Options::default());
    shop.measure("CREATE TABLE p (id INT PRIMARY KEY, n INT); INSERT INTO p SELECT id, id FROM orders; ANALYZE TABLE p");
    let linked =
        "EXISTS (SELECT 1 FROM orders o WHERE o.user = u.id AND o.id = p.id AND o.total = p.n)";
    let of_users = (2..=101).map(|id| 3 * id + 2997).sum::<i32>();
    for (query, expected) in [
        (
            format!(
                "SELECT SUM((SELECT SUM(n) FROM p WHERE {linked})) FROM users u WHERE id BETWEEN 2 AND 101"
            ),
            of_users,
        ),
        (
            format!("SELECT SUM(n) FROM users u JOIN p ON {linked} WHERE u.id BETWEEN 2 AND 101"),
            of_users,
        ),
        (
            format!("SELECT SUM(u.id) FROM users u JOIN p ON {linked} WHERE p.id <= 100"),
            (2..=101).sum(),
        ),
    ] {
        assert_eq!(shop.measure(&query).0, expected.to_string(), "{query}");
        shop.assert_linear(&format!("({query}) d"));
    }
    // No index leads from a total to its order.
    let listed = "users u JOIN p ON p.id IN (SELECT id FROM orders WHERE total = u.id)";
    assert_eq!(shop.measure(&format!("SELECT COUNT(*) FROM {listed}")).0, "1000");
    shop.assert_linear(listed);
}

#[test]
fn the_operand_of_a_correlated_list_leads_to_the_outer_rows() {
    let mut shop = Shop::new(Options::default());
    let list = "(SELECT id FROM orders WHERE user = u.id)";
    for query in [
        format!("SELECT u.id FROM users u WHERE 2077 IN {list}"),
        format!("SELECT u.id FROM users u JOIN orders o ON o.id IN {list} WHERE o.id = 2077"),
    ] {
        let (result, reads, pairs) = shop.measure(&query);
        assert!(
            result == "78" && reads + pairs < 12,
            "{result}, {reads} reads, {pairs} pairs: {query}"
        );
    }
}

#[test]
fn a_correlated_list_may_include_the_outer_row() {
    let mut shop = Shop::new(Options::default());
    let list = "(SELECT id + 1 FROM users WHERE id = u.id UNION SELECT u.id)";
    let feeds = format!("users u LEFT JOIN orders o ON o.user IN {list} WHERE u.id <= 100");
    assert_eq!(shop.measure(&format!("SELECT COUNT(*) FROM {feeds}")).0, "600");
    shop.assert_linear(&feeds);
}

#[test]
fn a_subquery_that_no_row_needs_is_not_fetched_again_and_again() {
    let mut shop = Shop::new(Options::default());
    // Each user has too many orders for a rehearsal, so each run of the outer subquery has batches of its own.
    let query = |condition: &str| {
        format!(
            "SELECT SUM((SELECT SUM(IF({condition}, (SELECT total FROM orders p WHERE p.id > o.id AND p.id < o.id + 2), 0)) \
             FROM orders o WHERE o.id BETWEEN u.id AND u.id + 99)) FROM users u WHERE id <= 50"
        )
    };
    let (_, plain_reads, _) = shop.measure(
        &query("FALSE").replace("WHERE p.id > o.id AND p.id < o.id + 2", "WHERE p.id = 1"),
    );
    let (result, reads, _) = shop.measure(&query("o.total < 0"));
    assert!(
        result == "0" && reads <= plain_reads + 5,
        "{result} in {reads} reads, against {plain_reads}"
    );
}

#[test]
fn a_subquery_that_only_later_rows_need_is_fetched_from_the_first_of_them() {
    let mut shop = Shop::new(Options::default());
    let (result, reads, _) = shop.measure(
        "SELECT SUM(IF(id > 700, (SELECT total FROM orders p WHERE p.id > o.id AND p.id < o.id + 2), 0)) \
         FROM orders o WHERE id <= 1000",
    );
    assert_eq!(result, (702..=1001).sum::<i32>().to_string());
    assert!(reads <= 15, "{reads}");
}

#[test]
fn an_update_fetches_the_subqueries_within_its_subqueries() {
    let mut shop = Shop::new(Options::default());
    let (result, reads, _) = shop.measure(&format!(
        "UPDATE users u SET org = (SELECT SUM({SUBQUERY}) FROM orders o WHERE user = u.id) WHERE id BETWEEN 2 AND 101; \
         SELECT SUM(org) FROM users WHERE id BETWEEN 2 AND 101"
    ));
    let orders = (1..=100).flat_map(|id| [id, id + 1000, id + 2000]);
    assert_eq!(result, orders.map(|id| 3001 - id).sum::<i32>().to_string());
    assert!(reads <= 25, "{reads}");
}

/// Its subquery on `a` gives the key of the one on `b`.
fn nested(key: &str, end: &str) -> String {
    format!(
        "SELECT (SELECT b.user FROM orders b WHERE b.id = (SELECT {key} FROM orders a WHERE a.id = u.id)) \
         FROM users u WHERE {end}"
    )
}

#[test]
fn a_subquery_that_is_rehearsed_for_a_key_warns_and_fails_as_otherwise() {
    let mut shop = Shop::new(Options::default());
    let mut run = |text: &str| shop.measure(text).0;
    let warnings =
        |end| format!("{}; SELECT @@warning_count", nested("a.total + (a.status OR 0)", end));
    assert_eq!(run(&warnings("id < 50")), "49");
    let same_key = "SELECT (SELECT b.user FROM orders b WHERE b.id = (SELECT a.total + (a.status OR 0) FROM orders a \
                    WHERE a.id = u.org)) FROM users u WHERE id IN (1, 11); SELECT @@warning_count";
    assert_eq!(run(same_key), "1");
    let overflows = "9223372036854775805 + a.total - 9223372036854775805";
    assert_eq!(run(&nested(overflows, "id < 50 LIMIT 2")), "2\n3");
    assert!(run(&nested(overflows, "id < 50")).starts_with("error 1690"));
    let plan = run(&format!("EXPLAIN ANALYZE {}", nested("a.total", "id < 50")));
    assert!(plan.contains("loops=49") && !plan.contains("loops=98"), "{plan}");
}

#[test]
fn a_subquery_with_effects_is_not_rehearsed() {
    let mut shop = Shop::new(Options::default());
    let query = nested("a.total * GET_LOCK('a', 0)", "id < 50");
    let locks = |shop: &mut Shop, start| {
        shop.measure(&format!("{start} {query}; ROLLBACK; SELECT RELEASE_ALL_LOCKS()")).0
    };
    let one_by_one = locks(&mut shop, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; BEGIN;");
    assert!(one_by_one.parse::<u32>().unwrap() >= 49);
    assert_eq!(locks(&mut shop, ""), one_by_one);
}

#[test]
fn explain_shows_a_subquery_wherever_it_stands() {
    let mut shop = Shop::new(Options::default());
    let subquery = "(SELECT org FROM users WHERE id = o.user)";
    for statement in [
        "SELECT SUM($) FROM orders o",
        "SELECT GROUP_CONCAT(id ORDER BY $) FROM orders o",
        "SELECT SUM($) OVER () FROM orders o",
        "SELECT RANK() OVER (ORDER BY $) FROM orders o",
        "UPDATE orders o SET total = $",
        "INSERT INTO orders (id) VALUES ((SELECT MAX(org) FROM users))",
        "INSERT INTO orders (id) VALUES (1) ON DUPLICATE KEY UPDATE total = (SELECT MAX(org) FROM users)",
    ] {
        let plan = shop.measure(&format!("EXPLAIN {}", statement.replace('$', subquery))).0;
        assert!(plan.contains("Subquery") && plan.contains("of users"), "{statement}:\n{plan}");
    }
}

#[test]
fn exists_needs_no_lookups_for_the_rows_that_its_keys_have_found() {
    let mut shop = Shop::new(Options::default());
    let query = |rest: &str| {
        format!(
            "SELECT COUNT(name) FROM users u WHERE EXISTS (SELECT total FROM orders WHERE user = u.id AND id < 9 {rest})"
        )
    };
    assert_eq!(shop.measure(&query("")), ("8".to_owned(), 2, 8));
    for (rest, count) in [
        ("AND total > 2 * org - 5", "2"),
        ("HAVING total > 5", "3"),
        ("LIMIT 1, 1", "0"),
        ("LIMIT 0", "0"),
    ] {
        assert_eq!(shop.measure(&query(rest)).0, count, "{rest}");
    }
}
