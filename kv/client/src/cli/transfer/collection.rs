//! The elements of a collection of Redis, read and written as raw keys.

use bytes::Bytes;
use tinykv_client::{Raw, Scan};
use types::Patch;
use types::layout::{ELEMENTS, Header, element_bounds, element_key};
use types::rows::{self, Row};

/// Maximum number of elements of a request, and their bytes in one that writes.
const PAGE_ELEMENTS: usize = 1000;
const PAGE_BYTES: usize = 1 << 20;

/// Reads the rows of the collection under a raw key.
pub(super) async fn read(raw: &Raw, key: &[u8], header: &Header) -> anyhow::Result<Vec<Row>> {
    let (prefix, _) = element_bounds(key, header.generation);
    let mut pages = raw
        .clone()
        .with_cf(ELEMENTS.name())
        .pages(Scan::prefix(prefix.clone()), PAGE_ELEMENTS as u32);
    let mut elements = Vec::new();
    while let Some(pairs) = pages.next().await? {
        elements.extend(pairs.into_iter().map(|(key, value)| (key.slice(prefix.len()..), value)));
    }
    rows::of_elements(header, elements).map_err(anyhow::Error::msg)
}

/// Writes the elements of a new collection, and returns its header. Nobody sees them until that is written.
pub(super) async fn write(raw: &Raw, key: &[u8], patch: Patch) -> anyhow::Result<Bytes> {
    let raw = raw.clone().with_cf(ELEMENTS.name());
    let (mut page, mut bytes) = (Vec::new(), 0);
    let mut elements =
        patch.elements.into_iter().filter_map(|(subkey, value)| Some((subkey, value?))).peekable();
    while let Some((subkey, value)) = elements.next() {
        bytes += key.len() + subkey.len() + value.len();
        page.push((element_key(key, patch.generation, &subkey), value));
        if page.len() == PAGE_ELEMENTS
            || elements.peek().is_none_or(|(_, next)| bytes + next.len() >= PAGE_BYTES)
        {
            raw.batch_put(std::mem::take(&mut page)).await?;
            bytes = 0;
        }
    }
    Ok(patch.value.map(|header| header.data).unwrap_or_default())
}
