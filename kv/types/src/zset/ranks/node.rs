//! A node of the tree of counts, which is searched and changed in its encoding: [`Node`].
//!
//! ```text
//! +-------+---------+---------------+-------------------+--------+----------+
//! | level | entries | prefix length | a slot each       | prefix | suffixes |
//! | u8    | u8      | u16 BE        | 4 bytes, or 12    |        |          |
//! +-------+---------+---------------+-------------------+--------+----------+
//! ```
//!
//! The lower bound of an entry is the prefix and its suffix; the first entry has none. A slot is a big-endian number: its
//! lowest 20 bits are where the suffix ends, and the count is above them. In a leaf, whose level is 0, it has four bytes.
//! Elsewhere it has eight, and the child's id follows as u32 BE. The subkey of a node is `c` and its id.

use bytes::{Buf, BufMut, Bytes};
use engine::shared_len;

use crate::arena::joined;
use crate::reply::{INCOMPLETE, Result};
use crate::subkey::{Subkey, subkey_of};

const HEAD_BYTES: usize = 4;
const END_BITS: u32 = 20;

/// Maximum bytes of the slots and suffixes of a node, all of which a change writes again.
const BODY_BYTES_MAX: usize = 512;

/// Number of entries that a node takes however long their bounds are.
const ENTRIES_MIN: usize = 3;

/// Limits the height of a tree: a root at this level or above is damaged.
const LEVELS: u8 = 64;

pub(super) const ROOT: Link = Link { id: 0, level: None };

/// A reference to a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Link {
    pub(super) id: u32,
    /// The level that it must have, so that a damaged tree cannot loop.
    level: Option<u8>,
}

/// A decoded entry.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    /// The lower bound of its order keys.
    pub(super) start: Bytes,
    pub(super) count: u64,
    /// `None` for a bucket.
    pub(super) child: Option<Link>,
}

/// An encoded node. The native protocol can write any bytes there: none of them make it panic.
pub(super) struct Node<B>(B);

impl Link {
    pub(super) fn new(id: u32, level: u8) -> Link {
        Link { id, level: Some(level) }
    }
}

pub(super) fn subkey(id: u32) -> Subkey {
    subkey_of([b"c", &id.to_be_bytes()])
}

fn slot_bytes(level: u8) -> usize {
    if level == 0 { 4 } else { 12 }
}

impl<B: AsRef<[u8]>> Node<B> {
    pub(super) fn new(bytes: B, link: Link) -> Result<Node<B>> {
        let (len, node) = (bytes.as_ref().len(), Node(bytes));
        let is_valid = len >= HEAD_BYTES
            && node.len() > 0
            && node.suffixes_offset() <= len
            && link.level.map_or(node.level() < LEVELS, |level| level == node.level());
        if is_valid { Ok(node) } else { Err(INCOMPLETE) }
    }

    fn level(&self) -> u8 {
        self.0.as_ref()[0]
    }

    fn len(&self) -> usize {
        self.0.as_ref()[1].into()
    }

    fn slot_offset(&self, at: usize) -> usize {
        HEAD_BYTES + at * slot_bytes(self.level())
    }

    fn suffixes_offset(&self) -> usize {
        self.slot_offset(self.len()) + usize::from((&self.0.as_ref()[2..]).get_u16())
    }

    #[inline]
    fn slot(&self, at: usize) -> u64 {
        let mut slot = &self.0.as_ref()[self.slot_offset(at)..];
        if self.level() == 0 { slot.get_u32().into() } else { slot.get_u64() }
    }

    fn prefix(&self) -> &[u8] {
        &self.0.as_ref()[self.slot_offset(self.len())..self.suffixes_offset()]
    }

    #[inline]
    fn suffix(&self, at: usize) -> &[u8] {
        let end = |at| (self.slot(at) % (1 << END_BITS)) as usize;
        self.0.as_ref()[self.suffixes_offset()..].get(end(at - 1)..end(at)).unwrap_or_default()
    }

    /// Returns the bound between an entry and the one before it, if both exist.
    pub(super) fn bound(&self, at: usize) -> Option<Bytes> {
        (1..self.len()).contains(&at).then(|| joined([self.prefix(), self.suffix(at)]))
    }

    pub(super) fn count(&self, at: usize) -> u64 {
        self.slot(at) >> END_BITS
    }

    pub(super) fn child(&self, at: usize) -> Option<Link> {
        let level = self.level().checked_sub(1)?;
        Some(Link::new((&self.0.as_ref()[self.slot_offset(at) + 8..]).get_u32(), level))
    }

    /// Returns the entry whose range has an order key.
    pub(super) fn find(&self, key: &[u8]) -> usize {
        let Some(rest) = key.strip_prefix(self.prefix()) else {
            return if key < self.prefix() { 0 } else { self.len() - 1 };
        };
        let (mut found, mut beyond) = (0, self.len());
        while found + 1 < beyond {
            let middle = found.midpoint(beyond);
            // Suffixes are too short to be worth a call of `memcmp`.
            match self.suffix(middle).iter().le(rest) {
                true => found = middle,
                false => beyond = middle,
            }
        }
        found
    }

    /// Returns the entry of the member with a rank within the node.
    pub(super) fn find_rank(&self, rank: u64) -> usize {
        let ends = (0..self.len() - 1).scan(0, |end, at| {
            *end += self.count(at);
            Some(*end)
        });
        ends.take_while(|end| *end <= rank).count()
    }

    /// Decodes it, given its lower bound.
    pub(super) fn entries(&self, start: &Bytes) -> Vec<Entry> {
        let entry = |at| Entry {
            start: self.bound(at).unwrap_or_else(|| start.clone()),
            count: self.count(at),
            child: self.child(at),
        };
        (0..self.len()).map(entry).collect()
    }
}

impl Node<&mut [u8]> {
    /// Adds to the count of an entry.
    pub(super) fn add(&mut self, at: usize, change: i64) {
        let (slot, offset) =
            (self.slot(at).wrapping_add_signed(change << END_BITS), self.slot_offset(at));
        match self.level() {
            0 => self.0[offset..][..4].copy_from_slice(&(slot as u32).to_be_bytes()),
            _ => self.0[offset..][..8].copy_from_slice(&slot.to_be_bytes()),
        }
    }
}

/// Returns the level of the node of some entries, of which there must be one.
pub(super) fn level_of(entries: &[Entry]) -> u8 {
    entries[0].child.and_then(|it| it.level).map_or(0, |level| level + 1)
}

/// Encodes one entry or more; `None` if they are too many for a node.
pub(super) fn encode(entries: &[Entry]) -> Option<Vec<u8>> {
    let (level, len) = (level_of(entries), u8::try_from(entries.len()).ok()?);
    let bounds = entries[1..].iter().map(|it| &it.start[..]);
    let prefix =
        bounds.clone().reduce(|prefix, it| &prefix[..shared_len(prefix, it)]).unwrap_or_default();
    let suffixes = [&[][..]].into_iter().chain(bounds.map(|it| &it[prefix.len()..]));
    let body: usize = suffixes.clone().map(|it| slot_bytes(level) + it.len()).sum();
    if body > BODY_BYTES_MAX && entries.len() > ENTRIES_MIN {
        return None;
    }
    let (mut out, mut end) = (Vec::with_capacity(HEAD_BYTES + prefix.len() + body), 0);
    out.extend([level, len]);
    out.put_u16(prefix.len() as u16);
    for (entry, suffix) in entries.iter().zip(suffixes.clone()) {
        end += suffix.len() as u64;
        let slot = entry.count << END_BITS | end;
        match entry.child {
            None => out.put_u32(slot as u32),
            Some(child) => {
                out.put_u64(slot);
                out.put_u32(child.id);
            }
        }
    }
    out.extend(prefix);
    out.extend(suffixes.flatten());
    Some(out)
}
