//! `tinykv import` and `tinykv export`: keys and values as files that other programs read and write.

mod checkpoint;
mod collection;
mod csv;
mod export;
mod import;
mod jsonl;
mod lines;
mod pinned;
mod rdb;
mod record;

use std::path::Path;

use anyhow::bail;

pub(crate) use export::Export;
pub(crate) use import::Import;

/// The format of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    /// One JSON object per line
    #[value(alias = "json", alias = "ndjson")]
    Jsonl,
    /// A header row, and one row per key
    #[value(alias = "tsv")]
    Csv,
    /// A dump of Redis; import only
    Rdb,
}

impl Format {
    /// Returns the given format, or the one that the name of the file implies. Streams default to JSON lines.
    fn choose(given: Option<Format>, file: Option<&Path>) -> anyhow::Result<Format> {
        let Some(file) = file.filter(|_| given.is_none()) else {
            return Ok(given.unwrap_or(Format::Jsonl));
        };
        let extension = file.extension().unwrap_or_default().to_string_lossy();
        match clap::ValueEnum::from_str(&extension, true) {
            Ok(format) => Ok(format),
            Err(_) => bail!(
                "the name {} does not tell its format; add --format jsonl, csv or rdb",
                file.display()
            ),
        }
    }
}

/// Returns the path of an argument; `None` for `-`, which stands for stdin or stdout.
fn named(argument: &Path) -> Option<&Path> {
    Some(argument).filter(|it| *it != Path::new("-"))
}
