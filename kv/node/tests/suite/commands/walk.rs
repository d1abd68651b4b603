//! Iterations over all keys, of which stores remember nothing: `SCAN` of redis.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Memory};
use tinykv_node::{Cursor, Expiry, Read, Response, Time, Walk, Write, end_of_prefix};

use crate::solo::Store;

/// Keys of one kind.
type Shape = (&'static str, fn(u64) -> Vec<u8>);

/// A number without an order, for keys such as those of sessions.
fn mixed(n: u64) -> u64 {
    (n + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

const SHAPES: [Shape; 9] = [
    ("numbered", |n| format!("key:{n:012}").into_bytes()),
    ("numbers", |n| n.to_string().into_bytes()),
    ("random", |n| format!("session:{:016x}", mixed(n)).into_bytes()),
    ("binary", |n| mixed(n).to_be_bytes().to_vec()),
    ("zeros", |n| [&[0; 9][..], &n.to_be_bytes()].concat()),
    ("long", |n| format!("{}{n}", "x".repeat(300)).into_bytes()),
    ("types", |n| {
        let kinds = ["user", "order", "cart", "session", "lock"];
        format!("{}:{}", kinds[n as usize % kinds.len()], n / 5).into_bytes()
    }),
    ("levels", |n| format!("app:{}:tenant-{:03}:user:{n}", n % 2, n % 37).into_bytes()),
    ("prefixes", |n| vec![b'a'; n as usize + 1]),
];

fn put(store: &mut Store, key: Vec<u8>) {
    let (key, value) = (Bytes::from(key), Bytes::from_static(b"v"));
    store.run(Write::Put { cf: Cf::Default, key, value, expiry: Expiry::Never });
}

/// Reads a page; returns its keys, and the number at which the next one begins.
fn page(store: &mut Store, prefix: &[u8], cursor: Cursor, keys_max: usize) -> (Vec<Bytes>, u64) {
    let (start, end) = (Bytes::copy_from_slice(prefix), end_of_prefix(prefix));
    let walk = Walk { cf: Cf::Default, start, end, cursor, keys_max, bytes_max: usize::MAX };
    let Response::Page { pairs, has_more } = store.run(Read::Walk(walk)) else {
        panic!("a page is asked for")
    };
    let mut keys: Vec<Bytes> = pairs.into_iter().map(|(key, _)| key).collect();
    let next = keys.pop_if(|_| has_more).map_or(0, |key| cursor.of(&key).number());
    (keys, next)
}

fn begin(store: &mut Store) -> Cursor {
    let (start, end) = (Bytes::new(), None);
    match store.run(Read::BeginWalk { cf: Cf::Default, start, end }) {
        Response::Count(level) => Cursor::begin(level),
        other => panic!("{other:?}"),
    }
}

/// Each page is read at another store, which knows nothing but the number; keys come and go in between.
#[test]
fn keys_that_stay_are_found_at_any_store_whatever_comes_and_goes() {
    const KEYS: u64 = 1500;
    for (shape, key) in SHAPES {
        let mut stores = [(); 2].map(|()| Store::new(Arc::new(Memory::new()), Time(1)));
        for store in &mut stores {
            (0..KEYS).for_each(|n| put(store, key(n)));
        }
        let (mut cursor, mut found, mut pages) = (begin(&mut stores[0]), BTreeSet::new(), 0);
        loop {
            let (keys, next) = page(&mut stores[pages % 2], b"", cursor, 10);
            assert!(next < 1 << 53 && (keys.len() >= 10 || next == 0), "{shape}");
            assert!(keys.len() < 100, "{shape}: {} keys were returned instead of 10", keys.len());
            found.extend(keys);
            pages += 1;
            for store in &mut stores {
                // Every third key may go, and new ones come.
                let gone = Bytes::from(key(mixed(pages as u64) % KEYS / 3 * 3));
                store.run(Write::Delete { cf: Cf::Default, keys: vec![gone] });
                put(store, key(KEYS + pages as u64));
            }
            match next {
                0 => break,
                next => cursor = Cursor::from_number(next).expect("it is a position"),
            }
        }
        let stay = (0..KEYS).filter(|n| n % 3 != 0).map(|n| Bytes::from(key(n)));
        let missed: Vec<Bytes> = stay.filter(|key| !found.contains(key)).collect();
        assert!(missed.is_empty(), "{shape}: {missed:?}");
        assert!(pages > 20, "{shape}: {pages} pages");
    }
}

#[test]
fn a_prefix_bounds_what_is_read() {
    let mut store = Store::new(Arc::new(Memory::new()), Time(1));
    for n in 0..200 {
        put(&mut store, format!("a:{n}").into_bytes());
        put(&mut store, format!("b:{n}").into_bytes());
    }
    let (keys, next) = page(&mut store, b"b:1", Cursor::default(), 1000);
    assert_eq!((keys.len(), next), (111, 0));
    assert!(keys.iter().all(|key| key.starts_with(b"b:1")));
}

#[test]
fn expired_keys_are_not_returned() {
    let mut store = Store::new(Arc::new(Memory::new()), Time(1));
    for n in 0..30_u64 {
        let (key, value) = (Bytes::from(n.to_string()), Bytes::new());
        let expiry = if n % 2 == 0 { Expiry::At(Time(10)) } else { Expiry::Never };
        store.run(Write::Put { cf: Cf::Default, key, value, expiry });
    }
    store.now = Time(20);
    let (keys, next) = page(&mut store, b"", Cursor::default(), 100);
    assert_eq!((keys.len(), next), (15, 0));
}

#[test]
fn a_number_of_another_kind_is_the_end_or_a_position() {
    let mut store = Store::new(Arc::new(Memory::new()), Time(1));
    put(&mut store, b"key".to_vec());
    assert_eq!(Cursor::from_number(1 << 53), None);
    assert_eq!(page(&mut store, b"", Cursor::END, 10), (Vec::new(), 0));
    for number in [1, 42, (1 << 53) - 1] {
        let cursor = Cursor::from_number(number).expect("it is below 2^53");
        assert_eq!(page(&mut store, b"", cursor, 10).1, 0);
    }
}

#[test]
fn some_other_keys_do_not_make_the_pages_large() {
    let mut store = Store::new(Arc::new(Memory::new()), Time(1));
    (0..3000).for_each(|n| put(&mut store, format!("user:session:{n:08}").into_bytes()));
    (0..70).for_each(|n| put(&mut store, format!("cfg:{n}").into_bytes()));
    let (mut cursor, mut found) = (begin(&mut store), 0);
    while let (keys, next @ 1..) = page(&mut store, b"", cursor, 10) {
        found += keys.len();
        assert!(keys.len() < 30, "{} keys", keys.len());
        cursor = Cursor::from_number(next).unwrap();
    }
    assert!(found > 3040);
}

/// Each page takes a few seeks for each head.
#[test]
fn keys_in_small_groups_keep_a_short_skip() {
    let mut store = Store::new(Arc::new(Memory::new()), Time(1));
    (0..4000).for_each(|n| {
        put(&mut store, format!("user:{:04}:field:{:02}", n / 20, n % 20).into_bytes())
    });
    assert_eq!(begin(&mut store), Cursor::begin(8));
}
