//! Runs the suite of the present stage whenever a file is saved.

use std::collections::BTreeMap;
use std::io::BufRead as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result};

use super::course::Course;
use super::hint::{self, CODE_LEVEL};
use super::progress::{self, ProgressOptions};
use super::report::Report;
use super::solution::Stage;
use super::suite::Place;
use crate::files;
use crate::workspace::Metadata;

/// Interval between looks at the files.
const INTERVAL: Duration = Duration::from_millis(500);

const KEYS: &str = "[r]un again  [n]ext stage  [h]int  [l]ist all stages  [q]uit, each with enter";

/// Watches until the learner quits. Begins with `stage`, or with the first required one that does not pass.
pub(crate) fn run(metadata: &Metadata, stage: Option<&str>) -> Result<()> {
    let (place, course) = (Place::here(metadata), Course::read(&metadata.workspace_root)?);
    let mut seen = times(place.root)?;
    let (mut stage, mut report) = match stage {
        Some(name) => {
            let stage = course.stage(name)?;
            (stage, try_stage(place, &course, stage)?)
        }
        None => first_open(place, &course)?,
    };
    let keys = read_keys();
    // The subject of the last hint, and its level.
    let mut hinted = (String::new(), 0);
    println!("\n{KEYS}");
    loop {
        match keys.recv_timeout(INTERVAL) {
            Ok(key) => match &*key {
                "q" => return Ok(()),
                "l" => drop(progress::run_at(place, &course, &ProgressOptions::default())?),
                "h" => show_hint(&course, stage, &report, &mut hinted)?,
                "n" => match course.stages.iter().find(|it| it.name > stage.name) {
                    Some(next) => (stage, report) = (next, try_stage(place, &course, next)?),
                    None => println!("This is the last stage."),
                },
                _ => report = try_stage(place, &course, stage)?,
            },
            Err(RecvTimeoutError::Timeout) => {
                let now = times(place.root)?;
                if now == seen {
                    continue;
                }
                seen = now;
                report = try_stage(place, &course, stage)?;
            }
            // Standard input was closed.
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
        println!("\n{KEYS}");
    }
}

/// Runs the required stages in order, up to the first that does not pass or the last.
fn first_open<'a>(place: Place<'_>, course: &'a Course) -> Result<(&'a Stage, Report)> {
    let left_out = progress::left_out(place, course);
    let is_required = |it: &&Stage| !it.is_optional() && !left_out.contains(it);
    let mut stages = course.stages.iter().filter(is_required).peekable();
    loop {
        let stage = stages.next().context("the course has no stages")?;
        let report = try_stage(place, course, stage)?;
        if !report.is_passed() || stages.peek().is_none() {
            return Ok((stage, report));
        }
    }
}

fn try_stage(place: Place<'_>, course: &Course, stage: &Stage) -> Result<Report> {
    let report = Report::run(place, course, stage)?;
    progress::print(course, stage, &report);
    if !report.is_passed() {
        progress::advise(course, stage, &report);
    }
    Ok(report)
}

/// Prints the hint for the stub that was reached or the test that fails, one level further each time. It stops short of
/// the code, so that one key too many gives nothing away.
fn show_hint(
    course: &Course,
    stage: &Stage,
    report: &Report,
    hinted: &mut (String, usize),
) -> Result<()> {
    let hints = hint::read(&course.files)?;
    let stub = report.stub.iter().map(|stub| (&stub.stage, &stub.name));
    for (stage, about) in stub.chain(report.failing().map(|test| (&stage.name, &test.name))) {
        let topics = hint::find(course, &hints, stage, about);
        if let Some(topic) = topics.iter().find(|topic| topic.has_hint()) {
            let level = if hinted.0 == *about { hinted.1 + 1 } else { 1 };
            *hinted = (about.clone(), level.min(CODE_LEVEL - 1));
            topic.print(hinted.1);
            return Ok(());
        }
    }
    hint::list(&hints, stage)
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
