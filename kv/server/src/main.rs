//! Runs one tinykv store.

use std::process::ExitCode;

use tinykv_server::config::Request;

#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let request = Request::parse(std::env::args().collect());
    tinykv_server::program::main("tinykv-server", request)
}
