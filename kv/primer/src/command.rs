//! Stage 0a: the commands that a user types, and the loop that runs them on any store.

use std::io::{BufRead, Write};

use crate::{Error, KeyValue, Result};

/// The reply to a command that succeeded and has no value to show.
const OK: &str = "OK";

/// The reply to `get` and `rm` of an absent key.
const NOT_FOUND: &str = "Key not found";

/// One line of input.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Command {
    /// `get KEY`
    Get {
        /// The key to read.
        key: String,
    },
    /// `set KEY VALUE`
    Set {
        /// The key to write.
        key: String,
        /// Its new value.
        value: String,
    },
    /// `rm KEY`
    Remove {
        /// The key to remove.
        key: String,
    },
    /// `compact`
    Compact,
}

impl Command {
    /// Parses one line: `get KEY`, `set KEY VALUE`, `rm KEY` or `compact`.
    ///
    /// Any amount of white space separates the words, and may surround the line. A key is one word. A value is the
    /// rest of the line, and keeps the white space inside it. `str::trim` and `str::split_once` are enough.
    ///
    /// # Errors
    /// `Usage`, with a text of your choice, for an unknown command and for a missing or extra argument.
    pub fn parse(line: &str) -> Result<Command> {
        // stage 0a
        let (name, arguments) = first_word(line);
        let (key, rest) = first_word(arguments);
        let is_one_word = !key.is_empty() && rest.is_empty();
        let key = key.to_owned();
        match name {
            "get" if is_one_word => Ok(Command::Get { key }),
            "set" if !rest.is_empty() => Ok(Command::Set { key, value: rest.to_owned() }),
            "rm" if is_one_word => Ok(Command::Remove { key }),
            "compact" if arguments.is_empty() => Ok(Command::Compact),
            _ => Err(Error::Usage("usage: get KEY | set KEY VALUE | rm KEY | compact".to_owned())),
        }
    }

    /// Runs the command on a store, and returns the reply, without a line break.
    ///
    /// `get` replies with the value (see `String::from_utf8_lossy`). `get` and `rm` of an absent key reply
    /// `NOT_FOUND`. Everything else replies `OK`.
    ///
    /// `OK` promises that the change is durable, so call `KeyValue::sync` after `set` and `rm`, before you return.
    ///
    /// # Errors
    /// Any error of the store.
    pub fn execute(&self, store: &mut dyn KeyValue) -> Result<String> {
        // stage 0a
        match self {
            Command::Get { key } => {
                return Ok(match store.get(key.as_bytes())? {
                    Some(value) => String::from_utf8_lossy(&value).into_owned(),
                    None => NOT_FOUND.to_owned(),
                });
            }
            Command::Set { key, value } => store.set(key.as_bytes(), value.as_bytes())?,
            Command::Remove { key } => {
                if !store.remove(key.as_bytes())? {
                    return Ok(NOT_FOUND.to_owned());
                }
            }
            Command::Compact => store.compact()?,
        }
        store.sync()?;
        Ok(OK.to_owned())
    }
}

/// Runs each line of `input` as a command, and writes one line of reply to `output`, until the input ends.
///
/// Blank lines get no reply. A line that does not parse gets `error: ` and the error's text, and the loop goes on.
/// Use `BufRead::lines`, `Command::parse`, `Command::execute` and `writeln!`.
///
/// # Errors
/// Stops at the first error of the store, the input or the output, and returns it.
pub fn run_lines(
    store: &mut dyn KeyValue,
    input: &mut dyn BufRead,
    output: &mut dyn Write,
) -> Result<()> {
    // stage 0a
    for line in input.lines() {
        let line = line?;
        if line.trim().is_empty() {
            continue;
        }
        let reply = match Command::parse(&line) {
            Ok(command) => command.execute(store)?,
            Err(error) => format!("error: {error}"),
        };
        writeln!(output, "{reply}")?;
    }
    Ok(())
}

// since 0a
/// Splits a text into its first word and the rest, both trimmed.
fn first_word(text: &str) -> (&str, &str) {
    let text = text.trim();
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim_start())
}
