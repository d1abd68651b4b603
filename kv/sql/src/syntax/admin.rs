//! Grammar of `SET`, `SHOW` and account management.

use super::ast::{Account, Expr, Granted, ServerSubject, Setting, Show, Subject, TableName};
use super::charset::chosen;
use super::parser::Parser;
use crate::catalog::{AccountName, Password, Privilege};
use crate::datum::{Charset, Collation};
use crate::error::{Error, Result};

impl Parser<'_> {
    pub(super) fn settings(&mut self) -> Result<Vec<Setting>> {
        match self.choose([
            ("TRANSACTION", true),
            ("SESSION TRANSACTION", false),
            ("LOCAL TRANSACTION", false),
        ]) {
            Some(is_once) => self.list(|parser| parser.characteristic(is_once)),
            None => Ok(self.list(Self::names_or_setting)?.into_iter().flatten().collect()),
        }
    }

    fn characteristic(&mut self, is_once: bool) -> Result<Setting> {
        let (name, value) = if let Some(is_read_only) = self.access_mode() {
            ("transaction_read_only", Expr::literal(is_read_only))
        } else {
            self.expect("ISOLATION LEVEL")?;
            let levels = ["READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];
            let level = self.choose(levels.map(|it| (it, it))).ok_or_else(|| self.error())?;
            ("transaction_isolation", Expr::literal(level.replace(' ', "-")))
        };
        Ok(Setting { name: name.to_owned(), value, is_once })
    }

    /// Parses one item of `SET`. `NAMES` and `CHARACTER SET` stand for several variables.
    fn names_or_setting(&mut self) -> Result<Vec<Setting>> {
        let Some(is_names) =
            self.choose([("NAMES", true), ("CHARACTER SET", false), ("CHARSET", false)])
        else {
            return Ok(vec![self.setting()?]);
        };
        let charset = if self.eat("DEFAULT") { None } else { Some(self.word()?) };
        let collation = if is_names { self.clause("COLLATE", Self::word)? } else { None };
        let value = charset.clone().map_or(Expr::Default, Expr::literal);
        let connection = match collation {
            Some(name) => {
                chosen(charset.as_deref().and_then(Charset::named), Collation::named(&name))?;
                ("collation_connection", Expr::literal(name))
            }
            None if is_names => ("character_set_connection", value.clone()),
            None => ("collation_connection", Expr::Variable("collation_database".to_owned())),
        };
        let settings =
            [connection, ("character_set_client", value.clone()), ("character_set_results", value)];
        Ok(settings
            .map(|(name, value)| Setting { name: name.to_owned(), value, is_once: false })
            .into())
    }

    fn setting(&mut self) -> Result<Setting> {
        if self.eat_any(&["GLOBAL", "@@ GLOBAL", "PERSIST"]) {
            return Err(Error::unsupported("SET GLOBAL; set the variable in each session"));
        }
        self.eat_any(&["SESSION", "LOCAL"]);
        let name = self.variable()?;
        if !self.eat(":=") {
            self.expect("=")?;
        }
        let value = match if self.eat("ON") { Expr::literal("ON") } else { self.expr()? } {
            Expr::Column(words) if !name.starts_with('@') => Expr::literal(words.join(".")),
            value => value,
        };
        Ok(Setting { name, value, is_once: false })
    }

    pub(super) fn show(&mut self) -> Result<Show> {
        Ok(if self.eat_any(&["CREATE TABLE", "CREATE VIEW"]) {
            Show::CreateTable(self.table_name()?)
        } else if self.eat_any(&["CREATE DATABASE", "CREATE SCHEMA"]) {
            Show::CreateDatabase { is_optional: self.eat("IF NOT EXISTS"), name: self.name()? }
        } else if self.eat("GRANTS") {
            Show::Grants(self.clause("FOR", Self::other_user)?.flatten())
        } else if let Some(is_errors_only) = self.choose([("WARNINGS", false), ("ERRORS", true)]) {
            Show::Warnings { is_errors_only, limit: self.clause("LIMIT", Self::integer)? }
        } else {
            if !self.is_at("GLOBAL VARIABLES") {
                self.eat_any(&["GLOBAL", "SESSION", "LOCAL", "STORAGE"]);
            }
            Show::List {
                is_full: self.eat("FULL"),
                subject: self.subject()?,
                like: self.clause("LIKE", Self::string)?,
                filter: self.clause("WHERE", |parser| parser.text_of(Self::expr))?,
            }
        })
    }

    fn subject(&mut self) -> Result<Subject> {
        let database =
            |parser: &mut Self| parser.eat_any(&["FROM", "IN"]).then(|| parser.name()).transpose();
        let table = |parser: &mut Self| -> Result<TableName> {
            parser.eat_any(&["FROM", "IN"]);
            let name = parser.table_name()?;
            Ok(TableName { database: database(parser)?.or(name.database), ..name })
        };
        Ok(match self.word()?.to_ascii_uppercase().as_str() {
            "DATABASES" | "SCHEMAS" => Subject::Databases,
            "TABLES" => Subject::Tables(database(self)?),
            "TABLE" => Subject::TableStatus(self.after("STATUS", database)?),
            "TRIGGERS" => Subject::Triggers(database(self)?),
            "EVENTS" => Subject::Events(database(self)?),
            "FUNCTION" | "PROCEDURE" if self.eat("STATUS") => {
                Subject::Server(ServerSubject::Routines)
            }
            "COLUMNS" | "FIELDS" => Subject::Columns(table(self)?),
            "INDEX" | "INDEXES" | "KEYS" => Subject::Indexes(table(self)?),
            "VARIABLES" => Subject::Server(ServerSubject::Variables),
            "GLOBAL" if self.eat("VARIABLES") => Subject::Server(ServerSubject::GlobalVariables),
            "PLUGINS" => Subject::Server(ServerSubject::Plugins),
            "STATUS" => Subject::Server(ServerSubject::Status),
            "PROCESSLIST" => Subject::Server(ServerSubject::Processes),
            "ENGINES" => Subject::Server(ServerSubject::Engines),
            "COLLATION" => Subject::Server(ServerSubject::Collations),
            "CHARSET" => Subject::Server(ServerSubject::CharacterSets),
            "CHARACTER" if self.eat("SET") => Subject::Server(ServerSubject::CharacterSets),
            other => return Err(Error::unsupported(&format!("SHOW {other}"))),
        })
    }

    pub(super) fn account(&mut self) -> Result<Option<Account>> {
        Ok(Some(if self.eat("CREATE USER") {
            let (is_optional, name) = (self.eat("IF NOT EXISTS"), self.user()?);
            let password = self.clause("IDENTIFIED", Self::password)?.flatten();
            Account::Create { name, password, is_optional }
        } else if self.eat("DROP USER") {
            Account::Drop { is_optional: self.eat("IF EXISTS"), names: self.list(Self::user)? }
        } else if self.eat("ALTER USER") {
            Account::SetPassword(self.other_user()?, self.after("IDENTIFIED", Self::password)?)
        } else if self.eat("SET PASSWORD") {
            let user = self.clause("FOR", Self::other_user)?.flatten();
            Account::SetPassword(user, Password::new(&self.after("=", Self::string)?))
        } else if let Some(is_revoke) = self.choose([("GRANT", false), ("REVOKE", true)]) {
            self.grant(is_revoke)?
        } else {
            return Ok(None);
        }))
    }

    fn grant(&mut self, is_revoke: bool) -> Result<Account> {
        let privileges = if self.eat_any(&["ALL PRIVILEGES", "ALL"]) {
            Privilege::ALL.to_vec()
        } else {
            self.list(|parser| {
                parser
                    .choose(Privilege::ALL.map(|it| (it.name(), it)))
                    .ok_or_else(|| parser.error())
            })?
        };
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
        Ok(Account::Grant { privileges, on, user, is_revoke })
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
