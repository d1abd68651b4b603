//! Two nodes pass a number back and forth, until it has reached 0.

use serde::{Deserialize, Serialize};
use tinykv_net::{Message, Router};

#[derive(Serialize, Deserialize)]
pub(crate) struct Ping(pub(crate) u32);

#[derive(Serialize, Deserialize)]
struct Pong(u32);

impl Message for Ping {
    const OPCODE: u16 = 1;
}

impl Message for Pong {
    const OPCODE: u16 = 2;
}

/// Returns the handlers. Their state is the numbers that have come back.
pub(crate) fn router() -> Router<Vec<u32>> {
    Router::<Vec<u32>>::default()
        .on(|_, context, from, Ping(number)| context.send(from, &Pong(number)))
        .on(|returned, context, from, Pong(number)| {
            returned.push(number);
            if number > 0 {
                context.send(from, &Ping(number - 1));
            }
        })
}
