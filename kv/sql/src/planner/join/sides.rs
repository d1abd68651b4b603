//! The side of a hash join that is kept in memory.
//!
//! A report begins with the few rows of its filters, and joins a large table without an index. That table should stream past
//! the few rows: a hash table of its own would grow with the data, and spill.

use crate::plan::{Hash, Operator, Plan};

/// Joins two plans. If `right` reads a relation into a hash table, `left` goes into the table instead, and the rows come in the
/// order of that relation.
pub(super) fn swapped(left: Plan, right: Plan) -> Plan {
    let join = |left, right| Plan::Join { left: Box::new(left), right: Box::new(right) };
    let Plan::Unary(hashed, filter @ Operator::Filter(_)) = right else { return join(left, right) };
    match *hashed {
        Plan::Unary(large, Operator::Hash(hash))
            if hash.lookup.is_none() && hash.outer.is_empty() && hash.strict > 0 =>
        {
            let (build, probe, kept) = (hash.probe, hash.build, left.filled_slots());
            let hash = Hash { build, probe, kept, comes_first: true, ..hash };
            join(*large, left.then(Operator::Hash(hash)).then(filter))
        }
        other => join(left, Plan::Unary(Box::new(other), filter)),
    }
}
