//! Lookup of transaction steps by the keys that they touch: [`KeyIndex`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use proto::txn::{Target, Write as Step};

use crate::raw::command::{Chunk, Command, Write};

/// Maximum number of keys of a step that are indexed one by one. Larger steps are rare, and are searched in turn.
const INDEXED_KEYS_MAX: usize = 64;

/// The user keys and ranges of steps, under tags. A tag may have several steps.
#[derive(Debug, Default)]
pub(super) struct KeyIndex {
    by_key: BTreeSet<(Bytes, u64)>,
    /// The keys of each tag in `by_key`.
    by_tag: BTreeMap<u64, Vec<Bytes>>,
    wide: Vec<(u64, Wide)>,
}

/// Keys that are not indexed one by one.
#[derive(Debug)]
enum Wide {
    Sorted(Vec<Bytes>),
    Range(Bytes, Option<Bytes>),
}

impl KeyIndex {
    pub(super) fn insert(&mut self, tag: u64, target: &Target<'_>) {
        match target {
            Target::Keys(keys) if keys.len() <= INDEXED_KEYS_MAX => {
                self.by_key.extend(keys.iter().map(|key| ((*key).clone(), tag)));
                self.by_tag.entry(tag).or_default().extend(keys.iter().copied().cloned());
            }
            Target::Keys(keys) => {
                let mut keys: Vec<Bytes> = keys.iter().copied().cloned().collect();
                keys.sort_unstable();
                self.wide.push((tag, Wide::Sorted(keys)));
            }
            Target::Range(start, end) => {
                self.wide.push((tag, Wide::Range((*start).clone(), end.cloned())));
            }
        }
    }

    pub(super) fn remove(&mut self, tag: u64) {
        for key in self.by_tag.remove(&tag).unwrap_or_default() {
            self.by_key.remove(&(key, tag));
        }
        self.wide.retain(|(its, _)| *its != tag);
    }

    /// Returns the tags that touch a key of `target`, ascending and each once.
    pub(super) fn touching(&self, target: &Target<'_>) -> Vec<u64> {
        let wide = self.wide.iter().filter(|(_, wide)| wide.touches(target));
        let mut tags: Vec<u64> = wide.map(|(tag, _)| *tag).collect();
        match target {
            _ if self.by_key.is_empty() => {}
            Target::Keys(keys) => {
                for key in keys {
                    tags.extend(self.from(key).take_while(|it| it.0 == **key).map(|it| it.1));
                }
            }
            Target::Range(start, end) => {
                tags.extend(
                    self.from(start).take_while(|it| is_before(&it.0, *end)).map(|it| it.1),
                );
            }
        }
        tags.sort_unstable();
        tags.dedup();
        tags
    }

    fn from(&self, key: &Bytes) -> impl Iterator<Item = &(Bytes, u64)> {
        self.by_key.range((Bound::Included((key.clone(), 0)), Bound::Unbounded))
    }
}

impl Wide {
    fn touches(&self, target: &Target<'_>) -> bool {
        match (self, target) {
            (Wide::Sorted(own), Target::Keys(keys)) => {
                keys.iter().any(|key| own.binary_search(key).is_ok())
            }
            (Wide::Sorted(own), Target::Range(start, end)) => {
                let first = own.get(own.partition_point(|key| key < *start));
                first.is_some_and(|key| is_before(key, *end))
            }
            (Wide::Range(from, to), Target::Keys(keys)) => {
                keys.iter().any(|key| from <= *key && is_before(key, to.as_ref()))
            }
            (Wide::Range(from, to), Target::Range(start, end)) => {
                is_before(from, *end) && is_before(start, to.as_ref())
            }
        }
    }
}

fn is_before(key: &Bytes, end: Option<&Bytes>) -> bool {
    end.is_none_or(|end| key < end)
}

/// Returns the transaction steps among the commands of a chunk.
pub(super) fn steps(chunk: &Chunk) -> impl Iterator<Item = &Step> {
    chunk.commands.iter().filter_map(|command| match command {
        Command::Write(Write::Txn(step)) => Some(&step.write),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_ranges_are_found_however_they_are_stored() {
        let keys: Vec<Bytes> = (0..400).map(|it| format!("{it:03}").into()).collect();
        let mut index = KeyIndex::default();
        index.insert(1, &Target::Keys(vec![&keys[20], &keys[10], &keys[10]]));
        index.insert(2, &Target::Keys(keys[20..200].iter().step_by(2).rev().collect()));
        index.insert(3, &Target::Range(&keys[198], Some(&keys[300])));
        let of_key = |index: &KeyIndex, key: usize| index.touching(&Target::Keys(vec![&keys[key]]));
        let expected: [(usize, &[u64]); 6] =
            [(10, &[1]), (20, &[1, 2]), (21, &[]), (198, &[2, 3]), (299, &[3]), (300, &[])];
        for (key, tags) in expected {
            assert_eq!(of_key(&index, key), tags, "key {key}");
        }
        let expected: [(usize, Option<usize>, &[u64]); 6] = [
            (0, Some(10), &[]),
            (10, Some(20), &[1]),
            (21, Some(22), &[]),
            (196, Some(198), &[2]),
            (300, None, &[]),
            (0, None, &[1, 2, 3]),
        ];
        for (start, end, tags) in expected {
            let range = Target::Range(&keys[start], end.map(|end| &keys[end]));
            assert_eq!(index.touching(&range), tags, "{range:?}");
        }
        (1..=2).for_each(|tag| index.remove(tag));
        assert!(of_key(&index, 20).is_empty() && index.by_key.is_empty());
    }
}
