//! The set operations of a query with all their sides, and the types of the result: [`SetTree`].
//!
//! As in MySQL, each side is converted straight to the types of the whole result, across parentheses too. Step by step, the 1 of
//! `1 UNION 1.5 UNION 'a'` would become `'1.0'`. A run of unions forms a balanced tree, so it may have thousands of sides.

use std::sync::Arc;

use super::same_width;
use crate::datum::{Length, Type};
use crate::error::Result;
use crate::plan::{Expr, Field};
use crate::planner::Planner;
use crate::planner::collation::derived;
use crate::planner::join::Opaque;
use crate::syntax::ast::{Body, SetLink, SetOperator};

pub(in crate::planner) enum SetTree {
    Side(Opaque),
    Operation { operator: SetOperator, is_all: bool, sides: Box<[SetTree; 2]> },
}

impl Planner<'_> {
    /// Resolves the sides of a chain, from left to right.
    pub(in crate::planner) fn set_tree(
        &mut self,
        first: &Body,
        links: &[SetLink],
    ) -> Result<SetTree> {
        let Some(&SetLink { operator, is_all, .. }) = links.last() else {
            return match first.without_parentheses() {
                Body::Set { first, links } => self.set_tree(first, links),
                _ => self.body(first).map(SetTree::Side),
            };
        };
        // A last `UNION DISTINCT` also removes the repeats of the unions before it.
        let may_regroup = |it: &&SetLink| {
            [operator, it.operator] == [SetOperator::Union; 2] && (it.is_all || !is_all)
        };
        let run = links.iter().rev().take_while(may_regroup).count().max(1);
        let (left, right) = links.split_at(links.len() - run.div_ceil(2));
        self.descend(|it| {
            // The sides run one after the other, so only the larger one adds to the nesting.
            let before = it.queries;
            let left = it.set_tree(first, left)?;
            let of_left = std::mem::replace(&mut it.queries, before);
            let sides = [left, it.set_tree(&right[0].side, &right[1..])?];
            it.sibling_queries += it.queries.min(of_left) - before;
            it.queries = it.queries.max(of_left);
            Ok(SetTree::Operation { operator, is_all, sides: Box::new(sides) })
        })
    }
}

impl SetTree {
    /// Returns the names, types and strengths of the result's columns. Their slots mean nothing.
    pub(in crate::planner) fn columns(&self) -> Result<Vec<Arc<Field>>> {
        let mut sides = Vec::new();
        self.list_sides(&mut sides);
        sides.iter().try_for_each(|it| same_width(sides[0].len(), it.len()))?;
        (0..sides[0].len())
            .map(|at| common(&Vec::from_iter(sides.iter().map(|it| &it[at]))))
            .collect()
    }

    fn list_sides<'a>(&'a self, all: &mut Vec<&'a [Arc<Field>]>) {
        match self {
            SetTree::Side((fields, _)) => all.push(fields),
            SetTree::Operation { sides, .. } => sides.iter().for_each(|it| it.list_sides(all)),
        }
    }
}

/// Returns a column that holds the values of some others.
fn common(columns: &[&Arc<Field>]) -> Result<Arc<Field>> {
    let has = |test: fn(&Type) -> bool| columns.iter().any(|it| test(&it.ty));
    // There a `FLOAT` keeps its own digits.
    let is_blob = has(Type::is_blob) && has(|it| *it == Type::Float);
    columns[1..].iter().try_fold(columns[0].clone(), |one, other| {
        let ty = match (&one.ty, &other.ty) {
            (Type::Null, only) | (only, Type::Null) => only.clone(),
            (one, other) => match one.unify(other).without_words() {
                Type::Text(_, collation) if is_blob => {
                    Type::Text(Length::Large(u32::MAX), collation)
                }
                Type::Bytes(_) if is_blob => Type::Bytes(Length::Large(u32::MAX)),
                ty => ty,
            },
        };
        let (ty, strength) = derived(ty, &[&one, other].map(|it| Expr::Field(it.clone())), true)?;
        Ok(Arc::new(Field { ty, strength, name: one.name.clone(), ..Field::default() }))
    })
}
