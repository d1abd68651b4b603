//! Common table expressions with several references.

use sql::Options;

use crate::shapes::Shop;

const SUMS: &str = "SELECT user, SUM(total) n FROM orders GROUP BY user";

/// Definitions of `c`, queries on it, and whether their references share its rows.
const CASES: &[(&str, &str, bool)] = &[
    (SUMS, "SELECT user FROM c WHERE n = (SELECT MAX(n) FROM c)", true),
    (SUMS, "SELECT SUM(a.user) FROM c a JOIN c b ON a.n = b.n + 3", true),
    (SUMS, "SELECT MIN(n) FROM c UNION ALL SELECT MAX(n) FROM c", true),
    (
        "SELECT id, RANK() OVER (ORDER BY name) n FROM users",
        "SELECT SUM(a.id * b.id) FROM c a LEFT JOIN c b ON a.n = b.n + 1",
        true,
    ),
    (
        "SELECT id FROM users UNION SELECT total FROM orders",
        "SELECT COUNT(*) FROM c WHERE id + 9 > (SELECT MAX(id) FROM c)",
        true,
    ),
    // Conditions, keys and limits leave little to compute.
    (SUMS, "SELECT a.n - b.n FROM c a, c b WHERE a.user = 1 AND b.user = 2", false),
    (
        SUMS,
        "SELECT a.n, b.n FROM users u LEFT JOIN c a ON a.user = u.id LEFT JOIN c b ON b.user = org WHERE id < 3",
        false,
    ),
    (
        SUMS,
        "(SELECT n FROM c ORDER BY user LIMIT 1) UNION (SELECT n FROM c ORDER BY user DESC LIMIT 1)",
        false,
    ),
    // The stores can sum these rows.
    ("SELECT total + 1 n FROM orders", "SELECT SUM(n) FROM c UNION SELECT MAX(n) FROM c", false),
    (SUMS, "SELECT SUM(n) FROM c", false),
];

#[test]
fn references_share_the_rows_that_each_would_compute() {
    let mut shop = Shop::new(Options::default());
    for (definition, query, is_shared) in CASES {
        let with = format!("WITH c AS ({definition}) {query}");
        let plan = shop.measure(&format!("EXPLAIN {with}")).0;
        assert_eq!(plan.contains("Computed once"), *is_shared, "{with}\n{plan}");
        shop.measure(&format!("CREATE OR REPLACE VIEW c AS {definition}"));
        let ((result, _, pairs), (expected, _, each_pairs)) =
            (shop.measure(&with), shop.measure(query));
        assert!(
            result == expected && !result.starts_with("error"),
            "{with}: {result}, not {expected}"
        );
        assert!(
            pairs <= each_pairs && (pairs < each_pairs) == *is_shared,
            "{with}: {pairs}, {each_pairs}"
        );
    }
}

#[test]
fn a_limit_ends_each_reference_to_an_endless_recursion() {
    let query = "WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) \
                 (SELECT n FROM r LIMIT 2) UNION ALL (SELECT -n FROM r LIMIT 1)";
    assert_eq!(Shop::new(Options::default()).measure(query).0, "1\n2\n-1");
}

#[test]
fn shared_rows_are_computed_anew_in_each_run_of_a_plan() {
    let mut shop = Shop::new(Options::default());
    let query = |org| {
        format!(
            "WITH c AS (SELECT org, SUM(id) n FROM users WHERE org < {org} GROUP BY org) \
             SELECT org FROM c WHERE n = (SELECT MAX(n) FROM c WHERE n < 50400)"
        )
    };
    assert_eq!([3, 5, 3, 5].map(|org| shop.measure(&query(org)).0), ["2", "4", "2", "4"]);
    shop.measure("DELETE FROM users WHERE id = 994");
    assert_eq!(shop.measure(&query(5)).0, "3");
}
