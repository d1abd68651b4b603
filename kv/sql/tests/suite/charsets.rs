//! The character set of a connection, and the collations that are refused.

use sql::{Kind, Value};

use crate::cluster::{Stores, execute, run};

#[test]
fn the_collation_of_the_handshake_applies() {
    let mut session = Stores::new(4).connect();
    session.set_client_collation(46).unwrap();
    assert_eq!(run(&mut session, "SELECT 'a' = 'A', @@collation_connection"), "0 | utf8mb4_bin");
    session.set_client_collation(8).unwrap();
    assert_eq!(run(&mut session, "SELECT 'a' = 'A ', @@character_set_client"), "1 | latin1");
    session.set_client_collation(0).unwrap();
    assert_eq!(run(&mut session, "SELECT @@collation_connection"), "utf8mb4_0900_ai_ci");
    // The id of gbk_chinese_ci.
    assert_eq!(session.set_client_collation(28).unwrap_err().kind, Kind::Unsupported);
}

#[test]
fn results_are_converted_and_statements_are_never_misread() {
    let mut session = Stores::new(4).connect();
    execute(&mut session, "CREATE TABLE t (s TEXT); INSERT INTO t VALUES ('é€я😀')").unwrap();
    let (latin1, _) = execute(&mut session, "SET NAMES latin1; SELECT s FROM t").unwrap();
    assert_eq!(latin1.rows, [[Value::from(b"\xe9\x80??".to_vec())]]);
    assert!(run(&mut session, "INSERT INTO t VALUES ('é')").starts_with("error 1235"));
    assert_eq!(run(&mut session, "SET NAMES utf8; SELECT s FROM t"), "é€я?");
    assert!(run(&mut session, "INSERT INTO t VALUES ('😀')").starts_with("error 1366"));
    assert_eq!(run(&mut session, "SET character_set_results = NULL; SELECT s FROM t"), "é€я😀");
}

#[test]
fn other_character_sets_and_collations_are_refused() {
    let mut session = Stores::new(4).connect();
    for (statement, number) in [
        ("CREATE TABLE t (s TEXT) CHARSET latin2", 1235),
        ("CREATE TABLE t (s TEXT COLLATE latin1_german2_ci)", 1235),
        ("LOAD DATA LOCAL INFILE 'f' INTO TABLE t CHARACTER SET latin1", 1235),
        ("CREATE TABLE t (s TEXT CHARACTER SET gbk)", 1235),
        ("CREATE TABLE t (s TEXT COLLATE utf8mb4_turkish_ci)", 1235),
        ("CREATE DATABASE d COLLATE utf8mb4_sv_0900_ai_ci", 1235),
        ("SELECT CONVERT('a' USING utf16)", 1235),
        ("SET NAMES gbk", 1231),
        ("SET NAMES binary", 1231),
        ("SET NAMES utf8mb4 COLLATE utf8mb4_turkish_ci", 1231),
    ] {
        let error = execute(&mut session, statement).unwrap_err();
        assert_eq!(error.kind.code().0, number, "{statement}");
    }
}
