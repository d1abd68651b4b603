//! The plan for the rows of one relation of a join. One that runs for each row of others is either read once into a hash
//! table, or begins with lookups that may give way to such a table.

use super::{Join, Relation, Unplanned};
use crate::datum::{Context, Type};
use crate::plan::{Bounds, Expr, Hash, Operator, Plan, Scan, Slot, TableRef, cannot_fail};
use crate::planner::Environment;
use crate::planner::access::{self, Wanted};
use crate::planner::cost::{Estimator, HASHED_ROW, RETURNED_ROW, SCANNED_ROW};
use crate::planner::presort::Presort;
use crate::planner::selected::Selected;
use crate::syntax::ast::Comparison;

/// A derived table gets lookups if this many of them cost less than reading it.
const LOOKUPS_MIN: f64 = 3.0;

/// The conditions that are checked on the rows of a relation.
struct Conditions {
    all: Vec<Expr>,
    /// The slots of the relation.
    own: Vec<Slot>,
}

impl Relation {
    /// Returns its plan, and whether the rows have the wanted order.
    pub(super) fn plan(
        self,
        environment: &Environment<'_>,
        conditions: Vec<Expr>,
        wanted: Wanted<'_>,
        is_repeated: bool,
    ) -> (Plan, bool) {
        let conditions = Conditions { all: conditions, own: self.slots() };
        let is_repeated = is_repeated || !conditions.all.iter().all(|it| conditions.is_local(it));
        match self {
            Relation::Optional(join) => (optional(environment, join, conditions), false),
            Relation::Derived { query, outer, .. } => {
                derived(environment, (query, outer), conditions, wanted, is_repeated)
            }
            Relation::Table(source) => table(environment, &source, conditions, wanted, is_repeated),
        }
    }

    /// Plans it for a single run, although its conditions may name rows before it. A hash table would not pay.
    pub(super) fn plan_once(
        self,
        environment: &Environment<'_>,
        all: Vec<Expr>,
        wanted: Wanted<'_>,
    ) -> (Plan, bool) {
        match &self {
            Relation::Table(source) => {
                let rows = |all| {
                    table(environment, source, Conditions { all, own: self.slots() }, wanted, false)
                };
                let presort = Presort::of(environment, source, &Vec::from_iter(&all), wanted);
                let (plain, is_ordered) = rows(all);
                // A scan that begins with a subquery reads only the rows that pass it.
                let is_narrow = plain.first_scan().is_none_or(access::reads_subquery);
                match presort.filter(|_| !is_ordered && !is_narrow) {
                    Some(presort) => (presort.plan(|it| rows(it).0), true),
                    None => (plain, is_ordered),
                }
            }
            _ => self.plan(environment, all, wanted, false),
        }
    }
}

impl Conditions {
    fn is_local(&self, condition: &Expr) -> bool {
        condition.slots().iter().all(|it| self.own.contains(it))
    }

    /// Returns a hash operator whose keys are the equalities with other relations.
    fn hash(&self) -> Hash {
        let sides = || self.all.iter().filter_map(|it| sides_of(it, &self.own));
        let mut keys: Vec<_> =
            sides().filter(|it| have_same_keys(*it)).map(|it| it.map(Expr::clone)).collect();
        // Equal numbers are equal as doubles, and the conditions are still checked afterwards.
        let numbers = sides()
            .filter(|sides| !have_same_keys(*sides) && sides.iter().all(|it| it.ty().is_number()));
        let numbers = further_keys(&keys, numbers);
        keys.extend(numbers.into_iter().map(|sides| sides.map(|it| it.cast(&Type::Double))));
        let strict = keys.len();
        let null_safe = self.all.iter().filter_map(|it| null_safe_sides_of(it, &self.own));
        keys.extend(further_keys(&keys, null_safe.filter(|it| have_same_keys(*it))));
        let (build, probe) = keys.into_iter().map(<(Expr, Expr)>::from).unzip();
        let kept = self.own.clone();
        Hash {
            build,
            probe,
            strict,
            kept,
            outer: Vec::new(),
            lookup: None,
            has_finer_lookup: false,
            rows: 0,
            comes_first: false,
            partials: 0,
        }
    }

    /// Takes those that can be checked before the rows enter a hash table.
    fn take_local(&mut self) -> Vec<Expr> {
        let all = std::mem::take(&mut self.all).into_iter();
        let (local, others) = all.partition(|it| self.is_local(it) && !it.is_volatile());
        self.all = others;
        local
    }
}

fn optional(environment: &Environment<'_>, join: Join, conditions: Conditions) -> Plan {
    let is_stable = !join.conditions.iter().chain(&conditions.all).any(Expr::is_volatile);
    // In an anti-join, the first partner rejects the row as well as all of them do.
    let plan = if is_stable && conditions.all.iter().any(|it| join.fails_with_partner(it)) {
        let (plan, _) = join.plan(environment, Wanted::ANY_ONE, true);
        plan.then(Operator::Limit { offset: 0, count: 1 })
    } else {
        join.plan(environment, Wanted::default(), true).0
    };
    plan.then(Operator::OrNulls(conditions.own)).filter(conditions.all)
}

fn derived(
    environment: &Environment<'_>,
    (mut query, outer): (Box<dyn Unplanned>, Vec<Slot>),
    mut conditions: Conditions,
    wanted: Wanted<'_>,
    is_repeated: bool,
) -> (Plan, bool) {
    let all = std::mem::take(&mut conditions.all).into_iter();
    conditions.all = all
        .filter_map(
            |it| if conditions.is_local(&it) { query.take(environment, it) } else { Some(it) },
        )
        .collect();
    if !is_repeated {
        // A limit says little about the rows that a filter takes.
        let wanted =
            if conditions.all.is_empty() { wanted } else { Wanted::first(wanted.order, None) };
        let (plan, is_ordered) = query.plan_for(environment, wanted);
        return (plan.filter(conditions.all), is_ordered);
    }
    let local = conditions.take_local();
    let mut hash = Hash { outer, ..conditions.hash() };
    if hash.outer.is_empty()
        && let Some((lookup, cost)) = keyed(environment, &*query, &conditions)
    {
        (hash.lookup, hash.rows) = (Some(Box::new(lookup.filter(local.clone()))), in_rows(cost));
    }
    let whole = query.plan(environment).filter(local);
    (whole.then(Operator::Hash(hash)).filter(conditions.all), false)
}

/// Plans a derived table for the keys of one outer row, if an index leads to its rows. Also returns the cost of all rows.
fn keyed(
    environment: &Environment<'_>,
    whole: &dyn Unplanned,
    conditions: &Conditions,
) -> Option<(Plan, f64)> {
    let is_key = |it: &&Expr| sides_of(it, &conditions.own).is_some();
    let keys: Vec<&Expr> = conditions.all.iter().filter(is_key).collect();
    // A serializable transaction never changes to a hash table.
    let mut query =
        (!environment.is_serializable && !keys.is_empty()).then(|| whole.copy(environment))??;
    if keys.into_iter().filter(|it| query.take(environment, Expr::clone(it)).is_none()).count() == 0
    {
        return None;
    }
    let (cost, plan) = (whole.estimate(environment)?.cost, query.plan(environment));
    let scan = plan.first_scan().filter(|_| plan.begins_with_lookups())?;
    let each = Estimator::of(environment, &scan.source)?.cost(scan, false, || 1.0);
    (LOOKUPS_MIN * each < cost).then_some((plan, cost))
}

fn table(
    environment: &Environment<'_>,
    source: &TableRef,
    mut conditions: Conditions,
    wanted: Wanted<'_>,
    is_repeated: bool,
) -> (Plan, bool) {
    let usable: Vec<&Expr> = conditions.all.iter().collect();
    // A hash table takes all rows, whatever the limit is.
    let is_unlimited = is_repeated && wanted.order.is_empty();
    let asked = if is_unlimited { Wanted::default() } else { wanted };
    let (mut scan, mut is_ordered) = access::choose(environment, source, &usable, asked);
    let has_hash_key = is_repeated && !conditions.hash().build.is_empty();
    let input = if let Some(scans) = access::merged(environment, &scan, &usable, has_hash_key) {
        if !scans.iter().all(Scan::is_constant) {
            return (Plan::Merge(scans).filter(conditions.all), false);
        }
        is_ordered = false;
        Plan::Merge(scans)
    } else if scan.is_constant() {
        let exact = access::unfiltered(environment, &scan, &usable);
        let numbered = conditions.all.into_iter().enumerate();
        conditions.all = numbered.filter(|it| !exact.contains(&it.0)).map(|it| it.1).collect();
        Plan::Scan(scan)
    } else {
        if is_unlimited {
            scan.expected = wanted.limit;
        }
        let hash = conditions.hash();
        if !wanted.order.is_empty() || hash.build.is_empty() {
            return (Plan::Scan(scan).filter(conditions.all), is_ordered);
        }
        return (adaptive(environment, scan, hash, conditions, wanted), false);
    };
    if !is_repeated {
        return (input.filter(conditions.all), is_ordered);
    }
    let (mut input, hash) = (input.filter(conditions.take_local()), conditions.hash());
    if wanted.is_any_one && hash.build.len() == conditions.all.len() {
        let selected = Selected::all(source);
        input = selected.distinct_by(environment, &hash.build).without_repeats(input);
    }
    (input.then(Operator::Hash(hash)).filter(conditions.all), is_ordered)
}

/// Returns lookups in a table that give way to a hash table. With statistics, that holds only the rows that can matter.
fn adaptive(
    environment: &Environment<'_>,
    lookup: Scan,
    mut hash: Hash,
    conditions: Conditions,
    wanted: Wanted<'_>,
) -> Plan {
    let source = &lookup.source;
    let mut selected = Selected::all(source);
    // Without statistics, only a count of the produced rows stops an attempt to read the table, so no filter may hide any.
    if Estimator::of(environment, source).is_some() && !source.is_locking {
        let is_early = |it: &&Expr| conditions.is_local(it) && cannot_fail(it);
        selected.conditions = conditions.all.iter().filter(is_early).cloned().collect();
        if wanted.is_any_one && selected.conditions.len() + hash.build.len() == conditions.all.len()
        {
            selected = selected.distinct_by(environment, &hash.build);
        }
    }
    hash.rows =
        selected.estimate(environment).map_or(0, |it| in_rows(it.cost + HASHED_ROW * it.rows));
    let whole = selected.plan(environment);
    let is_key = |at: usize| hash.build.iter().any(|it| it.slots().contains(&(source.first + at)));
    let is_finer = |(at, bounds): (usize, &Bounds)| !bounds.is_constant() && !is_key(at);
    hash.has_finer_lookup = lookup.boundable_columns().zip(&lookup.bounds).any(is_finer);
    hash.lookup = Some(Box::new(Plan::Scan(lookup)));
    whole.then(Operator::Hash(hash)).filter(conditions.all)
}

/// Converts a cost to the number of rows that a scan returns for it.
fn in_rows(cost: f64) -> usize {
    (cost / (SCANNED_ROW + RETURNED_ROW)) as usize
}

/// Splits an equality into a side that reads only `own` slots, and a side that reads only others.
fn sides_of<'e>(condition: &'e Expr, own: &[Slot]) -> Option<[&'e Expr; 2]> {
    let Expr::Compare(Comparison::Eq, pair) = condition else { return None };
    own_first(pair, own)
}

/// The same for `<=>`.
fn null_safe_sides_of<'e>(condition: &'e Expr, own: &[Slot]) -> Option<[&'e Expr; 2]> {
    let Expr::Call(function, operands, _) = condition else { return None };
    own_first(operands[..].try_into().ok().filter(|_| function.name() == "<=>")?, own)
}

fn own_first<'e>([a, b]: &'e [Expr; 2], own: &[Slot]) -> Option<[&'e Expr; 2]> {
    let reads = |expr: &Expr, is_own: bool| {
        let slots = expr.slots();
        !slots.is_empty() && slots.iter().all(|it| own.contains(it) == is_own)
    };
    let sides = [[a, b], [b, a]].into_iter().find(|it| reads(it[0], true) && reads(it[1], false));
    sides.filter(|_| !a.is_volatile() && !b.is_volatile())
}

/// Returns the candidates that may join some hash keys. A key is computed for all rows, so it must not report a fault of one
/// that the other keys reject.
fn further_keys<'e>(
    keys: &[[Expr; 2]],
    candidates: impl Iterator<Item = [&'e Expr; 2]>,
) -> Vec<[Expr; 2]> {
    let key = |side: &Expr| match side {
        _ if keys.is_empty() || cannot_fail(side) => Some(side.clone()),
        Expr::Read(text, Context::Real | Context::UncheckedReal, ty) if cannot_fail(text) => {
            Some(Expr::Read(text.clone(), Context::UncheckedReal, ty.clone()))
        }
        _ => None,
    };
    candidates.filter_map(|[own, other]| Some([key(own)?, key(other)?])).collect()
}

/// Whether two operands are equal exactly if their keys are.
fn have_same_keys(sides: [&Expr; 2]) -> bool {
    let [a, b] = sides.map(Expr::ty);
    a.has_keys_of(&b) || (a.is_moment() && b.is_moment())
}
