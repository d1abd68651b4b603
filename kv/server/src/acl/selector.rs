//! A set of commands, with the keys on which they are allowed: [`Selector`].

use std::fmt;

use node::end_of_prefix;

use super::catalog::{CATEGORIES, Operation, is_absent};
use super::demand::{Demand, KeyAccess, Target};
use types::glob;
use types::layout::find_separator;

/// Reason why a rule is invalid, in the words of Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RuleError {
    #[error("Syntax error")]
    Syntax,
    #[error("Unknown command or category name in ACL")]
    UnknownName,
    #[error("Allowing first-arg of a subcommand is not supported")]
    ArgumentOfSubcommand,
    #[error(
        "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have \
         any effect. Try 'resetkeys' to start with an empty list of patterns"
    )]
    AfterAllKeys,
    #[error(
        "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not \
         have any effect. Try 'resetchannels' to start with an empty list of channels"
    )]
    AfterAllChannels,
    #[error("The password you are trying to remove from the user does not exist")]
    NoSuchPassword,
    #[error(
        "The password hash must be exactly 64 characters and contain only lowercase hexadecimal \
         characters"
    )]
    Hash,
    #[error("Unmatched parenthesis")]
    Parenthesis,
}

/// A set of commands, with the keys on which they are allowed. The default allows nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Selector {
    /// Whether commands that no rule names are allowed.
    all_commands: bool,
    /// Rules that allow (`true`) or forbid commands; the last match wins.
    commands: Vec<(bool, Subject)>,
    keys: Vec<(String, KeyAccess)>,
    /// Patterns of channels.
    channels: Vec<String>,
}

/// The commands that a rule names.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Subject {
    Category(&'static str),
    /// A command, optionally with a subcommand or a first argument.
    Command(String, Option<String>),
}

impl Selector {
    /// Creates a selector that allows everything.
    pub(super) fn all() -> Selector {
        Selector {
            all_commands: true,
            commands: Vec::new(),
            keys: vec![("*".to_owned(), KeyAccess::BOTH)],
            channels: vec!["*".to_owned()],
        }
    }

    /// Whether it allows every command on every key and channel.
    pub(super) fn allows_all(&self) -> bool {
        self.all_commands
            && self.commands.is_empty()
            && self.has_all_keys()
            && self.channels == ["*"]
    }

    /// Whether it allows the command of a demand, whatever the keys.
    pub(super) fn allows_command(&self, demand: &Demand<'_>) -> bool {
        let rule = self.commands.iter().rfind(|(_, subject)| subject.matches(demand));
        rule.map_or(self.all_commands, |(allows, _)| *allows)
    }

    /// Whether one pattern grants an access to all keys of a target.
    pub(super) fn allows_keys(&self, target: Target<'_>, access: KeyAccess) -> bool {
        let sufficient = self.keys.iter().filter(|(_, granted)| granted.union(access) == *granted);
        let (mut keys, mut channels) =
            (sufficient.map(|(pattern, _)| pattern), self.channels.iter());
        match target {
            // An element of a collection, as the native protocol names it.
            Target::Key(key) if let Some(at) = find_separator(key) => {
                keys.any(|it| glob::matches(it.as_bytes(), &key[..at]))
            }
            Target::Key(key) => keys.any(|it| glob::matches(it.as_bytes(), key)),
            Target::Range(start, end) => keys.any(|it| covers(it, start, end)),
            Target::Channel(name) => channels.any(|it| glob::matches(it.as_bytes(), name)),
            Target::Channels(pattern) => channels.any(|it| it == "*" || it.as_bytes() == pattern),
        }
    }

    /// Applies a rule on commands, keys or channels.
    pub(super) fn apply(&mut self, rule: &str, catalog: &[Operation]) -> Result<(), RuleError> {
        // Such a rule would be read back from a file as several.
        if !is_word(rule) {
            return Err(RuleError::Syntax);
        }
        let lower = rule.to_ascii_lowercase();
        match (lower.as_str(), rule.split_at_checked(1)) {
            ("allkeys" | "~*", _) => self.keys = Selector::all().keys,
            ("resetkeys", _) => self.keys.clear(),
            ("allchannels" | "&*", _) => self.channels = Selector::all().channels,
            ("resetchannels", _) => self.channels.clear(),
            ("allcommands" | "+@all", _) => (self.all_commands, self.commands) = (true, Vec::new()),
            ("nocommands" | "-@all", _) => (self.all_commands, self.commands) = (false, Vec::new()),
            (_, Some(("~", pattern))) => self.add_keys("RW", pattern)?,
            (_, Some(("%", rest))) => {
                let (letters, pattern) = rest.split_once('~').ok_or(RuleError::Syntax)?;
                self.add_keys(letters, pattern)?;
            }
            (_, Some(("&", _))) if self.channels == ["*"] => {
                return Err(RuleError::AfterAllChannels);
            }
            (_, Some(("&", pattern))) if self.channels.iter().any(|it| it == pattern) => {}
            (_, Some(("&", pattern))) => self.channels.push(pattern.to_owned()),
            (_, Some((sign @ ("+" | "-"), _))) => {
                let allows = sign == "+";
                self.add_command(allows, Subject::parse(&lower[1..], allows, catalog)?);
            }
            _ => return Err(RuleError::Syntax),
        }
        Ok(())
    }

    /// Returns its rules on commands, such as `-@all +get`.
    pub(crate) fn command_rules(&self) -> String {
        let rule =
            |allows, subject: &Subject| format!("{}{subject}", if allows { '+' } else { '-' });
        let mut rules = vec![rule(self.all_commands, &Subject::Category("all"))];
        rules.extend(self.commands.iter().map(|(allows, subject)| rule(*allows, subject)));
        rules.join(" ")
    }

    /// Returns its rules on keys, such as `~a:* %R~b:*`.
    pub(crate) fn key_rules(&self) -> String {
        let rule = |(pattern, access): &(String, KeyAccess)| match *access {
            KeyAccess::READ => format!("%R~{pattern}"),
            KeyAccess::WRITE => format!("%W~{pattern}"),
            _ => format!("~{pattern}"),
        };
        self.keys.iter().map(rule).collect::<Vec<_>>().join(" ")
    }

    /// Returns its rules on channels, such as `&news`.
    pub(crate) fn channel_rules(&self) -> String {
        self.channels.iter().map(|pattern| format!("&{pattern}")).collect::<Vec<_>>().join(" ")
    }

    fn has_all_keys(&self) -> bool {
        self.keys.iter().any(|(pattern, access)| pattern == "*" && *access == KeyAccess::BOTH)
    }

    fn add_keys(&mut self, letters: &str, pattern: &str) -> Result<(), RuleError> {
        if self.has_all_keys() {
            return Err(RuleError::AfterAllKeys);
        }
        let access = match letters.to_ascii_uppercase().as_str() {
            "R" => KeyAccess::READ,
            "W" => KeyAccess::WRITE,
            "RW" | "WR" => KeyAccess::BOTH,
            _ => return Err(RuleError::Syntax),
        };
        match self.keys.iter_mut().find(|(known, _)| known == pattern) {
            Some((_, granted)) => *granted = granted.union(access),
            None => self.keys.push((pattern.to_owned(), access)),
        }
        // `%R~*` and `%W~*` are written as `~*`, after which no pattern may follow.
        if self.has_all_keys() {
            self.keys = Selector::all().keys;
        }
        Ok(())
    }

    /// Appends a rule, and drops those that have no effect any more.
    fn add_command(&mut self, allows: bool, subject: Subject) {
        self.commands.retain(|(_, earlier)| !subject.includes(earlier));
        self.commands.push((allows, subject));
        let redundant = self.commands.iter().take_while(|(it, _)| *it == self.all_commands).count();
        self.commands.drain(..redundant);
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reset = if self.channels == ["*"] { "" } else { "resetchannels" };
        let mut rules =
            vec![self.key_rules(), reset.to_owned(), self.channel_rules(), self.command_rules()];
        rules.retain(|rules| !rules.is_empty());
        f.write_str(&rules.join(" "))
    }
}

impl Subject {
    /// Parses the lower-case name after the sign of a rule.
    fn parse(name: &str, allows: bool, catalog: &[Operation]) -> Result<Subject, RuleError> {
        if let Some(name) = name.strip_prefix('@') {
            let category = CATEGORIES.into_iter().find(|category| *category == name);
            return category.map(Subject::Category).ok_or(RuleError::UnknownName);
        }
        let exists =
            |name: &str| is_absent(name) || catalog.iter().any(|it| it.to_string() == name);
        let has_subcommands =
            |name: &str| catalog.iter().any(|it| it.command == name && it.subcommand.is_some());
        match name.rsplit_once('|') {
            None if exists(name) => Ok(Subject::Command(name.to_owned(), None)),
            Some((command, argument)) if exists(command) => {
                // A first argument can only be allowed.
                let is_argument = allows && !has_subcommands(command);
                if command.contains('|') {
                    Err(RuleError::ArgumentOfSubcommand)
                } else if argument.is_empty() {
                    Err(RuleError::Syntax)
                } else if is_argument || exists(name) || is_absent(command) {
                    Ok(Subject::Command(command.to_owned(), Some(argument.to_owned())))
                } else {
                    Err(RuleError::UnknownName)
                }
            }
            _ => Err(RuleError::UnknownName),
        }
    }

    fn matches(&self, demand: &Demand<'_>) -> bool {
        let is_given = |argument: &String| {
            demand.argument.is_some_and(|given| given.eq_ignore_ascii_case(argument.as_bytes()))
        };
        match self {
            Subject::Category(category) => demand.operation.categories.contains(category),
            Subject::Command(command, argument) => {
                command == demand.operation.command && argument.as_ref().is_none_or(is_given)
            }
        }
    }

    fn includes(&self, other: &Subject) -> bool {
        match (self, other) {
            (Subject::Command(command, None), Subject::Command(other, _)) => command == other,
            _ => self == other,
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Category(category) => write!(f, "@{category}"),
            Subject::Command(command, None) => f.write_str(command),
            Subject::Command(command, Some(argument)) => write!(f, "{command}|{argument}"),
        }
    }
}

/// Whether a text is one word of a file: not empty, without spaces and NUL.
pub(super) fn is_word(text: &str) -> bool {
    !text.is_empty() && !text.contains(|c: char| c.is_ascii_whitespace() || c == '\0')
}

/// Whether every key of a range matches a pattern. Only patterns of the form `prefix*` are recognized.
fn covers(pattern: &str, start: &[u8], end: Option<&[u8]>) -> bool {
    let prefix = pattern.strip_suffix('*').filter(|it| !it.contains(['*', '?', '[', '\\']));
    prefix.map(str::as_bytes).is_some_and(|prefix| {
        start >= prefix
            && end_of_prefix(prefix).is_none_or(|limit| end.is_some_and(|end| *end <= *limit))
    })
}
