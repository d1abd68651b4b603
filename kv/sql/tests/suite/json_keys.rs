//! Keys on `JSON` columns. They hold the text of documents, whose order and equality are not those of JSON.

use crate::cluster::{Stores, execute, on_thread, run};

/// Equal documents with different texts, and texts that are out of JSON's order.
const ROWS: &str = r#"(1, '100', 1), (2, '25', 1), (3, '9', 2), (4, '9.0', 2), (5, '"9"', 1), (6, 'true', 2),
    (7, '[9]', 1), (8, '[9.0]', 1), (9, '{"a": 1}', 2), (10, 'null', 1), (11, '-1', 2), (12, '1e2', 2)"#;

const QUERIES: &[&str] = &[
    "SELECT id FROM $ WHERE j = 9 ORDER BY id",
    "SELECT id FROM $ WHERE j = '9' ORDER BY id",
    "SELECT id FROM $ WHERE j = CAST('[9]' AS JSON) ORDER BY id",
    "SELECT id FROM $ WHERE j IN (9, 100) OR j = TRUE ORDER BY id",
    "SELECT id FROM $ WHERE n = 2 AND j > 10 ORDER BY id",
    "SELECT id FROM $ WHERE j BETWEEN 5 AND 30 ORDER BY id",
    "SELECT id FROM $ WHERE j LIKE '9%' ORDER BY id",
    "SELECT id FROM $ WHERE j IS NULL",
    "SELECT id FROM $ WHERE j IN (SELECT j FROM $ WHERE id = 3) ORDER BY id",
    "SELECT id FROM $ WHERE id IN (1, 2, 3, 11) ORDER BY j LIMIT 3",
    "SELECT id FROM $ WHERE n = 1 AND id < 6 ORDER BY n DESC, j DESC LIMIT 2",
    "SELECT a.id, b.id FROM $ a JOIN $ b ON a.j = b.j AND a.id < b.id ORDER BY 1",
    "SELECT MIN(id), COUNT(*) FROM $ GROUP BY j ORDER BY 1",
    "SELECT COUNT(DISTINCT j), MIN(j), MAX(j) FROM $",
];

#[test]
fn a_key_on_json_changes_no_answer() {
    on_thread(|| {
        let mut session = Stores::new(3).connect();
        let create = |name: &str, key: &str| {
            format!(
                "CREATE TABLE {name} (id INT, j JSON, n INT{key}); INSERT INTO {name} VALUES {ROWS}"
            )
        };
        execute(&mut session, &create("plain", "")).unwrap();
        assert_eq!(run(&mut session, &QUERIES[0].replace('$', "plain")), "3\n4");
        for key in
            ["PRIMARY KEY (j)", "UNIQUE (j)", "KEY (j(9))", "KEY (n, j)", "PRIMARY KEY (n, j)"]
        {
            execute(&mut session, &create("keyed", &format!(", {key}"))).unwrap();
            for query in QUERIES {
                let [expected, actual] =
                    ["plain", "keyed"].map(|it| run(&mut session, &query.replace('$', it)));
                assert!(!expected.starts_with("error"), "{query}: {expected}");
                assert_eq!(actual, expected, "{key}: {query}");
            }
            assert_eq!(run(&mut session, "DELETE FROM keyed WHERE j = 100"), "2 affected", "{key}");
            assert_eq!(run(&mut session, "CHECK TABLE keyed"), "test.keyed | check | status | OK");
            execute(&mut session, "DROP TABLE keyed").unwrap();
        }
    });
}

#[test]
fn a_unique_key_on_json_compares_the_normalized_text() {
    on_thread(|| {
        let mut session = Stores::new(3).connect();
        for (statement, expected) in [
            ("CREATE TABLE t (id INT PRIMARY KEY, j TEXT NOT NULL, UNIQUE (j))", ""),
            (
                "INSERT INTO t VALUES (1, '[1,2]'), (2, '[1, 2]'), (3, '1'), (4, '1.0')",
                "4 affected",
            ),
            ("ALTER TABLE t MODIFY j JSON NOT NULL", "error 1062"),
            ("DELETE FROM t WHERE id = 2; ALTER TABLE t MODIFY j JSON NOT NULL", ""),
            ("INSERT INTO t VALUES (5, JSON_ARRAY(1, 2))", "error 1062"),
            ("INSERT INTO t VALUES (5, '[ 1,2 ]') ON DUPLICATE KEY UPDATE id = 6", "2 affected"),
            ("SELECT * FROM t ORDER BY id", "3 | 1\n4 | 1.0\n6 | [1, 2]"),
            ("CREATE UNIQUE INDEX part ON t (j(2))", "error 1235"),
            // 1 and 1.0 form one group, so the key does not determine the row.
            (
                "SET sql_mode = 'ONLY_FULL_GROUP_BY'; SELECT id FROM t GROUP BY j",
                "error 1111: 't.id' is neither grouped",
            ),
            ("CHECK TABLE t", "test.t | check | status | OK"),
        ] {
            let answer = run(&mut session, statement);
            let is_error = expected.starts_with("error") && answer.starts_with(expected);
            assert!(is_error || answer == expected, "{statement}: {answer}");
        }
    });
}
