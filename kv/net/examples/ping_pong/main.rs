//! The smallest protocol, with both nodes in one process: `cargo run --example ping_pong`.

#![expect(clippy::print_stdout, reason = "it is a program")]

mod protocol;

use std::net::TcpListener;

use tinykv_net::{Node, Options, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let (one, two) = (TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?);
    let members = [(1, one.local_addr()?.to_string()), (2, two.local_addr()?.to_string())];
    let start = |id, listener| {
        Node::start(listener, Options::new(id, members.clone().into()), vec![], protocol::router())
    };
    let (one, _two) = (start(1, one)?, start(2, two)?);
    one.send(2, &protocol::Ping(3)).await?;
    one.until(|returned, _| returned.contains(&0)).await;
    one.with(|returned, _| println!("node 2 returned {returned:?}"));
    Ok(())
}
