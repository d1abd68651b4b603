//! The program `primer`: opens one of the three stores, and runs commands on it.

use std::error::Error as _;
use std::io::{Write as _, stderr, stdin, stdout};
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use tinykv_primer::{Command, Error, Folder, KeyValue, LoggedMap, Map, Result, Store, run_lines};

const USAGE: &str = "\
usage: primer [STORE] [COMMAND]

STORE is a map in memory (stage 0a), or one of
  --log FOLDER       a map in memory, with a log (0b)
  --store FOLDER     a log with an index (0c and 0d)
  --recover FOLDER   the same, after cutting off a torn tail (0e)

COMMAND is get KEY, set KEY VALUE, rm KEY or compact.
Without one, each line of the standard input is a command.";

fn main() -> ExitCode {
    let arguments = std::env::args_os().skip(1).map(|argument| argument.into_string());
    let result = match arguments.collect::<std::result::Result<Vec<String>, _>>() {
        Ok(arguments) => run(&arguments.iter().map(String::as_str).collect::<Vec<_>>()),
        Err(_) => Err(Error::Usage("the arguments must be UTF-8".to_owned())),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    let cause = error.source().map(|source| format!(": {source}")).unwrap_or_default();
    // If this fails too, the exit status is all that can be reported.
    let _ = writeln!(stderr(), "error: {error}{cause}");
    ExitCode::FAILURE
}

fn run(arguments: &[&str]) -> Result<()> {
    let disk = |folder: &str| Folder::open(Path::new(folder)).map(Arc::new);
    let (mut store, words): (Box<dyn KeyValue>, _) = match arguments {
        ["--help" | "-h"] => return Ok(writeln!(stdout(), "{USAGE}")?),
        ["--log", folder, words @ ..] => (Box::new(LoggedMap::open(disk(folder)?)?), words),
        ["--store", folder, words @ ..] => (Box::new(Store::open(disk(folder)?)?), words),
        ["--recover", folder, words @ ..] => (Box::new(Store::recover(disk(folder)?)?), words),
        [flag, ..] if flag.starts_with('-') => return Err(Error::Usage(USAGE.to_owned())),
        words => (Box::new(Map::default()), words),
    };
    if words.is_empty() {
        return run_lines(&mut *store, &mut stdin().lock(), &mut stdout());
    }
    let reply = Command::parse(&words.join(" "))?.execute(&mut *store)?;
    Ok(writeln!(stdout(), "{reply}")?)
}
