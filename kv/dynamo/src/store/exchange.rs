//! Anti-entropy: replicas that share partitions compare their hash trees, and send each other what differs.
//!
//! ```text
//!   A                                             B
//!   Hashes: roots of all shared partitions  ──>   equal: says nothing
//!                                           <──   Hashes: children of roots that differ
//!   Hashes: children of those that differ   ──>
//!                                           <──   Digests: keys below a leaf that differs
//!   Push: objects that B lacks or has otherwise, Want: those that A lacks
//! ```
//!
//! An exchange repairs a limited number of leaves. If it reaches that limit, the next one starts a tick later.

use std::collections::BTreeMap;

use bytes::Bytes;
use proto::dynamo::Message;
use proto::peer::StoreId;
use rand::seq::IteratorRandom;

use super::Store;
use crate::object::{Object, digest};
use crate::ring::key_of;
use crate::storage::{PAGE_BYTES, objects};
use crate::tree::HashTree;

/// Number of nodes that one message goes into. The others have their turn in a later exchange.
const NODES: usize = 64;

impl Store {
    pub(super) fn tick_exchange(&mut self) {
        let other = match self.tick.is_multiple_of(self.options.exchange_ticks) {
            true => self.living_others().into_iter().choose(&mut self.rng),
            false => self.resume_with.take(),
        };
        let Some(other) = other else { return };
        let count = self.partitions().map_or(0, |it| it.count);
        let is_shared = |it: &u16| self.owns(*it) && self.replicas(*it).contains(&other);
        let nodes = (0..count).filter(is_shared).map(|it| (it, 0, self.node(it, 0)));
        let nodes: Vec<(u16, u16, u64)> = nodes.collect();
        if !nodes.is_empty() {
            self.send(other, Message::Hashes { nodes });
        }
    }

    /// Returns the hash of a node of a partition's tree.
    fn node(&self, partition: u16, node: u16) -> u64 {
        self.trees.get(&partition).and_then(|tree| tree.hash(node)).unwrap_or_default()
    }

    /// Compares another store's tree nodes (partition, node, hash) with ours (`node`), and descends
    /// into at most [`NODES`] that differ. Skips partitions that this store does not own.
    ///
    /// Answer with one `Message::Hashes` for the `HashTree::children` of all of them, and with a
    /// `Message::Digests` for each that is a `HashTree::leaf`. Send nothing if all are equal. A
    /// node number from the network may be invalid.
    ///
    /// If the limit was reached and there were no children to send, more leaves may differ: set
    /// `resume_with`, so that the next exchange starts on the next tick.
    pub(super) fn compare(&mut self, from: StoreId, nodes: &[(u16, u16, u64)]) {
        // stage 5c
        let differs = |(partition, node, hash): &&(u16, u16, u64)| {
            self.owns(*partition) && self.node(*partition, *node) != *hash
        };
        let different: Vec<(u16, u16)> =
            nodes.iter().filter(differs).take(NODES).map(|(it, node, _)| (*it, *node)).collect();
        let is_at_limit = different.len() == NODES;
        let mut below = Vec::new();
        for (partition, node) in different {
            let children = HashTree::children(node);
            below.extend(children.map(|child| (partition, child, self.node(partition, child))));
            if let Some(leaf) = HashTree::leaf(node) {
                let digests = self.digests(partition, leaf).into_iter().collect();
                self.send(from, Message::Digests { partition, leaf, digests });
            }
        }
        if !below.is_empty() {
            self.send(from, Message::Hashes { nodes: below });
        } else if is_at_limit {
            self.resume_with = Some(from);
        }
    }

    /// Returns the keys below a leaf with digests of their objects.
    fn digests(&mut self, partition: u16, leaf: u16) -> BTreeMap<Bytes, u64> {
        let Some(partitions) = self.partitions() else { return BTreeMap::new() };
        let with_digest = |(place, object): (Bytes, Object)| {
            let key = key_of(&place);
            (key.clone(), digest(&key, &object.encode()))
        };
        let digests = self.engine().view().and_then(|view| {
            let objects = objects(&*view, partitions.leaf_range(partition, leaf));
            objects.map(|found| found.map(with_digest)).collect::<engine::Result<_>>()
        });
        digests.inspect_err(|error| self.fail(error)).unwrap_or_default()
    }

    /// Compares another store's digests of a leaf with ours (`digests`), if this store owns the
    /// partition.
    ///
    /// Send the objects that it lacks or has in another version with `serve_wanted`. Ask for those
    /// that we lack or have in another version with `Message::Want`, unless there are none. A key
    /// that differs goes both ways.
    pub(super) fn compare_leaf(
        &mut self,
        from: StoreId,
        partition: u16,
        leaf: u16,
        digests: &[(Bytes, u64)],
    ) {
        // stage 5c
        if !self.owns(partition) {
            return;
        }
        let theirs: BTreeMap<Bytes, u64> = digests.iter().cloned().collect();
        let mine = self.digests(partition, leaf);
        let differing = |one: &BTreeMap<Bytes, u64>, other: &BTreeMap<Bytes, u64>| -> Vec<Bytes> {
            let differs = |(key, digest): &(&Bytes, &u64)| other.get(*key) != Some(*digest);
            one.iter().filter(differs).map(|(key, _)| key.clone()).collect()
        };
        self.serve_wanted(from, &differing(&mine, &theirs));
        let keys = differing(&theirs, &mine);
        if !keys.is_empty() {
            self.send(from, Message::Want { keys });
        }
    }

    /// Sends objects to another store, in pages.
    pub(super) fn serve_wanted(&mut self, from: StoreId, keys: &[Bytes]) {
        let (mut page, mut bytes) = (Vec::new(), 0);
        for (at, key) in keys.iter().enumerate() {
            let (object, _) = self.durable(key);
            bytes += key.len() + object.len();
            page.extend((!object.is_empty()).then(|| (key.clone(), object)));
            if at + 1 == keys.len()
                || page.len() >= self.options.page_objects
                || bytes >= PAGE_BYTES
            {
                let id = self.next_id();
                self.push(from, id, std::mem::take(&mut page));
                bytes = 0;
            }
        }
    }
}
