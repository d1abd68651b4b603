//! What commands write: [`Changes`], and a view that has them on top: [`Layered`].

mod element_writes;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::slice;

use bytes::Bytes;
use engine::{Direction, Peek};
use proto::outcome::Time;

use crate::layout::{Header, Key, generation};
use crate::view::{Element, Span, Stored, Unavailable, View};
pub use element_writes::ElementWrites;

/// Changes of keys. Whoever applies them also removes the elements of a collection whose key gets another value.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    /// Boxed, since the first node of a map has room for eleven, and most commands change one key.
    patches: BTreeMap<Key, Box<Patch>>,
    revision: usize,
}

/// The change of one key.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Patch {
    /// The new value; `None` removes the key.
    pub value: Option<Stored>,
    /// The generation of the elements.
    pub generation: u64,
    /// New values by subkey; `None` removes an element.
    pub elements: ElementWrites,
    has_value: bool,
    /// A header and its expiry, which replace `value` when the patch leaves its [`Changes`]. Until then it needs no decoding.
    header: Option<(Header, Option<Time>)>,
    /// By the direction and the first bound of a span, a subkey up to which `elements` hides all that the view below has.
    /// Without it, each pop of a pipeline would read the elements of all earlier ones.
    hidden: RefCell<BTreeMap<(bool, Bytes), Bytes>>,
}

impl Patch {
    /// Returns the new value in its encoding.
    fn stored(&self) -> Option<Stored> {
        let header = self.header.map(|(header, expiry)| Stored::new(header.encode(), expiry));
        header.or_else(|| self.value.clone())
    }

    fn clear_elements(&mut self) {
        self.elements = ElementWrites::default();
        self.hidden.get_mut().clear();
    }
}

impl Changes {
    /// Whether nothing changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.patches.is_empty()
    }

    /// Returns a number that rises with each change.
    pub(crate) fn revision(&self) -> usize {
        self.revision
    }

    /// Sets or removes a key.
    pub fn set(&mut self, key: Key, value: Option<Stored>) {
        self.revision += 1;
        let patch = self.patches.entry(key).or_default();
        if value.as_ref().and_then(|it| generation(&it.data)) != Some(patch.generation) {
            patch.clear_elements();
        }
        (patch.value, patch.header, patch.has_value) = (value, None, true);
    }

    /// Sets a key to the header of a collection.
    pub(crate) fn set_header(&mut self, key: &Key, header: Header, expiry: Option<Time>) {
        self.edit(key, header.generation, |patch| {
            (patch.header, patch.has_value) = (Some((header, expiry)), true);
        });
    }

    /// Returns the header and the expiry of a key whose last change was [`Changes::set_header`].
    pub(crate) fn header(&self, key: &Key) -> Option<&(Header, Option<Time>)> {
        self.patches.get(key)?.header.as_ref()
    }

    fn patch(&self, key: &Key, generation: u64) -> Option<&Patch> {
        self.patches.get(key).map(|it| &**it).filter(|it| it.generation == generation)
    }

    /// Returns the last write of an element, if it has one.
    pub(crate) fn element(
        &self,
        key: &Key,
        generation: u64,
        subkey: &[u8],
    ) -> Option<&Option<Bytes>> {
        self.patch(key, generation)?.elements.get(subkey)
    }

    pub(crate) fn set_element(
        &mut self,
        key: &Key,
        generation: u64,
        subkey: &[u8],
        value: Option<Bytes>,
    ) {
        self.edit(key, generation, |patch| patch.elements.insert(subkey, value));
    }

    /// Changes the patch of a collection, after dropping the elements of any other generation.
    fn edit(&mut self, key: &Key, generation: u64, change: impl FnOnce(&mut Patch)) {
        self.revision += 1;
        let patch = match self.patches.get_mut(key) {
            Some(patch) => patch,
            None => self.patches.entry(key.clone()).or_default(),
        };
        if patch.generation != generation {
            patch.generation = generation;
            patch.clear_elements();
        }
        change(patch);
    }

    /// Adds later changes.
    pub fn extend(&mut self, later: Changes) {
        for (key, patch) in later.into_patches() {
            for (subkey, value) in patch.elements {
                self.set_element(&key, patch.generation, &subkey, value);
            }
            self.set(key, patch.value);
        }
    }

    /// Returns the size of the keys and values in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let elements = self.patches.values().flat_map(|patch| patch.elements.iter());
        let values = self
            .patches
            .iter()
            .map(|(key, it)| key.1.len() + it.stored().map_or(0, |it| it.data.len()));
        values
            .chain(elements.map(|(subkey, value)| subkey.len() + value.map_or(0, Bytes::len)))
            .sum()
    }

    /// Returns the keys that change.
    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.patches.keys()
    }

    /// Returns the change of each key.
    pub fn into_patches(self) -> impl Iterator<Item = (Key, Patch)> {
        self.patches
            .into_iter()
            .filter(|(_, patch)| patch.has_value)
            .map(|(key, patch)| (key, Patch { value: patch.stored(), header: None, ..*patch }))
    }

    /// Returns a view with these changes on top of another, which must have the same contents at each call.
    pub fn over<'a>(&'a self, below: &'a dyn View) -> Layered<'a> {
        Layered { changes: self, below }
    }
}

/// A view with changes on top.
pub struct Layered<'a> {
    changes: &'a Changes,
    below: &'a dyn View,
}

impl View for Layered<'_> {
    fn now(&self) -> Time {
        self.below.now()
    }

    fn value(&self, key: &Key) -> Result<Option<Stored>, Unavailable> {
        match self.changes.patches.get(key).filter(|it| it.has_value) {
            Some(patch) => Ok(patch.stored()),
            None => self.below.value(key),
        }
    }

    fn element(
        &self,
        key: &Key,
        generation: u64,
        subkey: &[u8],
    ) -> Result<Option<Bytes>, Unavailable> {
        match self.changes.element(key, generation, subkey) {
            Some(value) => Ok(value.clone()),
            None => self.below.element(key, generation, subkey),
        }
    }

    fn peek(&self, key: &Key, generation: u64, subkeys: &[&[u8]], found: &mut [Peek]) {
        for (subkey, found) in subkeys.iter().zip(found) {
            match self.changes.element(key, generation, subkey) {
                Some(value) => *found = Peek::of(value.as_deref()),
                None => self.below.peek(key, generation, &[subkey], slice::from_mut(found)),
            }
        }
    }

    fn elements(
        &self,
        key: &Key,
        generation: u64,
        span: &Span,
    ) -> Result<Vec<Element>, Unavailable> {
        let patch = self.changes.patch(key, generation).filter(|_| !span.is_empty());
        let is_forward = span.direction == Direction::Forward;
        let nearest = patch.and_then(|patch| patch.elements.within(span).next());
        let Some((Patch { elements: written, hidden, .. }, nearest)) = patch.zip(nearest) else {
            return self.below.elements(key, generation, span);
        };
        if let (1, (own, Some(value))) = (span.limit, nearest) {
            let below = self.below.elements(key, generation, span)?;
            let is_nearer = |(it, _): &Element| if is_forward { *it < own } else { *it > own };
            return Ok(if below.iter().any(is_nearer) {
                below
            } else {
                vec![(Bytes::copy_from_slice(own), value.clone())]
            });
        }
        let from = (is_forward, if is_forward { &span.start } else { &span.end }.clone());
        let (mut found, mut rest, mut is_hidden) = (Vec::new(), span.clone(), true);
        if let Some(subkey) =
            hidden.borrow().get(&from).filter(|it| (&span.start..&span.end).contains(it))
        {
            let (own, left) = span.divided(subkey);
            found.extend(merged(Vec::new(), written, &own).take(span.limit));
            rest = left.take(span.limit.saturating_add(1));
        }
        while found.len() < span.limit && !rest.is_empty() {
            let page = self.below.elements(key, generation, &rest)?;
            if is_hidden {
                let count = page.iter().take_while(|it| written.get(&it.0).is_some()).count();
                if let Some((subkey, _)) = page[..count].last() {
                    hidden.borrow_mut().insert(from.clone(), subkey.clone());
                }
                is_hidden = count == page.len();
            }
            let last = page.last().filter(|_| page.len() == rest.limit);
            let (read, left) = match last.map(|(subkey, _)| rest.divided(subkey)) {
                Some((read, left)) => (read, Some(left).filter(|it| !it.is_empty())),
                None => (rest, None),
            };
            let wanted = span.limit - found.len();
            found.extend(merged(page, written, &read).take(wanted));
            let Some(left) = left else { break };
            // Removed elements may have taken up the page.
            rest = left.take(read.limit.saturating_mul(2));
        }
        Ok(found)
    }
}

/// Returns the elements of a span, given all that the view below has there.
fn merged<'a>(
    page: Vec<Element>,
    written: &'a ElementWrites,
    span: &Span,
) -> impl Iterator<Item = Element> + 'a {
    let is_forward = span.direction == Direction::Forward;
    let alive = written.within(span).filter_map(|(subkey, value)| Some((subkey, value?)));
    let mut own =
        alive.map(|(subkey, value)| (Bytes::copy_from_slice(subkey), value.clone())).peekable();
    let mut below = page.into_iter().filter(|(subkey, _)| written.get(subkey).is_none()).peekable();
    std::iter::from_fn(move || match (own.peek(), below.peek()) {
        (Some(one), Some(other)) if (one.0 < other.0) != is_forward => below.next(),
        (None, _) => below.next(),
        _ => own.next(),
    })
}
