//! Reads of raw keys from one view of a store, as a backup takes it: [`Pinned`].

use anyhow::bail;
use bytes::Bytes;
use engine::{Cf, Range};
use node::format::{decode_value, encode_key, encode_range};
use proto::backup::{Request, Response};
use proto::outcome::Time;
use tinykv_client::{AdminRequest, AdminResponse, Client, Error, Pair};
use types::layout::{ELEMENTS, Header, element_bounds};

use crate::cli::Global;

/// A view of the store that leads a key. It expires unless it is released.
pub(super) struct Pinned {
    client: Client,
    id: u64,
}

impl Pinned {
    pub(super) async fn of_key(
        global: &Global,
        client: &Client,
        key: &Bytes,
    ) -> anyhow::Result<Pinned> {
        let leader = match client.locate(key.clone()).await {
            // The store stands alone.
            Err(Error::Rejected(_)) => None,
            located => located?.leader,
        };
        let client = match leader.and_then(|it| it.address) {
            Some(address) => Client::connect(address, global.options()).await?,
            None => client.clone(),
        };
        let pinned = Pinned { client, id: rand::random() };
        pinned.ask(Request::Pin { id: pinned.id }).await.map(|_| pinned)
    }

    /// Returns the value of a key, and its elements by their subkeys if it is a collection.
    pub(super) async fn read(
        &self,
        cf: Cf,
        key: &[u8],
    ) -> anyhow::Result<Option<(Bytes, Vec<Pair>)>> {
        let Some(own) = self.stored(cf, key, &[key, &[0]].concat()).await?.pop() else {
            return Ok(None);
        };
        let Some(value) = settled((cf, &own), (cf, &own))? else { return Ok(None) };
        let mut elements = Vec::new();
        if let Some(header) = Header::decode(&value) {
            let (start, end) = element_bounds(key, header.generation);
            let skipped = encode_key(&start).len();
            for pair in self.stored(ELEMENTS, &start, &end).await? {
                let subkey = pair.0.slice(skipped.min(pair.0.len())..);
                elements.extend(settled((ELEMENTS, &pair), (cf, &own))?.map(|it| (subkey, it)));
            }
        }
        Ok(Some((value, elements)))
    }

    /// Returns the engine's pairs for the keys from `start` to before `end`.
    async fn stored(&self, cf: Cf, start: &[u8], end: &[u8]) -> anyhow::Result<Vec<Pair>> {
        let Range { start: mut next, end } = encode_range(start, Some(end));
        let mut pairs = Vec::new();
        loop {
            let request =
                Request::Read { id: self.id, cf: cf as u8, start: next, end: end.clone() };
            let Response::Page(page) = self.ask(request).await? else {
                bail!("the store answered another request")
            };
            pairs.extend(page.pairs.iter().cloned());
            let Some((last, _)) = page.pairs.last().filter(|_| page.has_more) else {
                return Ok(pairs);
            };
            next = [last, &[0][..]].concat().into();
        }
    }

    pub(super) async fn release(self) {
        drop(self.ask(Request::Release { id: self.id }).await);
    }

    async fn ask(&self, request: Request) -> anyhow::Result<Response> {
        match self.client.admin(AdminRequest::Backup(request)).await? {
            AdminResponse::Backup(response) => Ok(response),
            _ => bail!("the store answered another request"),
        }
    }
}

/// Returns the value of an engine's pair, which is `header` or one of its elements; `None` for a held key that is absent.
///
/// A command across regions changes a collection in one step, unless its decision is recorded in the header: then the elements
/// change first. So no other key needs to be consulted.
fn settled((cf, (key, value)): (Cf, &Pair), header: (Cf, &Pair)) -> engine::Result<Option<Bytes>> {
    let (header_cf, (header_key, header)) = header;
    let first = |cf: Cf, key: Bytes| {
        engine::Result::Ok((cf == header_cf && key == header_key).then(|| header.clone()))
    };
    let value = decode_value(&node::settled_value((cf, key), value.clone(), first)?)?;
    Ok((value.expiry != Some(Time(0))).then_some(value.data))
}
