//! The elements of a collection of Redis, read and written as raw keys.

use anyhow::{Context, bail};
use bytes::Bytes;
use engine::Cf;
use tinykv_client::{Client, Pair, Raw, Scan};
use types::Patch;
use types::layout::{ELEMENTS, Header, Kind, element_bounds, element_key};
use types::rows::{self, Row};

use super::pinned::Pinned;
use crate::cli::Global;

/// Maximum number of elements of a request, and their bytes in one that writes.
const PAGE_ELEMENTS: usize = 1000;
const PAGE_BYTES: usize = 1 << 20;

/// Number of views that are taken before a key counts as unreadable. One lacks it if its region has just moved.
const VIEWS_MAX: usize = 3;

/// The value of a key at one moment, and its rows if it is a collection.
pub(super) type Whole = (Bytes, Option<(Kind, Vec<Row>)>);

/// Reads keys that may be collections.
pub(super) struct Reader<'a> {
    pub(super) global: &'a Global,
    pub(super) client: Client,
    pub(super) cf: Cf,
}

impl Reader<'_> {
    /// Completes the value that a key had a moment ago, or reads a later one. `None` means that the key is gone.
    pub(super) async fn read(&self, key: &Bytes, value: Bytes) -> anyhow::Result<Option<Whole>> {
        let Some(header) = Header::decode(&value) else { return Ok(Some((value, None))) };
        let (prefix, _) = element_bounds(key, header.generation);
        let raw = |cf: Cf| self.client.raw().with_cf(cf.name());
        let mut pages = raw(ELEMENTS).pages(Scan::prefix(prefix.clone()), PAGE_ELEMENTS as u32);
        let mut elements = Vec::new();
        while let Some(pairs) = pages.next().await? {
            elements
                .extend(pairs.into_iter().map(|(key, value)| (key.slice(prefix.len()..), value)));
        }
        for _ in 0..VIEWS_MAX {
            match raw(self.cf).get(key.clone()).await? {
                None => return Ok(None),
                // Every change renews the header.
                Some(now) if now == value => return whole(value, &header, elements).map(Some),
                Some(_) => {}
            }
            let reason = "it changed during the export, and cannot be read from a backup's view";
            let pinned = Pinned::of_key(self.global, &self.client, key).await.context(reason)?;
            let found = self.read_pinned(&pinned, key).await;
            pinned.release().await;
            if let Some(whole) = found? {
                return Ok(Some(whole));
            }
        }
        bail!("it moves between stores while it is being changed")
    }

    async fn read_pinned(&self, pinned: &Pinned, key: &Bytes) -> anyhow::Result<Option<Whole>> {
        let Some((value, elements)) = pinned.read(self.cf, key).await? else { return Ok(None) };
        let Some(header) = Header::decode(&value) else { return Ok(Some((value, None))) };
        whole(value, &header, elements).map(Some)
    }
}

fn whole(value: Bytes, header: &Header, elements: Vec<Pair>) -> anyhow::Result<Whole> {
    let rows = rows::of_elements(header, elements).map_err(anyhow::Error::msg)?;
    Ok((value, Some((header.kind, rows))))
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
