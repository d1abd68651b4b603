//! Runs the suite of the present stage whenever a file is saved.

use std::collections::BTreeMap;
use std::io::BufRead as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, SystemTime};

use anyhow::Result;

use super::progress::{self, Report};
use super::solution::{Solution, Stage};
use crate::files;
use crate::workspace::Metadata;

/// Interval between looks at the files.
const INTERVAL: Duration = Duration::from_millis(500);

const KEYS: &str = "[r]un again  [n]ext stage  [h]int  [l]ist all stages  [q]uit, each with enter";

/// Watches until the learner has enough. Begins with `stage`, or with the first that does not pass.
pub(crate) fn run(metadata: &Metadata, stage: Option<&str>) -> Result<()> {
    let solution = Solution::read(metadata)?;
    let mut at = match stage {
        Some(name) => {
            let stage = solution.stage(name)?;
            solution.stages.iter().position(|it| it == stage).unwrap_or(0)
        }
        None => 0,
    };
    let mut report = try_stage(metadata, &solution, &solution.stages[at])?;
    while stage.is_none()
        && (report.is_passed() || solution.stages[at].is_optional())
        && at + 1 < solution.stages.len()
    {
        at += 1;
        report = try_stage(metadata, &solution, &solution.stages[at])?;
    }
    let keys = read_keys();
    let mut seen = times(&metadata.workspace_root)?;
    println!("\n{KEYS}");
    loop {
        match keys.recv_timeout(INTERVAL) {
            Ok(key) => match &*key {
                "q" => return Ok(()),
                "l" => progress::run(metadata, "")?,
                "h" => hint(&solution.stages[at], &report),
                "n" if at + 1 == solution.stages.len() => println!("This is the last stage."),
                "n" => {
                    at += 1;
                    report = try_stage(metadata, &solution, &solution.stages[at])?;
                }
                _ => report = try_stage(metadata, &solution, &solution.stages[at])?,
            },
            Err(RecvTimeoutError::Timeout) => {
                let now = times(&metadata.workspace_root)?;
                if now == seen {
                    continue;
                }
                seen = now;
                report = try_stage(metadata, &solution, &solution.stages[at])?;
            }
            // Standard input was closed.
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
        println!("\n{KEYS}");
    }
}

fn try_stage(metadata: &Metadata, solution: &Solution, stage: &Stage) -> Result<Report> {
    let report = progress::of(metadata, stage)?;
    progress::print(stage, &report);
    if !report.is_passed() {
        progress::advise(solution, stage, &report);
    }
    Ok(report)
}

fn hint(stage: &Stage, report: &Report) {
    let test = report.failing().unwrap_or("SUBJECT");
    println!("cargo course hint {0}\ncargo course hint {0} {test}", stage.name);
}

/// Lines that are typed, from a thread that waits for them.
fn read_keys() -> mpsc::Receiver<String> {
    let (sender, keys) = mpsc::channel();
    std::thread::spawn(move || {
        let lines = std::io::stdin().lock().lines().map_while(Result::ok);
        for line in lines {
            if sender.send(line.trim().to_owned()).is_err() {
                return;
            }
        }
    });
    keys
}

/// When each file of the tree was written last.
fn times(root: &Path) -> Result<BTreeMap<PathBuf, SystemTime>> {
    let files = files::list(root)?.into_iter();
    // A file may go between the two calls.
    let times = files.filter_map(|file| {
        let time = std::fs::metadata(root.join(&file)).and_then(|it| it.modified()).ok()?;
        Some((file, time))
    });
    Ok(times.collect())
}
