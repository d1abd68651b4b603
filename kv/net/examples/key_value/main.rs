//! A replicated map, and its client: `cargo run --example key_value`.

#![expect(clippy::print_stdout, reason = "it is a program")]

#[path = "../support/command_line.rs"]
mod command_line;
mod protocol;

use std::process::ExitCode;

use protocol::{Get, Map, Set};
use tinykv_net::{Node, call};

const USAGE: &str = "\
usage: key_value node ID ADDRESS,ADDRESS,...
       key_value set ADDRESS KEY VALUE
       key_value get ADDRESS KEY";

#[tokio::main]
async fn main() -> ExitCode {
    command_line::run(example).await
}

async fn example(args: &[&str]) -> command_line::Result<()> {
    match *args {
        ["node", id, addresses] => {
            let (listener, options) = command_line::listen(id, addresses)?;
            let node = Node::start(listener, options, Map::new(), protocol::router())?;
            println!("ready {}", node.address());
            tokio::signal::ctrl_c().await?;
        }
        ["set", address, key, value] => {
            call(address, 1, None, &Set(key.into(), value.into())).await?
        }
        ["get", address, key] => {
            println!("{}", call(address, 1, None, &Get(key.into())).await?.ok_or("not found")?);
        }
        _ => return Err(USAGE.into()),
    }
    Ok(())
}
