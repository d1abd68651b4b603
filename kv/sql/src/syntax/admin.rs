//! Grammar of `SET` and `SHOW`.

use super::ast::{Expr, ServerSubject, Setting, Show, Subject, TableName};
use super::charset::chosen;
use super::parser::Parser;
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
        // Without a scope, these two are set as by `SET TRANSACTION`.
        let is_once =
            self.is_at("@@ transaction_isolation") || self.is_at("@@ transaction_read_only");
        self.eat_any(&["SESSION", "LOCAL"]);
        let name = self.variable()?;
        if !self.eat(":=") {
            self.expect("=")?;
        }
        let value = match if self.eat("ON") { Expr::literal("ON") } else { self.expr()? } {
            Expr::Column(words) if !name.starts_with('@') => Expr::literal(words.join(".")),
            value => value,
        };
        Ok(Setting { name, value, is_once })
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
}
