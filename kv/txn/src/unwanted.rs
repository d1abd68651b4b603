//! Locks keys without returning long values: [`execute_lean`].
//!
//! A request that takes the newest versions gets them back, whether or not it asks. A thousand long rows would need gigabytes on
//! every replica, and fit in no answer.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use engine::{Cf, Direction, Entries, Pairs, Range, Result, Sizes, View, Visitor, Walk};
use proto::txn::{PessimisticLock, Response, Write};

use crate::command::{Command, Executed, execute_on};

/// Maximum bytes of values that nobody has asked for. Each key has an equal share, so the limit holds for any part of a request.
const UNWANTED_BYTES_MAX: usize = 64 << 10;

/// Stands in for long values. The system provides no memory for zeros that nobody touches.
static ZEROS: LazyLock<Bytes> = LazyLock::new(|| vec![0; 8 << 20].into());

/// A view in which values above a length have the right length, but no content.
#[derive(Debug)]
struct Hollow {
    view: Arc<dyn View>,
    len_max: usize,
}

/// Does the same as [`execute_on`], but leaves out the values of locked keys if they are long and not asked for. Also returns their
/// bytes: earlier releases count them towards the limit of an entry, and all replicas must end it at the same command.
///
/// # Errors
/// As there.
pub fn execute_lean(view: Arc<dyn View>, command: &Command) -> Result<(Executed, usize)> {
    let Write::PessimisticLock(PessimisticLock {
        keys,
        takes_newest: true,
        returns_values: false,
        ..
    }) = &command.write
    else {
        return Ok((execute_on(view, command)?, 0));
    };
    let len_max = UNWANTED_BYTES_MAX / keys.len().max(1);
    let mut executed = execute_on(Arc::new(Hollow { view, len_max }), command)?;
    let bytes = executed.response.bytes();
    if let Response::Locked { values, .. } = &mut executed.response
        && values.iter().flatten().any(|value| value.len() > len_max)
    {
        *values = Vec::new();
    }
    let left_out = bytes - executed.response.bytes();
    Ok((executed, left_out))
}

impl Hollow {
    fn value(&self, key: &[u8]) -> Result<Option<Bytes>> {
        let only = Range::new(key.to_vec(), [key, &[0]].concat());
        let sizes = self.view.indexed_sizes(Cf::Default, only, Direction::Forward);
        let len = match sizes.and_then(|mut it| it.next()).transpose()? {
            Some((_, len)) if len > self.len_max as u64 => len as usize,
            _ => match self.view.get(Cf::Default, key)? {
                Some(value) if value.len() > self.len_max => value.len(),
                short => return Ok(short),
            },
        };
        Ok(Some(if len <= ZEROS.len() { ZEROS.slice(..len) } else { vec![0; len].into() }))
    }
}

impl View for Hollow {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>> {
        if cf == Cf::Default { self.value(key) } else { self.view.get(cf, key) }
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        self.view.iter(cf, range, direction)
    }

    fn iter_nowait(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        self.view.iter_nowait(cf, range, direction)
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        self.view.keys(cf, range, direction)
    }

    fn first(
        &self,
        cf: Cf,
        keys: std::ops::Range<&[u8]>,
        direction: Direction,
    ) -> Result<Option<(Bytes, Bytes)>> {
        self.view.first(cf, keys, direction)
    }

    fn indexed_sizes(&self, cf: Cf, range: Range, direction: Direction) -> Option<Sizes<'_>> {
        self.view.indexed_sizes(cf, range, direction)
    }

    fn prefetch(&self, cf: Cf, keys: &[&[u8]]) {
        self.view.prefetch(cf, keys);
    }

    fn walk(&self, walk: Walk, visitor: &mut Visitor<'_>) -> Result<bool> {
        self.view.walk(walk, visitor)
    }
}
