//! Loose index scans: `DISTINCT`, `MIN` and `MAX` need only the ends of each group of a key.

use super::ranges::{are_known, bounded};
use super::{Wanted, choose, readable_keys};
use crate::codec::entry;
use crate::datum::Type;
use crate::plan::{Expr, Leap, Scan, Slot, TableRef};
use crate::planner::Environment;
use crate::planner::cost::{Estimator, REQUEST};

/// The rows of a table that are enough for a query: one for each combination of values of some columns, and those with
/// the least and the greatest value of another column among them.
pub(in crate::planner) struct Representatives {
    pub(in crate::planner) columns: Vec<Slot>,
    pub(in crate::planner) extreme: Option<Slot>,
    pub(in crate::planner) needs_greatest: bool,
}

impl Representatives {
    /// Returns a scan that leaps from group to group, if the groups are so large that it is clearly cheaper. The conditions
    /// must have one result for equal values.
    pub(in crate::planner) fn scan(
        &self,
        environment: &Environment<'_>,
        source: &TableRef,
        conditions: &[&Expr],
    ) -> Option<Scan> {
        let candidate = |index| {
            let mut scan = Scan::full(source, index);
            scan.leap = Some(self.leap(&scan, conditions)?);
            let scan = bounded(environment, scan, conditions);
            (are_known(&scan.bounds) && !scan.is_point_get()).then_some(scan)
        };
        let scans: Vec<Scan> = readable_keys(environment, source).filter_map(candidate).collect();
        if scans.is_empty() || environment.is_serializable {
            return None;
        }
        let estimator = Estimator::of(environment, source)?;
        let costs = scans.into_iter().map(|it| (cost(&estimator, &it), it));
        let (cost, scan) = costs.min_by(|a, b| a.0.total_cmp(&b.0))?;
        let (plain, _) = choose(environment, source, conditions, Wanted::default());
        (2.0 * cost < estimator.cost(&plain, false, || 1.0)).then_some(scan)
    }

    /// Returns the shortest groups of a key within which only the extreme column matters.
    fn leap(&self, scan: &Scan, conditions: &[&Expr]) -> Option<Leap> {
        let (key, source) = (scan.key_columns(), &scan.source);
        let position = |slot: Slot| key.iter().position(|at| source.first + at == slot);
        let read = self.columns.iter().copied().chain(conditions.iter().flat_map(|it| it.slots()));
        let mut columns = 0;
        for slot in read {
            columns = columns.max(position(slot)? + 1);
        }
        let extreme = self.extreme.map(position).map_or(Some(None), |it| it.map(Some))?;
        let columns = columns.max(extreme.unwrap_or(0));
        let has_extreme = extreme == Some(columns);
        let ty = |at: &usize| &source.table.columns[*at].ty;
        let is_usable = key[..columns].iter().all(|at| entry::is_delimited(ty(at)))
            && key[..columns + usize::from(has_extreme)].iter().all(|at| *ty(at) != Type::Json);
        let needs_last = has_extreme && self.needs_greatest;
        (is_usable && columns > 0).then_some(Leap { columns, has_extreme, needs_last })
    }
}

/// Returns the cost of the requests for the ends of all groups.
fn cost(estimator: &Estimator<'_>, scan: &Scan) -> f64 {
    let Some(leap) = scan.leap else { return f64::INFINITY };
    let values = scan.key_columns()[..leap.columns].iter().enumerate().map(|(position, at)| {
        match scan.bounds.get(position) {
            None => estimator.distinct(*at),
            Some(bounds) => bounds.singles().map_or_else(
                || (estimator.distinct(*at) * estimator.share(*at, bounds)).max(1.0),
                |count| count as f64,
            ),
        }
    });
    REQUEST * (1.0 + values.product::<f64>() * if leap.needs_last { 2.0 } else { 1.0 })
}
