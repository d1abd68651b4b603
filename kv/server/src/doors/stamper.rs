//! New timestamps for the [requests](proto::txn::stamped) that leave them to the store: [`Stamper`].
//!
//! One request to the scheduler is in flight at a time, and the next one is for all that have come meanwhile. So each
//! timestamp is requested after its caller has arrived, and is later than all that anybody had before.

use node::{RequestError, Response as NodeResponse};
use proto::scheduler::{Request, Response};
use proto::txn::Timestamp;
use tokio::sync::mpsc;

use crate::config::Config;
use crate::link::Link;
use crate::service::Reply;

/// Maximum number of timestamps of one request.
const BATCH_MAX: usize = 1 << 12;

/// The task that requests timestamps for all connections of a store.
#[derive(Debug)]
pub(super) struct Stamper {
    /// Each reply has a permit, which bounds their number.
    callers: mpsc::UnboundedSender<Reply>,
}

impl Stamper {
    /// Starts it on the calling runtime.
    pub(super) fn start(config: &Config) -> Stamper {
        let link = Link::of_store(config);
        let (callers, waiting) = mpsc::unbounded_channel();
        tokio::spawn(serve(link, waiting));
        Stamper { callers }
    }

    /// Answers with a new timestamp, as the scheduler would.
    pub(super) fn next(&self, reply: Reply) {
        // If the task has ended with its worker, the dropped reply answers.
        drop(self.callers.send(reply));
    }
}

async fn serve(mut link: Link, mut waiting: mpsc::UnboundedReceiver<Reply>) {
    let mut batch = Vec::new();
    while waiting.recv_many(&mut batch, BATCH_MAX).await > 0 {
        let first = request(&mut link, batch.len() as u32).await;
        for (reply, place) in batch.drain(..).zip(0..) {
            reply.answer(first.clone().map(|first| {
                let own = Response::Timestamps { first: Timestamp(first.0 + place), count: 1 };
                vec![NodeResponse::Scheduler(Box::new(own))]
            }));
        }
    }
}

/// Returns the first of `count` new timestamps.
async fn request(link: &mut Link, count: u32) -> Result<Timestamp, RequestError> {
    let reason = match link.call(Request::Timestamps { count }).await {
        Ok(Response::Timestamps { first, count: given }) if given == count => return Ok(first),
        Ok(_) => "the scheduler answers another request".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(RequestError::Busy(format!("this store gets no timestamp: {reason}")))
}
