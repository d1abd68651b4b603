//! Answers queries for the [changes](proto::txn::changes) of a region.
//!
//! A query counts as a read of the whole region, but waits for no prewrite: it reports those in flight as pending.

use std::sync::Arc;

use mark::mark;
use proto::outcome::Response;
use proto::txn::changes::{Changes, PENDING_MAX, Query};
use proto::txn::{Response as TxnResponse, keys};

use super::commit_ts::Leadership;
use super::journal::changed_keys;
use super::pending_steps::PendingSteps;
use super::{Core, Event};
use crate::cluster::job::Job;
use crate::read_task::ChangesTask;

/// Ends a job with a query, whose read index was requested and applied in the present leadership.
pub(super) fn answer<R>(
    core: &mut Core<R>,
    in_flight: &PendingSteps,
    leadership: Leadership,
    mut job: Job<R>,
) -> Event<R> {
    match job.query.take().and_then(|query| task(core, in_flight, leadership, *query)) {
        Some(task) => Event::Changes(job, Box::new(task)),
        None => Event::Done(job, Ok(vec![Response::Txn(Box::new(TxnResponse::Done))])),
    }
}

/// Returns `None` if the changes are not known, or are too many.
fn task<R>(
    core: &mut Core<R>,
    in_flight: &PendingSteps,
    leadership @ (region, ..): Leadership,
    Query { range, since, pending, .. }: Query,
) -> Option<ChangesTask> {
    let (start, end) = keys::decode_bounds(core.regions.region(region)?)?;
    let end = end.filter(|it| *it < range.end).unwrap_or(range.end);
    let range = Some(range.start.max(start)..end).filter(|it| !it.is_empty())?;
    let position = core.journals.follow(core.regions.id(), leadership, core.tags.next());
    let written = match since {
        Some(since) => Some([core.journals.keys(region, since, position)?, pending].concat()),
        None => None,
    };
    let mut changes = Changes::new(range, position);
    for chunk in in_flight.in_region(region) {
        for key in changed_keys(chunk)? {
            mark!("a query for changes goes past a prewrite in flight");
            if changes.pending.len() == PENDING_MAX {
                return None;
            }
            changes.pending.push(key.clone());
        }
    }
    Some(ChangesTask { changes, written, view: Arc::clone(core.view.get().ok()?) })
}
