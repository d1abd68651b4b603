//! The relations that are ordered: [`Member`].

use crate::plan::{Estimate, TableRef};

/// A set of relations of a join, by their positions.
pub(in crate::planner) type Set = u128;

/// A relation as the single member of a set.
pub(in crate::planner) type Member<'a> = (Set, Source<'a>);

#[derive(Clone, Copy)]
pub(in crate::planner) enum Source<'a> {
    Table(&'a TableRef),
    Derived(Option<Estimate>),
}

impl<'a> Source<'a> {
    pub(super) fn table(self) -> Option<&'a TableRef> {
        if let Source::Table(table) = self { Some(table) } else { None }
    }
}
