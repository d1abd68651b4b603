//! Plans statements, and keeps the plans of those that may come again: [`Plans`].

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use client::Timestamp;
use foldhash::HashMap;

use super::Session;
use crate::catalog::Catalog;
use crate::datum::Value;
use crate::error::Result;
use crate::instance::{Kept, PlanId, Planned};
use crate::output::Heading;
use crate::plan::{Statement, slots_of};
use crate::planner::{Dependencies, Environment, Guard, Planner};
use crate::result::ResultColumn;
use crate::store::Txn;
use crate::syntax::ast::{Data, Expr, Limit, Query};

/// Maximum number of plans of a session. When it is reached, those that were not used twice are dropped.
const PLANS_MAX: usize = 128;

/// Limits of a plan that is kept: its nodes and slots, and the bytes of parameters that are part of it.
const SIZE_MAX: usize = 2000;
const PARAMETER_BYTES_MAX: usize = 16 << 10;

/// The transaction for which a statement is planned.
#[derive(Clone, Copy)]
pub(super) struct Snapshot {
    pub(super) read_ts: Timestamp,
    pub(super) is_serializable: bool,
}

/// The plans of a session.
#[derive(Default)]
pub(super) struct Plans(Mutex<State>);

#[derive(Default)]
struct State {
    /// Each plan has a flag that is set when it is reused.
    kept: HashMap<PlanId, (Arc<Kept>, bool)>,
    /// The plan that is dropped when the running statement ends.
    transient: Option<PlanId>,
}

impl Snapshot {
    /// That of a statement that reads no rows.
    pub(super) const ANY: Snapshot = Snapshot::at(Timestamp(u64::MAX));

    pub(super) const fn at(read_ts: Timestamp) -> Snapshot {
        Snapshot { read_ts, is_serializable: false }
    }

    pub(super) fn of(txn: &Txn) -> Snapshot {
        Snapshot { read_ts: txn.read_ts, is_serializable: txn.is_serializable() }
    }
}

impl Plans {
    pub(super) fn end_statement(&self) {
        let mut state = self.state();
        if let Some(id) = state.transient.take() {
            state.kept.remove(&id);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a plan if it fits.
    fn get(&self, id: PlanId, fits: impl Fn(&Kept) -> bool) -> Option<Arc<Planned>> {
        let mut state = self.state();
        let (kept, is_reused) = state.kept.get_mut(&id).filter(|it| fits(&it.0))?;
        *is_reused = true;
        Some(kept.planned.clone())
    }

    fn keep(&self, id: PlanId, kept: Arc<Kept>, is_transient: bool) {
        let mut state = self.state();
        while state.kept.len() >= PLANS_MAX {
            state.kept.retain(|_, (_, is_reused)| std::mem::take(is_reused));
        }
        state.kept.insert(id, (kept, false));
        state.transient = is_transient.then_some(id);
    }
}

impl Session {
    /// Returns the plan of a statement. With an `id`, it may be an earlier one, and is kept.
    pub(super) fn plan_with(
        &self,
        catalog: &Arc<Catalog>,
        (data, id): (&Data, Option<PlanId>),
        parameters: &[Value],
        snapshot: Snapshot,
    ) -> Result<Arc<Planned>> {
        let statistics = Arc::downgrade(&self.instance.store.statistics.all());
        let limit = id.and_then(|_| self.settings().select_limit);
        let settings = (
            self.user_id,
            self.settings().collation,
            self.settings().mode,
            self.settings().zone,
            snapshot.is_serializable,
            limit,
        );
        let fits = |kept: &Kept| {
            (kept.catalog.as_ptr() == Arc::as_ptr(catalog) && kept.statistics.ptr_eq(&statistics))
                && (&kept.user, &kept.database, kept.settings)
                    == (&self.user, &self.database, settings)
                && kept.complete_since <= snapshot.read_ts
                && kept.admits(parameters)
        };
        if let Some(planned) = id.and_then(|id| self.earlier_plan(id, fits)) {
            return Ok(planned);
        }
        let dependencies = Dependencies::new(id.is_some_and(|it| !it.is_description));
        let limited = limit.and_then(|it| limited(data, it));
        let (planned, size) =
            self.with_environment(catalog, parameters, snapshot, &dependencies, |it| {
                plan(it, limited.as_ref().unwrap_or(data))
            })?;
        self.instance.metrics.plans.inc();
        dependencies
            .take_estimated()
            .into_iter()
            .for_each(|table| self.instance.store.statistics.want(table));
        let (planned, complete_since) = (Arc::new(planned), dependencies.complete_since());
        // An older snapshot has a worse plan than the next one may have.
        if let Some(id) = id.filter(|_| complete_since <= snapshot.read_ts) {
            let guards = dependencies.guards(parameters);
            let bytes = guards
                .iter()
                .map(|it| if let Guard::Value(value) = it { value.memory_bytes() } else { 0 });
            let is_large = size > SIZE_MAX || bytes.sum::<usize>() > PARAMETER_BYTES_MAX;
            let kept = Kept {
                planned: planned.clone(),
                catalog: Arc::downgrade(catalog),
                statistics,
                user: self.user.clone(),
                database: self.database.clone(),
                settings,
                complete_since,
                guards,
                peeks: dependencies.take_peeks(),
            };
            let is_lasting = !is_large && !dependencies.is_transient();
            self.keep_plan(id, kept, is_lasting.then_some(size));
        }
        Ok(planned)
    }

    /// Returns a plan of this session that fits, or else one of another.
    fn earlier_plan(&self, id: PlanId, fits: impl Fn(&Kept) -> bool) -> Option<Arc<Planned>> {
        self.plans.get(id, &fits).or_else(|| {
            let kept = self.instance.plans.get(&self.shared_key(id)?).filter(|it| fits(it))?;
            self.plans.keep(id, kept.clone(), false);
            Some(kept.planned.clone())
        })
    }

    /// Caches a plan, with `size` as its weight. `None` keeps it only until the statement ends.
    fn keep_plan(&self, id: PlanId, kept: Kept, size: Option<usize>) {
        let kept = Arc::new(kept);
        if let Some((key, size)) = self.shared_key(id).zip(size) {
            self.instance.plans.insert(key, kept.clone(), size);
        }
        self.plans.keep(id, kept, size.is_none());
    }

    /// Returns `None` if the plan is only this session's. A temporary table may hide another one.
    fn shared_key(&self, id: PlanId) -> Option<(PlanId, u64, Option<String>)> {
        (id.is_shared && self.temporary.is_empty())
            .then(|| (id, self.user_id, self.database.clone()))
    }

    pub(super) fn with_environment<T>(
        &self,
        catalog: &Catalog,
        parameters: &[Value],
        Snapshot { read_ts, is_serializable }: Snapshot,
        dependencies: &Dependencies,
        body: impl FnOnce(Environment<'_>) -> Result<T>,
    ) -> Result<T> {
        body(Environment {
            catalog,
            user: self.account(catalog)?,
            database: self.database.as_deref(),
            parameters,
            variable: &|name| self.variable(name),
            system_table: &|name, subjects| self.system_table(name, subjects),
            temporary: &self.temporary,
            zone: self.settings().zone,
            now: chrono::Utc::now().naive_utc(),
            collation: self.settings().collation,
            mode: self.settings().mode,
            read_ts,
            is_serializable,
            statistics: &self.instance.store.statistics.all(),
            dependencies,
        })
    }
}

/// Applies `sql_select_limit`; `None` unless the statement is a query without a limit.
fn limited(data: &Data, count: u64) -> Option<Data> {
    let Data::Query(query) = data else { return None };
    let limit = Some(Limit { count: Expr::literal(count), offset: None });
    (!query.has_limit()).then(|| Data::Query(Query { limit, ..query.clone() }))
}

/// Returns the plan of a statement, and its size.
fn plan(environment: Environment<'_>, data: &Data) -> Result<(Planned, usize)> {
    let mut planner = Planner::without_figures(environment);
    let mut statement = planner.statement(data)?;
    if planner.lacks_figures(&statement) {
        planner = Planner::new(environment);
        statement = planner.statement(data)?;
    }
    let slots = planner.slots;
    let (read_slots, outputs, columns) = match &statement {
        Statement::Query(query) => {
            let columns = query.fields.iter().map(|it| ResultColumn::of(it)).collect();
            (statement.read_slots(slots), slots_of(&query.fields), columns)
        }
        Statement::Insert(_) => (statement.read_slots(slots), Vec::new(), Default::default()),
        _ => Default::default(),
    };
    let single_get = statement.single_get().filter(|_| planner.tables == 1).cloned();
    let references = (planner.locks_exclusively || !matches!(statement, Statement::Query(_)))
        .then(|| environment.catalog.references().clone());
    let now = environment.dependencies.is_transient().then_some(environment.now);
    let conversions = environment.dependencies.conversions();
    let planned = Planned {
        statement,
        slots,
        read_slots,
        outputs,
        heading: Heading::new(columns),
        single_get,
        references,
        now,
        conversions,
    };
    Ok((planned, planner.size()))
}
