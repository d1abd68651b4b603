//! The scripts in `testdata/mysql`: statements, each followed by the answer of MySQL 8.4. Only `record.py` in that
//! folder writes the answers.
//!
//! ```text
//!  # a comment
//!  > SQL          followed by its rows, and by "(warning)" if it has any; or by "error NUMBER"
//! ```

use sql::Session;

use crate::cluster::{Stores, execute, on_thread};
use crate::scripts::path;

/// Errors that `Kind` lacks: the number that is reported instead, and MySQL's numbers.
const SUBSTITUTES: &[(u16, &[u16])] = &[
    (1054, &[1356, 3959]),
    (1091, &[1176, 3821, 3940]),
    (1111, &[1055, 1140, 3065]),
    (1210, &[1253, 1267, 1270, 1271, 3143]),
    (1235, &[1115, 1273, 3152]),
    (1265, &[1260]),
    (1292, &[1411, 1441, 1525, 3020]),
    (1366, &[3156]),
    (3140, &[3141, 3146, 3157, 3158]),
];

fn answer(session: &mut Session, statement: &str) -> Vec<String> {
    let rows = match execute(session, statement) {
        Ok((result, _)) => result.rows,
        Err(error) => return vec![format!("error {}", error.kind.code().0)],
    };
    let line = |row: &Vec<sql::Value>| {
        let cells = row.iter().map(ToString::to_string).collect::<Vec<_>>().join(" | ");
        if cells.trim_end().is_empty() { "(empty)" } else { cells.trim_end() }.to_owned()
    };
    let warns = !execute(session, "SHOW WARNINGS").unwrap().0.rows.is_empty();
    rows.iter().map(line).chain(warns.then(|| "(warning)".to_owned())).collect()
}

fn substituted(line: &str) -> String {
    let number = line.strip_prefix("error ").and_then(|it| it.parse().ok());
    let entry = SUBSTITUTES.iter().find(|it| number.is_some_and(|number| it.1.contains(&number)));
    entry.map_or_else(|| line.to_owned(), |it| format!("error {}", it.0))
}

fn check(name: &str) {
    let script = std::fs::read_to_string(path(&format!("mysql/{name}"))).unwrap();
    let lines: Vec<&str> =
        script.lines().filter(|it| !it.is_empty() && !it.starts_with('#')).collect();
    let (mut session, mut differences) = (Stores::new(3).connect(), Vec::new());
    for step in lines.chunk_by(|_, next| !next.starts_with("> ")) {
        let expected: Vec<String> = step[1..].iter().map(|it| substituted(it)).collect();
        let actual = answer(&mut session, &step[0][2..]);
        if actual != expected {
            let (expected, actual) = (expected.join("; "), actual.join("; "));
            differences.push(format!("{}\n  MySQL: {expected}\n  here:  {actual}", step[0]));
        }
    }
    assert!(differences.is_empty(), "{} differ:\n{}", differences.len(), differences.join("\n"));
}

macro_rules! scripts {
    ($($name:ident),+) => {$(
        #[test]
        fn $name() {
            on_thread(|| check(stringify!($name)));
        }
    )+};
}

scripts!(json, alter, views, strict, dates, collations, mixed, limits);
