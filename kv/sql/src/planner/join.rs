//! The order of joins. Unless statistics [decide](super::order), the next table is the one that the conditions narrow most,
//! given the tables before it. Each condition is checked as soon as its tables are there.

mod outer;
mod rows;
mod sides;

use std::cmp::Reverse;
use std::sync::Arc;

use super::access::{self, Wanted};
use super::order::{self, Member, Order, Set, Source};
use super::{Environment, equality, presort, simplify};
use crate::plan::{
    Estimate, Expr, Field, Plan, Query, Scan, Slot, SortKey, TableRef, cannot_fail, listed_operand,
};
use crate::syntax::ast::Comparison;

pub(super) const RELATIONS_MAX: usize = Set::BITS as usize;

/// An inner join: the rows of the product of the relations that satisfy all conditions.
#[derive(Default)]
pub(super) struct Join {
    pub(super) relations: Vec<Relation>,
    pub(super) conditions: Vec<Expr>,
}

pub(super) enum Relation {
    Table(TableRef),
    /// A query that fills `slots`, and reads `outer`.
    Derived {
        query: Box<dyn Unplanned>,
        slots: Vec<Slot>,
        outer: Vec<Slot>,
    },
    /// The inner side of an outer join. It comes after the relations that its conditions read.
    Optional(Join),
}

/// A derived table whose access paths are yet to be chosen, so that conditions on its columns can still reach them.
pub(super) trait Unplanned {
    /// Takes a condition on its columns and those of an outer row, or returns it if it must be checked on the result.
    fn take(&mut self, environment: &Environment<'_>, condition: Expr) -> Option<Expr>;

    /// Returns a copy that fills the same slots, if it can have a second plan.
    fn copy(&self, _: &Environment<'_>) -> Option<Box<dyn Unplanned>> {
        None
    }

    fn estimate(&self, _: &Environment<'_>) -> Option<Estimate> {
        None
    }

    /// Lets it produce its rows in any order.
    fn ignore_order(&mut self) {}

    /// Whether it is a set operation, whose slots nothing else reads.
    fn is_set_operation(&self) -> bool {
        false
    }

    /// Lets it leave out all rows but the first ones. It takes no conditions afterwards.
    fn keep_first(&mut self, _: First<'_>) {}

    /// Lets it leave all columns unfilled but those in some slots.
    fn keep_columns(&mut self, _: &[Slot]) {}

    /// Returns a plan for the rows that its consumer would like to get, and whether they have the wanted order.
    fn plan_for(
        self: Box<Self>,
        environment: &Environment<'_>,
        wanted: Wanted<'_>,
    ) -> (Plan, bool) {
        (self.plan(environment), wanted.order.is_empty())
    }

    fn plan(self: Box<Self>, environment: &Environment<'_>) -> Plan;
}

/// The only rows of a query that its consumer needs, and which it sorts itself.
#[derive(Clone, Copy)]
pub(super) struct First<'a> {
    pub(super) order: &'a [SortKey],
    pub(super) count: usize,
    /// Whether equal rows count as one.
    pub(super) is_distinct: bool,
}

impl Unplanned for Plan {
    fn take(&mut self, _: &Environment<'_>, condition: Expr) -> Option<Expr> {
        Some(condition)
    }

    fn plan(self: Box<Self>, _: &Environment<'_>) -> Plan {
        *self
    }
}

/// The columns of a derived table that is not merged, and its query.
pub(super) type Opaque = (Vec<Arc<Field>>, Box<dyn Unplanned>);

pub(super) fn planned(Query { plan, fields }: Query) -> Opaque {
    (fields, Box::new(plan))
}

impl Query {
    pub(super) fn of((fields, query): Opaque, environment: &Environment<'_>) -> Query {
        Query { plan: query.plan(environment), fields }
    }
}

impl From<Relation> for Join {
    fn from(relation: Relation) -> Join {
        Join { relations: vec![relation], conditions: Vec::new() }
    }
}

impl Join {
    /// Returns the slots that it fills.
    pub(super) fn slots(&self) -> Vec<Slot> {
        self.relations.iter().flat_map(Relation::slots).collect()
    }

    pub(super) fn tables(&mut self) -> Vec<&mut TableRef> {
        let tables = self.relations.iter_mut().flat_map(|relation| match relation {
            Relation::Table(table) => vec![table],
            Relation::Derived { .. } => Vec::new(),
            Relation::Optional(join) => join.tables(),
        });
        tables.collect()
    }

    /// Returns a copy, if it can be read twice with the same result.
    pub(super) fn copy(&self, environment: &Environment<'_>) -> Option<Join> {
        let copy = |relation: &Relation| match relation {
            Relation::Table(table) => Some(Relation::Table(table.clone())),
            Relation::Optional(join) => join.copy(environment).map(Relation::Optional),
            Relation::Derived { query, slots, outer } => {
                let query = query.copy(environment)?;
                Some(Relation::Derived { query, slots: slots.clone(), outer: outer.clone() })
            }
        };
        let relations = self.relations.iter().map(copy).collect::<Option<_>>()?;
        let is_stable = !self.conditions.iter().any(Expr::is_volatile);
        is_stable.then(|| Join { relations, conditions: self.conditions.clone() })
    }

    /// Adapts to the slots that the rest of the query reads. It drops the relations that do not matter, and tells the others
    /// how often each column is read. `counts_repeats` says whether a row that repeats those slots changes the result.
    pub(super) fn adapt(
        &mut self,
        environment: &Environment<'_>,
        mut read: Vec<Slot>,
        counts_repeats: bool,
    ) {
        self.prune(environment, &read, counts_repeats);
        read.extend(self.read_slots());
        self.count_uses(&read);
    }

    fn count_uses(&mut self, read: &[Slot]) {
        for relation in &mut self.relations {
            match relation {
                Relation::Table(table) => {
                    let uses = |slot| read.iter().filter(|it| **it == slot).count();
                    table.uses = Some(table.columns().map(uses).collect());
                }
                Relation::Derived { query, .. } => query.keep_columns(read),
                Relation::Optional(join) => join.count_uses(read),
            }
        }
    }

    /// Estimates its inner join; `None` unless all tables of that have statistics.
    pub(super) fn estimate(&self, environment: &Environment<'_>) -> Option<Estimate> {
        let owners = Owners::of(self);
        let conditions: Vec<_> =
            self.conditions.iter().map(|it| (owners.of_condition(it), it.clone())).collect();
        order::estimate(environment, &self.members(environment, &owners), &conditions)
    }

    /// Returns the relations of the inner join that can come in any order.
    fn members(&self, environment: &Environment<'_>, owners: &Owners) -> Vec<Member<'_>> {
        let numbered = self.relations.iter().enumerate();
        let free = numbered.filter(|(_, it)| owners.of_slots(it.needs()) == 0);
        free.filter_map(|(at, it)| it.member(environment, 1 << at)).collect()
    }

    /// Lets its derived tables produce their rows in any order.
    pub(super) fn ignore_orders(&mut self) {
        for relation in &mut self.relations {
            if let Relation::Derived { query, .. } = relation {
                query.ignore_order();
            }
        }
    }

    /// Passes a limit on to its only relation, if that is a set operation which takes all conditions.
    pub(super) fn keep_first(&mut self, environment: &Environment<'_>, first: First<'_>) {
        let [Relation::Derived { query, slots, .. }] = &mut self.relations[..] else { return };
        if !query.is_set_operation() {
            return;
        }
        let is_local = |condition: &Expr| condition.slots().iter().all(|it| slots.contains(it));
        let offer = |it: Expr| if is_local(&it) { query.take(environment, it) } else { Some(it) };
        self.conditions =
            std::mem::take(&mut self.conditions).into_iter().filter_map(offer).collect();
        if self.conditions.is_empty() {
            query.keep_first(first);
        }
    }

    /// Whether it reads only tables, and a second run reports nothing anew.
    pub(super) fn is_repeatable(&self) -> bool {
        self.conditions.iter().all(cannot_fail)
            && self.relations.iter().all(|relation| match relation {
                Relation::Table(_) => true,
                Relation::Derived { .. } => false,
                Relation::Optional(join) => join.is_repeatable(),
            })
    }

    /// Whether a constant condition rejects all rows, so that nothing has to be read.
    pub(super) fn is_empty(&self) -> bool {
        self.conditions.iter().take_while(|it| !it.is_volatile()).any(simplify::is_false)
    }

    /// Returns the slots that its conditions and its relations read.
    pub(super) fn read_slots(&self) -> Vec<Slot> {
        let own = self.conditions.iter().flat_map(Expr::slots);
        own.chain(self.relations.iter().flat_map(Relation::needs)).collect()
    }

    /// Marks its tables as read by a locking statement, and returns them.
    pub(super) fn lock(&mut self) -> Vec<TableRef> {
        self.tables().into_iter().for_each(|it| it.is_locking = true);
        self.tables().into_iter().map(|it| it.clone()).collect()
    }

    /// Returns the rows that it would like to get from its first relation.
    fn wanted_of_first<'a>(&self, wanted: Wanted<'a>) -> Wanted<'a> {
        match self.relations.len() {
            1 => Wanted { may_sort: wanted.may_sort && self.is_costly(), ..wanted },
            // A row may find no partner in the others.
            _ => Wanted { offset: 0, is_any_one: false, ..wanted },
        }
    }

    /// Whether a row of its first relation causes further reads, so that it pays to [sort that first](presort).
    pub(super) fn is_costly(&self) -> bool {
        self.relations.len() > 1 || self.conditions.iter().any(presort::is_costly)
    }

    /// Takes its conditions, and finds the cheapest order of its relations. No relation counts as larger if the join may run
    /// again, since that keeps its hash tables and repeats its outer side; nor if it locks.
    fn take_ordered(
        &mut self,
        environment: &Environment<'_>,
        owners: &Owners,
        wanted: Wanted<'_>,
        is_repeated: bool,
    ) -> (Unchecked, Order) {
        let conditions = std::mem::take(&mut self.conditions).into_iter();
        let conditions = Unchecked::new(conditions.map(|it| (owners.of_condition(&it), it)));
        let members =
            if self.relations.len() > 1 { self.members(environment, owners) } else { Vec::new() };
        let mut order =
            order::cheapest(environment, &members, &conditions.left, wanted).unwrap_or_default();
        if order.larger != 0 {
            let of_conditions = conditions.left.iter().flat_map(|it| it.1.slots());
            let is_correlated = of_conditions.chain(self.read_slots()).any(|it| !owners.has(it));
            if is_repeated || is_correlated || self.tables().iter().any(|it| it.is_locking) {
                order.larger = 0;
            }
        }
        (conditions, order)
    }

    /// Returns the plan, and whether its rows have the wanted order.
    pub(super) fn plan(
        mut self,
        environment: &Environment<'_>,
        wanted: Wanted<'_>,
        is_repeated: bool,
    ) -> (Plan, bool) {
        self.tighten();
        if self.is_empty() {
            return (Plan::unit().filter(vec![Expr::Boolean(false)]), true);
        }
        let wanted = self.wanted_of_first(wanted);
        let owners = Owners::of(&self);
        let (mut conditions, Order { members, larger }) =
            self.take_ordered(environment, &owners, wanted, is_repeated);
        let mut cheapest = members.into_iter();
        let mut pending: Vec<(Set, Set, Relation)> = Vec::new();
        for (at, relation) in self.relations.into_iter().enumerate() {
            pending.push((1 << at, owners.of_slots(relation.needs()), relation));
        }
        let (mut plan, mut joined, mut is_ordered) = (None, owners.outer(), true);
        // The order that is left for the next relation, while all before it have one row each.
        let mut open = Some(wanted.order.to_vec());
        let mut runs_once = !is_repeated;
        while !pending.is_empty() {
            let may_pass = open.is_some() && !wanted.order.is_empty() && wanted.limit.is_some();
            let is_single = |(own, _, relation): &(Set, Set, Relation)| {
                let usable = usable_by(&conditions.left, *own, joined);
                relation.is_one_row(environment, usable.map(|it| &it.1).collect())
            };
            let single = (may_pass && pending.len() > 1)
                .then(|| pending.iter().position(is_single))
                .flatten();
            let next = single
                .or_else(|| cheapest.find_map(|own| pending.iter().position(|it| it.0 == own)))
                .or_else(|| most_promising(environment, &pending, &conditions.left, joined));
            let (own, _, relation) = pending.remove(next.unwrap_or(0));
            joined |= own;
            let usable = conditions.take(joined);
            runs_once &= usable.iter().all(|(set, _)| set & owners.outer() == 0);
            let usable = usable.into_iter().map(|(_, it)| it).collect();
            if let Some((order, slots)) = open.as_mut().zip(single.map(|_| relation.slots())) {
                order.retain(|key| key.expr.as_slot().is_none_or(|it| !slots.contains(&it)));
            }
            let right = match open.take_if(|_| single.is_none()) {
                Some(order) => {
                    let right;
                    let wanted = Wanted { order: &order, ..wanted };
                    (right, is_ordered) = match runs_once {
                        true => relation.plan_once(environment, usable, wanted),
                        false => relation.plan(environment, usable, wanted, is_repeated),
                    };
                    is_ordered |= order.is_empty();
                    right
                }
                None => {
                    let is_repeated = is_repeated || plan.is_some();
                    relation.plan(environment, usable, Wanted::default(), is_repeated).0
                }
            };
            let is_unordered =
                if wanted.order.is_empty() { wanted.limit.is_none() } else { !is_ordered };
            plan = Some(match plan {
                None => right,
                Some(left) if larger & own != 0 && is_unordered => sides::swapped(left, right),
                Some(left) => Plan::Join { left: Box::new(left), right: Box::new(right) },
            });
        }
        let plan = plan
            .unwrap_or_else(Plan::unit)
            .filter(conditions.left.into_iter().map(|(_, it)| it).collect());
        (plan, is_ordered || wanted.order.is_empty())
    }
}

/// The conditions of a join that its relations so far have not checked, each with the relations that it reads.
struct Unchecked {
    left: Vec<(Set, Expr)>,
    /// The pairs of slots that the checked conditions have equated.
    equalities: Vec<[Slot; 2]>,
}

impl Unchecked {
    fn new(conditions: impl Iterator<Item = (Set, Expr)>) -> Unchecked {
        Unchecked { left: conditions.collect(), equalities: Vec::new() }
    }

    /// Removes those that read only joined relations, and returns the ones that have to be checked.
    fn take(&mut self, joined: Set) -> Vec<(Set, Expr)> {
        let mut usable: Vec<_> = self.left.extract_if(.., |(set, _)| *set & !joined == 0).collect();
        let before = self.equalities.len();
        self.equalities.extend(usable.iter().filter_map(|it| equality::equated_slots(&it.1)));
        equality::drop_redundant(&mut usable, self.equalities[..before].iter().copied());
        usable
    }
}

/// Returns the conditions that can be checked once a relation follows those that are joined, and not before.
fn usable_by(
    conditions: &[(Set, Expr)],
    own: Set,
    joined: Set,
) -> impl Iterator<Item = &(Set, Expr)> + Clone {
    conditions.iter().filter(move |(set, _)| set & own != 0 && set & !(joined | own) == 0)
}

/// Returns the position of the relation to join next, without statistics. Each comes with its own set, and with those that it needs.
fn most_promising(
    environment: &Environment<'_>,
    pending: &[(Set, Set, Relation)],
    conditions: &[(Set, Expr)],
    joined: Set,
) -> Option<usize> {
    (0..pending.len()).max_by_key(|at| {
        let (own, needs, relation) = &pending[*at];
        let is_ready = pending.len() > 1 && needs & !(joined | own) == 0;
        let merit = || relation.merit(environment, usable_by(conditions, *own, joined), joined);
        (is_ready.then(merit), Reverse(*at))
    })
}

/// The slots of each relation of a join.
struct Owners(Vec<Vec<Slot>>);

impl Owners {
    fn of(join: &Join) -> Owners {
        Owners(join.relations.iter().map(Relation::slots).collect())
    }

    /// Returns the set that stands for an outer row.
    fn outer(&self) -> Set {
        if self.0.len() < RELATIONS_MAX { order::OUTER } else { 0 }
    }

    fn has(&self, slot: Slot) -> bool {
        self.0.iter().any(|it| it.contains(&slot))
    }

    fn of_slots(&self, slots: Vec<Slot>) -> Set {
        let owner = |slot| self.0.iter().position(|it| it.contains(&slot));
        slots.into_iter().filter_map(owner).fold(0, |set, at| set | 1 << at)
    }

    /// Returns the relations after which a condition can be checked.
    fn of_condition(&self, condition: &Expr) -> Set {
        match condition.is_volatile() {
            true => (0..self.0.len()).fold(0, |set, at| set | 1 << at),
            false => {
                let slots = condition.slots();
                let is_correlated = slots.iter().any(|it| !self.has(*it));
                self.of_slots(slots) | if is_correlated { self.outer() } else { 0 }
            }
        }
    }
}

impl Relation {
    pub(super) fn slots(&self) -> Vec<Slot> {
        match self {
            Relation::Table(table) => (table.first..=table.key_slot()).collect(),
            Relation::Derived { slots, .. } => slots.clone(),
            Relation::Optional(join) => join.slots(),
        }
    }

    /// Returns the slots that it reads, which must be filled before it runs.
    fn needs(&self) -> Vec<Slot> {
        match self {
            Relation::Table(_) => Vec::new(),
            Relation::Derived { outer, .. } => outer.clone(),
            Relation::Optional(join) => join.read_slots(),
        }
    }

    /// Returns it as a member of the inner join, unless it is the inner side of an outer one.
    fn member(&self, environment: &Environment<'_>, own: Set) -> Option<Member<'_>> {
        match self {
            Relation::Table(table) => Some((own, Source::Table(table))),
            Relation::Derived { query, .. } => {
                Some((own, Source::Derived(query.estimate(environment))))
            }
            Relation::Optional(_) => None,
        }
    }

    /// Whether it is a table of which some conditions name one row.
    fn is_one_row(&self, environment: &Environment<'_>, conditions: Vec<&Expr>) -> bool {
        matches!(self, Relation::Table(table) if !conditions.is_empty()
            && access::choose(environment, table, &conditions, Wanted::default()).0.is_one_row())
    }

    /// Ranks the relation as the next one after `joined`; greater is better.
    fn merit<'a>(
        &self,
        environment: &Environment<'_>,
        usable: impl Iterator<Item = &'a (Set, Expr)>,
        joined: Set,
    ) -> [bool; 6] {
        let (sets, conditions): (Vec<Set>, Vec<&Expr>) = usable.map(|(set, it)| (*set, it)).unzip();
        let scan = match self {
            Relation::Optional(_) => return [false; 6],
            Relation::Table(table) if !conditions.is_empty() => {
                Some(access::choose(environment, table, &conditions, Wanted::default()).0)
            }
            _ => None,
        };
        let is_one_row = scan.as_ref().is_some_and(Scan::is_one_row);
        let is_connected = sets.iter().any(|set| set & joined != 0);
        let has_equality = conditions.iter().any(|it| {
            matches!(it, Expr::Compare(Comparison::Eq, _)) || listed_operand(it).is_some()
        });
        [
            is_one_row,
            is_connected,
            scan.is_some_and(|it| !it.bounds.is_empty()),
            has_equality,
            !conditions.is_empty(),
            true,
        ]
    }
}
