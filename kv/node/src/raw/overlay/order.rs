//! The keys that a batch writes in one column family, in their order: [`Order`].

use engine::Write;

/// Maximum number of entries in a page.
const PAGE_ENTRIES_MAX: usize = 64;

/// Maximum length of the common prefix in bytes, which bounds how often the heads are computed anew.
const PREFIX_BYTES_MAX: usize = 64;

/// For each key, the position of its last write in the batch. All methods take the batch's writes, which hold the keys.
///
/// The keys of one table or collection differ only after a long prefix. So a search compares that prefix once, and then
/// numbers.
#[derive(Clone, Debug, Default)]
pub(super) struct Order {
    /// A prefix of all keys.
    prefix: Vec<u8>,
    /// Ascending; no page is empty.
    pages: Vec<Vec<Entry>>,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    /// The eight bytes of the key that follow the prefix.
    head: u64,
    position: usize,
}

/// A page, and the number of its entries that are below a key.
type Place = (usize, usize);

impl Order {
    pub(super) fn is_empty(&self) -> bool {
        self.pages.is_empty()
    }

    /// Adds the put or delete at a position.
    pub(super) fn insert(&mut self, writes: &[Write], position: usize) {
        let key = key_at(writes, position);
        if self.is_empty() {
            self.prefix = key[..key.len().min(PREFIX_BYTES_MAX)].to_vec();
            self.pages.push(Vec::with_capacity(PAGE_ENTRIES_MAX / 4));
        } else if !key.starts_with(&self.prefix) {
            self.shorten_prefix(writes, key);
        }
        let entry = Entry { head: head(key, self.prefix.len()), position };
        match self.search_within(writes, key) {
            Ok((page, at)) => self.pages[page][at] = entry,
            Err((page, at)) => {
                self.pages[page].insert(at, entry);
                if self.pages[page].len() == PAGE_ENTRIES_MAX {
                    let mut upper = Vec::with_capacity(PAGE_ENTRIES_MAX);
                    upper.extend(self.pages[page].drain(PAGE_ENTRIES_MAX / 2..));
                    self.pages.insert(page + 1, upper);
                }
            }
        }
    }

    fn shorten_prefix(&mut self, writes: &[Write], key: &[u8]) {
        let len = engine::shared_len(&self.prefix, key);
        self.prefix.truncate(len);
        for entry in self.pages.iter_mut().flatten() {
            entry.head = head(key_at(writes, entry.position), len);
        }
    }

    /// Returns the position of a key's last write.
    pub(super) fn get(&self, writes: &[Write], key: &[u8]) -> Option<usize> {
        let (page, at) = self.search(writes, key).ok()?;
        Some(self.pages[page][at].position)
    }

    /// Returns the positions of the last writes of the keys from `start` to before `end`.
    pub(super) fn range<'a>(
        &'a self,
        writes: &[Write],
        start: &[u8],
        end: Option<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = usize> + use<'a> {
        let place = |key| self.search(writes, key).unwrap_or_else(|place| place);
        let start = place(start);
        let end = end.map_or(self.end(), place).max(start);
        let entries = (start.0..self.pages.len().min(end.0 + 1)).flat_map(move |number| {
            let page = &self.pages[number];
            let from = if number == start.0 { start.1 } else { 0 };
            &page[from..if number == end.0 { end.1 } else { page.len() }]
        });
        entries.map(|entry| entry.position)
    }

    fn end(&self) -> Place {
        self.pages.last().map_or((0, 0), |last| (self.pages.len() - 1, last.len()))
    }

    /// Returns the place of a key, or the one where it would be inserted.
    fn search(&self, writes: &[Write], key: &[u8]) -> Result<Place, Place> {
        match key[..key.len().min(self.prefix.len())].cmp(&self.prefix) {
            std::cmp::Ordering::Equal if !self.is_empty() => self.search_within(writes, key),
            std::cmp::Ordering::Greater => Err(self.end()),
            _ => Err((0, 0)),
        }
    }

    /// The same for a key that has the prefix.
    fn search_within(&self, writes: &[Write], key: &[u8]) -> Result<Place, Place> {
        let head = head(key, self.prefix.len());
        let compare =
            |it: &Entry| it.head.cmp(&head).then_with(|| key_at(writes, it.position).cmp(key));
        let page = self.pages[1..].partition_point(|page| compare(&page[0]).is_le());
        self.pages[page].binary_search_by(compare).map(|at| (page, at)).map_err(|at| (page, at))
    }
}

/// Returns the key of a put or a delete.
fn key_at(writes: &[Write], position: usize) -> &[u8] {
    match &writes[position] {
        Write::Put { key, .. } | Write::Delete { key, .. } => key,
        Write::DeleteRange { .. } => unreachable!("ranges are kept apart"),
    }
}

/// Returns the eight bytes of a key from `at` on, filled up with zeros, as a number that sorts as they do.
fn head(key: &[u8], at: usize) -> u64 {
    match key[at..].first_chunk() {
        Some(bytes) => u64::from_be_bytes(*bytes),
        None => (0..8).fold(0, |head, i| head << 8 | u64::from(*key.get(at + i).unwrap_or(&0))),
    }
}
