//! Runs files of SQLite's sqllogictest as the engine `mysql`, on a cluster in memory: `make sqllogictest`.

#![expect(clippy::print_stdout, reason = "it reports to a person")]

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use md5::{Digest, Md5};
use sql::{Session, Value};
use sql_testkit::cluster;

/// The number of failures of each kind that are shown for a file.
const SHOWN: usize = 3;

fn main() -> Result<()> {
    let (mut cases, mut passed) = (0, 0);
    for path in std::env::args().skip(1) {
        let text = std::fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
        let outcomes = cluster::on_thread(|| run_file(&text));
        println!("{path}: {outcomes:?}");
        cases += outcomes.values().sum::<usize>();
        passed += outcomes.get("passed").unwrap_or(&0);
    }
    println!("{passed} of {cases} cases passed");
    ensure!(cases > 0, "no cases: name some .test files");
    ensure!(passed == cases, "{} cases failed", cases - passed);
    Ok(())
}

/// Returns how often each outcome has occurred.
fn run_file(text: &str) -> BTreeMap<String, usize> {
    let (mut session, mut outcomes) = (cluster::Stores::new(u32::MAX).connect(), BTreeMap::new());
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    for mut record in lines.split(|line| line.is_empty()) {
        while let Some(head) = record.split_off_first() {
            let head: Vec<&str> = head.split_whitespace().collect();
            match head[..] {
                ["skipif", "mysql", ..] => break,
                ["onlyif", engine, ..] if engine != "mysql" => break,
                ["halt"] => return outcomes,
                ["statement" | "query", ..] => {}
                _ => continue,
            }
            let (outcome, detail) = run_case(&mut session, &head, record);
            let count = outcomes.entry(outcome).and_modify(|it| *it += 1).or_insert(1);
            if !detail.is_empty() && *count <= SHOWN {
                println!("{:.600}\n  got: {detail:.200}", record.join(" "));
            }
            break;
        }
    }
    outcomes
}

/// Returns the outcome of a case, and the details of a failure.
fn run_case(session: &mut Session, head: &[&str], body: &[&str]) -> (String, String) {
    let mut parts = body.splitn(2, |line| *line == "----");
    let (sql, expected) =
        (parts.next().unwrap_or_default().join("\n"), parts.next().unwrap_or_default());
    match (head, cluster::execute(session, &sql)) {
        (["statement", "error", ..], Err(_)) | (["statement", "ok", ..], Ok(_)) => {}
        (_, Err(error)) => return (format!("error {}", error.kind.code().0), error.message),
        (["query", types, options @ ..], Ok((result, _))) => {
            let render =
                |row: &Vec<Value>| row.iter().zip(types.chars().cycle()).map(render).collect();
            let mut rows: Vec<Vec<String>> = result.rows.iter().map(render).collect();
            if options.contains(&"rowsort") {
                rows.sort();
            }
            let mut values = rows.concat();
            if options.contains(&"valuesort") {
                values.sort();
            }
            let hash = format!(
                "{} values hashing to {}",
                values.len(),
                hex::encode(Md5::digest(values.join("\n") + "\n"))
            );
            if values != expected && [hash] != expected {
                return ("wrong result".to_owned(), format!("{values:?}"));
            }
        }
        _ => return ("no error".to_owned(), "success".to_owned()),
    }
    ("passed".to_owned(), String::new())
}

/// Prints a value as an integer, a real or text, as the original runner does.
fn render((value, ty): (&Value, char)) -> String {
    let text = value.to_string();
    match (value, ty) {
        (Value::Null, _) | (Value::Int(_), 'I') => text,
        (_, 'I') => (text.parse().unwrap_or(0.0) as i64).to_string(),
        (_, 'R') => format!("{:.3}", text.parse().unwrap_or(0.0)),
        _ if text.is_empty() => "(empty)".to_owned(),
        _ => text,
    }
}
