//! Runs a suite's harness, and turns what it records and prints into a section of the report.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::report;
use crate::sample::{FILE_VARIABLE, Sample};
use crate::section::Section;
use crate::suite::Suite;

/// The environment variable that names the report's folder.
pub const FOLDER_VARIABLE: &str = "BENCH_REPORT";

/// Runs a suite in the current folder, and adds its results to the report in `folder`.
///
/// # Errors
/// If the harness fails or records something malformed. The report then keeps the suite's earlier results.
pub fn run(suite: &Suite, quick: bool, folder: &Path) -> Result<()> {
    // Several runners may share the folder.
    let name = format!("samples-{}.tsv", std::process::id());
    report::save(folder, &name, "")?;
    let folder = &std::path::absolute(folder)?;
    let samples = folder.join(name);
    // A variable that the user has set wins over the quick form's.
    let is_unset = |name: &str| std::env::var_os(name).is_none_or(|it| it.is_empty());
    let settings = suite.quick.iter().filter(|(name, _)| quick && is_unset(name));
    let mut make = Command::new("make");
    make.args(["--silent", "--no-print-directory", &format!("bench-{}", suite.name)])
        .args(settings.map(|(name, value)| format!("{name}={value}")))
        .env(FILE_VARIABLE, &samples)
        .env(FOLDER_VARIABLE, folder);
    let output = tee(&mut make).with_context(|| format!("the suite {} failed", suite.name));
    let recorded = std::fs::read_to_string(&samples)?;
    std::fs::remove_file(&samples)?;
    let output = output?;
    if suite.reports_itself() {
        return Ok(());
    }
    let mut section = Section::new(suite.name, suite.title);
    section.setting = command_line(suite, quick);
    section.output = output;
    for line in recorded.lines() {
        section
            .add(Sample::parse(line).with_context(|| format!("cannot use the sample {line:?}"))?);
    }
    report::add(&section, folder)
}

/// The command that repeats the run, with the variables that make was given.
fn command_line(suite: &Suite, quick: bool) -> String {
    let flags = std::env::var("MAKEFLAGS").unwrap_or_default().replace("\\ ", "\0");
    let given = flags.split_once("-- ").map_or("", |(_, variables)| variables).split(' ');
    let given = given.filter_map(|it| it.split_once('='));
    let given = given.filter(|(name, _)| !["WHAT", "QUICK"].contains(name));
    let given: Vec<String> = given
        .map(|(name, value)| match value.contains('\0') {
            true => format!(" {name}='{}'", value.replace('\0', " ")),
            false => format!(" {name}={value}"),
        })
        .collect();
    format!(
        "make bench WHAT={}{}{}",
        suite.name,
        if quick { " QUICK=1" } else { "" },
        given.concat()
    )
}

/// Runs a command, and returns its standard output, which is also passed on line by line.
fn tee(command: &mut Command) -> Result<String> {
    let mut child = command.stdout(Stdio::piped()).spawn().context("cannot start make")?;
    let mut output = String::new();
    for line in BufReader::new(child.stdout.take().expect("its output is piped")).split(b'\n') {
        let line = String::from_utf8_lossy(&line?).into_owned() + "\n";
        std::io::stdout().write_all(line.as_bytes())?;
        output.push_str(&line);
    }
    let status = child.wait()?;
    ensure!(status.success(), "make ended with {status}");
    Ok(output)
}
