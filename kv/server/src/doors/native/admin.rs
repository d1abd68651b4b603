//! Answers of the admin API that the door completes or translates: [`reshape`].

use proto::admin::{Response, StoreInfo};
use proto::admin_answer::{AdminAnswer, StoreStatus};
use serde_json::to_string;

use crate::doors::context::Context;
use crate::drive::Mode;

/// Returns the answer to send in place of `response`; `None` means that it goes out as it is.
///
/// The list of stores gets the queues of the transport, which the node does not know. A client that `expects_json`
/// gets JSON text for each request that its release can make.
pub(super) fn reshape(
    response: &Response,
    expects_json: bool,
    context: &Context,
) -> Option<AdminAnswer> {
    let json = match response {
        Response::Stores(stores) if !expects_json => {
            return Some(AdminAnswer::Stores(with_queues(stores, context)));
        }
        _ if !expects_json => return None,
        Response::Stores(stores) => to_string(&with_queues(stores, context)),
        Response::Regions(regions) => to_string(regions),
        Response::Region(region) => to_string(region),
        Response::Transfer(transfer) => to_string(transfer),
        Response::Member(member) => to_string(member),
        Response::RaftLog(entries) => to_string(entries),
        _ => return None,
    };
    Some(AdminAnswer::Json(json.expect("these types have only strings as keys")))
}

fn with_queues(stores: &[StoreInfo], context: &Context) -> Vec<StoreStatus> {
    let peers = match &context.mode {
        Mode::Cluster(cluster) => cluster.peers.status(),
        Mode::Solo => Vec::new(),
    };
    let queued = |id| peers.iter().find(|peer| peer.id == id).map_or(0, |peer| peer.queued_bytes);
    stores.iter().map(|store| StoreStatus::new(store.clone(), queued(store.id) as u64)).collect()
}
