//! Sorts the items of a segment by a few bytes of their keys at a time.
//!
//! The keys of a table or a collection have a long common prefix, and lie elsewhere in memory than their items. Comparing
//! them whole would be the largest cost of a hint. So each item gets a *head*, a number made of the first bytes in which
//! the keys differ, and only items with equal heads look at their keys again.

use std::cmp::Reverse;

use super::Item;
use crate::{key_order, shared_len};

/// Bytes of a key in a head. The eighth byte is the length of the rest of the key, up to eight.
const HEAD_BYTES: usize = 7;

/// Number of items up to which whole keys are compared.
const FEW: usize = 8;

/// Sorts by column family and key, newest first.
pub(super) fn sorted<'a>(items: Vec<Item>, key: impl Fn(&Item) -> &'a [u8]) -> Vec<Item> {
    let mut all = Vec::from_iter(items.into_iter().map(|item| (item.cf as u64, item)));
    // Each unsorted part, with the length of a prefix that its keys share.
    let mut parts = Vec::from_iter(group(&mut all).map(|part| (part, 0)));
    while let Some((part, known)) = parts.pop() {
        let rest = |item: &Item| &key(item)[known..];
        if part.len() <= FEW {
            part.sort_unstable_by_key(|(_, item)| (rest(item), Reverse(item.seq)));
            continue;
        }
        let first = rest(&part[0].1);
        let shared =
            part.iter().fold(first.len(), |len, (_, item)| shared_len(&first[..len], rest(item)));
        part.iter_mut().for_each(|(number, item)| *number = head(&rest(item)[shared..]));
        for equal in group(part) {
            match rest(&equal[0].1).len() - shared {
                ..=HEAD_BYTES => equal.sort_unstable_by_key(|(_, item)| Reverse(item.seq)),
                _ => parts.push((equal, known + shared + HEAD_BYTES)),
            }
        }
    }
    // This reuses the memory of `all`.
    all.into_iter().map(|(_, item)| item).collect()
}

/// Sorts items by their numbers, and returns the groups of two or more that have the same.
fn group(items: &mut [(u64, Item)]) -> impl Iterator<Item = &mut [(u64, Item)]> {
    items.sort_unstable_by_key(|(number, _)| *number);
    items.chunk_by_mut(|one, next| one.0 == next.0).filter(|equal| equal.len() > 1)
}

/// Returns a number that sorts as the bytes do. Only bytes that are equal, or longer than a head, have the same.
fn head(bytes: &[u8]) -> u64 {
    key_order::head(bytes, 0) & !0xff | bytes.len().min(HEAD_BYTES + 1) as u64
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use crate::Cf;
    use crate::bitcask::frame::{Kind, Record};
    use crate::bitcask::run::Run;

    #[test]
    fn it_agrees_with_a_comparison_of_whole_keys() {
        for seed in 0..40 {
            let (mut rng, mut run) = (rand::rngs::SmallRng::seed_from_u64(seed), Run::default());
            for seq in 0..seed * seed {
                // Keys repeat, are prefixes of each other, and differ only in their trailing zeros.
                let mut piece =
                    |_| vec![[0, 1, 255][rng.random_range(0..3)]; rng.random_range(0..12)];
                let key =
                    [vec![7; seed as usize % 10], (0..=seed % 3).flat_map(&mut piece).collect()]
                        .concat();
                let cf = Cf::ALL[rng.random_range(0..Cf::ALL.len())];
                run.add(
                    &Record { kind: Kind::Put, cf, key: &key, value: b"", offset: 0 },
                    seq,
                    seq,
                );
            }
            let mut expected = run.items.clone();
            expected.sort_by_key(|item| run.order(item));
            run.sort();
            assert!(run.items == expected, "seed {seed}");
        }
    }
}
