//! The command line of the runner behind `make bench`.

use std::io::Write;
use std::path::PathBuf;

use anyhow::Result;
use clap::Parser;

use tinykv_benchkit::runner;
use tinykv_benchkit::suite::{self, Suite};

/// Runs benchmark suites and gathers their results in one report. Run it from the root of the repository.
#[derive(Debug, Parser)]
#[command(version)]
struct Cli {
    /// The suites, separated by commas
    #[arg(value_delimiter = ',', value_parser = suite::parse, required_unless_present = "list")]
    suites: Vec<Suite>,
    /// Run each in about a minute, once it is built
    #[arg(long)]
    quick: bool,
    /// List the suites
    #[arg(long)]
    list: bool,
    /// The report's folder
    #[arg(long, env = runner::FOLDER_VARIABLE, default_value = "target/bench-report")]
    out: PathBuf,
}

fn main() -> Result<()> {
    let cli = Cli::parse();
    if cli.list {
        for Suite { name, title, .. } in suite::ALL {
            writeln!(std::io::stdout(), "{name:14} {title}")?;
        }
    }
    cli.suites.iter().try_for_each(|suite| runner::run(suite, cli.quick, &cli.out))
}
