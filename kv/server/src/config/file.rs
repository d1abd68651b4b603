//! Parsing of the configuration: the command line overrides the file, the file the defaults.

use std::path::{Path, PathBuf};

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command, CommandFactory, FromArgMatches};
use toml::de::{DeTable, DeValue};

use super::tikv::{self, Flags};
use super::{Address, CommandLine, Config, Request, SchedulerConfig, print};

/// Error of a configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// Error of the command line, or its request for help. It prints itself.
    #[error("{0}")]
    Flags(Box<clap::Error>),
    /// The file cannot be read.
    #[error("{}: cannot read the configuration", file.display())]
    Unreadable {
        /// The file.
        file: PathBuf,
        /// Error of the system.
        source: std::io::Error,
    },
    /// The file is not valid TOML.
    #[error("{}: {message}", file.display())]
    Syntax {
        /// The file.
        file: PathBuf,
        /// Description, with the line.
        message: String,
    },
    /// A key that does not exist.
    #[error("{}:{line}: there is no key `{key}`{}", file.display(), nearest(near.as_deref()))]
    UnknownKey {
        /// The file.
        file: PathBuf,
        /// The line in the file, from 1.
        line: usize,
        /// The key.
        key: String,
        /// The most similar key, if any.
        near: Option<String>,
    },
    /// An invalid value.
    #[error("{}:{line}: `{key}`: {reason}", file.display())]
    Value {
        /// The file.
        file: PathBuf,
        /// The line in the file, from 1.
        line: usize,
        /// The key.
        key: String,
        /// Description.
        reason: String,
    },
    /// Values that contradict each other.
    #[error("{0}")]
    Together(String),
}

/// Returns the part of a message that names the most similar key.
fn nearest(near: Option<&str>) -> String {
    near.map(|near| format!("; did you mean `{near}`?")).unwrap_or_default()
}

/// Parses a command line and the file that it names.
pub(super) fn request(mut given: Flags) -> Result<Request, ConfigError> {
    let flags = |error| ConfigError::Flags(Box::new(error));
    let parse = |args: &[String]| CommandLine::command().try_get_matches_from(args);
    let mut matches = parse(&given.args).map_err(flags)?;
    let mut line = CommandLine::from_arg_matches(&matches).map_err(flags)?;
    if let Some(text) = line.manual.text(CommandLine::command()) {
        return Ok(Request::Print(text));
    }
    if let Some(file) = line.config_file.clone() {
        add_store_file(&file, &mut given)?;
        matches = parse(&given.args).map_err(flags)?;
        line = CommandLine::from_arg_matches(&matches).map_err(flags)?;
    }
    follow_addr(&mut line.config, &matches);
    line.config.check().map_err(ConfigError::Together)?;
    if line.print_config {
        return Ok(Request::Print(print::print(&matches)));
    }
    Ok(Request::Run(Box::new(Config { ignored: given.ignored, ..line.config })))
}

/// Shifts the default ports of a store with a scheduler, or of a leaderless one, by the distance of `addr` from its
/// own default. So a second store on the same machine needs only another `addr` and another folder.
fn follow_addr(config: &mut Config, matches: &ArgMatches) {
    if !config.is_scheduled() && !config.is_leaderless() {
        return;
    }
    let usual = Config::default();
    let port = |address: &Address| match address {
        Address::At(address) => address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()),
        Address::Off => None,
    };
    let (Some(own), Some(first)) = (port(&config.addr), port(&usual.addr)) else { return };
    let distance = u16::wrapping_sub(own, first);
    let follow = |id: &str, address: &mut Address| {
        let is_default = matches.value_source(id) == Some(ValueSource::DefaultValue);
        if let Some(usual) = port(address).filter(|_| is_default && own > 0) {
            *address = Address::At(format!("127.0.0.1:{}", usual.wrapping_add(distance)));
        }
    };
    follow("resp_addr", &mut config.resp_addr);
    follow("status_addr", &mut config.status_addr);
}

/// A key of a file with its value.
struct Setting {
    /// The line in the file, from 1.
    line: usize,
    /// The key, after those of its sections: `log.file.filename`.
    key: String,
    /// The value as on a command line, or the reason why it has no such form.
    value: Result<String, String>,
}

impl Setting {
    fn flag(&self, name: &str, file: &Path) -> Result<String, ConfigError> {
        let value = self.value.clone().map_err(|reason| self.wrong(file, reason))?;
        Ok(format!("--{name}={value}"))
    }

    /// Returns the flag that a key of `[security]` implies: with an authority, TiKV and PD require certificates of
    /// clients. A protection that is not supported is an error, since it must not be ignored.
    fn security(&self, file: &Path) -> Result<Option<String>, ConfigError> {
        let is_set = !matches!(self.value.as_deref(), Ok("" | "false" | "plaintext"));
        match self.key.strip_prefix("security.").filter(|_| is_set) {
            None | Some("cert-path" | "key-path") => Ok(None),
            Some("ca-path" | "cacert-path") => Ok(Some("--tls-auth-clients".to_owned())),
            Some(_) => Err(self.wrong(file, "this protection is not supported".to_owned())),
        }
    }

    fn wrong(&self, file: &Path, reason: String) -> ConfigError {
        ConfigError::Value { file: file.to_owned(), line: self.line, key: self.key.clone(), reason }
    }
}

/// Adds the keys of a store's file as flags that the present ones override.
fn add_store_file(file: &Path, given: &mut Flags) -> Result<(), ConfigError> {
    let command = Config::command();
    let mut flags = Vec::new();
    for setting in read(file, tikv::is_section)? {
        flags.extend(setting.security(file)?);
        let Setting { line, key, .. } = &setting;
        let Some(name) = names(&command).find(|name| name == key).or(tikv::store_flag(key)) else {
            if !key.contains('.') {
                let (file, near) = (file.to_owned(), closest(&command, key));
                return Err(ConfigError::UnknownKey { file, line: *line, key: key.clone(), near });
            }
            given.ignored.push(setting.key);
            continue;
        };
        let flag = setting.flag(name, file)?;
        check_flag(&flag).map_err(|reason| setting.wrong(file, reason))?;
        flags.push(flag);
        if key == "coprocessor.region-max-keys" {
            flags.splice(..0, tikv::REGION_DEFAULTS.map(str::to_owned));
        }
    }
    given.prepend(flags);
    Ok(())
}

/// Returns the flags of a scheduler, with those of the file that they name.
pub(super) fn scheduler_flags(args: Vec<String>) -> Result<Flags, ConfigError> {
    let mut given = Flags::new(args);
    if let Some(file) = given.take("--config").map(PathBuf::from) {
        let command = SchedulerConfig::command();
        let mut flags = Vec::new();
        for setting in read(&file, |_| true)? {
            flags.extend(setting.security(&file)?);
            let key = &setting.key;
            match names(&command).find(|name| name == key).or(tikv::scheduler_flag(key)) {
                Some(name) => flags.push(setting.flag(name, &file)?),
                None => given.ignored.push(setting.key),
            }
        }
        given.prepend(flags);
    }
    tikv::scheduler_flags(given).map_err(ConfigError::Together)
}

/// Reads the settings of a file in order, so that the last of two names of a key counts.
fn read(file: &Path, is_section: fn(&str) -> bool) -> Result<Vec<Setting>, ConfigError> {
    let text = std::fs::read_to_string(file)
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
            let opens =
                if prefix.is_empty() { is_section(&key) } else { tikv::store_flag(&key).is_none() };
            match value.get_ref() {
                DeValue::Table(inner) if opens => tables.push((key + ".", inner)),
                value if prefix.is_empty() => {
                    settings.push(Setting { line, key, value: text_of(value) })
                }
                value => settings.push(Setting { line, key, value: list_of(value) }),
            }
        }
    }
    settings.sort_by_key(|setting| setting.line);
    Ok(settings)
}

/// Returns the names of all keys.
pub(super) fn names(command: &Command) -> impl Iterator<Item = &str> {
    command
        .get_arguments()
        .filter(|arg| arg.get_id() != "help" && arg.get_id() != "version")
        .flat_map(|arg| {
            let aliases = arg.get_visible_aliases().unwrap_or_default();
            arg.get_long().into_iter().chain(aliases)
        })
}

/// Returns the key that is most similar to an unknown one.
fn closest(command: &Command, key: &str) -> Option<String> {
    let key = key.replace('_', "-");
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

/// Formats a value in a section, where TiKV has lists and maps.
fn list_of(value: &DeValue<'_>) -> Result<String, String> {
    let parts: Result<Vec<String>, String> = match value {
        DeValue::Array(items) => items.iter().map(|item| text_of(item.get_ref())).collect(),
        DeValue::Table(pairs) => {
            pairs.iter().map(|(key, it)| Ok(format!("{key}={}", text_of(it.get_ref())?))).collect()
        }
        other => return text_of(other),
    };
    parts.map(|parts| parts.join(","))
}

/// Checks one flag on its own, so that an error belongs to its line.
fn check_flag(flag: &str) -> Result<(), String> {
    use std::error::Error;
    match Config::command().try_get_matches_from(["tinykv-server", flag]) {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == ErrorKind::ValueValidation => {
            Err(error.source().map_or_else(|| error.to_string(), ToString::to_string))
        }
        Err(error) => Err(error.to_string()),
    }
}
