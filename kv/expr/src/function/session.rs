//! Functions that act on the session. The SQL server carries them out, so here are only their signatures.

use super::Class::Volatile;
use super::{DOUBLE, Function, INT, UNSIGNED};
use crate::datum::{Type, Value};
use crate::error::{Error, Result};

pub(super) static ALL: &[Function] = &[
    Volatile.of("last_insert_id", 1..=1, UNSIGNED, refuse),
    // Reports that the column with a name has no default, and returns the value that it gets instead.
    Volatile.of("missing_default", 2..=2, |a| a[1].0.clone(), refuse),
    // NOW(digits) where it is only stored, so that the plan need not know it.
    Volatile.of(
        "written_now",
        1..=1,
        |a| Type::DateTime(a[0].1.map_or(0, |it| it.to_int().clamp(0, 6) as u8)),
        refuse,
    ),
    // RAND(seed). A second argument names the sequence that the call continues.
    Volatile.of("seeded_rand", 1..=2, DOUBLE, refuse),
    Volatile.of("get_lock", 2..=2, INT, refuse),
    Volatile.of("release_lock", 1..=1, INT, refuse),
    Volatile.of("release_all_locks", 0..=0, INT, refuse),
    Volatile.of("is_free_lock", 1..=1, INT, refuse),
    Volatile.of("is_used_lock", 1..=1, UNSIGNED, refuse),
];

fn refuse(_: &[Value]) -> Result<Value> {
    Err(Error::unsupported("this function outside of a session"))
}
