//! Search trees for an `OR` or a `CASE` with many branches, each for one value of a column. Those of an `OR` may be for ranges.
//!
//! ```text
//!   a = 1 AND b = 7 OR ... OR a = 900 AND b = 2
//!   a >= 1 AND a <= 450 AND (a = 1 AND b = 7 OR ...) OR a >= 451 AND a <= 900 AND (... OR a = 900 AND b = 2)
//! ```
//!
//! The tree has the same value, null included, and consists of the nodes that every store can evaluate.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use super::{Expr, Slot};
use crate::datum::{Type, Value};
use crate::syntax::ast::Comparison;

/// Number of branches from which a tree is built.
pub(crate) const BRANCHES_MIN: usize = 32;

/// Number of children of a node.
const FAN_OUT: usize = 8;

/// The values of a column outside of which a branch is false.
#[derive(Clone)]
struct Span {
    low: Value,
    high: Value,
}

/// Branches with their spans, in ascending order of the lower ends. The spans may overlap.
type Sorted<T> = Vec<(Span, T)>;

/// Returns the conditions of a filter with trees in place of long `OR`s.
pub(super) fn filter(conditions: Vec<Expr>) -> Vec<Expr> {
    let mut all = Vec::with_capacity(conditions.len());
    for condition in conditions {
        match condition {
            Expr::Or(parts) if let Some((column, values)) = best_column(&parts) => {
                // This test rejects nulls first. No range test excludes a null, so it would visit every branch.
                if values.len() == parts.len() {
                    all.push(compare(&column, Comparison::Ge, &values[0].0.low));
                }
                all.push(or_tree(parts, &column, values));
            }
            other => all.push(with_trees(other)),
        }
    }
    all
}

fn with_trees(condition: Expr) -> Expr {
    let each = |parts: Vec<Expr>| parts.into_iter().map(with_trees).collect();
    match condition {
        Expr::Or(parts) if let Some((column, values)) = best_column(&parts) => {
            or_tree(parts, &column, values)
        }
        Expr::Or(parts) => Expr::Or(each(parts)),
        Expr::And(parts) => Expr::And(each(parts)),
        Expr::Call(function, parts, ty) if function.name() == "not" => {
            Expr::Call(function, each(parts), ty)
        }
        other => other,
    }
}

/// Returns the `OR` of some parts. Those at the positions in `values` form a tree, and the others follow it.
fn or_tree(parts: Vec<Expr>, column: &Expr, values: Sorted<usize>) -> Expr {
    let mut parts: Vec<Option<Expr>> = parts.into_iter().map(Some).collect();
    let sorted = values.into_iter().filter_map(|(it, at)| Some((it, parts[at].take()?)));
    let mut tests = any_of(column, sorted.collect());
    tests.extend(parts.into_iter().flatten());
    Expr::Or(tests)
}

fn any_of(column: &Expr, sorted: Sorted<Expr>) -> Vec<Expr> {
    let node = |child: Sorted<Expr>| {
        let low = compare(column, Comparison::Ge, &child[0].0.low);
        let high = compare(column, Comparison::Le, highest(&child));
        Expr::And(vec![high, low, Expr::Or(any_of(column, child))])
    };
    match divided(sorted) {
        Ok(children) => children.into_iter().map(node).collect(),
        Err(leaf) => leaf.into_iter().map(|(_, test)| test).collect(),
    }
}

/// Returns the `CASE` of some conditions and results in turn, and a last result.
pub(crate) fn case(mut parts: Vec<Expr>, ty: Type) -> Expr {
    let conditions = || parts.as_chunks::<2>().0.iter().map(|[condition, _]| condition);
    let are_equations = conditions().flat_map(conjuncts).all(is_equation);
    let best =
        best_column(conditions()).filter(|it| are_equations && it.1.len() == conditions().len());
    let Some((column, values)) = best else { return Expr::Case(parts, ty) };
    let otherwise = parts.pop().expect("it has a last result");
    let branches = parts.as_chunks::<2>().0;
    // Only rows that have a branch enter the tree, so its nodes need no copies of the last result.
    let tests = values.iter().map(|(value, at)| (value.clone(), branches[*at][0].clone()));
    let has_branch = match branches.iter().all(|[it, _]| is_equation(it)) {
        true => {
            Expr::In(Box::new(column.clone()), values.iter().map(|it| it.0.low.clone()).collect())
        }
        false => Expr::Or(any_of(&column, tests.collect())),
    };
    let sorted = values.into_iter().map(|(value, at)| (value, branches[at].clone()));
    Expr::Case(vec![has_branch, first_of(&column, sorted.collect(), &ty), otherwise], ty)
}

fn first_of(column: &Expr, sorted: Sorted<[Expr; 2]>, ty: &Type) -> Expr {
    let node = |child: Sorted<[Expr; 2]>| {
        let high = compare(column, Comparison::Le, highest(&child));
        [high, first_of(column, child, ty)]
    };
    let branches: Vec<[Expr; 2]> = match divided(sorted) {
        Ok(children) => children.into_iter().map(node).collect(),
        Err(leaf) => leaf.into_iter().map(|(_, branch)| branch).collect(),
    };
    let parts = branches.into_iter().flatten().chain([Expr::Constant(Value::Null)]);
    Expr::Case(parts.collect(), ty.clone())
}

/// Divides branches among the children of a node, equal lower ends together. Returns them whole if they make a leaf.
fn divided<T>(sorted: Sorted<T>) -> Result<Vec<Sorted<T>>, Sorted<T>> {
    let count = distinct(&sorted);
    if count <= FAN_OUT {
        return Err(sorted);
    }
    let (mut children, mut seen): (Vec<Sorted<T>>, usize) = (Vec::new(), 0);
    for branch in sorted {
        let last = children.last().and_then(|it| it.last());
        if last.is_none_or(|it| order(&it.0.low, &branch.0.low).is_ne()) {
            children.extend(seen.is_multiple_of(count.div_ceil(FAN_OUT)).then(Vec::new));
            seen += 1;
        }
        children.last_mut().expect("the first branch begins one").push(branch);
    }
    Ok(children)
}

/// Returns the column that tells many conditions apart best, and the positions of those that bound it on both sides.
fn best_column<'e>(
    conditions: impl IntoIterator<Item = &'e Expr, IntoIter: ExactSizeIterator>,
) -> Option<(Expr, Sorted<usize>)> {
    let conditions = Some(conditions.into_iter()).filter(|it| it.len() >= BRANCHES_MIN)?;
    let mut columns: BTreeMap<Slot, (&Expr, Sorted<usize>)> = BTreeMap::new();
    for (at, condition) in conditions.enumerate() {
        if condition.is_volatile() {
            return None;
        }
        for (slot, (column, span)) in spans(condition) {
            columns.entry(slot).or_insert((column, Vec::new())).1.push((span, at));
        }
    }
    columns.values_mut().for_each(|(_, it)| it.sort_by(|a, b| order(&a.0.low, &b.0.low)));
    let (column, values) = columns.into_values().max_by_key(|(_, values)| distinct(values))?;
    (distinct(&values) > FAN_OUT).then(|| (column.clone(), values))
}

/// Returns the columns that a condition bounds on both sides. The first bound of each side counts.
fn spans(condition: &Expr) -> impl Iterator<Item = (Slot, (&Expr, Span))> {
    let mut columns: BTreeMap<Slot, (&Expr, [Option<&Value>; 2])> = BTreeMap::new();
    for (column, comparison, value) in conjuncts(condition).iter().filter_map(bound) {
        let Some(slot) = column.as_slot() else { continue };
        let (_, ends) = columns.entry(slot).or_insert((column, [None; 2]));
        for (end, beyond) in ends.iter_mut().zip([Ordering::Less, Ordering::Greater]) {
            *end = end.or((!comparison.holds(beyond)).then_some(value));
        }
    }
    columns.into_iter().filter_map(|(slot, (column, [low, high]))| {
        Some((slot, (column, Span { low: low?.clone(), high: high?.clone() })))
    })
}

fn conjuncts(condition: &Expr) -> &[Expr] {
    match condition {
        Expr::And(parts) => parts,
        single => std::slice::from_ref(single),
    }
}

fn is_equation(test: &Expr) -> bool {
    matches!(bound(test), Some((_, Comparison::Eq, _)))
}

/// Returns the parts of a comparison of a column with a constant, if such constants have one order with the values of the column.
fn bound(test: &Expr) -> Option<(&Expr, Comparison, &Value)> {
    let Expr::Compare(comparison, pair) = test else { return None };
    let (column, comparison, constant) = match &**pair {
        [column @ Expr::Field(_), constant] => (column, *comparison, constant),
        [constant, column @ Expr::Field(_)] => (column, comparison.mirrored(), constant),
        _ => return None,
    };
    let value = constant.as_constant().filter(|it| Type::of(it).has_keys_of(&constant.ty()))?;
    let types @ [own, other] = &[column.ty(), Type::of(value)];
    let is_exact = |it: &Type| it.is_number() && it.widened() != Type::Double;
    let has_order = types.iter().all(is_exact)
        || types.iter().all(Type::is_moment)
        || own.is_string() && own.has_keys_of(other);
    has_order.then_some((column, comparison, value))
}

fn highest<T>(sorted: &Sorted<T>) -> &Value {
    sorted.iter().map(|it| &it.0.high).max_by(|a, b| order(a, b)).expect("a node has branches")
}

fn distinct<T>(sorted: &Sorted<T>) -> usize {
    sorted.chunk_by(|a, b| order(&a.0.low, &b.0.low).is_eq()).count()
}

fn order(one: &Value, other: &Value) -> Ordering {
    one.compare(other).unwrap_or(Ordering::Equal)
}

fn compare(column: &Expr, comparison: Comparison, value: &Value) -> Expr {
    Expr::Compare(comparison, Box::new([column.clone(), Expr::Constant(value.clone())]))
}
