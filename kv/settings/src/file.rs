//! The keys of a TOML file as flags: [`Setting`].

use std::error::Error;
use std::path::{Path, PathBuf};

use clap::error::ErrorKind;
use clap::{Arg, Command};
use toml::de::{DeTable, DeValue};

use crate::error::ConfigError;

/// Flags that make a program do something else than run, and so are no keys.
const ACTIONS: [&str; 6] =
    ["config", "help", "print-completions", "print-config", "print-man", "version"];

/// A key of a file with its value.
#[derive(Debug)]
#[non_exhaustive]
pub struct Setting {
    /// The key, after those of its sections: `log.file.filename`.
    pub key: String,
    /// The value as on a command line, or the reason why it has no such form.
    pub value: Result<String, String>,
    is_list: bool,
    file: PathBuf,
    line: usize,
}

impl Setting {
    /// Returns the flag of a command that the key names; `None` for a switch that is off.
    ///
    /// # Errors
    /// The command has no such flag, or refuses the value.
    pub fn to_flag(&self, command: &Command) -> Result<Option<String>, ConfigError> {
        let Some(arg) = keys(command).find(|arg| names_of(arg).any(|name| name == self.key)) else {
            let (file, key, near) =
                (self.file.clone(), self.key.clone(), closest(command, &self.key));
            return Err(ConfigError::UnknownKey { file, line: self.line, key, near });
        };
        let value = self.value.as_deref().map_err(|reason| self.wrong(reason))?;
        // The placeholder of a list is a plural: ADDRESSES, LABELS.
        let takes_list =
            arg.get_value_names().is_some_and(|it| it.iter().any(|it| it.ends_with('S')));
        if self.is_list && !takes_list {
            return Err(self.wrong("a string or a number is expected, not a list or a table"));
        }
        if !arg.get_action().takes_values() {
            let is_on =
                value.parse::<bool>().map_err(|_| self.wrong("true or false is expected"))?;
            return Ok(is_on.then(|| format!("--{}", self.key)));
        }
        self.to_flag_named(&self.key, command).map(Some)
    }

    /// Returns the value as that of another flag. If the command has that flag, the value is checked, so that an error
    /// names its line.
    ///
    /// # Errors
    /// The command refuses the value.
    pub fn to_flag_named(&self, name: &str, command: &Command) -> Result<String, ConfigError> {
        let flag =
            format!("--{name}={}", self.value.as_deref().map_err(|reason| self.wrong(reason))?);
        match command.clone().try_get_matches_from([command.get_name(), &flag]) {
            Err(error)
                if matches!(error.kind(), ErrorKind::ValueValidation | ErrorKind::InvalidValue) =>
            {
                Err(self
                    .wrong(&error.source().map_or_else(|| error.to_string(), ToString::to_string)))
            }
            _ => Ok(flag),
        }
    }

    /// Returns an error about its value.
    #[must_use]
    pub fn wrong(&self, reason: &str) -> ConfigError {
        let (file, key) = (self.file.clone(), self.key.clone());
        ConfigError::Value { file, line: self.line, key, reason: reason.to_owned() }
    }
}

/// Reads the settings of a file in order, so that the last of two names of a key counts. `is_section` tells whether the
/// table under a dotted key holds further keys; otherwise it is a value, such as `a=1,b=2`.
///
/// # Errors
/// The file cannot be read, or is not TOML in UTF-8.
pub fn read(file: &Path, is_section: impl Fn(&str) -> bool) -> Result<Vec<Setting>, ConfigError> {
    let text = std::fs::read(file)
        .and_then(|bytes| Ok(proto::text::decode(&bytes)?.to_owned()))
        .map_err(|source| ConfigError::Unreadable { file: file.to_owned(), source })?;
    let root = DeTable::parse(&text).map_err(|error| ConfigError::Syntax {
        file: file.to_owned(),
        message: error.to_string().trim_end().to_owned(),
    })?;
    let (mut tables, mut settings) = (vec![(String::new(), root.get_ref())], Vec::new());
    while let Some((prefix, table)) = tables.pop() {
        for (name, value) in table {
            let line = 1 + text[..name.span().start].matches('\n').count();
            let key = format!("{prefix}{name}");
            match value.get_ref() {
                DeValue::Table(inner) if is_section(&key) => tables.push((key + ".", inner)),
                value => {
                    let is_list = matches!(value, DeValue::Array(_) | DeValue::Table(_));
                    settings.push(Setting {
                        key,
                        value: list_of(value),
                        is_list,
                        file: file.to_owned(),
                        line,
                    });
                }
            }
        }
    }
    settings.sort_by_key(|setting| setting.line);
    Ok(settings)
}

/// Returns the names of all keys.
pub fn names(command: &Command) -> impl Iterator<Item = &str> {
    keys(command).flat_map(names_of)
}

/// Returns the flags that are keys.
pub(crate) fn keys(command: &Command) -> impl Iterator<Item = &Arg> {
    command
        .get_arguments()
        .filter(|arg| arg.get_long().is_some_and(|name| !ACTIONS.contains(&name)))
}

fn names_of(arg: &Arg) -> impl Iterator<Item = &str> {
    arg.get_long().into_iter().chain(arg.get_visible_aliases().unwrap_or_default())
}

/// Returns the key that is most similar to an unknown one.
fn closest(command: &Command, key: &str) -> Option<String> {
    let key = key.to_lowercase().replace('_', "-");
    let scored = names(command).map(|name| (strsim::jaro_winkler(name, &key), name));
    let best = scored.max_by(|a, b| a.0.total_cmp(&b.0))?;
    (best.0 > 0.6).then(|| best.1.to_owned())
}

/// Formats a value as on a command line.
fn text_of(value: &DeValue<'_>) -> Result<String, String> {
    match value {
        DeValue::String(text) => Ok(text.to_string()),
        DeValue::Integer(number) if number.radix() == 10 => Ok(number.as_str().replace('_', "")),
        DeValue::Boolean(yes) => Ok(yes.to_string()),
        other => Err(format!("a string or a number is expected, not {} here", other.type_str())),
    }
}

/// The same for a value that may be a list or a table.
fn list_of(value: &DeValue<'_>) -> Result<String, String> {
    let parts: Vec<String> = match value {
        DeValue::Array(items) => {
            items.iter().map(|item| text_of(item.get_ref())).collect::<Result<_, _>>()
        }
        DeValue::Table(pairs) => {
            pairs.iter().map(|(key, it)| Ok(format!("{key}={}", text_of(it.get_ref())?))).collect()
        }
        other => return text_of(other),
    }?;
    match parts.iter().find(|part| part.contains(',')) {
        Some(part) => Err(format!("an item of a list cannot contain a comma: {part:?}")),
        None => Ok(parts.join(",")),
    }
}
