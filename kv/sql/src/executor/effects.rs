//! Functions that act on the session.

use std::time::Duration;

use super::Executor;
use super::random::Sequence;
use crate::datum::Value;
use crate::error::{Result, bail, error};

impl Executor<'_> {
    pub(super) fn call_in_session(&mut self, function: &str, arguments: &[Value]) -> Result<Value> {
        let locks = self.resources.locks;
        Ok(match (function, arguments) {
            ("last_insert_id", [id]) => {
                let number = if id.is_null() { 0 } else { id.to_int() as u64 };
                self.insert_id = Some(number);
                (!id.is_null()).then_some(number).into()
            }
            ("missing_default", [name, value]) => self
                .warn(error!(NoDefault, "Field '{name}' doesn't have a default value"))
                .map(|()| value.clone())?,
            ("seeded_rand", [seed]) => Sequence::new(seed).draw().into(),
            ("seeded_rand", [seed, call]) => {
                let sequence = self.sequences.entry(call.to_int());
                sequence.or_insert_with(|| Sequence::new(seed)).draw().into()
            }
            (_, [Value::Null, ..]) => {
                bail!(InvalidLockName, "Incorrect user-level lock name 'NULL'")
            }
            ("get_lock", [name, seconds]) => {
                // A negative timeout has no end.
                let wait = Duration::try_from_secs_f64(seconds.to_double().round());
                locks.acquire(&name.to_text(), wait.unwrap_or(Duration::MAX))?.into()
            }
            ("release_lock", [name]) => locks.release(&name.to_text())?.into(),
            ("is_free_lock", [name]) => locks.holder(&name.to_text())?.is_none().into(),
            ("is_used_lock", [name]) => locks.holder(&name.to_text())?.map(u64::from).into(),
            ("release_all_locks", []) => locks.release_all().into(),
            _ => bail!(DoesNotExist, "FUNCTION {function} does not exist"),
        })
    }
}
