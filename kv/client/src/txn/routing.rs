//! The way of a transaction's requests to the leaders of their keys.
//!
//! The keys of a request are grouped by the store that leads them, and the groups are sent in parallel. A store divides its
//! group further by region, so the client's knowledge of the regions need not be exact. A group of long keys goes in several
//! requests, since each must fit in a raft entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use proto::txn::{self, Read, Target, Write, keys};
use proto::{Message, Request, Response, scheduler};
use tokio::time::Instant;

use super::Cluster;
use super::prewrite::PREWRITE_BYTES;
use super::requests::unexpected;
use crate::client::{Call, Client};
use crate::connection::{Outgoing, Urgency};
use crate::error::{Error, Result};

/// Number of regions that one lookup asks for.
const LOOKUP_REGIONS: u32 = 256;

impl Client {
    /// Sends a read or a step, in parts if several stores lead its keys or they are too long.
    pub(super) async fn send_to_leaders(
        &self,
        request: Request,
        urgency: Urgency,
    ) -> Result<Response> {
        let groups = match target_of(&request) {
            Some(Target::Keys(keys)) if keys.len() > 1 => {
                // Its sender has sized a prewrite, which in parts could not commit in one phase.
                let is_sized = matches!(request, Request::TxnWrite(Write::Prewrite(_)));
                self.groups(&keys, if is_sized { usize::MAX } else { PREWRITE_BYTES })
            }
            _ => Vec::new(),
        };
        if groups.len() <= 1 {
            return self.send_whole(request, None, urgency).await;
        }
        let parts = groups.iter().map(|places| match &request {
            Request::TxnRead(read) => {
                self.send_whole(Request::TxnRead(read.part(places)), None, urgency)
            }
            Request::TxnWrite(write) => {
                self.send_whole(Request::TxnWrite(write.part(places)), None, urgency)
            }
            _ => unreachable!("only these have keys"),
        });
        let responses = joined(join_all(parts).await, matches!(request, Request::TxnWrite(_)))?;
        let places = groups.iter().map(Vec::as_slice);
        let count = groups.iter().map(Vec::len).sum();
        Ok(Response::Txn(txn::Response::join(responses.iter().zip(places), count)))
    }

    /// Returns the places of the keys, by leader. A group ends once its keys reach `bytes_max`.
    fn groups(&self, keys: &[&Bytes], bytes_max: usize) -> Vec<Vec<usize>> {
        let (mut open, mut full) = (BTreeMap::<_, (Vec<usize>, usize)>::new(), Vec::new());
        for (place, key) in keys.iter().enumerate() {
            let (places, bytes) = open.entry(self.leader_of(key)).or_default();
            if *bytes >= bytes_max {
                full.push(std::mem::take(places));
                *bytes = 0;
            }
            places.push(place);
            *bytes += key.len();
        }
        full.extend(open.into_values().map(|(places, _)| places));
        full
    }

    /// Returns the address of the store to which a request of a transaction goes first, if that is known.
    pub(crate) fn leader_for(&self, request: &Request) -> Option<Arc<str>> {
        match (target_of(request)?, request) {
            (Target::Keys(keys), _) => self.leader_of(keys.first()?),
            (Target::Range(start, end), Request::TxnRead(Read::Scan { reverse: true, .. })) => {
                let last = self.region_bounds((start, end?), true, 1).and_then(|mut it| it.pop());
                self.leader_of(last.as_ref().unwrap_or(start))
            }
            (Target::Range(start, _), _) => self.leader_of(start),
        }
    }

    pub(crate) fn leader_of(&self, key: &[u8]) -> Option<Arc<str>> {
        let (leader, must_look_up) = self.leaders().of_key(&keys::lookup_key(key));
        if must_look_up {
            let (client, key) = (self.clone(), keys::encode_key(key));
            self.spawn(Box::pin(async move {
                let request =
                    scheduler::Request::Regions { start: key.clone(), limit: LOOKUP_REGIONS };
                if let Ok(scheduler::Response::Regions(regions)) =
                    client.ask_scheduler(request).await
                {
                    client.leaders().learn(&key, regions);
                }
            }));
        }
        leader
    }

    /// Sends a request to one store. It is idempotent, so it is also repeated if its outcome is unknown.
    pub(super) async fn send_whole(
        &self,
        request: Request,
        program: Option<&Bytes>,
        urgency: Urgency,
    ) -> Result<Response> {
        let _in_flight = self.admit(&request).await;
        let deadline = Instant::now() + self.timeout();
        let message = Outgoing { message: Message::Request(request), program, urgency };
        loop {
            let call = Call { writes: false, timeout: self.timeout(), server: None };
            match self.deliver(&message, call).await {
                Err(Error::Undetermined { .. }) if Instant::now() < deadline => {}
                result => return Ok(result?.response),
            }
        }
    }
}

fn target_of(request: &Request) -> Option<Target<'_>> {
    match request {
        Request::TxnRead(read) => Some(read.target()),
        Request::TxnWrite(write) => Some(write.target()),
        _ => None,
    }
}

/// Returns the responses of all parts, or the error of one. A step that failed in one part may be executed in another.
fn joined(parts: Vec<Result<Response>>, writes: bool) -> Result<Vec<txn::Response>> {
    let is_partial = writes && parts.iter().any(Result::is_ok);
    let response = |part: Result<Response>| match part {
        Ok(Response::Txn(response)) => Ok(response),
        Ok(_) => Err(unexpected()),
        Err(error) if is_partial => Err(error.into_undetermined()),
        Err(error) => Err(error),
    };
    parts.into_iter().map(response).collect()
}
