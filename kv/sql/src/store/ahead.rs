//! A request whose answer is needed later: [`Ahead`].

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use client::{Cause, Error, Pending, Result};
use tokio::sync::oneshot;

use super::Store;

/// Dropping it cancels the request.
pub(super) enum Ahead<T> {
    /// It advances only while its owner polls it, which saves a task.
    Polled(Pending<'static, Result<T>>),
    Detached(oneshot::Receiver<Result<T>>),
}

impl<T: Send + 'static> Ahead<T> {
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<T>> {
        match self {
            Ahead::Polled(request) => request.as_mut().poll(context),
            Ahead::Detached(answer) => Pin::new(answer).poll(context).map(|answer| {
                // The task is lost only when the server stops.
                let cause = Cause::Deadline { timeout: Duration::ZERO };
                answer.unwrap_or(Err(Error::Unfinished { cause }))
            }),
        }
    }

    /// Lets it go on in the background.
    pub(super) fn detached(self, store: &Store) -> Ahead<T> {
        let Ahead::Polled(request) = self else { return self };
        let (mut sender, answer) = oneshot::channel();
        store.spawn(async move {
            tokio::select! {
                biased;
                () = sender.closed() => {}
                result = request => drop(sender.send(result)),
            }
        });
        Ahead::Detached(answer)
    }
}
