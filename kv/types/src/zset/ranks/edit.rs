//! Keeps the tree of counts up to date.
//!
//! A bucket or a node is split when it has grown too large, and removed when it is empty. Changed nodes stay in the workspace,
//! where later changes find them. [`update_ranks`] must write them before ranks are read, and before the changes leave it.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry::{Occupied, Vacant};

use bytes::Bytes;

use super::node::{self, Entry, Link, Node, ROOT};
use super::{END, HAS_TREE, between};
use crate::reply::{INCOMPLETE, Result};
use crate::view::Span;
use crate::workspace::{Collection, Unsaved, Workspace};

/// Maximum number of members in a bucket, which a search for a rank steps over.
const BUCKET_MAX: u64 = 256;

/// The subkey of the highest id that a node has had, a u32 BE.
const LAST_ID: &[u8] = b"c";

/// Counts a member that was just added (1) or removed (-1). The set's length includes the change.
pub(in crate::zset) fn count(
    space: &mut Workspace<'_>,
    set: &mut Collection,
    key: &[u8],
    change: i64,
) -> Result<()> {
    if set.header.counter == 0 && set.len() <= BUCKET_MAX {
        return Ok(());
    }
    if space.unsaved.as_ref().is_some_and(|it| !it.set.is(set)) {
        update_ranks(space);
    }
    let mut unsaved = space
        .unsaved
        .take()
        .unwrap_or_else(|| Box::new(Unsaved { set: set.clone(), nodes: BTreeMap::new() }));
    let mut edit = Edit { space, set, nodes: &mut unsaved.nodes };
    match edit.set.header.counter {
        HAS_TREE => edit.add(key, change)?,
        _ => edit.build()?,
    }
    space.unsaved = Some(unsaved);
    Ok(())
}

/// Writes the changed nodes.
pub(crate) fn update_ranks(space: &mut Workspace<'_>) {
    let Some(Unsaved { set, nodes }) = space.unsaved.take().map(|it| *it) else { return };
    for (id, bytes) in nodes {
        space.put_unchecked(&set, &node::subkey(id), bytes.into());
    }
}

/// A change of one tree.
struct Edit<'a, 'v> {
    space: &'a mut Workspace<'v>,
    set: &'a mut Collection,
    nodes: &'a mut BTreeMap<u32, Vec<u8>>,
}

impl Edit<'_, '_> {
    /// Adds to the counts on the path of an order key.
    fn add(&mut self, key: &[u8], change: i64) -> Result<()> {
        let (mut next, mut count) = (Some(ROOT), 0);
        while let Some(link) = next {
            let mut node = self.open(link)?;
            let at = node.find(key);
            node.add(at, change);
            (next, count) = (node.child(at), node.count(at));
        }
        if (1..=BUCKET_MAX).contains(&count) {
            return Ok(());
        }
        let entries = self.reshape(ROOT, &Bytes::new(), key)?;
        self.store_root(entries)
    }

    /// Builds the tree for a set that has none. A nonzero counter is the height of a stored skip list of counts,
    /// whose subkeys begin with their level. That skip list is deleted.
    fn build(&mut self) -> Result<()> {
        let levels = Span::new(vec![1], vec![1 + self.set.header.counter as u8]);
        for (subkey, _) in self.space.range(self.set, levels)? {
            self.space.delete(self.set, subkey);
        }
        let buckets =
            self.divide(Entry { start: Bytes::new(), count: self.set.len(), child: None })?;
        self.store_root(buckets)
    }

    /// Returns the entries of a node once the bucket of an order key is split or removed. Stores the nodes below it.
    fn reshape(&mut self, link: Link, start: &Bytes, key: &[u8]) -> Result<Vec<Entry>> {
        let node = self.open(link)?;
        let (mut entries, at) = (node.entries(start), node.find(key));
        let parts = match entries[at].child {
            None => self.divide(entries[at].clone())?,
            Some(child) => match &self.reshape(child, &entries[at].start, key)?[..] {
                [] => {
                    self.remove(child);
                    Vec::new()
                }
                below => self.store(Some(child.id), below)?,
            },
        };
        entries.splice(at..=at, parts);
        Ok(entries)
    }

    /// Divides a range of members into buckets, at the shortest bounds that separate them.
    fn divide(&self, mut rest: Entry) -> Result<Vec<Entry>> {
        const HALF: usize = BUCKET_MAX as usize / 2;
        let mut buckets = Vec::new();
        while rest.count > BUCKET_MAX {
            let page = self.space.skim(self.set, &between(&rest.start, END).take(HALF + 1))?;
            let Some([(last, _), (next, _)]) = page.get(HALF - 1..) else { return Err(INCOMPLETE) };
            let bound = next.slice(1..=engine::shared_len(last, next));
            let start = std::mem::replace(&mut rest.start, bound);
            buckets.push(Entry { start, count: HALF as u64, child: None });
            rest.count -= HALF as u64;
        }
        buckets.extend((rest.count > 0).then_some(rest));
        Ok(buckets)
    }

    /// Stores entries in as many nodes as they need, and returns the entries of those. The first node gets `id`, if given.
    fn store(&mut self, id: Option<u32>, entries: &[Entry]) -> Result<Vec<Entry>> {
        let Some(bytes) = node::encode(entries) else {
            let (left, right) = entries.split_at(entries.len() / 2);
            return Ok([self.store(id, left)?, self.store(None, right)?].concat());
        };
        let id = id.map_or_else(|| self.next_id(), Ok)?;
        self.nodes.insert(id, bytes);
        Ok(vec![Entry {
            start: entries[0].start.clone(),
            count: entries.iter().map(|it| it.count).sum(),
            child: Some(Link::new(id, node::level_of(entries))),
        }])
    }

    /// Stores the entries of the root, for which the tree may lose or gain levels.
    fn store_root(&mut self, mut entries: Vec<Entry>) -> Result<()> {
        while let [Entry { child: Some(only), .. }] = entries[..] {
            entries = self.open(only)?.entries(&Bytes::new());
            self.remove(only);
        }
        if entries.len() < 2 {
            self.remove(ROOT);
            self.space.delete(self.set, LAST_ID);
            self.set.header.counter = 0;
            return Ok(());
        }
        let root = loop {
            match node::encode(&entries) {
                Some(root) => break root,
                None => entries = self.store(None, &entries)?,
            }
        };
        self.nodes.insert(ROOT.id, root);
        self.set.header.counter = HAS_TREE;
        Ok(())
    }

    /// Returns a node that is about to change.
    fn open(&mut self, link: Link) -> Result<Node<&mut [u8]>> {
        let bytes = match self.nodes.entry(link.id) {
            Occupied(place) => place.into_mut(),
            Vacant(place) => {
                let stored = self.space.get(self.set, &node::subkey(link.id))?;
                place.insert(stored.ok_or(INCOMPLETE)?.into())
            }
        };
        Node::new(&mut bytes[..], link)
    }

    fn remove(&mut self, link: Link) {
        self.nodes.remove(&link.id);
        self.space.delete(self.set, node::subkey(link.id));
    }

    fn next_id(&mut self) -> Result<u32> {
        let last = self.space.get(self.set, LAST_ID)?.and_then(|it| it.first_chunk().copied());
        let id = last.map_or(ROOT.id, u32::from_be_bytes).checked_add(1).ok_or(INCOMPLETE)?;
        self.space.put_unchecked(self.set, LAST_ID, id.to_be_bytes().to_vec().into());
        Ok(id)
    }
}
