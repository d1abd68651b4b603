//! The handlers of a protocol: [`Router`].

use std::any::type_name;
use std::collections::BTreeMap;

use bytes::Bytes;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::message::{Message, Request, decode, encode};
use crate::packet::Packet;
use crate::transport::STRANGER;

/// The handlers of a protocol with the state `S`.
///
/// A handler gets the state, the context, the sender's id and the message. Handlers run one at a time, and
/// hold up the whole node while they do. One that panics loses its message, and leaves the state as it was at
/// the panic.
pub struct Router<S> {
    handlers: BTreeMap<u16, Handler<S>>,
    pub(crate) on_event: OnEvent<S>,
    /// The first conflict of opcodes, which is reported at the start.
    pub(crate) conflict: Option<Error>,
}

/// Input of a node other than a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A tick has passed.
    Tick,
    /// A node has answered this incarnation, for the first time or after it was down.
    Up(u64),
    /// A node that was up has been silent for too long, or has restarted.
    Down(u64),
}

struct Handler<S> {
    name: &'static str,
    from_strangers: bool,
    run: Run<S>,
}

/// Decodes and handles a body, and returns that of the answer.
type Run<S> = Box<dyn Fn(&mut S, &mut Context<S>, u64, &[u8]) -> Result<Bytes> + Send>;

type OnEvent<S> = Box<dyn Fn(&mut S, &mut Context<S>, Event) + Send>;

impl<S> Default for Router<S> {
    fn default() -> Router<S> {
        Router { handlers: BTreeMap::new(), on_event: Box::new(|_, _, _| {}), conflict: None }
    }
}

impl<S> Router<S> {
    /// Registers the handler of a message.
    #[must_use]
    pub fn on<M: Message>(
        self,
        handler: impl Fn(&mut S, &mut Context<S>, u64, M) + Send + 'static,
    ) -> Router<S> {
        let run: Run<S> = Box::new(move |state, context, from, body| {
            handler(state, context, from, decode(body)?);
            Ok(Bytes::new())
        });
        self.register(M::OPCODE, Handler { name: type_name::<M>(), from_strangers: false, run })
    }

    /// Registers the handler of a request, which returns the answer. A stranger's id is 0.
    #[must_use]
    pub fn on_request<R: Request>(
        self,
        handler: impl Fn(&mut S, &mut Context<S>, u64, R) -> R::Answer + Send + 'static,
    ) -> Router<S> {
        let run: Run<S> = Box::new(move |state, context, from, body| {
            encode(&handler(state, context, from, decode(body)?))
        });
        let from_strangers = R::FROM_STRANGERS;
        self.register(R::OPCODE, Handler { name: type_name::<R>(), from_strangers, run })
    }

    /// Sets the handler of ticks and of the failure detector's verdicts.
    #[must_use]
    pub fn on_event(
        self,
        handler: impl Fn(&mut S, &mut Context<S>, Event) + Send + 'static,
    ) -> Router<S> {
        Router { on_event: Box::new(handler), ..self }
    }

    /// Runs the handler of a packet, and returns the body of the answer.
    pub(crate) fn route(
        &self,
        state: &mut S,
        context: &mut Context<S>,
        from: u64,
        packet: &Packet,
    ) -> Result<Bytes> {
        let opcode = packet.head.opcode;
        match self.handlers.get(&opcode) {
            None => Err(Error::Invalid(format!("there is no handler for the opcode {opcode}"))),
            Some(handler) if from == STRANGER && !handler.from_strangers => {
                Err(Error::Invalid(format!("the opcode {opcode} is for members only")))
            }
            Some(handler) => (handler.run)(state, context, from, &packet.body),
        }
    }

    fn register(mut self, opcode: u16, handler: Handler<S>) -> Router<S> {
        let second = handler.name;
        if let Some(Handler { name: first, .. }) = self.handlers.insert(opcode, handler) {
            self.conflict.get_or_insert(Error::DuplicateOpcode { opcode, first, second });
        }
        self
    }
}
