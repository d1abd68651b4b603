//! The scans that an operator begins for each of its rows: [`Lookup`].

use std::{ptr, slice};

use foldhash::{HashMap, HashMapExt};

use super::{Bounds, Expr, Hash, Operator, Plan, Scan, Subquery, has_subquery};

/// Number of [ranks](Lookup::rank). Lookups that lie deeper are left to the operators in between.
pub(crate) const RANKS: usize = 6;

/// Number of nested subqueries that are searched. Copies of an expression share theirs, so each level may multiply the work.
const LEVELS: usize = 4;

/// A scan whose keys depend on the row of an enclosing operator, and on nothing that is computed after that row but `lefts`.
pub(crate) struct Lookup<'p> {
    pub(crate) scan: &'p Scan,
    /// The plans for each of whose rows the next one runs, and after the last one the scan.
    pub(crate) lefts: Vec<&'p Plan>,
    /// The number of operators in between that could fetch it too, each for fewer rows.
    pub(crate) rank: usize,
    /// The input of the hash table that may take its place.
    pub(crate) hashed: Option<&'p Plan>,
    /// The plan of the subquery whose rows may do so.
    pub(crate) subquery: Option<&'p Plan>,
}

impl Lookup<'_> {
    /// Whether its keys depend on the rows of other scans.
    pub(crate) fn is_indirect(&self) -> bool {
        !self.lefts.is_empty() || has_computed_bounds(self.scan)
    }
}

impl Plan {
    /// Returns the lookups of a run of this plan, each after those that give its keys.
    pub(crate) fn lookups(&self) -> Vec<Lookup<'_>> {
        distinct(self.lookups_within(LEVELS))
    }

    fn lookups_within(&self, levels: usize) -> Vec<Lookup<'_>> {
        match self {
            Plan::Unary(input, Operator::Hash(hash)) => {
                let mut lookups = of_subqueries(&hash.probe, levels);
                match &hash.lookup {
                    Some(lookup) => {
                        let own = lookup.lookups_within(levels).into_iter();
                        lookups.extend(own.map(|it| Lookup { hashed: Some(input), ..it }));
                    }
                    None => lookups.extend(input.lookups_within(levels)),
                }
                lookups
            }
            Plan::Unary(input, operator) => {
                input.lookups_before(levels, || of_subqueries(operator.exprs(), levels))
            }
            Plan::Join { left, right } => {
                left.lookups_before(levels, || right.lookups_within(levels))
            }
            Plan::Set { left, right, .. } => {
                [left, right].into_iter().flat_map(|it| it.lookups_within(levels)).collect()
            }
            Plan::Scan(scan) => of_scans(slice::from_ref(scan), levels),
            Plan::Merge(scans) => of_scans(scans, levels),
            _ => Vec::new(),
        }
    }

    /// Returns its lookups, and then those that are made for each of its rows, if it can produce these without a request.
    fn lookups_before<'p>(
        &'p self,
        levels: usize,
        later: impl FnOnce() -> Vec<Lookup<'p>>,
    ) -> Vec<Lookup<'p>> {
        let mut lookups = self.lookups_within(levels);
        if !lookups.is_empty() || self.begins_in_memory() {
            for mut lookup in later().into_iter().filter(|it| it.rank + 1 < RANKS) {
                lookup.lefts.insert(0, self);
                lookup.rank += 1;
                lookups.push(lookup);
            }
        }
        lookups
    }

    /// Whether it begins with constants, or with a hash table that its first run leaves behind.
    fn begins_in_memory(&self) -> bool {
        match self {
            Plan::Values { .. } => true,
            Plan::Unary(_, Operator::Hash(hash)) => hash.outer.is_empty(),
            Plan::Unary(first, _) | Plan::Join { left: first, .. } => first.begins_in_memory(),
            _ => false,
        }
    }

    /// Whether it begins with a lookup, also on each side of a set operation.
    pub(crate) fn begins_with_lookups(&self) -> bool {
        self.begins_with(
            |it| matches!(it, Plan::Scan(scan) if is_lookup(scan) && !has_computed_bounds(scan)),
        )
    }

    /// Whether a run reads no table from its start: it may also begin with keys from further subqueries, with those of a hash
    /// table that is built once, or with constants.
    pub(crate) fn is_keyed(&self) -> bool {
        self.begins_with(|it| match it {
            Plan::Values { .. } => true,
            Plan::Scan(scan) => is_lookup(scan),
            Plan::Unary(_, Operator::Hash(hash)) => hash.outer.is_empty() && !hash.probe.is_empty(),
            _ => false,
        })
    }

    fn begins_with(&self, test: fn(&Plan) -> bool) -> bool {
        match self {
            _ if test(self) => true,
            Plan::Unary(_, Operator::Hash(Hash { lookup: Some(first), .. }))
            | Plan::Unary(first, _)
            | Plan::Join { left: first, .. } => first.begins_with(test),
            Plan::Set { left, right, .. } => left.begins_with(test) && right.begins_with(test),
            _ => false,
        }
    }

    /// Returns the scan with which its first run begins.
    pub(crate) fn first_scan(&self) -> Option<&Scan> {
        match self {
            Plan::Unary(_, Operator::Hash(Hash { lookup: Some(first), .. }))
            | Plan::Unary(first, _)
            | Plan::Join { left: first, .. }
            | Plan::Set { left: first, .. } => first.first_scan(),
            Plan::Scan(scan) => Some(scan),
            _ => None,
        }
    }

    /// Returns the number of rows of its first table after which the consumer probably stops.
    pub(crate) fn expected(&self) -> Option<usize> {
        match self {
            Plan::Unary(_, Operator::Continue { expected, .. }) => Some(*expected),
            Plan::Unary(input, _) | Plan::Join { left: input, .. } => input.expected(),
            Plan::Scan(scan) => scan.expected,
            _ => None,
        }
    }
}

/// Returns the lookups of the subqueries in some expressions, each after those that give its keys.
pub(crate) fn lookups_in<'p>(exprs: impl IntoIterator<Item = &'p Expr>) -> Vec<Lookup<'p>> {
    of_subqueries(exprs, LEVELS)
}

fn of_subqueries<'p>(exprs: impl IntoIterator<Item = &'p Expr>, levels: usize) -> Vec<Lookup<'p>> {
    let mut lookups = Vec::new();
    let Some(levels) = levels.checked_sub(1) else { return lookups };
    let within = |it: &'p Subquery| it.query.plan.lookups_within(levels);
    for expr in exprs {
        expr.walk(&mut |part| match part {
            Expr::Subquery(subquery, _) if !subquery.outer.is_empty() => match &subquery.probes {
                Some(probes) => lookups.extend(probes.per_row().flat_map(within)),
                None => lookups.extend(within(subquery)),
            },
            // Its probes last until its rows are read, or for good if those do not fit in memory.
            Expr::Subquery(subquery, _)
                if let Some(probes) = subquery.probes.as_ref().filter(|it| it.count_max > 0) =>
            {
                let own = probes.per_row().flat_map(within);
                lookups.extend(own.map(|it| Lookup { subquery: Some(&subquery.query.plan), ..it }));
            }
            _ => {}
        });
    }
    distinct(lookups)
}

fn of_scans(scans: &[Scan], levels: usize) -> Vec<Lookup<'_>> {
    let mut lookups = Vec::new();
    for scan in scans.iter().filter(|it| is_lookup(it)) {
        for simple in scan.bounds.iter().filter(|it| it.has(&is_computed)).flat_map(Bounds::simple)
        {
            match simple {
                Bounds::Compare(_, value) => lookups.extend(of_subqueries([value], levels)),
                Bounds::Among(subquery, _) if levels > 0 => {
                    lookups.extend(subquery.query.plan.lookups_within(levels - 1));
                }
                _ => {}
            }
        }
        lookups.push(Lookup { scan, lefts: Vec::new(), rank: 0, hashed: None, subquery: None });
    }
    lookups
}

/// Keeps the first lookup of each scan, at the highest rank of them all. A filter repeats the subqueries of its scan's bounds.
fn distinct(mut lookups: Vec<Lookup<'_>>) -> Vec<Lookup<'_>> {
    if lookups.len() > 1 {
        let mut ranks = HashMap::new();
        for lookup in &lookups {
            let rank = ranks.entry(ptr::from_ref(lookup.scan)).or_default();
            *rank = lookup.rank.max(*rank);
        }
        lookups.retain_mut(|it| {
            ranks.remove(&ptr::from_ref(it.scan)).map(|rank| it.rank = rank).is_some()
        });
    }
    lookups
}

/// Whether the bounds of a scan read a row, and not the whole result of an uncorrelated subquery.
fn is_lookup(scan: &Scan) -> bool {
    let is_long = |it: &Bounds| it.has_subquery() && it.is_constant();
    !scan.is_constant() && !scan.bounds.iter().any(|it| it.has(&is_long))
}

fn has_computed_bounds(scan: &Scan) -> bool {
    scan.bounds.iter().any(|it| it.has(&is_computed))
}

/// Whether a simple bound needs a subquery.
fn is_computed(simple: &Bounds) -> bool {
    match simple {
        Bounds::Compare(_, value) => has_subquery(value),
        other => other.has_subquery(),
    }
}
