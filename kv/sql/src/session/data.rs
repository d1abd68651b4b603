//! Statements that read and write rows: they are planned and executed within their transaction.

use std::sync::Arc;

use super::plans::Snapshot;
use super::transaction::Access;
use super::{Session, maintenance};
use crate::catalog::Table;
use crate::datum::{Collation, Value};
use crate::error::{Error, Kind, Result, bail, public};
use crate::executor::{Changes, Collected, Executor, Resources};
use crate::instance::{PlanId, Planned};
use crate::output::{Heading, Output, ToSink};
use crate::plan::Statement;
use crate::result::{Done, ResultColumn, Rows};
use crate::store::{Interrupt, Txn};
use crate::syntax::Parsed;
use crate::syntax::ast::{self, Data, Locking};

const EXPLAIN_COLUMNS: &[&str] = &["EXPLAIN"];

/// Properties of a statement besides its syntax tree: see [`Parsed`].
#[derive(Clone, Copy, Default)]
pub(super) struct Request<'a> {
    pub(super) parameters: &'a [Value],
    pub(super) has_tables: bool,
    pub(super) locking: Option<Locking>,
    /// The id under which its plan is kept; `None` for a part of a statement.
    pub(super) id: Option<PlanId>,
}

/// Result of one run of a statement.
#[derive(Default)]
struct Outcome {
    changes: Changes,
    /// The rows of a query that may have to run again. They are sent once they stand.
    rows: Option<(Arc<Planned>, Collected)>,
    /// The result of `FOUND_ROWS()` after a query.
    found_rows: u64,
    /// The argument of `LAST_INSERT_ID(expr)`.
    insert_id: Option<u64>,
    warnings: Vec<Error>,
}

impl Session {
    /// Checks a statement without executing it, and returns the columns of its result.
    ///
    /// # Errors
    /// A name is unknown, or a privilege is missing.
    pub fn prepare(&mut self, parsed: &Parsed) -> public::Result<Vec<ResultColumn>> {
        Ok(self.describe(parsed)?)
    }

    pub(crate) fn describe(&mut self, parsed: &Parsed) -> Result<Vec<ResultColumn>> {
        self.process.interrupt.reset(None);
        Ok(match &parsed.statement {
            ast::Statement::Data(data) => {
                let planned = self.plan_for_description(parsed, data);
                self.plans.end_statement();
                planned?.heading.columns.clone()
            }
            ast::Statement::Explain(_) | ast::Statement::ExplainAnalyze(_) => {
                Rows::new(EXPLAIN_COLUMNS, Vec::new()).columns
            }
            ast::Statement::Show(show) => self.show(show)?.columns,
            ast::Statement::CheckTables(_) | ast::Statement::AnalyzeTables(..) => {
                Rows::new(maintenance::COLUMNS, Vec::new()).columns
            }
            _ => Vec::new(),
        })
    }

    /// Plans a statement without its parameters. It takes no timestamp if the cached catalog accepts the statement.
    fn plan_for_description(&self, parsed: &Parsed, data: &Data) -> Result<Arc<Planned>> {
        let (store, id) = (&self.instance.store, Some(PlanId::of_description(parsed)));
        if let Some((catalog, checked)) = store.unexpired_catalog()
            && let Ok(planned) = self.plan_with(&catalog, (data, id), &[], Snapshot::at(checked))
        {
            return Ok(planned);
        }
        let ts = parsed.has_tables.then(|| store.timestamp()).transpose()?;
        self.plan(data, Request { id, ..Request::default() }, ts.map(Snapshot::at))
    }

    pub(super) fn data(
        &mut self,
        data: &Data,
        request: Request<'_>,
        output: &mut dyn Output,
    ) -> Result<Done> {
        let access = match (data, request.locking) {
            (Data::Query(_), None) => Access::Read,
            (Data::Query(_), Some(locking)) | (_, Some(locking @ Locking::NoWait)) => {
                Access::Lock(locking)
            }
            _ => Access::Write,
        };
        self.locks.journal.begin_statement();
        let mut run = |session: &Session, mut txn: Option<&mut Txn>| {
            let mut planned = session.plan(data, request, txn.as_deref().map(Snapshot::of))?;
            if let Some(txn) = txn.as_deref_mut()
                && txn.follow_catalog()?
            {
                planned = session.plan(data, request, Some(Snapshot::of(txn)))?;
            }
            session.run(&planned, request, txn, request.locking.is_none().then_some(&mut *output))
        };
        let single = if access == Access::Read && request.has_tables {
            self.get_latest(data, request)?
        } else {
            None
        };
        let Outcome { changes, rows, found_rows, insert_id, warnings } = match single {
            Some(outcome) => outcome,
            None if request.has_tables => {
                self.in_transaction(access, |session, txn| run(session, Some(txn)))?
            }
            None => run(self, None)?,
        };
        if let Some((planned, rows)) = rows {
            send(&planned.heading, rows, output, &self.process.interrupt)?;
        }
        let Changes { rows, affected, unchanged, duplicates, generated_id, last_id, .. } = changes;
        let info = match data {
            Data::Update { .. } => {
                format!("Rows matched: {rows}  Changed: {affected}  Warnings: {}", warnings.len())
            }
            Data::Insert(_) | Data::Load(_) if rows != 1 => {
                format!("Records: {rows}  Duplicates: {duplicates}  Warnings: {}", warnings.len())
            }
            _ => String::new(),
        };
        self.warnings = warnings;
        let generated_id = generated_id.or(insert_id);
        if request.id.is_some() && matches!(data, Data::Query(_)) {
            self.found_rows = found_rows;
        }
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
        self.data(&Data::Query(query), request, &mut ToSink::new(&mut rows)).map(|_| rows)
    }

    pub(super) fn evaluate(&mut self, expr: &ast::Expr, request: Request<'_>) -> Result<Value> {
        // Rows have public values, which tell only two collations apart.
        let row = vec![expr.clone(), ast::Expr::call("collation", [expr.clone()])];
        let result = self.query(ast::Body::Values(vec![row]).into(), request)?;
        let mut cells = result.rows.iter().flatten().map(Value::from);
        let (value, name) = (cells.next().unwrap_or_default(), cells.next().unwrap_or_default());
        Ok(value.with_collation(Collation::named(&name.to_text()).unwrap_or_default()))
    }

    /// Explains a statement; with `is_run`, after it has run.
    pub(super) fn explain(
        &mut self,
        data: &Data,
        request: Request<'_>,
        is_run: bool,
    ) -> Result<Rows> {
        self.locks.journal.begin_statement();
        let lines = self.in_transaction(Access::Read, |session, txn| {
            let planned = session.plan(data, request, Some(Snapshot::of(txn)))?;
            let parameters = planned.parameters(request.parameters);
            let mut executor = session.executor(&planned, &parameters, Some(txn));
            match &planned.statement {
                Statement::Query(query) if is_run => executor.analyze(query),
                statement => executor.explain(statement),
            }
        })?;
        Ok(Rows::new(EXPLAIN_COLUMNS, lines.into_iter().map(|line| vec![line.into()]).collect()))
    }

    pub(super) fn resources(&self) -> Resources<'_> {
        Resources {
            store: &self.instance.store,
            interrupt: &self.process.interrupt,
            memory_max: self.instance.options.query_bytes_max,
            recursion_max: self.settings().recursion_max,
            concat_bytes_max: self.settings().concat_bytes_max,
            mode: self.settings().mode,
            zone: self.settings().zone,
            now: chrono::Utc::now().naive_utc(),
            locks: &self.locks,
            pushes_down: self.settings().pushes_down,
        }
    }

    /// Runs a query without a timestamp, if it reads only one row and would take a snapshot of its own. It reads the
    /// newest version instead. Returns `None` if the row has lost the unique entry by which it was found.
    fn get_latest(&mut self, data: &Data, request: Request<'_>) -> Result<Option<Outcome>> {
        self.begin_implicitly();
        if request.id.is_none() || self.txn.as_ref().is_some_and(|it| !it.reads_newest()) {
            return Ok(None);
        }
        let Some((catalog, checked)) = self.instance.store.recent_catalog()? else {
            return Ok(None);
        };
        // The ordinary way reports errors, since the catalog may lack a new table.
        let planned =
            self.plan_with(&catalog, (data, request.id), request.parameters, Snapshot::at(checked));
        let is_shared =
            |table: &Arc<Table>| self.txn.as_ref().is_none_or(|it| !it.may_have_written(table));
        let planned = planned.ok().filter(|it| it.single_get.as_ref().is_some_and(is_shared));
        let Some(planned) = planned else { return Ok(None) };
        let options = self.take_options(false);
        let mut txn = Txn::latest(&self.instance.store, options);
        let outcome = self.run(&planned, request, Some(&mut txn), None)?;
        // After a long wait, the row may have moved to a rebuilt table.
        Ok((!txn.is_outrun() && self.instance.store.is_recent(&catalog)?).then_some(outcome))
    }

    /// Returns the plan of a statement, by a catalog that is valid for its snapshot if it has one.
    fn plan(
        &self,
        data: &Data,
        request: Request<'_>,
        snapshot: Option<Snapshot>,
    ) -> Result<Arc<Planned>> {
        let store = &self.instance.store;
        let plan = |catalog| {
            self.plan_with(
                &catalog,
                (data, request.id),
                request.parameters,
                snapshot.unwrap_or(Snapshot::ANY),
            )
        };
        match plan(
            snapshot.map_or_else(
                || Ok(store.cached_catalog()),
                |it| store.leased_catalog(it.read_ts),
            )?,
        ) {
            // It may have been created within the lease.
            Err(error) if error.kind == Kind::UnknownTable => plan(store.current_catalog()?),
            result => result,
        }
    }

    fn executor<'a>(
        &'a self,
        planned: &'a Planned,
        parameters: &'a [Value],
        txn: Option<&'a mut Txn>,
    ) -> Executor<'a> {
        self.locks.journal.begin_run();
        let mut resources = self.resources();
        resources.now = planned.now.unwrap_or(resources.now);
        Executor::new(resources, txn, planned.slots)
            .with(parameters, &planned.read_slots)
            .enforcing(
                planned.references.as_deref().filter(|_| self.settings().checks_foreign_keys),
            )
    }

    /// Runs a plan. The rows of a query go to `output` as they are found, or else into the outcome.
    fn run(
        &self,
        planned: &Arc<Planned>,
        request: Request<'_>,
        txn: Option<&mut Txn>,
        output: Option<&mut (dyn Output + '_)>,
    ) -> Result<Outcome> {
        let parameters = planned.parameters(request.parameters);
        let (mut executor, mut outcome) =
            (self.executor(planned, &parameters, txn), Outcome::default());
        match (&planned.statement, output) {
            (Statement::Query(query), None) => {
                let rows = executor.collect(&query.plan, &planned.outputs)?;
                (outcome.found_rows, outcome.rows) = (rows.len, Some((planned.clone(), rows)));
            }
            (Statement::Query(query), Some(output)) => {
                output.heading(&planned.heading)?;
                executor.stream(&query.plan, &planned.outputs, |row| {
                    outcome.found_rows += 1;
                    output.row(&planned.heading, row)
                })?;
            }
            (Statement::Update { rows, .. } | Statement::Delete { rows, .. }, _)
                if !rows.is_restricted && self.settings().has_safe_updates =>
            {
                bail!(
                    UnsafeUpdate,
                    "You are using safe update mode and you tried to update a table without a WHERE that uses a KEY column."
                )
            }
            (Statement::Insert(insert), _) => outcome.changes = executor.insert(insert)?,
            (Statement::Update { rows, targets }, _) => {
                outcome.changes = executor.update(rows, targets)?
            }
            (Statement::Delete { rows, targets, ignore }, _) => {
                outcome.changes = executor.delete(rows, targets, *ignore)?
            }
        }
        let (found_rows, insert_id) =
            (executor.found_rows.unwrap_or(outcome.found_rows), executor.insert_id);
        Ok(Outcome { warnings: executor.warnings, found_rows, insert_id, ..outcome })
    }
}

/// Sends collected rows. The first is sent in any case: a killed `SLEEP` has a result.
fn send(
    heading: &Heading,
    rows: Collected,
    output: &mut dyn Output,
    interrupt: &Interrupt,
) -> Result<()> {
    output.heading(heading)?;
    rows.into_rows().enumerate().try_for_each(|(at, row)| {
        if at > 0 {
            interrupt.check()?;
        }
        output.row(heading, &row?)
    })
}
