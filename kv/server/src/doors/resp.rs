//! The Redis protocol.
//!
//! ```text
//!  read ─> decode all commands that are there ─> each: table ─> permissions ─> its function ─> a Step
//!      replied         its function has written the answer
//!      read            answered at once if that is allowed and no command waits in the chunk
//!      write           joins the chunk, as do reads after it
//!      scan, object    an operation of its own, as are commands that block or name several collections
//!      script, EXEC    joins its like in the pipeline, as does PUBLISH; scripts run in batches with those of other connections
//!  at the end of the input: what is pending is executed, and all answers leave in one write
//! ```
//!
//! Answers leave in the order of the commands, in the words of redis; the commands follow redis 7.0.

mod acl;
mod args;
mod attempt;
mod attempts;
mod batch;
mod bits;
mod blocking;
mod client;
mod collections;
mod command_info;
mod connection;
mod database;
mod dispatch;
mod events;
mod exec;
mod expiry;
mod function;
mod info;
mod integers;
mod keyless;
mod keys;
mod monitor;
mod object_render;
mod objects;
mod permissions;
mod pipeline;
mod problem;
mod publish;
mod queued;
mod random_key;
pub(super) mod render;
mod scan;
mod script;
mod script_cache;
mod server;
mod session;
mod set;
mod settings;
mod slowlog;
mod spec;
mod strings;
mod subcommands;
mod subscribe;
mod swap;
mod table;
mod transaction;
mod wakes;

use std::io;
use std::sync::Arc;

use bytes::BytesMut;
use proto::resp::{Limits, RequestDecoder, Writer};

pub(crate) use batch::Batches;
pub(crate) use permissions::OPERATIONS;
use pipeline::Pipeline;
pub(crate) use script::interpreter::STACK_BYTES as SCRIPT_STACK_BYTES;
use session::{Session, connected};
pub(crate) use table::COMMANDS;

use crate::doors::context::Context;
use crate::doors::stream::Stream;
use crate::service::Mailbox;

/// Bytes of answers after which they are written before further commands are executed.
const FLUSH_BYTES: usize = 256 << 10;

/// Serves one connection until it ends.
pub(crate) async fn serve(
    stream: Stream,
    context: &Arc<Context>,
    mailbox: &Arc<Mailbox>,
    batches: &Arc<Batches>,
) -> io::Result<()> {
    let request_bytes_max = context.config.max_request_size.bytes();
    let mut decoder = RequestDecoder::new(Limits {
        bulk_bytes_max: request_bytes_max,
        total_bytes_max: request_bytes_max + (1 << 20),
        ..Limits::default()
    });
    let mut session = Session::new(context, mailbox, stream);
    let mut pipeline = Pipeline::new(batches);
    let (mut input, mut output) = (BytesMut::new(), BytesMut::new());
    while !context.is_stopping() && session.read(&mut input).await? {
        let mut begun = false;
        loop {
            decoder.set_authenticated(session.gate.is_authenticated());
            match decoder.decode(&mut input) {
                Ok(Some(command)) => {
                    if !begun {
                        begun = true;
                        session.begin();
                        session.connection.begin();
                    }
                    if dispatch::run(&mut session, &mut pipeline, &command, &mut output).await {
                        session.timed.push(command);
                    }
                    if output.len() >= FLUSH_BYTES {
                        dispatch::complete(&mut session, &mut pipeline, &mut output).await;
                        slowlog::lap(&mut session);
                        session.write(&mut output).await?;
                        session.count();
                        // The client may have delayed the write.
                        session.begin();
                    }
                    if session.is_over {
                        session.count();
                        return connected(&mut session.stream).finish(&mut output).await;
                    }
                }
                Ok(None) => break,
                Err(error) => {
                    context.metrics.rejected.protocol.inc();
                    dispatch::complete(&mut session, &mut pipeline, &mut output).await;
                    session.count();
                    Writer::new(&mut output, session.version).error(&error.to_string());
                    return connected(&mut session.stream).finish(&mut output).await;
                }
            }
        }
        dispatch::complete(&mut session, &mut pipeline, &mut output).await;
        slowlog::lap(&mut session);
        subscribe::deliver(&mut session, &mut output);
        monitor::deliver(&mut session, &mut output);
        if session.is_over {
            return connected(&mut session.stream).finish(&mut output).await;
        }
        if !output.is_empty() {
            session.write(&mut output).await?;
        }
        if begun {
            session.count();
            session.connection.finish(session.now);
        }
    }
    Ok(())
}
