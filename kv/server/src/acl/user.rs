//! The passwords, permissions and quota of one user: [`User`].

use std::{fmt, iter};

use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use super::catalog::Operation;
use super::demand::{Demand, Denial, Target};
use super::quota::Quota;
use super::selector::{RuleError, Selector};

/// SHA-256 of a password, as in Redis.
pub(super) type PasswordHash = [u8; 32];

/// The definition of a user. The default is disabled, and has no permissions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct User {
    is_enabled: bool,
    /// Whether any password is accepted.
    nopass: bool,
    passwords: Vec<PasswordHash>,
    /// A flag of Redis for `RESTORE`, which is only kept and shown.
    payload_flag: Option<&'static str>,
    /// The rules outside of parentheses.
    pub(crate) root: Selector,
    pub(crate) selectors: Vec<Selector>,
    pub(super) quota: Quota,
}

/// An invalid rule. Its `Display` output quotes the rule, which may be a password: it is not for logs.
#[derive(Debug)]
pub(crate) struct InvalidRule {
    /// Position among the words, from 0.
    pub(super) index: usize,
    rule: String,
    pub(super) error: RuleError,
}

/// Hashes a password.
pub(super) fn hash(password: &[u8]) -> PasswordHash {
    Sha256::digest(password).into()
}

impl User {
    /// Creates the default user of a server without configuration: no password, all permissions.
    pub(super) fn unrestricted() -> User {
        User { is_enabled: true, nopass: true, root: Selector::all(), ..User::default() }
    }

    /// Whether no request of this user can be refused.
    pub(super) fn is_unrestricted(&self) -> bool {
        self.root.allows_all() && !self.quota.limits_requests()
    }

    /// Whether it is enabled and needs no password.
    pub(super) fn is_open(&self) -> bool {
        self.is_enabled && self.nopass
    }

    /// Whether a client with this password may log in.
    pub(super) fn accepts(&self, password: &PasswordHash) -> bool {
        let is_known = self.passwords.iter().any(|known| known.ct_eq(password).into());
        self.is_enabled && (self.nopass || is_known)
    }

    /// Replaces all passwords; `None` means that any is accepted.
    pub(super) fn set_password(&mut self, password: Option<PasswordHash>) {
        self.nopass = password.is_none();
        self.passwords = password.into_iter().collect();
    }

    /// Checks that one selector allows both the command and all its keys. The denial is that of the selector
    /// that allows the most.
    pub(crate) fn check(&self, demand: &Demand<'_>) -> Result<(), Denial> {
        let selectors = iter::once(&self.root).chain(&self.selectors);
        let allowed_targets = selectors.filter(|it| it.allows_command(demand)).map(|selector| {
            demand
                .targets
                .iter()
                .take_while(|(keys, access)| selector.allows_keys(*keys, *access))
                .count()
        });
        let most = allowed_targets.max().ok_or(Denial::Command(demand.operation))?;
        match demand.targets.get(most) {
            None => Ok(()),
            Some((Target::Key(key), _)) => Err(Denial::Key(key.to_vec())),
            Some((Target::Range(start, _), _)) => Err(Denial::Range(start.to_vec())),
            Some((Target::Channel(name) | Target::Channels(name), _)) => {
                Err(Denial::Channel(name.to_vec()))
            }
        }
    }

    /// Applies rules in order. A selector in parentheses may span several words.
    pub(super) fn with(
        mut self,
        words: &[&[u8]],
        catalog: &[Operation],
    ) -> Result<User, InvalidRule> {
        let mut index = 0;
        while let Some(first) = words.get(index) {
            let invalid = |rule: &[u8], error| InvalidRule {
                index,
                rule: String::from_utf8_lossy(rule).into_owned(),
                error,
            };
            let more = match first.starts_with(b"(") {
                true => words[index..].iter().position(|word| word.ends_with(b")")),
                false => Some(0),
            };
            let end = index + 1 + more.ok_or_else(|| invalid(first, RuleError::Parenthesis))?;
            let rule = words[index..end].join(&b' ');
            self.apply(&rule, catalog).map_err(|error| invalid(&rule, error))?;
            index = end;
        }
        Ok(self)
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// Returns its flags and the rules of its quota.
    pub(crate) fn flags(&self) -> Vec<String> {
        let state = if self.is_enabled { "on" } else { "off" };
        let flags = [Some(state), self.nopass.then_some("nopass"), self.payload_flag];
        flags.into_iter().flatten().map(str::to_owned).chain(self.quota.rules()).collect()
    }

    /// Returns the hashes of its passwords in hexadecimal digits.
    pub(crate) fn password_hashes(&self) -> Vec<String> {
        self.passwords.iter().map(hex::encode).collect()
    }

    fn apply(&mut self, rule: &[u8], catalog: &[Operation]) -> Result<(), RuleError> {
        let text = |bytes| str::from_utf8(bytes).map_err(|_| RuleError::Syntax);
        match (rule.to_ascii_lowercase().as_slice(), rule) {
            (b"", _) => {}
            (b"on", _) => self.is_enabled = true,
            (b"off", _) => self.is_enabled = false,
            (b"nopass", _) => self.set_password(None),
            (b"resetpass", _) => (self.nopass, self.passwords) = (false, Vec::new()),
            (b"sanitize-payload", _) => self.payload_flag = Some("sanitize-payload"),
            (b"skip-sanitize-payload", _) => self.payload_flag = Some("skip-sanitize-payload"),
            (b"clearselectors", _) => self.selectors.clear(),
            (b"reset", _) => {
                *self = User { payload_flag: Some("sanitize-payload"), ..User::default() }
            }
            (_, [b'>', password @ ..]) => self.add_password(hash(password)),
            (_, [b'#', digits @ ..]) => self.add_password(parse_hash(digits)?),
            (_, [b'<', password @ ..]) => self.remove_password(hash(password))?,
            (_, [b'!', digits @ ..]) => self.remove_password(parse_hash(digits)?)?,
            (_, [b'(', rules @ .., b')']) => {
                let mut selector = Selector::default();
                for rule in text(rules)?.split_ascii_whitespace() {
                    // In a file it would end the selector.
                    if rule.ends_with(')') {
                        return Err(RuleError::Syntax);
                    }
                    selector.apply(rule, catalog)?;
                }
                self.selectors.push(selector);
            }
            ([b'm', b'a', b'x', ..], _) => {
                self.quota.apply(text(rule)?).ok_or(RuleError::Syntax)?
            }
            _ => self.root.apply(text(rule)?, catalog)?,
        }
        Ok(())
    }

    fn add_password(&mut self, password: PasswordHash) {
        self.nopass = false;
        if !self.passwords.contains(&password) {
            self.passwords.push(password);
        }
    }

    fn remove_password(&mut self, password: PasswordHash) -> Result<(), RuleError> {
        let index = self.passwords.iter().position(|known| *known == password);
        self.passwords.remove(index.ok_or(RuleError::NoSuchPassword)?);
        Ok(())
    }
}

/// Writes the rules that recreate the user.
impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.flags().join(" "))?;
        self.password_hashes().iter().try_for_each(|hash| write!(f, " #{hash}"))?;
        write!(f, " {}", self.root)?;
        self.selectors.iter().try_for_each(|selector| write!(f, " ({selector})"))
    }
}

impl fmt::Display for InvalidRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let InvalidRule { rule, error, .. } = self;
        match error {
            RuleError::Parenthesis => write!(f, "{error} in acl selector starting at '{rule}'."),
            _ => write!(f, "Error in ACL SETUSER modifier '{rule}': {error}"),
        }
    }
}

fn parse_hash(digits: &[u8]) -> Result<PasswordHash, RuleError> {
    let mut hash = PasswordHash::default();
    let is_valid = hex::decode_to_slice(digits, &mut hash).is_ok()
        && !digits.iter().any(u8::is_ascii_uppercase);
    is_valid.then_some(hash).ok_or(RuleError::Hash)
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom;

    use super::*;

    #[test]
    fn a_saved_user_is_loaded_as_it_was() {
        let rules = "on,off,nopass,reset,>a,<a,>a b,~*,%R~*,%W~*,~a,%R~b,~,~a b,~a\nuser,~a),resetkeys,&*,&a,\
            resetchannels,+@all,-@all,+@read,-@read,+debug,-debug,+debug|a,-debug|a,+debug|a b,(),(~a +debug),\
            (~a) +debug),(+debug|a)),clearselectors,maxrate=7,maxbytes=1KiB,maxconnections=0,é,%,+";
        let rules: Vec<&str> = rules.split(',').collect();
        let mut rng = StdRng::seed_from_u64(1);
        let mut user = User::default();
        for _ in 0..5000 {
            let rule = rules.choose(&mut rng).unwrap().as_bytes();
            user = user.clone().with(&[rule], &[]).unwrap_or(user);
            let saved = user.to_string();
            let words: Vec<_> = saved.split_ascii_whitespace().map(str::as_bytes).collect();
            assert_eq!(User::default().with(&words, &[]).ok().as_ref(), Some(&user), "{saved}");
        }
    }
}
