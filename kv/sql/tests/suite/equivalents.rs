//! Statements that the planner treats differently, and that must have the same result.

use crate::cluster::{Stores, execute, run};

/// Checks that the first of each pair has the result of the second.
fn assert_equivalent(pairs: &[(&str, &str)]) {
    let mut session = Stores::new(5).connect();
    let setup = "CREATE TABLE f (id INT PRIMARY KEY, a INT, dt DATETIME, d DATE, y YEAR, b VARBINARY(9), KEY (b)); \
                 INSERT INTO f VALUES (1, 1, '2024-01-02', '2024-01-02', 2024, x'e9'), \
                 (2, 3, '2023-06-01', '2023-06-01', 2023, x'c3a9')";
    execute(&mut session, setup).unwrap();
    for (text, other) in pairs {
        let expected = run(&mut session, other);
        assert!(!expected.is_empty() && !expected.starts_with("error"), "{other}: {expected}");
        assert_eq!(run(&mut session, text), expected, "{text}");
    }
}

#[test]
fn constant_arithmetic_is_converted_for_a_date_also_in_a_reused_plan() {
    assert_equivalent(&[
        ("SELECT id FROM f WHERE dt >= 20240101 + 1", "SELECT 1"),
        ("SELECT id FROM f WHERE y = 20 + 4", "SELECT 1"),
        ("SELECT id FROM f WHERE y = 20 + 3", "SELECT 2"),
        ("SELECT id FROM f WHERE d BETWEEN 20240101 AND 20240101 + 7", "SELECT 1"),
    ]);
}

#[test]
fn averages_and_the_quotients_of_subqueries_keep_their_extra_digits_in_arithmetic() {
    assert_equivalent(&[
        ("SELECT (SELECT a / 3 FROM f WHERE id = 1) * 100", "SELECT 33.3333"),
        ("SELECT COALESCE((SELECT a / 3 FROM f WHERE id = 1), 0) * 100", "SELECT 33.3333"),
        ("SELECT COALESCE(AVG(f.id), 0) * 100 FROM f, f g WHERE f.id <= g.id", "SELECT 133.3333"),
        (
            "SELECT COALESCE(CAST(AVG(f.id) AS DECIMAL(65, 4)), 0) * 100 FROM f, f g WHERE f.id <= g.id",
            "SELECT 133.3300",
        ),
        (
            "SELECT 100 * (SELECT AVG(id) FROM (SELECT 1 id UNION ALL SELECT id FROM f) d)",
            "SELECT 133.3333",
        ),
        (
            "SELECT SUM((SELECT IF(a, id / 3, 0) FROM f WHERE id = 1 AND g.id LIMIT 1)) FROM f g",
            "SELECT 0.6667",
        ),
        (
            "SELECT (SELECT CAST(a / 3 AS DECIMAL(65, 4)) FROM f WHERE id = 1) * 100",
            "SELECT 33.3300",
        ),
    ]);
}

#[test]
fn numeric_functions_and_casts_see_the_extra_digits_of_a_quotient() {
    assert_equivalent(&[
        ("SELECT SQRT((SELECT a / 3 FROM f WHERE id = 1))", "SELECT SQRT(0.333333333)"),
        ("SELECT FORMAT(IFNULL(a / 3, 0), 6) FROM f WHERE id = 1", "SELECT '0.333333'"),
        ("SELECT CAST((SELECT a / 3) AS DECIMAL(9, 6)) FROM f WHERE id = 1", "SELECT 0.333333"),
        ("SELECT FLOOR(IF(a, 99999 * a / 100000, 0)) FROM f WHERE id = 1", "SELECT 0"),
        (
            "SELECT ABS(AVG(f.id)) * 100, ABS(AVG(f.id)) FROM f, f g WHERE f.id <= g.id",
            "SELECT 133.3333, 1.3333",
        ),
    ]);
}

#[test]
fn the_totals_of_a_rollup_make_a_constant_key_null() {
    let expected = "SELECT IF(id, 'x', '') l, a, COUNT(*) FROM f GROUP BY l, a WITH ROLLUP";
    assert_equivalent(&[
        ("SELECT 'x' l, a, COUNT(*) FROM f GROUP BY l, a WITH ROLLUP", expected),
        ("SELECT 'x', a, COUNT(*) FROM f GROUP BY 1, 2 WITH ROLLUP", expected),
        (
            "SELECT n FROM (SELECT 'x' l, COUNT(*) n FROM f GROUP BY l WITH ROLLUP) d WHERE l IS NULL",
            "SELECT 2",
        ),
    ]);
}

#[test]
fn keys_of_a_rollup_that_print_alike_stay_apart() {
    assert_equivalent(&[
        (
            "PREPARE s FROM 'SELECT a + ?, a + ? FROM f GROUP BY 1, 2 WITH ROLLUP'; \
             SET @a = 1, @b = 10; EXECUTE s USING @a, @b",
            "SELECT a + 1, a + 10 FROM f GROUP BY 1, 2 WITH ROLLUP",
        ),
        (
            "SELECT a IN (1, 2), a IN (3, 4) FROM f GROUP BY 1, 2 WITH ROLLUP",
            "SELECT a BETWEEN 1 AND 2, a BETWEEN 3 AND 4 FROM f GROUP BY 1, 2 WITH ROLLUP",
        ),
        (
            "SELECT (SELECT MAX(a) FROM f u WHERE u.id <= f.id), (SELECT MIN(a) FROM f u WHERE u.id <= f.id) \
             FROM f WHERE id = 2 GROUP BY 1, 2 WITH ROLLUP",
            "SELECT a, id - 1 FROM f WHERE id = 2 GROUP BY 1, 2 WITH ROLLUP",
        ),
    ]);
}

#[test]
fn a_key_of_a_rollup_is_recognized_if_it_is_rounded_or_repeated() {
    let key = "EXISTS (SELECT * FROM f u WHERE u.id = f.a)";
    let by = |it| format!("SELECT {key}, COUNT(*) FROM f GROUP BY {it} WITH ROLLUP");
    assert_equivalent(&[
        (&by(key), &by("1")),
        (
            "SELECT a / 2, COUNT(*) FROM f GROUP BY 1 WITH ROLLUP",
            "SELECT h, COUNT(*) FROM (SELECT a / 2 AS h FROM f LIMIT 9) d GROUP BY 1 WITH ROLLUP",
        ),
    ]);
}

#[test]
fn a_merged_table_keeps_a_column_that_is_a_literal() {
    assert_equivalent(&[(
        "SELECT id, x + 0 FROM (SELECT id, x FROM (SELECT id, b'1' AS x FROM f) p) q",
        "SELECT id, 1 FROM f",
    )]);
}

#[test]
fn a_key_of_bytes_finds_the_prefix_of_a_latin1_pattern() {
    assert_equivalent(&[(
        "SELECT id FROM f WHERE b LIKE _latin1 x'e925'",
        "SELECT id FROM f WHERE (b LIKE _latin1 x'e925') + 0",
    )]);
}
