//! `FROM` and `WHERE`: tables, views, derived tables and joins.

use std::slice;
use std::sync::Arc;

use super::comparison::compare;
use super::join::{Join, Opaque, RELATIONS_MAX, Relation, planned};
use super::recursion::{add_row, misplaced_table};
use super::scope::{Scope, find, renamed};
use super::{Environment, Planner, alternatives, simplify, transitive};
use crate::catalog::{INFORMATION_SCHEMA, Privilege, Table};
use crate::datum::{Value, Zone};
use crate::error::{Result, bail, error};
use crate::plan::{Expr, Field, Operator, Plan, Query, TableRef, slots_of};
use crate::syntax::ast;

/// A join, and the columns that it makes visible.
pub(super) type Rows = (Join, Vec<Arc<Field>>);

impl Planner<'_> {
    pub(super) fn filtered(
        &mut self,
        from: Option<&ast::Source>,
        filter: Option<&ast::Expr>,
    ) -> Result<Rows> {
        self.queries += 1;
        let demands = filter.map(|it| self.demands_of(it)).unwrap_or_default();
        let outer = std::mem::replace(&mut self.demands, demands);
        let (mut join, fields) = from.map_or(Ok(Rows::default()), |it| self.source(it))?;
        self.demands = outer;
        if let Some(filter) = filter {
            join.conditions.extend(self.conjuncts(filter, &fields)?);
        }
        Ok((join, fields))
    }

    /// Rewrites the conditions of a join so that indexes can serve them.
    pub(super) fn normalize(&mut self, join: &mut Join) {
        join.conditions = simplify::conjuncts(std::mem::take(&mut join.conditions));
        let inner = join.relations.iter().filter(|it| !matches!(it, Relation::Optional(_)));
        join.conditions.extend(alternatives::filters(&join.conditions, inner.map(Relation::slots)));
        join.conditions.extend(transitive::equalities(join));
        join.conditions.extend(transitive::ranges(join));
        for relation in &mut join.relations {
            match relation {
                Relation::Table(table) => self.use_indexed_expressions(table, &mut join.conditions),
                // Outer conditions also see its rows of nulls, for which an expression need not be null.
                Relation::Optional(inner) => self.normalize(inner),
                Relation::Derived { .. } => {}
            }
        }
    }

    fn conjuncts(&mut self, condition: &ast::Expr, fields: &[Arc<Field>]) -> Result<Vec<Expr>> {
        Ok(self
            .within(Scope::of(fields.to_vec()), |planner| planner.condition(condition))?
            .0
            .into_conjuncts())
    }

    fn source(&mut self, source: &ast::Source) -> Result<Rows> {
        self.descend(|planner| match source {
            ast::Source::Table { name, alias } => {
                planner.named(name, alias.as_ref().unwrap_or(&name.table))
            }
            ast::Source::Derived { query, alias, columns, .. } => {
                planner.derived(query, alias, columns)
            }
            ast::Source::Join { kind, left, right, condition } => {
                planner.queries += 1;
                let before = planner.recursive_reads.len();
                let mut left = planner.source(left)?;
                let between = planner.recursive_reads.len();
                let mut right = match **right {
                    ast::Source::Derived { is_lateral: true, .. } if *kind != ast::Join::Right => {
                        planner.within(Scope::of(left.1.clone()), |it| it.source(right))?.0
                    }
                    _ => planner.source(right)?,
                };
                match kind {
                    ast::Join::Inner => {}
                    ast::Join::Left => add_row(&mut right.0, &planner.recursive_reads[between..]),
                    ast::Join::Right => {
                        add_row(&mut left.0, &planner.recursive_reads[before..between])
                    }
                }
                planner.join(*kind, left, right, condition)
            }
        })
    }

    fn named(&mut self, name: &ast::TableName, alias: &str) -> Result<Rows> {
        if let Some(at) =
            self.ctes.iter().rposition(|it| name.database.is_none() && it.cte.name == name.table)
        {
            return self.cte_reference(at, alias);
        }
        let Environment { catalog, temporary, user, database, read_ts, .. } = self.environment;
        let name = name.resolve(database)?;
        if name.database.eq_ignore_ascii_case(INFORMATION_SCHEMA)
            && let Some(query) = self.system_table(&name.table, alias)?
        {
            return self.opaque(alias, &[], |_| Ok(planned(query)));
        }
        user.require_on(Privilege::Select, &name)?;
        let (join, mut fields) = if let Some(view) =
            catalog.views.get(&name).filter(|_| !temporary.contains_key(&name))
        {
            self.view(view, alias)?
        } else {
            let table = self.environment.table(&name)?;
            if read_ts < table.readable_since {
                bail!(TableRebuilt, "Table definition has changed, please retry transaction");
            }
            let source = self.table_ref(table, alias);
            let fields = table_fields(&source);
            (Relation::Table(source).into(), fields)
        };
        self.note_source(&name, &mut fields);
        Ok((join, fields))
    }

    /// Allocates the slots of a table.
    pub(crate) fn table_ref(&mut self, table: &Arc<Table>, alias: &str) -> TableRef {
        let source = TableRef {
            table: table.clone(),
            alias: alias.to_owned(),
            first: self.slots,
            is_locking: false,
            is_guarded: false,
            uses: None,
        };
        (self.slots, self.tables) = (source.key_slot() + 1, self.tables + 1);
        self.environment.dependencies.note_complete_since(table.complete_since());
        source
    }

    /// Plans a derived table. One that only picks rows and columns is merged into the join around it, whose
    /// conditions then reach its indexes.
    pub(super) fn derived(
        &mut self,
        query: &ast::Query,
        alias: &str,
        columns: &[String],
    ) -> Result<Rows> {
        let is_column = |item: &ast::Item| {
            matches!(item, ast::Item::All(..) | ast::Item::Named(ast::Expr::Column(_), ..))
        };
        if let ast::Query { with, body: ast::Body::Select(select), order, limit: None, lock: None } =
            query
            && let ast::Select {
                is_distinct: false, items, from, filter, group, having: None, ..
            } = &**select
            && with.is_empty()
            && order.is_empty()
            && group.is_empty()
            && self.scopes.is_empty()
            && items.iter().all(is_column)
        {
            let (mut join, mut fields) =
                self.nested(|it| it.filtered(from.as_ref(), filter.as_ref()))?;
            // A literal stays a column here, and is inlined where it is used.
            let mut inlined = Vec::new();
            for field in fields.iter_mut().filter(|it| it.is_inlined) {
                inlined.push(field.slot);
                Arc::make_mut(field).is_inlined = false;
            }
            // The columns stay as they are stored, and are converted where they are used.
            let zone = std::mem::replace(&mut self.environment.zone, Zone::UTC);
            let (items, _) = self.within(Scope::of(fields), |planner| planner.items(items))?;
            self.environment.zone = zone;
            let field = |(name, expr)| match expr {
                Expr::Field(field) => {
                    let is_inlined = inlined.contains(&field.slot);
                    Some(Arc::new(Field { name, is_inlined, ..Field::clone(&field) }))
                }
                _ => None,
            };
            join.tables().into_iter().for_each(|it| it.alias.clear());
            return Ok((
                join,
                renamed(&items.into_iter().filter_map(field).collect::<Vec<_>>(), alias, columns)?,
            ));
        }
        self.opaque(alias, columns, |planner| {
            let whole = match planner.stages(query)? {
                // Whether literals are inlined depends on the plan.
                Some(stages) if stages.has_bytes() => stages.plan(&planner.environment),
                Some(stages) => return Ok((stages.outputs.clone(), Box::new(stages))),
                None => return planner.unplanned(query),
            };
            Ok(planned(with_inlined_literals(whole, query)))
        })
    }

    /// Resolves the query of a derived table, which cannot read a recursive table around it.
    fn nested<T>(&mut self, resolve: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let before = self.recursive_reads.len();
        let resolved = resolve(self)?;
        if self.recursive_reads.len() > before { Err(misplaced_table()) } else { Ok(resolved) }
    }

    /// Plans a query as one relation.
    pub(super) fn opaque(
        &mut self,
        alias: &str,
        columns: &[String],
        plan: impl FnOnce(&mut Self) -> Result<Opaque>,
    ) -> Result<Rows> {
        // Its random values alone do not make the subquery around it run again.
        let before = self.random_calls;
        let ((fields, query), outer) = self.nested(|it| it.correlated(plan))?;
        self.random_calls = before;
        Ok((
            Relation::Derived { query, slots: slots_of(&fields), outer }.into(),
            renamed(&fields, alias, columns)?,
        ))
    }

    fn join(
        &mut self,
        kind: ast::Join,
        left: Rows,
        right: Rows,
        condition: &ast::JoinCondition,
    ) -> Result<Rows> {
        let database =
            |field: &Field| field.origin.as_ref().map(|(table, _)| table.name.database.clone());
        let is_taken = |new: &&Arc<Field>| {
            left.1.iter().any(|it| it.qualifier == new.qualifier && database(it) == database(new))
        };
        if let Some(field) = right.1.last().filter(is_taken) {
            bail!(DuplicateAlias, "Not unique table/alias: '{}'", field.qualifier);
        }
        let ((mut join, outer), (mut other, mut inner)) =
            if kind == ast::Join::Right { (right, left) } else { (left, right) };
        if kind != ast::Join::Inner {
            for field in inner.iter_mut().map(Arc::make_mut) {
                (field.is_not_null, field.is_inlined) = (false, false);
            }
        }
        let (conditions, fields) = match condition {
            ast::JoinCondition::On(condition) => {
                let fields =
                    if kind == ast::Join::Right { [inner, outer] } else { [outer, inner] }.concat();
                (self.conjuncts(condition, &fields)?, fields)
            }
            ast::JoinCondition::Using(names) => using(self, names, outer, inner)?,
            ast::JoinCondition::Natural(keyword, end) => {
                let names = outer.iter().filter(|it| !it.is_hidden).map(|it| it.name.clone());
                let names: Vec<String> = names
                    .filter(|it| !matches!(find(&inner, slice::from_ref(it)), Ok(None)))
                    .collect();
                if let Some(expansion) = &mut self.expansion {
                    expansion.natural_join(keyword, *end, &names);
                }
                using(self, &names, outer, inner)?
            }
        };
        other.conditions.extend(conditions);
        if kind != ast::Join::Inner {
            other = Relation::Optional(other).into();
        }
        join.relations.extend(other.relations);
        join.conditions.extend(other.conditions);
        if join.relations.len() > RELATIONS_MAX {
            bail!(TooComplex, "A join can have at most {RELATIONS_MAX} tables");
        }
        Ok((join, fields))
    }
}

/// Marks the hexadecimal literals of a subquery that MySQL merges into the query around it: one that reads tables, and
/// does not group, limit or deduplicate their rows.
pub(super) fn with_inlined_literals(mut planned: Query, source: &ast::Query) -> Query {
    if matches!(&source.body, ast::Body::Select(it) if it.from.is_some() && it.having.is_none())
        && let Plan::Unary(input, Operator::Project(computed)) = &planned.plan
        && !matches!(**input, Plan::Unary(_, Operator::Group { .. } | Operator::Window { .. }))
    {
        for field in &mut planned.fields {
            if computed.iter().any(
                |it| matches!(it, (slot, Expr::Constant(Value::Bytes(_))) if *slot == field.slot),
            ) {
                Arc::make_mut(field).is_inlined = true;
            }
        }
    }
    planned
}

/// Returns the conditions and the fields of a join on columns with the same names. These come first, and once.
fn using(
    planner: &Planner<'_>,
    names: &[String],
    mut outer: Vec<Arc<Field>>,
    mut inner: Vec<Arc<Field>>,
) -> Result<(Vec<Expr>, Vec<Arc<Field>>)> {
    let mut conditions = Vec::new();
    for name in names {
        let column = |fields| {
            find(fields, slice::from_ref(name))?
                .cloned()
                .map(Expr::Field)
                .ok_or_else(|| error!(UnknownColumn, "Unknown column '{name}' in 'from clause'"))
        };
        let (left, right) = (planner.shown(column(&outer)?)?, planner.shown(column(&inner)?)?);
        conditions.push(planner.compared_in_utc(compare(ast::Comparison::Eq, left, right)?)?);
    }
    let is_shared = |field: &Field| {
        !field.is_hidden && names.iter().any(|it| it.eq_ignore_ascii_case(&field.name))
    };
    let shared = outer.iter().filter(|it| is_shared(it));
    let shared =
        shared.map(|it| Arc::new(Field { qualifier: String::new(), ..Field::clone(it) })).collect();
    outer
        .iter_mut()
        .chain(&mut inner)
        .filter(|it| is_shared(it))
        .for_each(|it| Arc::make_mut(it).is_hidden = true);
    Ok((conditions, [shared, outer, inner].concat()))
}

pub(super) fn table_fields(source: &TableRef) -> Vec<Arc<Field>> {
    let fields = source.table.columns.iter().enumerate().map(|(at, column)| Field {
        slot: source.first + at,
        ty: column.ty.clone(),
        name: column.name.clone(),
        qualifier: source.alias.clone(),
        is_hidden: false,
        keeps_name: false,
        is_not_null: column.is_not_null,
        strength: ast::Strength::Column,
        literal: None,
        is_inlined: false,
        origin: Some((source.table.clone(), at)),
    });
    fields.map(Arc::new).collect()
}
