//! Coverage marks: a record of the rare branches that a test reached.
//!
//! A seeded search finds bugs only in code that it reaches. A rare branch in which a bug would hurt leaves a mark:
//!
//! ```text
//! mark!("an entry is overtaken");
//! ```
//!
//! Marks are recorded in debug builds, and with the feature `record`, which tests and `make sim` ask for.
//! Otherwise a mark is the constant `false` in an `if`, so that nothing of it is left in the program.
//! The campaigns of `kv/sim` tell which marks no seed left.
//!
//! A mark is also a fault injection point: a simulator [`arm`]s one to cut the power exactly there.
//!
//! All state is thread-local, since the code that leaves marks is single-threaded.

use std::cell::RefCell;
use std::collections::BTreeSet;

/// Whether this build records marks.
pub const ARE_RECORDED: bool = cfg!(any(debug_assertions, feature = "record"));

/// Leaves a mark if this build records them.
#[macro_export]
macro_rules! mark {
    ($name:literal) => {
        if $crate::ARE_RECORDED {
            $crate::leave($name);
        }
    };
}

thread_local! {
    static LEFT: RefCell<BTreeSet<&'static str>> = const { RefCell::new(BTreeSet::new()) };
    static ARMED: RefCell<Option<Armed>> = const { RefCell::new(None) };
}

/// A hook that runs when a mark is reached.
struct Armed {
    name: &'static str,
    hook: Box<dyn FnOnce()>,
}

/// Leaves a mark. Use [`mark!`], which compiles to nothing in a release build.
pub fn leave(name: &'static str) {
    LEFT.with_borrow_mut(|left| left.insert(name));
    let armed = ARMED.with_borrow_mut(|armed| armed.take_if(|it| it.name == name));
    if let Some(armed) = armed {
        (armed.hook)();
    }
}

/// Takes the marks that this thread left since the last time.
pub fn take() -> BTreeSet<&'static str> {
    LEFT.with_borrow_mut(std::mem::take)
}

/// Calls `hook` the next time that this thread leaves a mark of this name; instead of the hook that
/// was armed before, if there is one.
pub fn arm(name: &'static str, hook: impl FnOnce() + 'static) {
    ARMED.set(Some(Armed { name, hook: Box::new(hook) }));
}

/// Removes the hook. Returns whether one was still armed.
pub fn disarm() -> bool {
    ARMED.take().is_some()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use super::*;

    #[test]
    fn marks_are_taken_once() {
        leave("a");
        leave("b");
        leave("a");
        assert_eq!(take().into_iter().collect::<Vec<_>>(), ["a", "b"]);
        assert!(take().is_empty());
    }

    #[test]
    fn a_hook_is_called_at_its_mark_and_once() {
        let called = Rc::new(Cell::new(0));
        let counter = Rc::clone(&called);
        arm("a", move || counter.set(counter.get() + 1));
        leave("b");
        assert_eq!(called.get(), 0);
        leave("a");
        leave("a");
        assert_eq!(called.get(), 1);
        assert!(!disarm());
        arm("a", || panic!("it is forgotten"));
        assert!(disarm());
        leave("a");
    }

    #[test]
    fn tests_record_marks() {
        mark!("a");
        assert!(take().contains("a"));
    }
}
