//! Grammar of statements: the first word, writes, and transactions.

use std::mem::take;
use std::sync::atomic::{AtomicU64, Ordering};

use super::Parsed;
use super::ast::{
    Assignment, Body, Control, Data, Insert, Selection, Show, Source, Statement, Subject, TableName,
};
use super::parser::Parser;
use crate::error::{Error, Result};

/// Maximum length of [`Parsed::summary`] in bytes.
const SUMMARY_BYTES_MAX: usize = 1024;

/// The number of statements that this process has parsed.
static PARSED: AtomicU64 = AtomicU64::new(0);

impl Parser<'_> {
    pub(super) fn parsed(&mut self) -> Result<Parsed> {
        let (start, statement) = (self.at, self.statement()?);
        let text = self.text_since(start);
        let summary = match statement {
            Statement::Account(_) => "(account management)",
            Statement::Prepare(_, Some(_)) => "PREPARE",
            _ => &text[..text.floor_char_boundary(SUMMARY_BYTES_MAX)],
        };
        let shape = self.shape_since(start);
        if !self.is_finished() {
            self.expect(";")?;
        }
        while self.eat(";") {}
        Ok(Parsed {
            id: PARSED.fetch_add(1, Ordering::Relaxed),
            statement,
            parameters: take(&mut self.parameters),
            has_tables: take(&mut self.has_tables),
            is_ascii: text.is_ascii(),
            locking: self.locking.take(),
            summary: summary.to_owned(),
            shape,
        })
    }

    fn statement(&mut self) -> Result<Statement> {
        Ok(if let Some(data) = self.data()? {
            Statement::Data(Box::new(data))
        } else if let Some(control) = self.control()? {
            Statement::Control(control)
        } else if let Some(account) = self.account()? {
            Statement::Account(account)
        } else if self.eat("SET") {
            Statement::Set(self.settings()?)
        } else if self.eat("SHOW") {
            Statement::Show(self.show()?)
        } else if self.eat("USE") {
            Statement::Use(self.name()?)
        } else if self.eat_any(&["EXPLAIN", "DESCRIBE", "DESC"]) {
            self.explain()?
        } else if self.eat("KILL") {
            Statement::Kill {
                is_query_only: !self.eat("CONNECTION") && self.eat("QUERY"),
                id: self.expr()?,
            }
        } else if self.eat_any(&["CHECK TABLE", "ADMIN CHECK TABLE"]) {
            Statement::CheckTables(self.list(Self::table_name)?)
        } else if self.eat_any(&["LOCK TABLES", "LOCK TABLE"]) {
            let locks = self.list(Self::table_lock)?;
            let is_read_only = locks.iter().all(|it| it.1);
            Statement::LockTables {
                names: locks.into_iter().map(|it| it.0).collect(),
                is_read_only,
            }
        } else if self.eat_any(&["UNLOCK TABLES", "UNLOCK TABLE"]) {
            Statement::UnlockTables
        } else if self.eat("DO") {
            Statement::Do(self.list(Self::expr)?)
        } else if self.eat("PREPARE") {
            Statement::Prepare(self.name()?.to_lowercase(), Some(self.after("FROM", Self::expr)?))
        } else if self.eat_any(&["DEALLOCATE PREPARE", "DROP PREPARE"]) {
            Statement::Prepare(self.name()?.to_lowercase(), None)
        } else if self.eat("EXECUTE") {
            Statement::Execute(self.name()?.to_lowercase(), self.list_clause("USING", Self::expr)?)
        } else if self.eat_any(&[
            "ANALYZE TABLE",
            "ANALYZE LOCAL TABLE",
            "ANALYZE NO_WRITE_TO_BINLOG TABLE",
        ]) {
            Statement::AnalyzeTables(self.list(Self::table_name)?)
        } else if self.eat("OPTIMIZE TABLE") {
            self.list(Self::table_name)?;
            Statement::Nothing
        } else if self.is_finished()
            || self.is_at(";")
            || self.eat_any(&["FLUSH PRIVILEGES", "FLUSH TABLES", "FLUSH LOCAL TABLES"])
        {
            Statement::Nothing
        } else {
            self.refuse(&["CALL", "XA"])?;
            Statement::Define(Box::new(self.definition()?))
        })
    }

    /// Parses an item of `LOCK TABLES`, and returns whether it is only for reading.
    fn table_lock(&mut self) -> Result<(TableName, bool)> {
        let (name, modes) =
            (self.table_name()?, [("READ LOCAL", true), ("READ", true), ("WRITE", false)]);
        if !modes.iter().any(|it| self.is_at(it.0)) {
            self.alias()?;
        }
        Ok((name, self.choose(modes).ok_or_else(|| self.error())?))
    }

    fn explain(&mut self) -> Result<Statement> {
        let is_run = self.eat("ANALYZE");
        self.eat_any(&["FORMAT = TREE", "FORMAT = TRADITIONAL"]);
        self.refuse(&["FORMAT = JSON"])?;
        match self.data()? {
            Some(data) if !is_run => return Ok(Statement::Explain(Box::new(data))),
            Some(query @ Data::Query(_)) if self.locking.is_none() => {
                return Ok(Statement::ExplainAnalyze(Box::new(query)));
            }
            Some(_) => {
                return Err(Error::unsupported(
                    "EXPLAIN ANALYZE of a statement that writes or locks",
                ));
            }
            None if is_run => return Err(self.error()),
            None => {}
        }
        let subject = Subject::Columns(self.table_name()?);
        Ok(Statement::Show(Show::List { subject, is_full: false, like: None, filter: None }))
    }

    fn data(&mut self) -> Result<Option<Data>> {
        Ok(Some(if ["SELECT", "WITH", "(", "VALUES"].iter().any(|it| self.is_at(it)) {
            Data::Query(self.query()?)
        } else if let Some(replace) = self.choose([("INSERT", false), ("REPLACE", true)]) {
            Data::Insert(self.insert(replace)?)
        } else if self.eat("UPDATE") {
            let (ignore, from) = (self.modifiers(), self.sources()?);
            let assignments = self.after("SET", |parser| parser.list(Self::assignment))?;
            Data::Update { rows: self.selection(from)?, assignments, ignore }
        } else if self.eat("LOAD DATA") {
            Data::Load(self.load()?)
        } else if self.eat("DELETE") {
            self.delete()?
        } else {
            return Ok(None);
        }))
    }

    fn insert(&mut self, replace: bool) -> Result<Insert> {
        let ignore = self.modifiers();
        self.eat("INTO");
        let table = self.table_name()?;
        let (columns, rows) = if self.eat("SET") {
            let (columns, row) = self.list(Self::assignment)?.into_iter().unzip();
            (columns, Body::Values(vec![row]).into())
        } else if self.is_at_subquery() {
            (Vec::new(), self.query()?)
        } else {
            (self.optional_tuple(Self::path)?, self.query()?)
        };
        let columns = columns.into_iter().filter_map(|mut path| path.pop()).collect();
        let alias = self.clause("AS", Self::name)?;
        let on_duplicate = self.list_clause("ON DUPLICATE KEY UPDATE", Self::assignment)?;
        Ok(Insert { table, columns, rows, alias, on_duplicate, ignore, replace })
    }

    /// Skips the priority of a write. Returns whether `IGNORE` follows.
    fn modifiers(&mut self) -> bool {
        while self.eat_any(&["LOW_PRIORITY", "HIGH_PRIORITY"]) {}
        self.eat("IGNORE")
    }

    fn delete(&mut self) -> Result<Data> {
        let ignore = self.modifiers();
        let mut targets =
            if self.is_at("FROM") { Vec::new() } else { self.list(Self::table_name)? };
        let mut from = self.after("FROM", Self::sources)?;
        if let Source::Table { name, .. } = &from
            && self.eat("USING")
        {
            targets.push(name.clone());
            from = self.sources()?;
        }
        if targets.is_empty() && !matches!(from, Source::Table { .. }) {
            return Err(self.error());
        }
        Ok(Data::Delete { rows: self.selection(from)?, targets, ignore })
    }

    pub(super) fn assignment(&mut self) -> Result<Assignment> {
        Ok((self.path()?, self.after("=", Self::expr)?))
    }

    fn selection(&mut self, from: Source) -> Result<Selection> {
        Ok(Selection {
            from,
            filter: self.clause("WHERE", Self::expr)?,
            order: self.order_by()?,
            limit: self.limit()?,
        })
    }

    fn control(&mut self) -> Result<Option<Control>> {
        Ok(Some(if self.eat_any(&["BEGIN WORK", "BEGIN", "START TRANSACTION"]) {
            let is_optimistic = self.choose([("OPTIMISTIC", true), ("PESSIMISTIC", false)]);
            self.eat_any(&["WITH CONSISTENT SNAPSHOT ,", "WITH CONSISTENT SNAPSHOT"]);
            let is_read_only = self.access_mode();
            self.eat(", WITH CONSISTENT SNAPSHOT");
            Control::Begin { is_optimistic, is_read_only }
        } else if self.eat_any(&["COMMIT WORK", "COMMIT"]) {
            Control::Commit
        } else if self.eat_any(&["ROLLBACK WORK", "ROLLBACK"]) {
            if self.eat_any(&["TO SAVEPOINT", "TO"]) {
                Control::RollbackTo(self.name()?)
            } else {
                Control::Rollback
            }
        } else if self.eat("SAVEPOINT") {
            Control::Savepoint(self.name()?)
        } else if self.eat("RELEASE SAVEPOINT") {
            Control::Release(self.name()?)
        } else {
            return Ok(None);
        }))
    }

    /// Returns whether a transaction is read-only, if that is stated.
    pub(super) fn access_mode(&mut self) -> Option<bool> {
        self.choose([("READ ONLY", true), ("READ WRITE", false)])
    }
}
