//! Parsing of the configuration: the command line overrides the file, the file the defaults.

use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{ArgMatches, Command, CommandFactory, FromArgMatches};
use settings::{ConfigError, Setting};

use super::tikv::{self, Flags};
use super::{Address, CommandLine, Config, Request, SchedulerConfig};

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
        return Ok(Request::Print(settings::print(&Config::command(), &matches)));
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

/// Returns the flag that a key of `[security]` implies: with an authority, TiKV and PD require certificates of clients.
/// A protection that is not supported is an error, since it must not be ignored.
fn security(setting: &Setting) -> Result<Option<String>, ConfigError> {
    let is_set = !matches!(setting.value.as_deref(), Ok("" | "false" | "plaintext"));
    match setting.key.strip_prefix("security.").filter(|_| is_set) {
        None | Some("cert-path" | "key-path") => Ok(None),
        Some("ca-path" | "cacert-path") => Ok(Some("--tls-auth-clients".to_owned())),
        Some(_) => Err(setting.wrong("this protection is not supported")),
    }
}

/// Adds the keys of a store's file as flags that the present ones override.
fn add_store_file(file: &Path, given: &mut Flags) -> Result<(), ConfigError> {
    let (command, mut flags) = (Config::command(), Vec::new());
    let is_section = |key: &str| match key.contains('.') {
        true => tikv::store_flag(key).is_none(),
        false => tikv::is_section(key),
    };
    for setting in settings::read(file, is_section)? {
        flags.extend(security(&setting)?);
        match tikv::store_flag(&setting.key) {
            Some(name) => flags.push(setting.to_flag_named(name, &command)?),
            None if setting.key.contains('.') => given.ignored.push(ignored(&setting, &command)?),
            None => flags.extend(setting.to_flag(&command)?),
        }
        if setting.key == "coprocessor.region-max-keys" {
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
        let (command, mut flags) = (SchedulerConfig::command(), Vec::new());
        for setting in settings::read(&file, |key| !has_key(&command, key))? {
            flags.extend(security(&setting)?);
            match tikv::scheduler_flag(&setting.key) {
                _ if has_key(&command, &setting.key) => flags.extend(setting.to_flag(&command)?),
                Some(name) => flags.push(setting.to_flag_named(name, &command)?),
                None if tikv::is_of_scheduler(&setting.key) => {
                    given.ignored.push(ignored(&setting, &command)?)
                }
                None => flags.extend(setting.to_flag(&command)?),
            }
        }
        given.prepend(flags);
    }
    tikv::scheduler_flags(given).map_err(ConfigError::Together)
}

/// Returns the key of a setting of TiKV or PD that means nothing here. One of ours that has slipped into a section is an
/// error: it may be the password.
fn ignored(setting: &Setting, command: &Command) -> Result<String, ConfigError> {
    match tikv::last_part(&setting.key).is_some_and(|it| has_key(command, &it.replace('_', "-"))) {
        true => Err(setting.wrong("it belongs before the first section of the file")),
        false => Ok(setting.key.clone()),
    }
}

fn has_key(command: &Command, key: &str) -> bool {
    settings::names(command).any(|name| name == key)
}
