//! The rules that a replicated region must keep: [`Checker`].
//!
//! Each write appends the number of its call to one value, so that value spells out the order of all writes. The
//! history is then linearizable if each value is a prefix of the longest, and no read returns less than what had been
//! acknowledged or read before it began. This needs no search, and a violation involves at most two calls.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use peerproto::peer::RegionError;

/// A client's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    Append,
    Read,
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Request::Append => "append",
            Request::Read => "read",
        })
    }
}

/// A broken rule, and the calls that show it.
pub(super) struct Violation {
    pub(super) rule: String,
    pub(super) calls: Vec<u64>,
}

impl Violation {
    pub(super) fn new(rule: String, calls: impl Into<Vec<u64>>) -> Violation {
        Violation { rule, calls: calls.into() }
    }
}

/// The length of the value that a call has shown to its client.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Seen {
    len: usize,
    call: u64,
}

/// A call without an answer.
struct Open {
    store: u64,
    request: Request,
    round: u64,
    /// The longest value that any client had seen before this call began.
    seen: Seen,
}

#[derive(Default)]
pub(super) struct Checker {
    calls: u64,
    open: BTreeMap<u64, Open>,
    succeeded: BTreeSet<u64>,
    /// Calls that were told that they have definitely failed.
    failed: BTreeSet<u64>,
    /// The longest value on any store so far.
    longest: String,
    /// The length of the value after each applied append.
    ends: BTreeMap<u64, usize>,
    seen: Seen,
    /// The leader of each term.
    leaders: BTreeMap<u64, u64>,
}

/// Returns the text that a call appends.
pub(super) fn text_of(call: u64) -> String {
    format!("{call} ")
}

/// Returns the calls whose texts make up a value.
pub(super) fn appends(value: &str) -> impl Iterator<Item = u64> {
    value.split_whitespace().map(|it| it.parse().expect("a command must arrive unchanged"))
}

impl Checker {
    /// Registers a call, and returns its number.
    pub(super) fn begin(&mut self, store: u64, request: Request, round: u64) -> u64 {
        self.calls += 1;
        self.open.insert(self.calls, Open { store, request, round, seen: self.seen });
        self.calls
    }

    pub(super) fn is_open(&self, call: u64) -> bool {
        self.open.contains_key(&call)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    pub(super) fn has_succeeded(&self, call: u64) -> bool {
        self.succeeded.contains(&call)
    }

    /// Stops expecting answers from a crashed store. Its unanswered appends may still be applied.
    pub(super) fn stopped(&mut self, store: u64) {
        self.open.retain(|_, it| it.store != store);
    }

    pub(super) fn leads(&mut self, store: u64, term: u64) -> Result<(), Violation> {
        let Some(other) = self.leaders.insert(term, store) else { return Ok(()) };
        let rule = format!(
            "terms and votes must be durable, but store {other} has led in term {term} before"
        );
        Err(Violation::new(rule, []))
    }

    /// Demands that all calls from before a round have their answers.
    pub(super) fn answered_before(&self, round: u64) -> Result<(), Violation> {
        match self.open.first_key_value() {
            Some((call, open)) if open.round < round => {
                let rule = format!("call {call} must be answered by its deadline");
                Err(Violation::new(rule, [*call]))
            }
            _ => Ok(()),
        }
    }

    /// Checks the value on a store, and returns the appends that it is the first to apply.
    pub(super) fn applied(&mut self, store: u64, value: &str) -> Result<Vec<u64>, Violation> {
        if self.longest.starts_with(value) {
            return Ok(Vec::new());
        }
        let mut before = BTreeSet::new();
        let twice = |call| {
            let rule = format!(
                "a command must be applied once, but store {store} has append {call} twice"
            );
            Violation::new(rule, [call])
        };
        let Some(new) = value.strip_prefix(&self.longest) else {
            if let Some(call) = appends(value).find(|call| !before.insert(*call)) {
                return Err(twice(call));
            }
            let mut pairs = appends(value).zip(appends(&self.longest));
            let (its, first) = pairs.find(|(its, first)| its != first).unwrap();
            let rule = format!(
                "an applied command must stay, but store {store} has append {its} in the place of {first}"
            );
            return Err(Violation::new(rule, [first, its]));
        };
        let new: Vec<u64> = appends(new).collect();
        for call in new.iter().copied() {
            self.longest += &text_of(call);
            if self.ends.insert(call, self.longest.len()).is_some() {
                return Err(twice(call));
            }
            self.check_failure(call)?;
        }
        Ok(new)
    }

    pub(super) fn answered(
        &mut self,
        store: u64,
        call: u64,
        result: Result<(), RegionError>,
    ) -> Result<(), Violation> {
        self.close(store, call)?;
        match (result, self.ends.get(&call)) {
            (Ok(()), Some(len)) => self.succeed(call, *len),
            (Ok(()), None) => {
                let rule = format!("call {call} is acknowledged, but no store has applied it");
                return Err(Violation::new(rule, [call]));
            }
            (Err(RegionError::Undetermined { .. }), _) => {}
            (Err(_), _) => drop(self.failed.insert(call)),
        }
        self.check_failure(call)
    }

    pub(super) fn read(&mut self, store: u64, call: u64, value: &str) -> Result<(), Violation> {
        let Open { request, seen, .. } = self.close(store, call)?;
        if request != Request::Read {
            return Err(Violation::new(format!("{request} {call} is taken for a read"), [call]));
        }
        if value.len() < seen.len {
            let rule = format!(
                "read {call} is stale: it lacks what call {} had written or read before it began",
                seen.call
            );
            return Err(Violation::new(rule, [seen.call, call]));
        }
        self.succeed(call, value.len());
        Ok(())
    }

    fn close(&mut self, store: u64, call: u64) -> Result<Open, Violation> {
        self.open.remove(&call).filter(|it| it.store == store).ok_or_else(|| {
            let rule = format!("a call has one answer, but store {store} gives {call} another");
            Violation::new(rule, [call])
        })
    }

    fn succeed(&mut self, call: u64, len: usize) {
        self.succeeded.insert(call);
        self.seen = self.seen.max(Seen { len, call });
    }

    fn check_failure(&self, call: u64) -> Result<(), Violation> {
        if self.failed.contains(&call) && self.ends.contains_key(&call) {
            let rule =
                format!("append {call} is applied, so its only honest error is `Undetermined`");
            return Err(Violation::new(rule, [call]));
        }
        Ok(())
    }
}
