//! The partial results of a row that stands for several, which a store has combined: [`Partials`].

use std::rc::Rc;

use crate::datum::Value;
use crate::function::aggregate::Partial;

/// One for each aggregate; `None` for a plain row.
pub(super) type Partials = Option<Rc<[Partial]>>;

/// Returns the values in which a buffered row keeps `count` of them. A plain row has nulls.
pub(super) fn to_values(partials: &Partials, count: usize) -> impl Iterator<Item = Value> {
    (0..count).flat_map(move |at| match partials {
        Some(partials) => [partials[at].0.into(), partials[at].1.clone()],
        None => [Value::Null, Value::Null],
    })
}

pub(super) fn from_values(values: &[Value]) -> Partials {
    let pairs = values.as_chunks().0.iter();
    let partials = pairs.map(|[count, value]| (count.to_int() as u64, value.clone()));
    values.first().is_some_and(|it| !it.is_null()).then(|| partials.collect())
}
