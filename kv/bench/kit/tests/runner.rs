//! The runner, on harnesses of a few lines.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

use std::path::Path;
use std::process::{Command, Output};

use tempfile::TempDir;
use tinykv_benchkit::{report, suite};

const MAKEFILE: &str = r"
record = printf '%s\t%s\t%s\tops-per-second\t%s\t0\n' >>$$BENCH_SAMPLES
bench-redis:
~$(record) requests '<set>' tinykv $(OURS)
~$(record) requests '<set>' redis 100
~echo runs=$(RUNS)
bench-net:
~echo only text
bench-txn:
~false
";

fn run(folder: &Path, flags: &[&str], variables: &[(&str, &str)]) -> Output {
    std::fs::write(folder.join("Makefile"), MAKEFILE.replace('~', "\t")).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tinykv-compare"));
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
    command.current_dir(folder).args(flags).envs(variables.iter().copied()).output().unwrap()
}

fn file(folder: &Path, name: &str) -> String {
    std::fs::read_to_string(folder.join("target/bench-report").join(name)).unwrap()
}

#[test]
fn one_report_has_the_newest_results_of_each_suite() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    assert!(run(folder, &["redis,net"], &[("OURS", "50")]).status.success());
    assert!(file(folder, "tables.txt").contains("0.50  requests: <set>"));
    assert!(run(folder, &["redis"], &[("OURS", "200")]).status.success());
    let (tables, page) = (file(folder, "tables.txt"), file(folder, "index.html"));
    assert!(tables.contains("100 /s [2.00]") && !tables.contains("0.50"), "{tables}");
    assert!(page.contains("only text") && page.contains("&lt;set&gt;"), "{page}");
    assert!(file(folder, "redis-requests.svg").contains("200 /s"));
}

#[test]
fn the_quick_form_yields_to_the_users_variables() {
    let folder = TempDir::new().unwrap();
    let printed = |flags: &[&str], runs| {
        String::from_utf8(run(folder.path(), flags, &[("OURS", "1"), ("RUNS", runs)]).stdout)
            .unwrap()
    };
    assert!(printed(&["redis"], "").starts_with("runs=\n"));
    assert!(printed(&["redis", "--quick"], "").starts_with("runs=1\n"));
    assert!(printed(&["redis", "--quick"], "7").starts_with("runs=7\n"));
}

#[test]
fn a_failed_harness_or_a_missing_figure_fails_the_run() {
    let folder = TempDir::new().unwrap();
    for (name, reason) in [("txn", "the suite txn failed"), ("redis", "not a number")] {
        let output = run(folder.path(), &[name], &[]);
        assert!(!output.status.success());
        assert!(String::from_utf8_lossy(&output.stderr).contains(reason), "{output:?}");
    }
    assert!(report::read(&folder.path().join("target/bench-report")).unwrap().is_empty());
}

#[test]
fn every_bench_target_is_a_suite() {
    let targets = include_str!("../../../../Makefile").lines();
    let targets = targets.filter_map(|line| Some(line.strip_prefix("bench-")?.split_once(':')?.0));
    let mut targets: Vec<_> = targets.filter(|name| *name != "full").collect();
    let mut suites: Vec<_> = suite::ALL.iter().map(|suite| suite.name).collect();
    targets.sort_unstable();
    suites.sort_unstable();
    assert_eq!(targets, suites);
}
