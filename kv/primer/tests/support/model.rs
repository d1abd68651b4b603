//! The expected contents of a store, and assertions that explain a difference in one line.

use std::collections::BTreeMap;

use primer::KeyValue;

/// The number of bytes of a key or value that a message shows.
const SHOWN_BYTES: usize = 24;

/// A record of the changes made to a store.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Model {
    /// Every key that was ever changed; `None` means that it is removed.
    values: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}

impl Model {
    /// Sets a key in the store and in the model.
    #[track_caller]
    pub fn set(&mut self, store: &mut dyn KeyValue, key: &[u8], value: &[u8]) {
        store.set(key, value).expect("a set on a working disk succeeds");
        self.values.insert(key.to_vec(), Some(value.to_vec()));
    }

    /// Removes a key from the store and from the model, and checks the store's answer.
    #[track_caller]
    pub fn remove(&mut self, store: &mut dyn KeyValue, key: &[u8]) {
        let answer = store.remove(key).expect("a remove on a working disk succeeds");
        let was_present = self.values.insert(key.to_vec(), None).flatten().is_some();
        assert_eq!(answer, was_present, "remove must return whether {} was present", show(key));
    }

    /// Makes `count` pseudo-random changes to twenty keys. The same seed gives the same changes.
    #[track_caller]
    pub fn churn(&mut self, store: &mut dyn KeyValue, seed: u64, count: usize) {
        let mut state = seed;
        for step in 0..count {
            // A linear congruential generator, of which the high bits are the good ones.
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let [.., key, kind, length] = state.to_le_bytes();
            let key = format!("key{}", key % 20);
            if kind % 4 == 0 {
                self.remove(store, key.as_bytes());
            } else {
                let value = format!("{seed}.{step};").repeat(usize::from(length % 8));
                self.set(store, key.as_bytes(), value.as_bytes());
            }
        }
    }

    /// Returns the present keys with their values, in ascending order.
    pub fn pairs(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.values.iter().filter_map(|(key, value)| Some((&key[..], value.as_deref()?)))
    }

    /// Asserts that the store has every present key and no removed one. `when` describes the situation.
    #[track_caller]
    pub fn assert_matches(&self, store: &dyn KeyValue, when: &str) {
        for (key, value) in &self.values {
            assert_value(store, key, value.as_deref(), when);
        }
    }
}

/// Asserts the value of one key. `when` describes the situation.
#[track_caller]
pub fn assert_value(store: &dyn KeyValue, key: &[u8], expected: Option<&[u8]>, when: &str) {
    let describe = |value: Option<&[u8]>| value.map_or("absent".to_owned(), show);
    let found = match store.get(key) {
        Ok(found) if found.as_deref() == expected => return,
        Ok(found) => format!("it is {}", describe(found.as_deref())),
        Err(error) => format!("get fails: {error}"),
    };
    panic!("{when}, the key {} must be {}, but {found}", show(key), describe(expected));
}

/// Returns distinct keys or values that break careless formats: empty, with separators, not UTF-8, and long.
pub fn awkward_bytes() -> Vec<Vec<u8>> {
    let short: [&[u8]; 9] = [
        b"",
        b"a",
        b"a\0",
        b"\0\0\0\0",
        b"two words",
        b"a\nb\r\n",
        b"\",:=\\",
        b"\xff\xfe",
        b"\xff",
    ];
    let long = [(0..=255).collect(), vec![b'x'; 70_000]];
    short.into_iter().map(<[u8]>::to_vec).chain(long).collect()
}

/// Formats bytes for a message, shortened if they are long.
pub fn show(bytes: &[u8]) -> String {
    match bytes.len() {
        ..=SHOWN_BYTES => format!("\"{}\"", bytes.escape_ascii()),
        length => format!("\"{}...\" ({length} bytes)", bytes[..SHOWN_BYTES].escape_ascii()),
    }
}
