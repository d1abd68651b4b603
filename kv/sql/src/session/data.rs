//! Statements that read and write rows: they are planned and executed within their transaction.

use client::Timestamp;

use super::Session;
use super::transaction::Access;
use crate::catalog::{Catalog, Privilege};
use crate::datum::{Collation, Value};
use crate::ddl::check_table;
use crate::error::{Error, Kind, Result};
use crate::executor::{Changes, Executor, Resources};
use crate::plan::{Query, Statement, slots_of};
use crate::planner::{Environment, Planner};
use crate::result::{Done, ResultColumn, Rows, Sink, public_row};
use crate::store::Txn;
use crate::syntax::Parsed;
use crate::syntax::ast::{self, Data, Locking};

const EXPLAIN_COLUMNS: &[&str] = &["EXPLAIN"];

const OLD_COLLATION_NOTE: &str = "It sorts text as version 0.1.0 did; \
    ALTER TABLE ... CONVERT TO CHARACTER SET utf8mb4 rebuilds it";

/// Properties of a statement besides its syntax tree: see [`Parsed`].
#[derive(Clone, Copy, Default)]
pub(super) struct Request<'a> {
    pub(super) parameters: &'a [Value],
    pub(super) has_tables: bool,
    pub(super) locking: Option<Locking>,
}

/// Result of one run of a statement.
#[derive(Default)]
struct Outcome {
    changes: Changes,
    /// The rows of a locking query. They are sent once they are locked.
    rows: Option<Rows>,
    warnings: Vec<Error>,
}

impl Session {
    /// Checks a statement without executing it, and returns the columns of its result.
    ///
    /// # Errors
    /// A name is unknown, or a privilege is missing.
    pub fn prepare(&mut self, parsed: &Parsed) -> Result<Vec<ResultColumn>> {
        self.process.interrupt.reset(None);
        Ok(match &parsed.statement {
            ast::Statement::Data(data) => {
                let ts = parsed.has_tables.then(|| self.instance.store.timestamp()).transpose()?;
                match self.plan(data, &[], ts, None)? {
                    (Statement::Query(query), _) => columns(&query),
                    _ => Vec::new(),
                }
            }
            ast::Statement::Explain(_) => Rows::new(EXPLAIN_COLUMNS, Vec::new()).columns,
            ast::Statement::Show(show) => self.show(show)?.columns,
            ast::Statement::CheckTables(_) => self.check_tables(&[])?.columns,
            _ => Vec::new(),
        })
    }

    pub(super) fn data(
        &mut self,
        data: &Data,
        request: Request<'_>,
        sink: &mut dyn Sink,
    ) -> Result<Done> {
        let access = if matches!(data, Data::Query(_)) {
            request.locking.map_or(Access::Read, Access::Lock)
        } else {
            Access::Write
        };
        let Outcome { changes, rows, warnings } = match request.has_tables {
            true => self.in_transaction(access, |session, txn| {
                session.run(data, request, Some(txn), sink)
            })?,
            false => self.run(data, request, None, sink)?,
        };
        rows.map_or(Ok(()), |rows| rows.send(sink))?;
        let Changes { rows, affected, unchanged, duplicates, generated_id, last_id } = changes;
        let info = match data {
            Data::Update { .. } => {
                format!("Rows matched: {rows}  Changed: {affected}  Warnings: {}", warnings.len())
            }
            Data::Insert(_) if rows != 1 => {
                format!("Records: {rows}  Duplicates: {duplicates}  Warnings: {}", warnings.len())
            }
            _ => String::new(),
        };
        self.warnings = warnings;
        self.last_insert_id = generated_id.unwrap_or(self.last_insert_id);
        Ok(Done {
            affected_rows: affected,
            unchanged_rows: unchanged,
            last_insert_id: generated_id.unwrap_or(last_id),
            info,
        })
    }

    pub(super) fn query(&mut self, query: ast::Query, request: Request<'_>) -> Result<Rows> {
        let mut rows = Rows::default();
        self.data(&Data::Query(query), request, &mut rows).map(|_| rows)
    }

    pub(super) fn evaluate(&mut self, expr: &ast::Expr, request: Request<'_>) -> Result<Value> {
        // Rows have public values, which tell only two collations apart.
        let row = vec![expr.clone(), ast::Expr::call("collation", [expr.clone()])];
        let result = self.query(ast::Body::Values(vec![row]).into(), request)?;
        let mut cells = result.rows.iter().flatten().map(Value::from);
        let (value, name) = (cells.next().unwrap_or_default(), cells.next().unwrap_or_default());
        Ok(value.with_collation(Collation::named(&name.to_text()).unwrap_or_default()))
    }

    pub(super) fn explain(&mut self, data: &Data, request: Request<'_>) -> Result<Rows> {
        let lines = self.in_transaction(Access::Read, |session, txn| {
            let (statement, slots) =
                session.plan(data, request.parameters, Some(txn.read_ts), Some(txn))?;
            Executor::new(session.resources(), Some(txn), slots).explain(&statement)
        })?;
        Ok(Rows::new(EXPLAIN_COLUMNS, lines.into_iter().map(|line| vec![line.into()]).collect()))
    }

    pub(super) fn check_tables(&self, names: &[ast::TableName]) -> Result<Rows> {
        let editor = self.instance.editor(self.variables.lock_wait(), &self.process.interrupt);
        let mut txn = Txn::begin(editor.store, editor.options)?;
        let (catalog, mut rows) = (editor.store.catalog_at(txn.read_ts)?, Vec::new());
        for name in names {
            let name = name.resolve(self.database.as_deref())?;
            self.account(&catalog)?.require_on(Privilege::Select, &name)?;
            let table = catalog.table(&name)?;
            let problems = check_table(&mut txn, table)?;
            let is_old = table.columns.iter().any(|it| it.ty.collation() == Collation::Legacy);
            let note = is_old.then_some(("note", OLD_COLLATION_NOTE));
            let status = ("status", if problems.is_empty() { "OK" } else { "Corrupt" });
            let messages =
                problems.iter().map(|it| ("error", it.as_str())).chain(note).chain([status]);
            rows.extend(messages.map(|(kind, text)| {
                [&name.to_string(), "check", kind, text].map(Value::from).to_vec()
            }));
        }
        Ok(Rows::new(&["Table", "Op", "Msg_type", "Msg_text"], rows))
    }

    pub(super) fn resources(&self) -> Resources<'_> {
        Resources {
            store: &self.instance.store,
            interrupt: &self.process.interrupt,
            memory_max: self.instance.options.query_bytes_max,
            recursion_max: self.variables.number("cte_max_recursion_depth") as usize,
            concat_bytes_max: self.variables.number("group_concat_max_len").max(4) as usize,
            mode: self.variables.mode(),
        }
    }

    pub(super) fn with_environment<T>(
        &self,
        catalog: &Catalog,
        parameters: &[Value],
        txn: Option<&Txn>,
        body: impl FnOnce(Environment<'_>) -> Result<T>,
    ) -> Result<T> {
        body(Environment {
            catalog,
            user: self.account(catalog)?,
            database: self.database.as_deref(),
            parameters,
            variable: &|name| self.variable(name),
            system_table: &|name| self.system_table(name),
            now: chrono::Utc::now().naive_utc(),
            collation: self.variables.collation(),
            mode: self.variables.mode(),
            read_ts: txn.map_or(Timestamp(u64::MAX), |it| it.read_ts),
            can_reverse: !txn.is_some_and(Txn::is_serializable),
        })
    }

    /// Returns the plan of a statement by a catalog that is valid at `ts`, and the number of its slots.
    fn plan(
        &self,
        data: &Data,
        parameters: &[Value],
        ts: Option<Timestamp>,
        txn: Option<&Txn>,
    ) -> Result<(Statement, usize)> {
        let store = &self.instance.store;
        let plan = |catalog: &Catalog| {
            self.with_environment(catalog, parameters, txn, |environment| {
                let mut planner = Planner::new(environment);
                Ok((planner.statement(data)?, planner.slots))
            })
        };
        match plan(&*ts.map_or_else(|| Ok(store.cached_catalog()), |ts| store.leased_catalog(ts))?)
        {
            // It may have been created within the lease.
            Err(error) if error.kind == Kind::UnknownTable => plan(&*store.current_catalog()?),
            result => result,
        }
    }

    fn run(
        &self,
        data: &Data,
        request: Request<'_>,
        txn: Option<&mut Txn>,
        sink: &mut dyn Sink,
    ) -> Result<Outcome> {
        let (statement, slots) =
            self.plan(data, request.parameters, txn.as_ref().map(|it| it.read_ts), txn.as_deref())?;
        let (mut executor, mut outcome) =
            (Executor::new(self.resources(), txn, slots), Outcome::default());
        match &statement {
            Statement::Query(query) if request.locking.is_some() => {
                outcome.rows = Some(Rows {
                    columns: columns(query),
                    rows: executor
                        .collect(&query.plan, &slots_of(&query.fields))?
                        .iter()
                        .map(|it| public_row(it))
                        .collect(),
                });
            }
            Statement::Query(query) => {
                sink.columns(columns(query))?;
                executor.stream(&query.plan, &slots_of(&query.fields), |row| {
                    sink.row(&public_row(row))
                })?;
            }
            Statement::Insert(insert) => outcome.changes = executor.insert(insert)?,
            Statement::Update { rows, targets } => {
                outcome.changes = executor.update(rows, targets)?
            }
            Statement::Delete { rows, targets, ignore } => {
                outcome.changes = executor.delete(rows, targets, *ignore)?
            }
        }
        Ok(Outcome { warnings: executor.warnings, ..outcome })
    }
}

fn columns(query: &Query) -> Vec<ResultColumn> {
    query.fields.iter().map(|it| ResultColumn::of(it)).collect()
}
