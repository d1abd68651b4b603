//! The scans that an operator begins for each of its rows: [`Lookup`].

use std::slice;

use super::{Bounds, Expr, Hash, Operator, Plan, Scan, has_subquery};

/// A scan whose keys depend on the row of an enclosing operator, and on nothing that is computed after that row but `left`.
#[derive(Clone, Copy)]
pub(crate) struct Lookup<'p> {
    pub(crate) scan: &'p Scan,
    /// The left side of the join that begins the scan for each of its rows.
    pub(crate) left: Option<&'p Plan>,
    /// The input of the hash table that may take its place.
    pub(crate) hashed: Option<&'p Plan>,
    /// The plan of the subquery whose rows may do so.
    pub(crate) subquery: Option<&'p Plan>,
}

impl Plan {
    /// Returns the lookups with which a run of this plan begins, followed by those that its joins make for their rows.
    pub(crate) fn lookups(&self) -> Vec<Lookup<'_>> {
        match self {
            Plan::Unary(input, Operator::Hash(Hash { lookup: Some(lookup), .. })) => {
                let mut lookups = lookup.lookups();
                lookups.iter_mut().for_each(|it| it.hashed = Some(input));
                lookups
            }
            Plan::Join { left, right } if left.begins_with_lookups() => {
                let later = right.lookups().into_iter().filter(|it| it.left.is_none());
                left.lookups()
                    .into_iter()
                    .chain(later.map(|it| Lookup { left: Some(left), ..it }))
                    .collect()
            }
            Plan::Unary(input, _) | Plan::Join { left: input, .. } => input.lookups(),
            Plan::Set { left, right, .. } => [left.lookups(), right.lookups()].concat(),
            Plan::Scan(scan) => lookups_among(slice::from_ref(scan)),
            Plan::Merge(scans) => lookups_among(scans),
            _ => Vec::new(),
        }
    }

    /// Whether it begins with a lookup, also on each side of a set operation.
    pub(crate) fn begins_with_lookups(&self) -> bool {
        match self {
            Plan::Unary(_, Operator::Hash(Hash { lookup: Some(first), .. }))
            | Plan::Unary(first, _)
            | Plan::Join { left: first, .. } => first.begins_with_lookups(),
            Plan::Set { left, right, .. } => {
                left.begins_with_lookups() && right.begins_with_lookups()
            }
            Plan::Scan(scan) => is_lookup(&scan.bounds),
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
            Plan::Unary(input, _) | Plan::Join { left: input, .. } => input.expected(),
            Plan::Scan(scan) => scan.expected,
            _ => None,
        }
    }
}

/// Returns the lookups of the subqueries in some expressions.
pub(crate) fn lookups_in<'p>(exprs: impl IntoIterator<Item = &'p Expr>) -> Vec<Lookup<'p>> {
    let mut lookups = Vec::new();
    for expr in exprs {
        expr.walk(&mut |part| match part {
            Expr::Subquery(subquery, _) if !subquery.outer.is_empty() => {
                let first = subquery.probes.as_ref().map_or(&**subquery, |it| &it.equal);
                lookups.extend(first.query.plan.lookups())
            }
            // Its probes last until its rows are read, or for good if those do not fit in memory.
            Expr::Subquery(subquery, _)
                if let Some(probes) = subquery.probes.as_ref().filter(|it| it.count_max > 0) =>
            {
                let own = probes.equal.query.plan.lookups().into_iter();
                lookups.extend(own.map(|it| Lookup { subquery: Some(&subquery.query.plan), ..it }));
            }
            _ => {}
        });
    }
    lookups
}

fn lookups_among(scans: &[Scan]) -> Vec<Lookup<'_>> {
    let lookups = scans.iter().filter(|it| is_lookup(&it.bounds));
    lookups.map(|scan| Lookup { scan, left: None, hashed: None, subquery: None }).collect()
}

/// Whether bounds read a row, and can be computed from it without a query.
fn is_lookup(bounds: &[Bounds]) -> bool {
    let needs_query = |simple: &Bounds| match simple {
        Bounds::Compare(_, value) => has_subquery(value),
        other => other.has_subquery(),
    };
    !bounds.iter().all(Bounds::is_constant) && !bounds.iter().any(|it| it.has(&needs_query))
}
