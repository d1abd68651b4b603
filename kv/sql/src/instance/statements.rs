//! The time that each shape of statement has taken, for the scheduler's console: [`Statements`].

use std::cmp::Reverse;
use std::time::Duration;

use foldhash::HashMap;
use parking_lot::Mutex;
use proto::monitor::Statement;

/// Maximum number of shapes. When it is reached, the cheaper half is dropped.
const SHAPES_MAX: usize = 1000;

/// Totals by shape.
#[derive(Debug, Default)]
pub(crate) struct Statements(Mutex<HashMap<String, Statement>>);

impl Statements {
    pub(crate) fn record(&self, shape: &str, time: Duration) {
        let (mut shapes, us) = (self.0.lock(), time.as_micros() as u64);
        let add = |sum: &mut Statement| {
            (sum.count, sum.total_us) = (sum.count + 1, sum.total_us + us);
            sum.longest_us = sum.longest_us.max(us);
        };
        if let Some(sum) = shapes.get_mut(shape) {
            return add(sum);
        }
        if shapes.len() == SHAPES_MAX {
            *shapes =
                top(&shapes, SHAPES_MAX / 2).into_iter().map(|it| (it.text.clone(), it)).collect();
        }
        let sum = shapes.entry(shape.to_owned()).or_default();
        shape.clone_into(&mut sum.text);
        add(sum);
    }

    /// Returns the `count` shapes with the most total time.
    pub(crate) fn top(&self, count: usize) -> Vec<Statement> {
        top(&self.0.lock(), count)
    }
}

fn top(shapes: &HashMap<String, Statement>, count: usize) -> Vec<Statement> {
    let mut all: Vec<&Statement> = shapes.values().collect();
    all.sort_by_key(|it| Reverse(it.total_us));
    all.into_iter().take(count).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::syntax::Script;

    #[test]
    fn statements_that_differ_in_literals_are_one() {
        let statements = Statements::default();
        for text in ["SELECT a FROM t WHERE b IN (1, 'secret')", "SELECT a  FROM t WHERE b IN (7);"]
        {
            let parsed = Script::new(text.as_bytes()).unwrap().only_statement().unwrap();
            statements.record(&parsed.shape, Duration::from_micros(5));
        }
        let [only] = &statements.top(9)[..] else { panic!("{statements:?}") };
        assert_eq!(
            (&*only.text, only.count, only.total_us),
            ("SELECT a FROM t WHERE b IN (?)", 2, 10)
        );
    }
}
