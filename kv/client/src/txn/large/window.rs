//! The batches of a large commit that are in flight: [`Window`].

use std::collections::VecDeque;

use tokio::sync::oneshot;

use crate::error::{Error, Result};
use crate::txn::Cluster;

/// The outcomes of the batches, the oldest first. Dropping one cancels its batch.
#[derive(Debug, Default)]
pub(super) struct Window(VecDeque<oneshot::Receiver<Result<()>>>);

impl Window {
    /// Runs a batch in the background, so that it goes on while the caller prepares the next.
    pub(super) fn push(
        &mut self,
        cluster: &dyn Cluster,
        batch: impl Future<Output = Result<()>> + Send + 'static,
    ) {
        let (mut sender, outcome) = oneshot::channel();
        self.0.push_back(outcome);
        cluster.spawn(Box::pin(async move {
            tokio::select! {
                biased;
                () = sender.closed() => {}
                result = batch => drop(sender.send(result)),
            }
        }));
    }

    /// Waits until at most `len` batches are left, or one has failed.
    pub(super) async fn shrink_to(&mut self, len: usize) -> Result<()> {
        while self.0.len() > len {
            let outcome = (&mut self.0[0]).await;
            self.0.pop_front();
            outcome.map_err(|_| Error::Invalid("the runtime has shut down".to_owned()))??;
        }
        Ok(())
    }
}
