//! Work on a range of keys, in one lane for each store that leads part of it.
//!
//! A lane takes one step at a time. So the work proceeds faster as the cluster grows, while the load on each store stays the same.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::join_all;
use proto::peer::StoreId;
use proto::scheduler::{Request, Response};
use proto::txn::keys;

use super::requests::Transactions;
use crate::error::Result;

/// Number of regions that one lookup asks for.
const LOOKUP_REGIONS: u32 = 1024;

/// The first key of a range, and the key after its last one; `None` means no bound.
pub(super) type Span = (Bytes, Option<Bytes>);

impl Transactions {
    /// Runs `work` on spans that together cover a range. A failure ends only its own lane, and is returned afterwards.
    pub(super) async fn in_lanes<F: Future<Output = Result<()>>>(
        &self,
        range: Span,
        work: impl Fn(Span) -> F,
    ) -> Result<()> {
        let work = &work;
        let lanes = lanes(self.leader_changes(&range).await, range).map(|lane| async move {
            for span in lane {
                work(span).await?;
            }
            Ok(())
        });
        join_all(lanes).await.into_iter().collect()
    }

    /// Returns the keys of a range from which another store leads, ascending. It lists as many as the scheduler reports.
    async fn leader_changes(&self, (start, end): &Span) -> Vec<(Bytes, StoreId)> {
        let last = end.as_ref().map_or_else(keys::end, |end| keys::encode_key(end));
        let (mut changes, mut next) = (Vec::<(Bytes, StoreId)>::new(), keys::encode_key(start));
        while next < last {
            let request = Request::Regions { start: next.clone(), limit: LOOKUP_REGIONS };
            let Ok(Response::Regions(found)) = self.ask_scheduler(request).await else { break };
            for report in found.regions.iter().filter(|it| it.region.start < last) {
                let Some((first, _)) = keys::decode_bounds(&report.region) else { continue };
                let (first, store) = (first.max(start.clone()), report.leader.store);
                if changes.last().is_none_or(|(key, leader)| *key < first && *leader != store) {
                    changes.push((first, store));
                }
            }
            match found.regions.last().filter(|it| it.region.end > next) {
                Some(report) => next = report.region.end.clone(),
                None => break,
            }
        }
        changes
    }
}

/// Cuts a range where its leader changes, and groups the spans by leader.
fn lanes(changes: Vec<(Bytes, StoreId)>, (start, end): Span) -> impl Iterator<Item = Vec<Span>> {
    let mut changes = changes.into_iter();
    let mut leader = changes.next().map(|(_, store)| store);
    let (mut lanes, mut from) = (BTreeMap::<Option<StoreId>, Vec<Span>>::new(), start);
    for (key, store) in changes {
        lanes.entry(leader).or_default().push((from, Some(key.clone())));
        (from, leader) = (key, Some(store));
    }
    lanes.entry(leader).or_default().push((from, end));
    lanes.into_values()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_spans_cover_the_range_even_where_no_leader_is_known() {
        let span = |start: &'static str, end: &'static str| {
            (Bytes::from(start), Some(Bytes::from(end)).filter(|it| !it.is_empty()))
        };
        let changes = [("c", 2), ("f", 1), ("k", 2)].map(|(key, id)| (key.into(), StoreId(id)));
        let cut: Vec<_> = lanes(changes.to_vec(), span("a", "")).collect();
        assert_eq!(cut, [vec![span("f", "k")], vec![span("a", "f"), span("k", "")]]);
        assert_eq!(lanes(Vec::new(), span("a", "z")).collect::<Vec<_>>(), [[span("a", "z")]]);
    }
}
