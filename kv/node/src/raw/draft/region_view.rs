//! The view from which a fetch was answered, kept for the fetches after it: [`RegionView`].

use std::sync::Arc;

use bytes::Bytes;
use engine::{Range, View};
use proto::outcome::Time;
use types::layout::{Key, end_of_elements};
use types::{Element, Span, View as _};

use crate::raw::format::{Value, encode_key, split_held};
use crate::raw::read::{decode_alive, key_of};
use crate::raw::typed::Collections;

/// All keys of one region at one moment, at a store that has a replica. A read index is confirmed for a whole region, so a
/// [`Draft`](crate::Draft) reads further keys from the same view without asking the leader again.
#[derive(Clone, Debug)]
pub struct RegionView {
    pub(crate) view: Arc<dyn View>,
    /// The region's time, which decides what has expired.
    pub(crate) time: Time,
    /// The engine's keys of the region.
    pub(crate) range: Range,
}

impl RegionView {
    /// Whether the region has a raw key, and all elements that the key can have.
    #[must_use]
    pub fn covers(&self, (_, key): &Key) -> bool {
        encode_key(key) >= self.range.start
            && self.range.end.as_ref().is_none_or(|end| encode_key(&end_of_elements(key)) <= *end)
    }

    /// Reads a key that it covers. The outer `None` leaves the key to the node: it is held, or cannot be read.
    pub(super) fn value(&self, (cf, key): &Key) -> Option<Option<Value>> {
        let stored = self.view.get(*cf, &key_of(key).ok()?).ok()?;
        if stored.as_ref().is_some_and(|it| split_held(it).is_some()) {
            return None;
        }
        decode_alive(stored, self.time).ok()
    }

    /// Reads an element; the outer `None` if that fails.
    pub(super) fn element(
        &self,
        key: &Key,
        generation: u64,
        subkey: &[u8],
    ) -> Option<Option<Bytes>> {
        Collections::new(&*self.view, self.time).element(key, generation, subkey).ok()
    }

    /// Reads elements; `None` if that fails.
    pub(super) fn elements(&self, key: &Key, generation: u64, span: &Span) -> Option<Vec<Element>> {
        Collections::new(&*self.view, self.time).elements(key, generation, span).ok()
    }
}

#[cfg(test)]
mod tests {
    use engine::{Batch, Cf, Durability, Engine, Memory};
    use proto::outcome::Response;

    use super::*;
    use crate::raw::format::{encode_held, encode_value};
    use crate::{Draft, Read};

    /// Returns a view of the region from `b` to before `end`, in an engine that has keys beyond it.
    fn view(end: &[u8]) -> RegionView {
        let (engine, mut batch, value) = (Memory::new(), Batch::new(), encode_value(b"1", None));
        for key in [b"a", b"b", b"m"] {
            batch.put(Cf::Default, encode_key(key), value.clone());
        }
        batch.put(Cf::Default, encode_key(b"expired"), encode_value(b"1", Some(Time(5))));
        batch.put(Cf::Default, encode_key(b"held"), encode_held(b"hold", Some(&value)));
        engine.write(batch, Durability::Never).expect("it is in memory");
        let range = Range { start: encode_key(b"b"), end: Some(encode_key(end)) };
        RegionView { view: engine.view().expect("it is in memory"), time: Time(5), range }
    }

    /// Returns what a draft reads; `None` if it asks for a fetch.
    fn get(view: RegionView, key: &'static str) -> Option<Response> {
        let get = Read::Get { cf: Cf::Default, key: key.into() };
        Draft::default().execute_with(&get.into(), &[view]).ok()
    }

    #[test]
    fn a_draft_reads_the_keys_of_the_region_without_a_fetch() {
        assert_eq!(get(view(b"m"), "b"), Some(Response::Value(Some("1".into()))));
        assert_eq!(get(view(b"m"), "c"), Some(Response::Value(None)));
        assert_eq!(get(view(b"m"), "expired"), Some(Response::Value(None)));
    }

    #[test]
    fn a_draft_fetches_a_key_that_is_held_or_not_wholly_in_the_region() {
        for key in ["a", "m", "held"] {
            assert_eq!(get(view(b"m"), key), None, "{key}");
        }
        assert_eq!(get(view(b"b\0"), "b"), None, "its elements are in the next region");
    }
}
