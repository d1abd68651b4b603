//! The scripts in `testdata/mysql`: statements, each followed by the answer of MySQL 8.4. Only `record.py` in that
//! folder writes the answers.
//!
//! ```text
//!  # a comment
//!  > SQL          followed by its rows, and by "(warning)" if it has any; or by "error NUMBER"
//! ```

use expr::datum::number::printed_float;
use sql::{Session, Type, Value};

use crate::cluster::{Stores, execute, on_thread};
use crate::scripts::path;

/// Errors that have the number of a related one: the number that is reported, and MySQL's numbers.
const SUBSTITUTES: &[(u16, &[u16])] = &[
    (1091, &[1176]),
    (1055, &[1140, 3065]),
    (1210, &[3143]),
    (1235, &[1115, 1273]),
    (1265, &[1260]),
    (1267, &[1270, 1271]),
    (1292, &[1411, 1441, 1525, 3020]),
    (1366, &[3156]),
    (3140, &[3141, 3146, 3157, 3158]),
];

/// Returns a cell as the text protocol has it, on one line.
fn text(value: &Value, ty: &Type) -> String {
    match (value, ty) {
        (Value::Double(float), Type::Float) => Value::Double(printed_float(*float)).to_string(),
        _ => value.to_string().replace('\n', "\\n"),
    }
}

fn answer(session: &mut Session, statement: &str) -> Vec<String> {
    let result = execute(session, statement);
    let conditions = execute(session, "SHOW WARNINGS").unwrap().0.rows;
    let rows = match result {
        Ok((rows, _)) => rows,
        Err(error) => {
            // A script of several statements is parsed outside of the session.
            let exact = conditions.last().filter(|it| it[2].to_string() == error.message);
            let number =
                exact.map_or_else(|| error.kind.code().0.to_string(), |it| it[1].to_string());
            return vec![format!("error {number}")];
        }
    };
    let line = |row: &Vec<Value>| {
        let cells = row.iter().zip(&rows.columns).map(|(it, column)| text(it, &column.ty));
        let cells = cells.collect::<Vec<_>>().join(" | ");
        if cells.trim_end().is_empty() { "(empty)" } else { cells.trim_end() }.to_owned()
    };
    let warns = conditions.iter().any(|it| it[0].to_string() == "Warning");
    rows.rows.iter().map(line).chain(warns.then(|| "(warning)".to_owned())).collect()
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

scripts!(json, alter, views, strict, dates, collations, mixed, limits, random, frames);
scripts!(foreign_keys, zones, lenient, generated, temporary, clauses, catalog);
scripts!(comparisons, functions, assignments, library, statements, introspection, latin1, dialects);
scripts!(prefixes, parameters, names, words, sessions, outer_aggregates, patterns);
scripts!(evaluation_order, unions);
