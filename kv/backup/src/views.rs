//! Views of several stores, read as one key space: [`Views`].

use bytes::Bytes;
use engine::{Cf, Range};
use proto::backup::Page;

use crate::error::{Error, Result};
use crate::stream::{self, Stream};

/// Pairs of an engine.
pub(crate) type Pairs<'a> = Stream<'a, Bytes, Bytes>;

/// Views of stores, which are numbered from 0: pinned ones over the network, or those of local folders.
pub(crate) trait Source {
    /// Reads the first pairs of a range from the view of a store.
    fn page(&self, store: usize, cf: Cf, range: Range) -> Result<Page>;
}

/// A range of keys, and the stores whose views have the same pairs in it.
#[derive(Clone, Debug)]
pub(crate) struct Part {
    pub(crate) range: Range,
    /// The stores, in the order in which they are tried.
    pub(crate) stores: Vec<usize>,
    /// Milliseconds by which its expiries are ahead of the wall clock.
    pub(crate) ahead_ms: i64,
}

/// A key space made of parts of views.
pub(crate) struct Views<'a> {
    pub(crate) source: Box<dyn Source + 'a>,
    /// Ascending and disjoint. Keys between them are absent.
    pub(crate) parts: Vec<Part>,
}

impl Views<'_> {
    /// Returns the parts that end after a key.
    pub(crate) fn parts_from(&self, key: &Bytes) -> &[Part] {
        let is_before = |part: &Part| part.range.end.as_ref().is_some_and(|end| end <= key);
        &self.parts[self.parts.partition_point(is_before)..]
    }

    /// Reads the keys from `start` to before `end`.
    pub(crate) fn scan(&self, cf: Cf, start: Bytes, end: Bytes) -> Pairs<'_> {
        let scans = self.parts_from(&start).iter().map_while(move |part| {
            let start = (&start).max(&part.range.start).clone();
            let end = part.range.end.as_ref().map_or(&end, |own| own.min(&end)).clone();
            (start < end)
                .then(|| scan(&*self.source, part.stores.clone(), cf, Range::new(start, end)))
        });
        Box::new(scans.flatten())
    }

    /// Reads a key.
    pub(crate) fn get(&self, cf: Cf, key: Bytes) -> Result<Option<Bytes>> {
        let end = successor(&key);
        Ok(self.scan(cf, key, end).next().transpose()?.map(|(_, value)| value))
    }
}

/// Reads a range page by page, each from the first of the stores that returns it.
pub(crate) fn scan(source: &dyn Source, stores: Vec<usize>, cf: Cf, range: Range) -> Pairs<'_> {
    let (mut pairs, mut rest) = (Vec::new().into_iter(), Some(range));
    stream::from_fn(move || {
        if let Some(range) = rest.take_if(|_| pairs.len() == 0) {
            let mut page = Err(Error::Unavailable("no store has a copy of some keys".to_owned()));
            for store in &stores {
                page = page.or_else(|_| source.page(*store, cf, range.clone()));
            }
            let page = page?;
            let last = page.pairs.last().filter(|_| page.has_more);
            rest = last.map(|(key, _)| Range { start: successor(key), ..range });
            pairs = page.pairs.into_iter();
        }
        Ok(pairs.next())
    })
}

/// Returns the smallest key after this one.
fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
