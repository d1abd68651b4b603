//! The ranks of a sorted set, in logarithmic time: a B-tree of counts.
//!
//! ```text
//!   root               "": 430                  | k: 310
//!   leaves     "": 140 | c: 200 | fo: 90        | k: 180 | s: 130
//!   members    a .. by | ca .. fe | fox .. j    | ka .. r | sa .. z
//! ```
//!
//! The members are divided into *buckets* of neighbours. A leaf has the lower bounds and the sizes of its buckets, and any
//! other node those of its children. Each [node] is one element, so a change costs a lookup and a write for each level,
//! and changes that run together share those. A set of one bucket has no tree. [`edit`] keeps the tree up to date.

mod edit;
mod node;

use bytes::Bytes;

use crate::arena::joined;
use crate::reply::{INCOMPLETE, Result};
use crate::view::Span;
use crate::workspace::{Collection, PAGE_ELEMENTS, Workspace};
pub(super) use edit::count;
pub(crate) use edit::update_ranks;
use node::{Node, ROOT};

/// Prefix that turns an order key into a subkey.
pub(super) const ORDER_PREFIX: &[u8] = &[0];

/// An order key after all others: no score begins with two such bytes.
pub(super) const END: &[u8] = b"\xff\xff";

/// This value of the header's counter marks a set that has a tree.
const HAS_TREE: u64 = 15;

/// A range of members.
struct Bucket {
    start: Bytes,
    end: Bytes,
    /// The number of members before it.
    before: u64,
    len: u64,
}

impl Bucket {
    /// Estimates whether `key` lies in the upper half of the bucket. In the first and the last bucket it assumes the
    /// outer half, because clients mostly ask for the lowest and highest ranks.
    fn is_near_end(&self, key: &[u8]) -> bool {
        let (is_first, is_last) = (self.start.is_empty(), self.end == END);
        if is_first != is_last {
            return is_last;
        }
        let shared = engine::shared_len(&self.start, &self.end);
        let number = |key: &[u8]| {
            u64::from_be_bytes(std::array::from_fn(|at| key.get(shared + at).copied().unwrap_or(0)))
        };
        number(key) > number(&self.start).midpoint(number(&self.end))
    }
}

/// Returns the span of the members from one order key to before another.
pub(super) fn between(start: &[u8], end: &[u8]) -> Span {
    Span::new(joined([ORDER_PREFIX, start]), joined([ORDER_PREFIX, end]))
}

/// Returns the number of members before an order key, which need not exist.
pub(super) fn rank(space: &Workspace<'_>, set: &Collection, key: &[u8]) -> Result<u64> {
    if key >= END {
        return Ok(set.len());
    }
    let bucket = descend(space, set, |node, _| node.find(key))?;
    if bucket.is_near_end(key) {
        let after = pass(space, set, between(key, &bucket.end))?.0;
        return Ok(bucket.before + bucket.len.checked_sub(after).ok_or(INCOMPLETE)?);
    }
    Ok(bucket.before + pass(space, set, between(&bucket.start, key))?.0)
}

/// Returns the order key of the member with a rank, which must exist.
pub(super) fn select(space: &Workspace<'_>, set: &Collection, rank: u64) -> Result<Bytes> {
    let Bucket { start, end, before, len } =
        descend(space, set, |node, before| node.find_rank(rank - before))?;
    let (forward, backward) = (rank - before + 1, (before + len).saturating_sub(rank));
    let steps = forward.min(backward);
    match pass(space, set, between(&start, &end).reversed(backward < forward).take(steps as usize))?
    {
        (passed, Some(last)) if passed == steps => Ok(last.slice(1..)),
        _ => Err(INCOMPLETE),
    }
}

/// Goes down to a bucket. `choose` picks an entry of a node, given the number of members before that node.
fn descend(
    space: &Workspace<'_>,
    set: &Collection,
    choose: impl Fn(&Node<Bytes>, u64) -> usize,
) -> Result<Bucket> {
    debug_assert!(space.unsaved.is_none(), "the ranks are up to date");
    let mut bucket = Bucket { start: Bytes::new(), end: END.into(), before: 0, len: set.len() };
    let mut next = (set.header.counter == HAS_TREE).then_some(ROOT);
    while let Some(link) = next {
        let node = Node::new(space.get(set, &node::subkey(link.id))?.ok_or(INCOMPLETE)?, link)?;
        let at = choose(&node, bucket.before);
        bucket = Bucket {
            start: node.bound(at).unwrap_or(bucket.start),
            end: node.bound(at + 1).unwrap_or(bucket.end),
            before: bucket.before + (0..at).map(|it| node.count(it)).sum::<u64>(),
            len: node.count(at),
        };
        next = node.child(at);
    }
    Ok(bucket)
}

/// Returns the number of elements in a span, and the subkey of the last.
fn pass(space: &Workspace<'_>, set: &Collection, mut span: Span) -> Result<(u64, Option<Bytes>)> {
    let (limit, mut passed, mut last) = (span.limit, 0, None);
    loop {
        span.limit = PAGE_ELEMENTS.min(limit - passed);
        let mut page = space.skim(set, &span)?;
        let is_full = page.len() == PAGE_ELEMENTS;
        passed += page.len();
        last = page.pop().map(|(subkey, _)| subkey).or(last);
        match &last {
            Some(last) if is_full => span = span.divided(last).1,
            _ => return Ok((passed as u64, last)),
        }
    }
}
