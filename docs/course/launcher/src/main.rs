//! The launcher, through which a learner's tree runs its commands.
//!
//! - `course ARGUMENTS` runs the course tool. `cargo course start` leaves a copy of itself in the new tree, which
//!   saves compiling it again. Without that copy, as in a fresh clone, cargo builds the tool.
//! - `suite COMMAND` runs a `cargo test` command, and cuts its failures to a screen.

use std::ffi::OsString;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

use tinykv_launcher::{TOOL_FOLDER, TOOL_ID, summary};

fn main() -> io::Result<ExitCode> {
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    match &arguments[..] {
        [task, arguments @ ..] if task == "course" => Err(course_tool().args(arguments).exec()),
        [task, program, arguments @ ..] if task == "suite" => {
            run_suite(Command::new(program).args(arguments))
        }
        _ => Err(io::Error::other("usage: tinykv-launcher course ARGUMENTS | suite COMMAND")),
    }
}

/// Returns the command that starts the course tool.
fn course_tool() -> Command {
    let prebuilt = std::env::var_os("CARGO_MANIFEST_DIR").and_then(|folder| {
        let root = Path::new(&folder).ancestors().nth(3)?;
        let id = std::fs::read_to_string(root.join(TOOL_ID)).ok()?;
        Some(root.join(TOOL_FOLDER).join(id.trim())).filter(|file| file.is_file())
    });
    prebuilt.map(Command::new).unwrap_or_else(|| {
        let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
        cargo.args(["run", "--quiet", "--package", "tinykv-course", "--"]);
        cargo
    })
}

/// Runs tests, and passes their output on as it comes, except for the section with the failures.
fn run_suite(command: &mut Command) -> io::Result<ExitCode> {
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let lines = BufReader::new(child.stdout.take().expect("it is piped")).split(b'\n');
    let mut out = io::stdout().lock();
    let mut failures: Option<String> = None;
    for line in lines {
        let line = String::from_utf8_lossy(&line?).into_owned();
        if let Some(section) = failures.take_if(|_| line.starts_with("test result: ")) {
            writeln!(out, "{}", summary(&section))?;
        }
        match &mut failures {
            Some(section) => section.extend([&line, "\n"]),
            None if line == "failures:" => failures = Some(String::new()),
            None => writeln!(out, "{line}")?,
        }
    }
    if let Some(section) = failures {
        writeln!(out, "{}", summary(&section))?;
    }
    Ok(if child.wait()?.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
