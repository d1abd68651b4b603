//! The bounds that conditions imply for one column of a key: [`KeyColumn`].

use std::sync::Arc;

use crate::datum::{Charset, Context, Type, Value};
use crate::plan::{Bounds, Expr, Slot, Subquery, TableRef, Test};
use crate::planner::cost::Estimator;
use crate::planner::{Environment, folding};
use crate::syntax::ast::Comparison;

/// `<>` and `NOT IN` cut a scan into several ranges. That pays if few values have at least this share of the rows.
const EXCLUDED_SHARE_MIN: f64 = 0.5;
const EXCLUDED_VALUES_MAX: usize = 16;

/// Maximum length of a list that narrows the lookup of a single value.
const LOOKUP_LIST_MAX: usize = 16;

pub(super) struct KeyColumn<'a> {
    environment: &'a Environment<'a>,
    source: &'a TableRef,
    slot: Slot,
    ty: &'a Type,
    /// Whether its bounds only serve an estimate, so that they need not be worth a scan.
    is_estimated: bool,
}

impl<'a> KeyColumn<'a> {
    /// Returns the column at a position of the table.
    pub(super) fn new(environment: &'a Environment<'a>, source: &'a TableRef, at: usize) -> Self {
        let (slot, ty) = (source.first + at, &source.table.columns[at].ty);
        KeyColumn { environment, source, slot, ty, is_estimated: false }
    }

    pub(super) fn for_estimate(self) -> Self {
        KeyColumn { is_estimated: true, ..self }
    }

    /// Returns what follows for this column if all conditions hold.
    pub(super) fn all<'e>(&self, conditions: impl Iterator<Item = &'e Expr>) -> Option<Bounds> {
        let mut parts: Vec<Bounds> = conditions.filter_map(|it| self.implied_by(it)).collect();
        // A lookup would turn the whole list into ranges for each outer row, and the filter searches it anyway.
        if parts.iter().any(|it| !it.is_constant() && it.points() == Some(1)) {
            parts.retain(|it| !matches!(it, Bounds::Any(list) if list.len() > LOOKUP_LIST_MAX));
        }
        if parts.len() > 1 { Some(Bounds::All(parts)) } else { parts.pop() }
    }

    pub(super) fn implied_by(&self, condition: &Expr) -> Option<Bounds> {
        match condition {
            Expr::And(parts) => self.all(parts.iter()),
            Expr::Or(parts) => {
                parts.iter().map(|it| self.implied_by(it)).collect::<Option<_>>().map(Bounds::Any)
            }
            Expr::Compare(comparison, pair) if self.is(&pair[0]) => {
                self.compared(*comparison, &pair[1])
            }
            Expr::Compare(comparison, pair) if self.is(&pair[1]) => {
                self.compared(comparison.mirrored(), &pair[0])
            }
            Expr::In(operand, values) if self.is(operand) => {
                let points = values
                    .iter()
                    .map(|it| Bounds::Compare(Comparison::Eq, Expr::Constant(it.clone())));
                Some(Bounds::Any(points.collect()))
            }
            Expr::Subquery(subquery, row) => self.implied_by_subquery(subquery, row),
            Expr::Call(function, arguments, _) => match (function.name(), &arguments[..]) {
                ("isnull", [operand]) if self.is(operand) => Some(Bounds::Null),
                ("not", [test]) if matches!(test, Expr::In(..)) || is_call(test, "isnull") => {
                    self.except(self.implied_by(test)?)
                }
                ("<=>", [operand, value] | [value, operand]) if self.is(operand) => {
                    self.equal_or_null(value)
                }
                ("like", [operand, pattern, escape @ ..]) if self.is(operand) => {
                    self.prefix(pattern, escape.first())
                }
                _ => None,
            },
            _ => None,
        }
    }

    /// Returns the narrowest list of keys for which a subquery can hold, or `row IN` it.
    fn implied_by_subquery(&self, subquery: &Arc<Subquery>, row: &[Expr]) -> Option<Bounds> {
        let is_read = |slot: &Slot| {
            subquery.outer.contains(slot) || row.iter().any(|it| it.as_slot() == Some(*slot))
        };
        let mut keys = subquery.keys.iter().filter(|(slot, _)| *slot == self.slot);
        let keys = keys.find(|(_, it)| it.outer.iter().all(is_read) && self.can_list(it));
        let is_list = subquery.test == Test::Any(Comparison::Eq)
            && self.can_list(subquery)
            && (row.len() == 1 || subquery.is_keyed(row));
        match (keys, row.iter().position(|it| self.is(it)).filter(|_| is_list)) {
            (Some((_, keys)), Some(_)) if !keys.outer.is_empty() => self.among(keys, 0),
            (_, Some(at)) => self.among(subquery, at),
            (keys, None) => self.among(&keys?.1, 0),
        }
    }

    /// Whether all keys within the bounds of a condition satisfy it.
    pub(super) fn enforces(&self, condition: &Expr) -> bool {
        match condition {
            Expr::And(parts) | Expr::Or(parts) => parts.iter().all(|it| self.enforces(it)),
            test => self.is_exact(test) && self.implied_by(test).is_some(),
        }
    }

    /// Whether a test compares the column with constants of its own kind.
    fn is_exact(&self, test: &Expr) -> bool {
        let is_same_kind = |other: Type| match (self.ty.widened(), other.widened()) {
            (Type::INT | Type::UNSIGNED, Type::INT | Type::UNSIGNED)
            | (Type::Date | Type::DateTime(_), Type::Date | Type::DateTime(_)) => true,
            _ => is_same_text(self.ty, &other),
        };
        let fits = |column, value| self.is(column) && is_given(value) && is_same_kind(value.ty());
        match test {
            Expr::Compare(_, pair) => fits(&pair[0], &pair[1]) || fits(&pair[1], &pair[0]),
            Expr::In(operand, values) => {
                self.is(operand) && values.iter().all(|it| is_same_kind(Type::of(it)))
            }
            Expr::Call(_, operand, _) if is_call(test, "isnull") => self.is(&operand[0]),
            Expr::Call(_, operand, _) if is_call(test, "not") => self.is_exact(&operand[0]),
            _ => false,
        }
    }

    fn is(&self, expr: &Expr) -> bool {
        expr.as_slot() == Some(self.slot)
    }

    /// Whether a subquery can give the keys of the table. A correlated one runs for each outer row, so it must find its rows by a key.
    fn can_list(&self, Subquery { outer, is_volatile, query, .. }: &Subquery) -> bool {
        let is_own = |slot| self.source.columns().contains(slot);
        outer.is_empty() || !is_volatile && !outer.iter().any(is_own) && query.plan.is_keyed()
    }

    fn among(&self, subquery: &Arc<Subquery>, at: usize) -> Option<Bounds> {
        let ty = &subquery.query.fields[at].ty;
        self.keeps_order(ty).then(|| Bounds::Among(subquery.clone(), at))
    }

    fn compared(&self, comparison: Comparison, value: &Expr) -> Option<Bounds> {
        if value.is_volatile() || value.slots().iter().any(|it| self.source.columns().contains(it))
        {
            return None;
        }
        if !self.keeps_order(&value.ty()) {
            // Text that has the same bytes is equal in every collation.
            let text = self.spelled(value).filter(|_| comparison == Comparison::Eq)?;
            let text = Value::Text(text.into(), self.ty.collation());
            return Some(Bounds::Compare(comparison, Expr::Constant(text)));
        }
        let value = match value {
            // As a double, the text of a large id would lead to the key of a neighbour. A `CASE` converts it without a report.
            Expr::Read(text, Context::Real | Context::UncheckedReal, _)
                if comparison == Comparison::Eq
                    && self.ty.widened() != Type::Double
                    && text.as_constant().is_none() =>
            {
                Expr::Case(vec![Expr::clone(text)], Type::decimal(self.ty.scale()))
            }
            _ => value.clone(),
        };
        match comparison {
            Comparison::Ne => self.except(Bounds::Compare(Comparison::Eq, value)),
            _ => Some(Bounds::Compare(comparison, value)),
        }
    }

    /// Returns the bounds of `<=>`.
    fn equal_or_null(&self, value: &Expr) -> Option<Bounds> {
        let equal = || self.compared(Comparison::Eq, value);
        match value.as_constant() {
            Some(Value::Null) => Some(Bounds::Null),
            Some(_) => equal(),
            None => Some(Bounds::Any(vec![Bounds::Null, equal()?])),
        }
    }

    /// Returns the bounds for all but some values, or all but null, if the statistics show that they save enough.
    fn except(&self, excluded: Bounds) -> Option<Bounds> {
        let is_unknown = |simple: &Bounds| match simple {
            Bounds::Null => false,
            Bounds::Compare(_, value) => !is_given(value) || !self.keeps_order(&value.ty()),
            _ => true,
        };
        if excluded.has(&is_unknown) || self.environment.is_serializable {
            return None;
        }
        let estimator = Estimator::of(self.environment, self.source)?;
        let share = || estimator.share(self.slot - self.source.first, &excluded);
        let is_worthwhile = match excluded.points() {
            _ if self.is_estimated => true,
            None => share() * estimator.rows() >= 1.0,
            Some(count) => count <= EXCLUDED_VALUES_MAX && share() >= EXCLUDED_SHARE_MIN,
        };
        is_worthwhile.then(|| Bounds::Except(Box::new(excluded)))
    }

    /// Returns the bounds of `LIKE`: the characters before the first wildcard.
    fn prefix(&self, pattern: &Expr, escape: Option<&Expr>) -> Option<Bounds> {
        let constant = |it: &Expr| it.as_constant().cloned().or_else(|| folding::value(it));
        let pattern = match self.ty.is_string() && self.keeps_order(&pattern.ty()) {
            true if matches!(self.ty, Type::Bytes(_)) => {
                String::from_utf8_lossy(&constant(pattern)?.encoded()).into_owned()
            }
            true => constant(pattern)?.to_text().into_owned(),
            false => self.spelled(pattern)?,
        };
        let escape = match escape {
            Some(escape) => constant(escape)?.to_text().chars().next(),
            None => Some('\\'),
        };
        let (mut rest, mut prefix) = (pattern.chars(), String::new());
        while let Some(next) = rest.next().filter(|_| escape.is_none_or(|it| it.is_ascii())) {
            let letter = match next {
                _ if Some(next) == escape => rest.next().unwrap_or(next),
                '%' | '_' => break,
                _ => next,
            };
            if letter == char::REPLACEMENT_CHARACTER {
                break;
            }
            prefix.push(letter);
        }
        (!prefix.is_empty()).then_some(Bounds::Prefix(prefix))
    }

    /// Returns the text that constant bytes spell in the character set of a text column.
    fn spelled(&self, bytes: &Expr) -> Option<String> {
        let (Type::Text(_, collation), Value::Bytes(bytes)) = (self.ty, folding::value(bytes)?)
        else {
            return None;
        };
        let text = String::from_utf8(bytes.into()).ok()?;
        (text.is_ascii() || collation.charset() == Charset::Utf8mb4).then_some(text)
    }

    /// Whether the column is compared with values of a type in the order of its keys. Text is not, with numbers.
    fn keeps_order(&self, other: &Type) -> bool {
        match (self.ty.widened(), other.widened()) {
            // A key on JSON holds the text, in which 100 comes before 9, and 9.0 is not 9.
            (Type::Json, _) | (_, Type::Json) => false,
            (_, Type::Null) => true,
            (Type::Bytes(_), _) => other.is_string(),
            (Type::Text(_, collation), _) => other.is_string() && other.collation() == collation,
            (Type::Date | Type::DateTime(_), Type::Date | Type::DateTime(_))
            | (Type::Time(_), Type::Time(_)) => true,
            _ => other.is_string() || (self.ty.is_number() && other.is_number()),
        }
    }
}

/// Whether both types are text of one collation.
pub(in crate::planner) fn is_same_text(one: &Type, other: &Type) -> bool {
    matches!((one.widened(), other), (Type::Text(_, a), Type::Text(_, b)) if a == *b)
}

/// Whether an operand is a literal or a parameter.
pub(in crate::planner) fn is_given(value: &Expr) -> bool {
    value.as_constant().is_some() || matches!(value, Expr::Parameter(..))
}

fn is_call(expr: &Expr, name: &str) -> bool {
    matches!(expr, Expr::Call(function, ..) if function.name() == name)
}
