//! Reads of raw keys from one view of a store, as a backup takes it: [`Pinned`].

use anyhow::bail;
use bytes::Bytes;
use engine::{Cf, Range};
use node::format::{decode_value, encode_key, encode_range};
use proto::backup::{Request, Response};
use tinykv_client::{AdminRequest, AdminResponse, Client, Error, Pair};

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

    /// Returns the pairs from `start` to before `end`, with `start` removed from their keys, which must begin with it.
    pub(super) async fn read(&self, cf: Cf, start: &[u8], end: &[u8]) -> anyhow::Result<Vec<Pair>> {
        let (Range { start: mut next, end }, skipped) =
            (encode_range(start, Some(end)), encode_key(start).len());
        let mut pairs = Vec::new();
        loop {
            let request =
                Request::Read { id: self.id, cf: cf as u8, start: next, end: end.clone() };
            let Response::Page(page) = self.ask(request).await? else {
                bail!("the store answered another request")
            };
            for (key, value) in &page.pairs {
                pairs.push((key.slice(skipped.min(key.len())..), decode_value(value)?.data));
            }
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
