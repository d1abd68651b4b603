//! The command line that the examples share: `node ID ADDRESS,ADDRESS,...`.

use std::error::Error;
use std::net::TcpListener;
use std::process::ExitCode;

use tinykv_net::Options;

pub(crate) type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Runs an example on its arguments, and reports its error.
#[expect(clippy::print_stderr, reason = "it is a program")]
pub(crate) async fn run(example: impl AsyncFnOnce(&[&str]) -> Result<()>) -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let result = example(&args.iter().map(String::as_str).collect::<Vec<_>>()).await;
    result
        .inspect_err(|error| eprintln!("{error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// Listens as the node `id`. The addresses are those of the nodes 1, 2, 3 and so on.
pub(crate) fn listen(id: &str, addresses: &str) -> Result<(TcpListener, Options)> {
    let members = (1..).zip(addresses.split(',').map(str::to_owned)).collect();
    let options = Options::new(id.parse().unwrap_or(0), members);
    let address = options.members.get(&options.id).ok_or("ID counts the addresses, from 1")?;
    let listener = TcpListener::bind(address).map_err(|error| format!("{address}: {error}"))?;
    Ok((listener, options))
}
