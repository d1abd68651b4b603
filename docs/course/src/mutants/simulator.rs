//! The simulators: how many seeds each takes to find a bug.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};
use clap::ValueEnum;

use super::list::Bug;
use super::weave::VARIABLE;
use super::woven::Woven;

/// A program that searches seeds for a failure, and prints `seed N` and what it saw at the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Simulator {
    /// A cluster of stores: `make sim`
    #[default]
    Cluster,
    /// The raft core alone: `make sim-raft`
    Raft,
}

impl Simulator {
    /// The packages whose bugs are tried if none are named.
    pub(crate) fn packages(self) -> &'static [&'static str] {
        match self {
            Simulator::Cluster => &["tinykv-node", "tinykv-raftstore", "tinykv-raft"],
            Simulator::Raft => &["tinykv-raft"],
        }
    }

    /// Searches seeds for each bug, and prints the first that fails. A bug that is not found in so
    /// few is no failure: whether it is caught is for the suites to say.
    pub(crate) fn search<'a>(
        self,
        woven: &Woven,
        bugs: impl Iterator<Item = (&'a str, &'a Bug)>,
        seeds: u64,
    ) -> Result<()> {
        let program = self.build(woven)?;
        println!("| bug | what it does | seed | seen as |\n|---|---|---|---|");
        let (mut found, mut missed) = (0, 0);
        for (name, bug) in bugs {
            let seen = match first_failing(&program, name, seeds)? {
                Some((seed, seen)) => {
                    found += 1;
                    format!("{seed} | {seen}")
                }
                None => {
                    missed += 1;
                    format!("not in {seeds} |")
                }
            };
            println!("| `{name}` | {} | {seen} |", bug.story);
        }
        println!("{found} found, {missed} not found");
        Ok(())
    }

    /// Builds the simulator with the bugs in it.
    fn build(self, woven: &Woven) -> Result<PathBuf> {
        let mut command = woven.cargo("build");
        command.arg("--release");
        command.args(match self {
            Simulator::Cluster => ["--package", "tinykv-sim", "--features", "marks"],
            Simulator::Raft => ["--package", "tinykv-raft", "--example", "sim"],
        });
        let built = woven.build(&mut command)?;
        let program = built.iter().rev().find_map(|message| message["executable"].as_str());
        Ok(program.context("cargo names no simulator")?.into())
    }
}

/// The first seed that fails with a bug on, and what was seen.
fn first_failing(program: &Path, bug: &str, seeds: u64) -> Result<Option<(u64, String)>> {
    let mut command = Command::new(program);
    command.args(["--seeds", &seeds.to_string()]).env(VARIABLE, bug);
    let mut child =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let lines = BufReader::new(child.stdout.take().context("no output to read")?).lines();
    let found = lines.map_while(Result::ok).find_map(|line| failing(&line));
    // The simulator would go on to shrink the failure, which is not needed here.
    child.kill()?;
    let status = child.wait()?;
    anyhow::ensure!(
        found.is_some() || status.success(),
        "the simulator ended with {status}, and named no seed: {bug}"
    );
    Ok(found)
}

/// The seed that a line says has failed, and the kind of the failure.
fn failing(line: &str) -> Option<(u64, String)> {
    let (seed, seen) = line.strip_prefix("seed ")?.split_once(": ")?;
    let kind = seen.split(": ").next()?;
    Some((seed.split(' ').next()?.parse().ok()?, kind.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::failing;

    #[test]
    fn a_line_that_names_a_seed() {
        assert_eq!(failing("seed 7: two leaders"), Some((7, "two leaders".to_owned())));
        assert_eq!(failing("seed 7 fails: panic: x"), Some((7, "panic".to_owned())));
        assert_eq!(failing("seeds 7: x"), None);
        assert_eq!(failing("7 seeds without a violation: 3 steps"), None);
    }
}
