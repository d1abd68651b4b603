//! Locks many keys without returning their values: [`execute_lean`].
//!
//! A request that takes the newest versions gets them back, whether or not it asks. A thousand long rows would need gigabytes on
//! every replica, and fit in no answer.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use engine::{Cf, Direction, Entries, Pairs, Range, Result, Sizes, View, Visitor, Walk};
use proto::txn::{PessimisticLock, Response, Write};

use crate::command::{Command, Executed, execute_on};

/// Number of keys from which unwanted values are left out.
const KEYS_MIN: usize = 16;

/// Stands in for long values. The system provides no memory for zeros that nobody touches.
static ZEROS: LazyLock<Bytes> = LazyLock::new(|| vec![0; 8 << 20].into());

/// A view whose long values have the right lengths, but no content.
#[derive(Debug)]
struct Hollow(Arc<dyn View>);

/// Does the same as [`execute_on`], but answers a request for many locks without values that it does not ask for. Also returns
/// the bytes that were left out: earlier releases count them towards the limit of an entry, and all replicas must end it alike.
///
/// # Errors
/// As there.
pub fn execute_lean(view: Arc<dyn View>, command: &Command) -> Result<(Executed, usize)> {
    let is_lean = matches!(
        &command.write,
        Write::PessimisticLock(PessimisticLock { keys, takes_newest: true, returns_values: false, .. })
            if keys.len() >= KEYS_MIN
    );
    if !is_lean {
        return Ok((execute_on(view, command)?, 0));
    }
    let mut executed = execute_on(Arc::new(Hollow(view)), command)?;
    let bytes = executed.response.bytes();
    if let Response::Locked { values, .. } = &mut executed.response {
        *values = Vec::new();
    }
    let left_out = bytes - executed.response.bytes();
    Ok((executed, left_out))
}

impl Hollow {
    fn value_len(&self, key: &[u8]) -> Result<Option<usize>> {
        let only = Range::new(key.to_vec(), [key, &[0]].concat());
        Ok(match self.0.indexed_sizes(Cf::Default, only, Direction::Forward) {
            Some(mut sizes) => sizes.next().transpose()?.map(|(_, len)| len as usize),
            None => self.0.get(Cf::Default, key)?.map(|value| value.len()),
        })
    }
}

impl View for Hollow {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>> {
        if cf != Cf::Default {
            return self.0.get(cf, key);
        }
        let zeros = |len| if len <= ZEROS.len() { ZEROS.slice(..len) } else { vec![0; len].into() };
        Ok(self.value_len(key)?.map(zeros))
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        self.0.iter(cf, range, direction)
    }

    fn iter_nowait(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        self.0.iter_nowait(cf, range, direction)
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        self.0.keys(cf, range, direction)
    }

    fn first(
        &self,
        cf: Cf,
        keys: std::ops::Range<&[u8]>,
        direction: Direction,
    ) -> Result<Option<(Bytes, Bytes)>> {
        self.0.first(cf, keys, direction)
    }

    fn indexed_sizes(&self, cf: Cf, range: Range, direction: Direction) -> Option<Sizes<'_>> {
        self.0.indexed_sizes(cf, range, direction)
    }

    fn prefetch(&self, cf: Cf, keys: &[&[u8]]) {
        self.0.prefetch(cf, keys);
    }

    fn walk(&self, walk: Walk, visitor: &mut Visitor<'_>) -> Result<bool> {
        self.0.walk(walk, visitor)
    }
}
