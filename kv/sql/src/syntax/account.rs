//! Grammar of account management.

use super::ast::{Account, Granted, TableName};
use super::parser::Parser;
use crate::catalog::{AccountName, Password, Privilege};
use crate::error::{Error, Result};

/// MySQL's privileges that are a part of another one here.
const PARTS: [(&str, Privilege); 6] = [
    ("CREATE VIEW", Privilege::Create),
    ("CREATE TEMPORARY TABLES", Privilege::Create),
    ("CREATE USER", Privilege::Super),
    ("REFERENCES", Privilege::Create),
    ("PROCESS", Privilege::Super),
    ("SHOW DATABASES", Privilege::Select),
];

/// MySQL's privileges that nothing needs here: any reader may do it, or nobody can.
const NEEDLESS: &[&str] = &[
    "USAGE",
    "SHOW VIEW",
    "LOCK TABLES",
    "RELOAD",
    "EXECUTE",
    "CREATE ROUTINE",
    "ALTER ROUTINE",
    "TRIGGER",
    "EVENT",
    "FILE",
    "REPLICATION CLIENT",
    "REPLICATION SLAVE",
];

/// Options of an account that state what holds for all.
const DEFAULT_OPTIONS: &[&str] =
    &["REQUIRE NONE", "PASSWORD EXPIRE NEVER", "PASSWORD EXPIRE DEFAULT", "ACCOUNT UNLOCK"];

impl Parser<'_> {
    pub(super) fn account(&mut self) -> Result<Option<Account>> {
        self.refuse(&["RENAME USER", "SET ROLE", "SET DEFAULT ROLE", "DROP ROLE"])?;
        Ok(Some(if self.eat("CREATE USER") {
            let (is_optional, name) = (self.eat("IF NOT EXISTS"), self.user()?);
            let password = self.clause("IDENTIFIED", Self::password)?.flatten();
            self.account_options()?;
            Account::Create { name, password, is_optional }
        } else if self.eat("DROP USER") {
            Account::Drop { is_optional: self.eat("IF EXISTS"), names: self.list(Self::user)? }
        } else if self.eat("ALTER USER") {
            let user = self.other_user()?;
            self.account_options()?;
            let password = self.after("IDENTIFIED", Self::password)?;
            self.account_options()?;
            Account::SetPassword(user, password)
        } else if self.eat("SET PASSWORD") {
            let user = self.clause("FOR", Self::other_user)?.flatten();
            Account::SetPassword(user, Password::new(&self.after("=", Self::string)?))
        } else if let Some(is_revoke) = self.choose([("GRANT", false), ("REVOKE", true)]) {
            self.grant(is_revoke)?
        } else {
            return Ok(None);
        }))
    }

    fn account_options(&mut self) -> Result<()> {
        while self.eat_any(DEFAULT_OPTIONS) {}
        self.refuse(&["REQUIRE", "PASSWORD EXPIRE", "ACCOUNT LOCK", "WITH", "DEFAULT ROLE"])
    }

    fn grant(&mut self, is_revoke: bool) -> Result<Account> {
        let (mut privileges, mut parts) = (Vec::new(), Vec::new());
        self.list(|parser| {
            if parser.eat_any(&["ALL PRIVILEGES", "ALL"]) {
                privileges.extend(Privilege::ALL);
            } else if let Some(part) = parser.choose(PARTS.map(|it| (it.0, it))) {
                parts.push(part);
            } else if !parser.eat_any(NEEDLESS) {
                let named = parser.choose(Privilege::ALL.map(|it| (it.name(), it)));
                privileges.push(named.ok_or_else(|| parser.error())?);
            }
            Ok(())
        })?;
        parts.retain(|(_, whole)| !privileges.contains(whole));
        // `None` is the wildcard, which a quoted name never is.
        let part = |parser: &mut Self| (!parser.eat("*")).then(|| parser.name()).transpose();
        let on = match (self.after("ON", part)?, self.clause(".", part)?) {
            (None, Some(None)) => Granted::All,
            (None, None) => Granted::Database(None),
            (Some(pattern), Some(None)) => Granted::Database(Some(database_of(&pattern)?)),
            (Some(table), None) => Granted::Table(TableName { database: None, table }),
            (database @ Some(_), Some(Some(table))) => {
                Granted::Table(TableName { database, table })
            }
            (None, Some(Some(_))) => return Err(self.error()),
        };
        let user = self.after(if is_revoke { "FROM" } else { "TO" }, Self::user)?;
        let is_super = privileges.contains(&Privilege::Super) && matches!(on, Granted::All);
        if self.eat("WITH GRANT OPTION") && !is_super {
            return Err(Error::unsupported("WITH GRANT OPTION; SUPER ON *.* permits granting"));
        }
        Ok(Account::Grant { privileges, parts, on, user, is_revoke })
    }

    fn user(&mut self) -> Result<AccountName> {
        let name = self.word()?;
        match self.clause("@", Self::word)?.as_deref() {
            None | Some("%") => Ok(AccountName { name, is_local: false }),
            Some("localhost" | "127.0.0.1" | "::1") => Ok(AccountName { name, is_local: true }),
            Some(_) => Err(Error::unsupported("hosts other than '%' and 'localhost'")),
        }
    }

    /// Returns the name of an account; `None` for the current one.
    pub(super) fn other_user(&mut self) -> Result<Option<AccountName>> {
        let is_current = self.eat_any(&["CURRENT_USER ( )", "CURRENT_USER", "USER ( )"]);
        Ok(if is_current { None } else { Some(self.user()?) })
    }

    fn password(&mut self) -> Result<Option<Password>> {
        self.clause("WITH", Self::word)?;
        Ok(Password::new(&self.after("BY", Self::string)?))
    }
}

/// Returns the database that the pattern of a grant names. As with MySQL's `partial_revokes`, `_` stands for itself.
fn database_of(pattern: &str) -> Result<String> {
    let (mut name, mut letters) = (String::new(), pattern.chars());
    while let Some(letter) = letters.next() {
        name.push(match letter {
            '\\' => letters.next().unwrap_or(letter),
            '%' => return Err(Error::unsupported("wildcards in GRANT; name each database")),
            _ => letter,
        });
    }
    Ok(name)
}
