//! Grammar of statements: the first word, writes, and transactions.

use std::mem::take;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::ast::{
    Assignment, Body, Control, Cte, Data, Insert, Selection, Show, Source, Statement, Subject,
    TableName,
};
use super::parser::Parser;
use super::{Parsed, hint};
use crate::error::{Error, Result};

/// Maximum length of [`Parsed::summary`] in bytes.
const SUMMARY_BYTES_MAX: usize = 1024;

/// Dumps and migrations begin with these, and no stored program can exist.
const DROPS_OF_PROGRAMS: [&str; 4] = [
    "DROP PROCEDURE IF EXISTS",
    "DROP FUNCTION IF EXISTS",
    "DROP TRIGGER IF EXISTS",
    "DROP EVENT IF EXISTS",
];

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
        let time_limit = self.comments_after_select(start).and_then(hint::time_limit);
        if !self.is_finished() {
            self.expect(";")?;
        }
        while self.eat(";") {}
        Ok(Parsed {
            id: PARSED.fetch_add(1, Ordering::Relaxed),
            is_shared: false,
            statement,
            parameters: take(&mut self.parameters),
            has_tables: take(&mut self.has_tables),
            is_ascii: text.is_ascii(),
            locking: self.locking.take(),
            time_limit,
            summary: summary.to_owned(),
            shape,
        })
    }

    fn statement(&mut self) -> Result<Statement> {
        Ok(if let Some(statement) = self.data_statement()? {
            statement
        } else if let Some(statement) = self.maintenance()? {
            statement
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
        } else if self.eat_any(&["FLUSH PRIVILEGES", "FLUSH TABLES", "FLUSH LOCAL TABLES"]) {
            self.refuse(&["WITH READ LOCK"]).map(|()| Statement::Flush)?
        } else if self.is_finished() || self.is_at(";") {
            Statement::Nothing
        } else if self.eat_any(&DROPS_OF_PROGRAMS) {
            self.path().map(|_| Statement::Nothing)?
        } else {
            self.refuse(&["CALL", "XA", "CHECKSUM", "REPAIR", "FLUSH", "HANDLER", "TABLE"])?;
            self.refuse(&["DROP PROCEDURE", "DROP FUNCTION", "DROP TRIGGER", "DROP EVENT"])?;
            Statement::Define(Box::new(self.definition()?))
        })
    }

    fn data_statement(&mut self) -> Result<Option<Statement>> {
        self.may_assign = true;
        Ok(match self.data()? {
            Some(Data::Query(query)) => {
                self.assigned_variables()?;
                Some(match take(&mut self.assigned) {
                    names if names.is_empty() => Statement::Data(Box::new(Data::Query(query))),
                    names => Statement::SelectInto(Box::new(query), names),
                })
            }
            other => other.map(|it| Statement::Data(Box::new(it))),
        })
    }

    fn maintenance(&mut self) -> Result<Option<Statement>> {
        if self.eat_any(&["CHECK TABLE", "ADMIN CHECK TABLE"]) {
            let names = self.list(Self::table_name)?;
            // Each check is a full one.
            while self.eat_any(&["QUICK", "FAST", "MEDIUM", "EXTENDED", "CHANGED", "FOR UPGRADE"]) {
            }
            return Ok(Some(Statement::CheckTables(names)));
        }
        let Some(operation) = self.choose(["analyze", "optimize"].map(|it| (it, it))) else {
            return Ok(None);
        };
        self.eat_any(&["LOCAL", "NO_WRITE_TO_BINLOG"]);
        let names = self.after("TABLE", |parser| parser.list(Self::table_name))?;
        Ok(Some(Statement::AnalyzeTables(names, operation)))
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
        let like = (self.is_at_name() || self.is_at_string()).then(|| self.word()).transpose()?;
        Ok(Statement::Show(Show::List { subject, is_full: false, like, filter: None }))
    }

    fn data(&mut self) -> Result<Option<Data>> {
        let (may_assign, with) = (take(&mut self.may_assign), self.nested(Self::with_clause)?);
        self.may_assign = may_assign && self.is_at("SELECT");
        Ok(Some(if self.eat("UPDATE") {
            let (ignore, from) = (self.modifiers(), self.sources()?);
            let assignments = self.after("SET", |parser| parser.list(Self::assignment))?;
            Data::Update { rows: self.selection(with, from)?, assignments, ignore }
        } else if self.eat("DELETE") {
            self.delete(with)?
        } else if !with.is_empty() || ["SELECT", "(", "VALUES"].iter().any(|it| self.is_at(it)) {
            Data::Query(self.nested(|parser| parser.query_after(with))?)
        } else if let Some(replace) = self.choose([("INSERT", false), ("REPLACE", true)]) {
            Data::Insert(self.insert(replace)?)
        } else if self.eat("LOAD DATA") {
            Data::Load(self.load()?)
        } else {
            return Ok(None);
        }))
    }

    fn insert(&mut self, replace: bool) -> Result<Insert> {
        if self.is_at("DELAYED INTO") || self.is_at("DELAYED IGNORE") {
            self.expect("DELAYED")?;
        }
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
        let column_aliases =
            if alias.is_some() { self.optional_tuple(Self::name)? } else { Vec::new() };
        let on_duplicate = self.list_clause("ON DUPLICATE KEY UPDATE", Self::assignment)?;
        Ok(Insert { table, columns, rows, alias, column_aliases, on_duplicate, ignore, replace })
    }

    /// Skips the priority of a write. Returns whether `IGNORE` follows.
    fn modifiers(&mut self) -> bool {
        while self.eat_any(&["LOW_PRIORITY", "HIGH_PRIORITY"]) {}
        self.eat("IGNORE")
    }

    fn delete(&mut self, with: Vec<Arc<Cte>>) -> Result<Data> {
        let mut ignore = self.modifiers();
        if self.eat("QUICK") {
            ignore |= self.modifiers();
        }
        let target = |parser: &mut Self| {
            let name = parser.table_name()?;
            parser.eat(". *");
            Ok(name)
        };
        let mut targets = if self.is_at("FROM") { Vec::new() } else { self.list(target)? };
        let mut from = self.after("FROM", Self::sources)?;
        if targets.is_empty() && self.eat("USING") {
            targets = listed_tables(&from).ok_or_else(|| self.error())?;
            from = self.sources()?;
        }
        if targets.is_empty() && !matches!(from, Source::Table { .. }) {
            return Err(self.error());
        }
        Ok(Data::Delete { rows: self.selection(with, from)?, targets, ignore })
    }

    pub(super) fn assignment(&mut self) -> Result<Assignment> {
        Ok((self.path()?, self.after("=", Self::expr)?))
    }

    fn selection(&mut self, with: Vec<Arc<Cte>>, from: Source) -> Result<Selection> {
        Ok(Selection {
            with,
            from,
            filter: self.clause("WHERE", Self::expr)?,
            order: self.order_by()?,
            limit: self.limit()?,
        })
    }

    fn control(&mut self) -> Result<Option<Control>> {
        Ok(Some(if self.eat_any(&["BEGIN WORK", "BEGIN", "START TRANSACTION"]) {
            let is_optimistic = self.choose([("OPTIMISTIC", true), ("PESSIMISTIC", false)]);
            let has_snapshot =
                self.eat_any(&["WITH CONSISTENT SNAPSHOT ,", "WITH CONSISTENT SNAPSHOT"]);
            let is_read_only = self.access_mode();
            let has_snapshot = self.eat(", WITH CONSISTENT SNAPSHOT") || has_snapshot;
            Control::Begin { is_optimistic, is_read_only, has_snapshot }
        } else if self.eat_any(&["COMMIT WORK", "COMMIT"]) {
            self.completion()?;
            Control::Commit
        } else if self.eat_any(&["ROLLBACK WORK", "ROLLBACK"]) {
            if self.eat_any(&["TO SAVEPOINT", "TO"]) {
                Control::RollbackTo(self.name()?)
            } else {
                self.completion()?;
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

    /// Parses what may follow `COMMIT` or `ROLLBACK`.
    fn completion(&mut self) -> Result<()> {
        self.eat("AND NO CHAIN");
        self.eat("NO RELEASE");
        self.refuse(&["AND CHAIN", "RELEASE"])
    }

    /// Returns whether a transaction is read-only, if that is stated.
    pub(super) fn access_mode(&mut self) -> Option<bool> {
        self.choose([("READ ONLY", true), ("READ WRITE", false)])
    }
}

/// Returns the names of a list of tables; `None` if it is anything else.
fn listed_tables(source: &Source) -> Option<Vec<TableName>> {
    match source {
        Source::Table { name, .. } => Some(vec![name.clone()]),
        Source::Join { left, right, .. } => {
            Some([listed_tables(left)?, listed_tables(right)?].concat())
        }
        Source::Derived { .. } => None,
    }
}
