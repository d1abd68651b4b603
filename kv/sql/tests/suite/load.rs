//! `LOAD DATA LOCAL`. The expected rows are those that MySQL 8.4 loads, except where a test says otherwise.

use sql::{Rows, Script, Value};

use crate::cluster::{Stores, execute, run};

/// Loads a file, and returns the numbers of its warnings and the rows, or the error.
fn load(clauses: &str, file: &[u8]) -> String {
    let mut session = Stores::new(3).connect();
    execute(&mut session, "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9) DEFAULT 'none', n INT); INSERT INTO t VALUES (0, 'old', 0)").unwrap();
    let parsed = Script::new(format!("LOAD DATA LOCAL INFILE 'f' {clauses}").as_bytes())
        .unwrap()
        .only_statement()
        .unwrap();
    assert_eq!(parsed.local_file(), Some("f"));
    if let Err(error) =
        session.execute(&parsed, &[Value::from(file.to_vec())], &mut Rows::default())
    {
        return error.message;
    }
    let warnings: Vec<String> = execute(&mut session, "SHOW WARNINGS")
        .unwrap()
        .0
        .rows
        .iter()
        .map(|it| it[1].to_string())
        .collect();
    format!(
        "{warnings:?} {}",
        run(&mut session, "SELECT id, QUOTE(s), n FROM t").replace(" | ", " ").replace('\n', ";")
    )
}

#[test]
fn tabs_separate_fields_and_a_backslash_escapes() {
    assert_eq!(
        load("INTO TABLE t", b"1\ta\\\tb\t5\n2\t\\N\t\\N\n3\tNULL\t7"),
        "[] 0 'old' 0;1 'a\tb' 5;2 NULL NULL;3 'NULL' 7"
    );
}

#[test]
fn csv_may_have_quotes_a_title_and_line_ends_of_windows() {
    let clauses = r#"INTO TABLE t FIELDS TERMINATED BY ',' OPTIONALLY ENCLOSED BY '"' LINES TERMINATED BY '\r\n' IGNORE 1 LINES"#;
    assert_eq!(
        load(clauses, b"id,s,n\r\n1,\"a,\"\"b\"\"\",NULL\r\n2,\"NULL\",2\r\n3,a\"b,\"3\"\r\n"),
        r#"[] 0 'old' 0;1 'a,"b"' NULL;2 'NULL' 2;3 'a"b' 3"#
    );
}

#[test]
fn bad_lines_and_duplicates_are_warnings() {
    assert_eq!(
        load("INTO TABLE t", b"1\n2\ta\t2\textra\n3\ta\tmany\n0\tnew\t1\n"),
        r#"["1261", "1262", "1366", "1062"] 0 'old' 0;1 'none' NULL;2 'a' 2;3 'a' 0"#
    );
    assert_eq!(load("REPLACE INTO TABLE t", b"0\tnew\t1\n"), "[] 0 'new' 1");
}

#[test]
fn fields_may_go_to_variables() {
    assert_eq!(
        load(
            "INTO TABLE t LINES STARTING BY '>' (@skipped, id, @n) SET n = @n * 2 + id",
            b"remark\n>x\t1\t4\n"
        ),
        "[] 0 'old' 0;1 'none' 9"
    );
}

/// MySQL takes the mark for data.
#[test]
fn a_byte_order_mark_is_skipped_or_names_the_encoding() {
    assert_eq!(load("INTO TABLE t", "\u{feff}1\tä\t1\n".as_bytes()), "[] 0 'old' 0;1 'ä' 1");
    assert!(load("INTO TABLE t", b"\xff\xfe1\0").contains("UTF-16"));
}
