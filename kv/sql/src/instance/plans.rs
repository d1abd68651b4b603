//! Plans with all that they depend on, and those that the sessions of a server share: [`SharedPlans`].
//!
//! Each session also keeps the plans that it has used. So the shared ones serve a statement's first execution in a session, and
//! sessions whose parameters need different plans do not displace each other's.

use std::borrow::Cow;
use std::sync::{Arc, Weak};

use client::Timestamp;

use super::shared::Shared;
use crate::catalog::{AllStatistics, Catalog, References, Table};
use crate::datum::{Collation, Value, Zone};
use crate::mode::SqlMode;
use crate::output::Heading;
use crate::plan::{Slot, Statement};
use crate::planner::{Conversion, Guard, Peek};
use crate::syntax::Parsed;

/// Maximum number of nodes and slots of all shared plans.
pub(super) const SHARED_SIZE_MAX: u64 = 128 << 10;

/// The server's plan cache, keyed by statement, user id and current database.
pub(crate) type SharedPlans = Shared<(PlanId, u64, Option<String>), Arc<Kept>>;

/// Names the plan of a parsed statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PlanId {
    statement: u64,
    /// Whether other sessions may get the same statement.
    pub(crate) is_shared: bool,
    /// Whether the plan is made without parameters, only for the columns of its result.
    pub(crate) is_description: bool,
}

/// A statement that is ready to run.
pub(crate) struct Planned {
    pub(crate) statement: Statement,
    pub(crate) slots: usize,
    /// Of a query: whether it reads each slot, the slots of its result, and their description.
    pub(crate) read_slots: Vec<bool>,
    pub(crate) outputs: Vec<Slot>,
    pub(crate) heading: Heading,
    /// Its table, if it reads one row by a unique key, and so needs no snapshot.
    pub(crate) single_get: Option<Arc<Table>>,
    /// Of a write: the foreign keys of its catalog.
    pub(crate) references: Option<Arc<References>>,
    /// The time of its statement, if it serves only one and may contain that time.
    pub(crate) now: Option<chrono::NaiveDateTime>,
    pub(crate) conversions: Vec<Conversion>,
}

/// A plan with all that it depends on.
pub(crate) struct Kept {
    pub(crate) planned: Arc<Planned>,
    /// Weak references keep their addresses from being used again.
    pub(crate) catalog: Weak<Catalog>,
    pub(crate) statistics: Weak<AllStatistics>,
    pub(crate) user: String,
    pub(crate) database: Option<String>,
    pub(crate) settings: (u64, Collation, SqlMode, Zone, bool, Option<u64>),
    pub(crate) complete_since: Timestamp,
    pub(crate) guards: Vec<Guard>,
    pub(crate) peeks: Vec<Peek>,
}

impl PlanId {
    pub(crate) fn of(parsed: &Parsed) -> PlanId {
        PlanId { statement: parsed.id, is_shared: parsed.is_shared, is_description: false }
    }

    pub(crate) fn of_description(parsed: &Parsed) -> PlanId {
        PlanId { is_description: true, ..PlanId::of(parsed) }
    }
}

impl Planned {
    /// Returns the parameters of an execution for which it was chosen, followed by their conversions.
    pub(crate) fn parameters<'a>(&self, given: &'a [Value]) -> Cow<'a, [Value]> {
        if self.conversions.is_empty() {
            return given.into();
        }
        let converted = |it: &Conversion| it.apply(given).expect("the plan was chosen for them");
        given.iter().cloned().chain(self.conversions.iter().map(converted)).collect()
    }
}

impl Kept {
    pub(crate) fn admits(&self, parameters: &[Value]) -> bool {
        self.guards.len() == parameters.len()
            && self.guards.iter().zip(parameters).all(|(guard, value)| guard.admits(value))
            && self.planned.conversions.iter().all(|it| it.apply(parameters).is_some())
            && (self.peeks.is_empty() || self.is_cheap_for(&self.planned.parameters(parameters)))
    }

    fn is_cheap_for(&self, parameters: &[Value]) -> bool {
        self.peeks.iter().all(|it| it.admits(parameters))
    }
}
