//! Functions that act on the session.

use std::time::Duration;

use super::random::Sequence;
use super::{Executor, Resources};
use crate::datum::{Value, time};
use crate::error::{Result, bail, error};

/// Approximate memory of a call in the journal, in bytes.
const CALL_BYTES: usize = 128;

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
            ("written_now", [digits]) => {
                let (Resources { zone, now, .. }, digits) =
                    (self.resources, digits.to_int().clamp(0, 6) as u8);
                let micros = time::to_micros(zone.local(now).unwrap_or(now));
                let now = time::from_micros(micros - micros % time::resolution(digits));
                now.map_or(Value::Null, |it| Value::DateTime(it, digits))
            }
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
                let (name, wait) = (name.to_text(), wait.unwrap_or(Duration::MAX));
                self.change_locks(function, &name, || Ok(Some(locks.acquire(&name, wait)?.into())))?
            }
            ("release_lock", [name]) => {
                let name = name.to_text();
                self.change_locks(function, &name, || Ok(locks.release(&name)?.map(u64::from)))?
            }
            ("is_free_lock", [name]) => locks.holder(&name.to_text())?.is_none().into(),
            ("is_used_lock", [name]) => locks.holder(&name.to_text())?.map(u64::from).into(),
            ("release_all_locks", []) => {
                self.change_locks(function, "", || Ok(Some(locks.release_all())))?
            }
            _ => bail!(DoesNotExist, "FUNCTION {function} does not exist"),
        })
    }

    /// Changes named locks, unless an earlier run of the statement has.
    fn change_locks(
        &mut self,
        function: &str,
        name: &str,
        change: impl FnOnce() -> Result<Option<u64>>,
    ) -> Result<Value> {
        self.memory.add(CALL_BYTES + name.len())?;
        let result = self.resources.locks.journal.once((function.into(), name.into()), change)?;
        Ok(result.map(u64::cast_signed).into())
    }
}
