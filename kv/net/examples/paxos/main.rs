//! Single-decree Paxos, in processes and in a simulation: `cargo run --example paxos`.

#![expect(clippy::print_stdout, reason = "it is a program")]

#[path = "../support/command_line.rs"]
mod command_line;
mod protocol;
mod simulate;

use std::fs::{self, File};
use std::io::{self, Write};
use std::process::ExitCode;

use protocol::{Acceptor, Paxos};
use tinykv_net::Node;

const USAGE: &str = "\
usage: paxos node ID ADDRESS,ADDRESS,... VALUE    proposes VALUE; its promises are in ./paxos-ID
       paxos simulate SEEDS                       runs the seeds from 0 on
       paxos replay SEED";

#[tokio::main]
async fn main() -> ExitCode {
    command_line::run(example).await
}

async fn example(args: &[&str]) -> command_line::Result<()> {
    match *args {
        ["node", id, addresses, value] => {
            let (listener, options) = command_line::listen(id, addresses)?;
            let file = format!("paxos-{}", options.id);
            let acceptor = load(&file).map_err(|error| format!("{file}: {error}"))?;
            let paxos = Paxos::new(value, acceptor, rand::random(), move |it| save(&file, it));
            let node = Node::start(listener, options, paxos, protocol::router())?;
            println!("ready {}", node.address());
            node.until(|paxos, _| !paxos.chosen.is_empty()).await;
            node.with(|paxos, _| paxos.chosen.iter().for_each(|value| println!("chosen: {value}")));
            // Others may still need its acceptor.
            tokio::signal::ctrl_c().await?;
        }
        ["simulate", seeds] => {
            (0..seeds.parse()?).try_for_each(|seed| simulate::run(seed, true).map(drop))?;
            println!("{seeds} seeds: agreement, validity and termination hold");
        }
        ["replay", seed] => println!("chosen: {}", simulate::run(seed.parse()?, true)?),
        _ => return Err(USAGE.into()),
    }
    Ok(())
}

fn load(path: &str) -> io::Result<Acceptor> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Acceptor::default()),
        bytes => rmp_serde::from_slice(&bytes?).map_err(io::Error::other),
    }
}

/// Replaces a file in the working directory, atomically and durably.
fn save(path: &str, acceptor: &Acceptor) -> io::Result<()> {
    let new = format!("{path}.new");
    let mut file = File::create(&new)?;
    file.write_all(&rmp_serde::to_vec(acceptor).map_err(io::Error::other)?)?;
    file.sync_all()?;
    fs::rename(new, path)?;
    File::open(".")?.sync_all()
}
