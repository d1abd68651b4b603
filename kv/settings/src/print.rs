//! Printing of a configuration as a file.

use std::fmt::Write;

use clap::{ArgMatches, Command};

use crate::file::keys;

/// Formats the flags of a command as TOML, each key below its help. A key without a value is a comment.
#[must_use]
pub fn print(command: &Command, matches: &ArgMatches) -> String {
    let mut text = format!("# The configuration of {}.\n", command.get_name());
    for arg in keys(command) {
        let key = arg.get_long().unwrap_or_default();
        let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
        text.push('\n');
        for line in wrap(&help) {
            writeln!(text, "# {line}").expect("writing to memory does not fail");
        }
        let Some(values) = matches.get_raw(arg.get_id().as_str()) else {
            writeln!(text, "# {key} =").expect("writing to memory does not fail");
            continue;
        };
        let value = values.map(|value| value.to_string_lossy()).collect::<String>();
        let is_number = value.parse::<u32>().is_ok_and(|it| it.to_string() == value);
        let value = if is_number { value } else { toml::Value::from(value).to_string() };
        writeln!(text, "{key} = {value}").expect("writing to memory does not fail");
    }
    text
}

/// Wraps a text into lines of at most 90 characters.
fn wrap(text: &str) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let line = lines.last_mut().expect("there is always a line");
        if !line.is_empty() && line.len() + 1 + word.len() > 90 {
            lines.push(word.to_owned());
        } else {
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines
}
