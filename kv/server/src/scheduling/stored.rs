//! Reads and writes of a scheduler on the store of its process.

use std::time::Duration;

use bytes::Bytes;
use engine::Cf;
use node::{Chunk, Condition, Expiry, Op, Read, Response, Write};

use crate::service::Mailbox;

/// Delay before a read or write that failed is tried again.
pub(super) const RETRY: Duration = Duration::from_millis(50);

/// Reads a key, as often as it takes.
pub(super) async fn read(store: &Mailbox, key: Bytes) -> Option<Bytes> {
    loop {
        let read = Read::Get { cf: Cf::Default, key: key.clone() };
        match store.run(Op::from(Chunk::from(vec![read.into()]))).await.as_deref() {
            Ok([Response::Value(value)]) => return value.clone(),
            other => {
                log::debug!("the state of the scheduler is not read"; "is" => format!("{other:?}"))
            }
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Saves a value by compare-and-swap, and returns whether it is saved. An undetermined write is retried, and the
/// current value then shows the outcome.
pub(super) async fn save(store: &Mailbox, key: Bytes, before: Option<Bytes>, after: Bytes) -> bool {
    loop {
        let write = Write::PutIf {
            cf: Cf::Default,
            key: key.clone(),
            value: after.clone(),
            expiry: Expiry::Never,
            condition: before.clone().map_or(Condition::Absent, Condition::Equals),
        };
        match store.run(Op::from(Chunk::from(vec![write.into()]))).await.as_deref() {
            Ok([Response::Stored { stored: true, .. }]) => return true,
            Ok([Response::Stored { previous, .. }]) => return previous.as_ref() == Some(&after),
            other => {
                log::debug!("the state of the scheduler is not saved"; "is" => format!("{other:?}"))
            }
        }
        tokio::time::sleep(RETRY).await;
    }
}
