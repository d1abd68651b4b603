//! Ends a long call of a function once nobody waits for its result: [`Awaited`].
//!
//! Some functions take the product of their arguments' sizes, which can be hours. Their loops stop when [`is_abandoned`],
//! with whatever they have found by then. [`Awaited::run`] discards that result.

use std::cell::RefCell;
use std::sync::{Arc, Weak};

thread_local! {
    /// The waiter for the work that this thread runs.
    static WAITER: RefCell<Option<Weak<()>>> = const { RefCell::new(None) };
}

/// The side that waits for a result. Dropping it abandons the work.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Waiter(Arc<()>);

/// The side that computes the result.
#[derive(Debug)]
#[non_exhaustive]
pub struct Awaited(Weak<()>);

impl Waiter {
    /// Returns the other side.
    #[must_use]
    pub fn awaited(&self) -> Awaited {
        Awaited(Arc::downgrade(&self.0))
    }
}

impl Awaited {
    /// Runs work that calls functions. Returns `None` if it was abandoned.
    pub fn run<T>(self, work: impl FnOnce() -> T) -> Option<T> {
        /// Resets the thread after a panic too.
        struct Reset(Option<Weak<()>>);
        impl Drop for Reset {
            fn drop(&mut self) {
                WAITER.set(self.0.take());
            }
        }
        let _reset = Reset(WAITER.replace(Some(self.0)));
        let result = work();
        (!is_abandoned()).then_some(result)
    }
}

/// Whether this thread runs work whose result will be discarded. Once true, it stays so until that work ends.
pub(crate) fn is_abandoned() -> bool {
    WAITER.with_borrow(|waiter| waiter.as_ref().is_some_and(|it| it.strong_count() == 0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datum::{Type, Value};
    use crate::function::Function;

    fn call(name: &str, arguments: &[&str]) -> Value {
        let arguments: Vec<Value> = arguments.iter().map(|it| Value::from(*it)).collect();
        Function::named(name).unwrap().apply(&arguments, &Type::TEXT).unwrap().0
    }

    /// None of them would end in the time that a test has.
    #[test]
    fn abandoned_calls_end() {
        let (text, needle) = ("a".repeat(600_000), "a".repeat(300_000) + "b");
        let pattern = format!("%{needle}");
        let (zeros, ones) =
            (format!("[{}1]", "0,".repeat(50_000)), format!("[{}1]", "1,".repeat(50_000)));
        let many =
            |first: &[&'static str], each: &[&'static str]| [first, &each.repeat(50_000)].concat();
        let calls = [
            ("like", &*text, vec![&*pattern]),
            ("instr", &text, vec![&needle]),
            ("find_in_set", &text, vec![&zeros]),
            ("regexp_replace", &text, vec!["a.*b|a", "c"]),
            ("json_contains", &zeros, vec![&ones]),
            ("json_set", &zeros, many(&[], &["$[0]", "1"])),
            ("json_extract", &zeros, many(&[], &["$[*].a"])),
            ("json_contains_path", &zeros, many(&["one"], &["$[*].a"])),
            ("json_search", &zeros, many(&["one", "a", ""], &["$[*].a"])),
        ];
        for (name, first, rest) in calls {
            let awaited = Waiter::default().awaited();
            assert_eq!(awaited.run(|| call(name, &[&[first], &rest[..]].concat())), None, "{name}");
        }
    }

    #[test]
    fn other_calls_of_the_thread_are_complete() {
        let find = || call("instr", &["aaab", "ab"]).to_i64();
        let waiter = Waiter::default();
        assert_eq!(waiter.awaited().run(find), Some(3));
        let awaited = waiter.awaited();
        drop(waiter);
        assert_eq!(awaited.run(find), None);
        assert_eq!(find(), 3);
    }
}
