//! Blocks of entries against a sorted list, and malformed input.

use super::super::salt::mix;
use super::*;

type Version = (Vec<u8>, u64, Option<Vec<u8>>);

/// Some versions in order.
fn versions(seed: u64, count: usize) -> Vec<Version> {
    let mut state = seed;
    let mut random = |limit: u64| {
        state = mix(state);
        state % limit
    };
    let mut all: Vec<Version> = (0..count as u64)
        .map(|seq| {
            let len = random(4) * 4 + random(3);
            let key = (0..len).map(|_| random(2) as u8 + b'a').collect();
            let value = (random(4) > 0).then(|| vec![seq as u8; random(20) as usize]);
            (key, seq + 1, value)
        })
        .collect();
    all.sort_by(|a, b| (&a.0, u64::MAX - a.1).cmp(&(&b.0, u64::MAX - b.1)));
    all
}

fn content(versions: &[Version]) -> Bytes {
    let mut builder = EntriesBuilder::default();
    for (key, seq, value) in versions {
        builder.push(key, *seq, value.as_deref());
    }
    let len = builder.len();
    let bytes = builder.finish(Bytes::copy_from_slice);
    assert_eq!(len, bytes.len());
    assert!(builder.is_empty());
    bytes
}

fn here(cursor: &EntriesCursor) -> Version {
    assert_eq!(cursor.key_bytes(), cursor.key());
    assert_eq!(cursor.is_put(), cursor.value().is_some());
    (cursor.key().to_vec(), cursor.seq(), cursor.value().map(|value| value.to_vec()))
}

#[test]
fn a_block_is_a_sorted_list() {
    for seed in 0..60 {
        let all = versions(seed, 1 + seed as usize * 2);
        let entries = Entries::new(content(&all)).unwrap();
        let mut cursor = EntriesCursor::first(entries.clone()).unwrap();
        for version in &all {
            assert_eq!(here(&cursor), *version);
            cursor.next().unwrap();
        }
        assert!(!cursor.is_valid());
        let mut cursor = EntriesCursor::last(entries.clone()).unwrap();
        for (i, version) in all.iter().enumerate().rev() {
            assert_eq!(here(&cursor), *version);
            assert_eq!(cursor.previous().unwrap(), i > 0);
        }
        let mut targets: Vec<(Vec<u8>, u64)> = all
            .iter()
            .flat_map(|v| [-1_i64, 0, 1].map(|d| (v.0.clone(), v.1 as i64 + d)))
            .map(|(key, seq)| (key, seq as u64))
            .collect();
        targets.extend(versions(seed + 1_000, 50).into_iter().map(|v| (v.0, v.1)));
        for (key, seq) in targets {
            let is_before = |v: &&Version| (&v.0, u64::MAX - v.1) < (&key, u64::MAX - seq);
            let first = all.iter().take_while(is_before).count();
            let cursor = EntriesCursor::seek(entries.clone(), &key, seq).unwrap();
            assert_eq!(cursor.is_valid().then(|| here(&cursor)).as_ref(), all.get(first));
            let wanted = match all.get(first) {
                None => Found::Beyond,
                Some((other, seq, value)) if *other == key => {
                    Found::Version(*seq, value.clone().map(Bytes::from))
                }
                Some(_) => Found::Absent,
            };
            assert_eq!(entries.get(&key, seq).unwrap(), wanted, "seed {seed}: {key:?} {seq}");
        }
    }
}

/// Runs every operation on a block's content; errors are acceptable.
fn use_it(bytes: &[u8]) {
    let Ok(entries) = Entries::new(Bytes::copy_from_slice(bytes)) else { return };
    for (key, seq) in [(&b""[..], 0), (b"abab", 5), (b"b", u64::MAX), (b"zz", 1)] {
        let _ = entries.get(key, seq);
        let mut cursor = EntriesCursor::seek(entries.clone(), key, seq);
        for _ in 0..1_000 {
            let Ok(walk) = &mut cursor else { break };
            if !walk.is_valid() {
                break;
            }
            here(walk);
            if walk.next().is_err() {
                break;
            }
        }
    }
    if let Ok(mut cursor) = EntriesCursor::last(entries) {
        for _ in 0..1_000 {
            here(&cursor);
            if !cursor.previous().unwrap_or(false) {
                break;
            }
        }
    }
}

#[test]
fn any_bytes_are_an_answer_or_an_error() {
    for seed in 0..40 {
        let good = content(&versions(seed, 50));
        let mut state = seed;
        for _ in 0..400 {
            let mut bytes = good.to_vec();
            for _ in 0..1 + mix(state) % 4 {
                state = mix(state);
                let at = state as usize % bytes.len();
                bytes[at] = (state >> 40) as u8;
            }
            state = mix(state);
            let keep = if state % 3 == 0 { state as usize % bytes.len() } else { bytes.len() };
            use_it(&bytes[..keep]);
        }
        let noise: Vec<u8> = (0..300).map(|i| mix(state ^ i) as u8 % 20).collect();
        use_it(&noise);
    }
}
