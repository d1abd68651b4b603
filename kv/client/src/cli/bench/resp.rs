//! A pipelined connection to a server that speaks the protocol of Redis: answers come in the
//! order of the requests.

use std::collections::VecDeque;
use std::sync::Arc;

use anyhow::Context;
use bytes::BytesMut;
use net::Stream;
use net::tls::Tls;
use parking_lot::Mutex;
use proto::resp::{Limits, ReplyDecoder, Value, Version, Writer};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::{Notify, oneshot};

/// Minimum buffer space for a socket read, in bytes.
const READ_BYTES: usize = 64 << 10;

/// A connection.
#[derive(Clone)]
pub(crate) struct Resp {
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Notified when `State::out` becomes non-empty.
    output: Notify,
}

#[derive(Default)]
struct State {
    /// Commands waiting to be written.
    out: BytesMut,
    /// The callers that wait for an answer, in the order of their commands.
    waiting: VecDeque<oneshot::Sender<Value>>,
    /// Whether the connection has ended.
    ended: bool,
}

impl Resp {
    /// Connects to `address`.
    pub(crate) async fn connect(address: &str, tls: Option<&Tls>) -> anyhow::Result<Resp> {
        let stream = Stream::connect(address, tls)
            .await
            .with_context(|| format!("cannot reach a server at {address}"))?;
        let (reader, writer) = tokio::io::split(stream);
        let shared = Arc::new(Shared::default());
        let task = shared.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = read_answers(&task, reader) => {}
                () = write_commands(&task, writer) => {}
            }
            let mut state = task.state.lock();
            state.ended = true;
            state.waiting.clear();
        });
        Ok(Resp { shared })
    }

    /// Sends a command and waits for its reply; `None` if the connection was lost.
    pub(crate) async fn call(&self, words: &[&[u8]]) -> Option<Value> {
        let (sender, answer) = oneshot::channel();
        let was_empty = {
            let mut state = self.shared.state.lock();
            if state.ended {
                return None;
            }
            let was_empty = state.out.is_empty();
            let mut writer = Writer::new(&mut state.out, Version::V2);
            writer.array(words.len());
            words.iter().for_each(|word| writer.bulk(word));
            state.waiting.push_back(sender);
            was_empty
        };
        if was_empty {
            self.shared.output.notify_one();
        }
        answer.await.ok()
    }
}

/// Dispatches replies until the connection closes.
async fn read_answers(shared: &Shared, mut reader: ReadHalf<Stream>) {
    let mut decoder = ReplyDecoder::new(Limits::default());
    let mut input = BytesMut::new();
    loop {
        loop {
            match decoder.decode(&mut input) {
                Ok(Some(value)) => {
                    let Some(sender) = shared.state.lock().waiting.pop_front() else { return };
                    // The caller may be gone at the end of a phase.
                    let _ = sender.send(value);
                }
                Ok(None) => break,
                Err(_) => return,
            }
        }
        input.reserve(READ_BYTES);
        if !matches!(reader.read_buf(&mut input).await, Ok(1..)) {
            return;
        }
    }
}

/// Writes queued commands until the connection closes.
async fn write_commands(shared: &Shared, mut writer: WriteHalf<Stream>) {
    let mut out = BytesMut::new();
    loop {
        std::mem::swap(&mut out, &mut shared.state.lock().out);
        if out.is_empty() {
            shared.output.notified().await;
            // Lets the lanes that are ready now add their commands to the same write.
            tokio::task::yield_now().await;
            continue;
        }
        if writer.write_all(&out).await.is_err() || writer.flush().await.is_err() {
            return;
        }
        out.clear();
    }
}
