//! How long a request waits for one server before it tries another: [`wait`].
//!
//! The first server goes on executing it. That hardly matters for a small request, but copies of large ones slow a busy
//! cluster down until all of them time out. So a large one leaves only a server that has gone silent.

use std::time::Duration;

use proto::txn::{Target, Write};
use proto::{Message, Request};
use tokio::time::{Instant, timeout_at};

use crate::bulk::is_large;
use crate::error::{Cause, Error, Result};
use crate::servers::Server;

/// Waits for the answer of a server to a message.
pub(super) async fn wait<T>(
    mut answer: impl Future<Output = T> + Unpin,
    message: &Message,
    server: &Server,
    attempt_timeout: Duration,
) -> Result<T> {
    let timeout = attempt_timeout + expected_delay(message);
    let mut deadline = Instant::now() + timeout;
    loop {
        if let Ok(answer) = timeout_at(deadline, &mut answer).await {
            return Ok(answer);
        }
        deadline = server.last_response() + attempt_timeout;
        let stays = matches!(message, Message::Request(request) if is_large(request));
        if !stays || deadline <= Instant::now() {
            return Err(Error::Unfinished { cause: Cause::Deadline { timeout } });
        }
    }
}

/// Returns how much longer than for a read a healthy server may be silent: a step of a transaction takes time for each
/// key, and may wait for a lock.
fn expected_delay(message: &Message) -> Duration {
    let Message::Request(Request::TxnWrite(write)) = message else { return Duration::ZERO };
    let keys = if let Target::Keys(keys) = write.target() { keys.len() as u64 } else { 0 };
    let wait_ms = if let Write::PessimisticLock(lock) = write { lock.wait_ms } else { 0 };
    Duration::from_millis(wait_ms + keys)
}
