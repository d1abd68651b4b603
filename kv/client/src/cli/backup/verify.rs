//! `tinykv verify`.

use std::process::ExitCode;

use backup::{Records, Value, align};
use serde_json::json;

use super::expiries::Expiries;
use super::{Folder, remote, with_progress};
use crate::cli::output::Output;
use crate::cli::{Global, table};

/// Tolerance in milliseconds when comparing expiries: a restore sends them as TTLs.
const EXPIRY_SLACK_MS: u64 = 60_000;

/// Checks that a backup can be restored
///
/// Reads the backup and those that it builds on, and checks every checksum; needs no server. Exit code
/// 1 if something is damaged, missing or, with --compare, different.
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  tinykv verify --path backups
  tinykv verify --path backups --all
  tinykv verify --path backups --number 3 --compare")]
pub(crate) struct Verify {
    #[command(flatten)]
    folder: Folder,
    /// The backup [default: the newest]
    #[arg(long)]
    number: Option<u64>,
    /// Check every backup in the folder
    #[arg(long, conflicts_with_all = ["number", "compare"])]
    all: bool,
    /// Also compare it, key by key, with the store or cluster at --addr
    #[arg(long)]
    compare: bool,
}

/// Numbers of keys by the result of their comparison.
#[derive(Default, serde::Serialize)]
struct Comparison {
    same: u64,
    different: u64,
    only_in_backup: u64,
    only_in_store: u64,
}

impl Verify {
    pub(in crate::cli) fn run(self, global: &Global, mut out: Output) -> anyhow::Result<ExitCode> {
        let (repository, number) = (self.folder.repository(), self.folder.choose(self.number)?);
        let is_good = if self.compare {
            let found = remote::with_image(global, |image| {
                let keys = repository.manifest(number)?.totals.keys();
                compare(with_progress(repository.records(number)?, Some(keys)), image.records())
            })?;
            let columns = ["same", "different", "only_in_backup", "only_in_store"];
            table::print(&mut out, &json!(found), &columns, false)?;
            found.different + found.only_in_backup + found.only_in_store == 0
        } else {
            let numbers = if self.all { repository.numbers()? } else { vec![number] };
            let row = |number| match super::verify(&repository, number).map_err(anyhow::Error::new)
            {
                Ok(it) => json!({ "number": number, "keys": it.totals.keys(), "result": "intact" }),
                Err(error) => json!({ "number": number, "result": format!("{error:#}") }),
            };
            let rows: Vec<_> = numbers.into_iter().map(row).collect();
            table::print(&mut out, &json!(rows), &["number", "keys", "result"], false)?;
            rows.iter().all(|row| row["result"] == "intact")
        };
        Ok(if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

fn compare<'a>(saved: Records<'a>, stored: Records<'a>) -> backup::Result<Comparison> {
    let (mut found, mut expiries) = (Comparison::default(), Expiries::default());
    for both in align(saved, stored) {
        let (key, both) = both?;
        let values = both.0.iter().chain(&both.1);
        let has_expired = values.map(|value| expiries.has_passed(&key, value)).max() == Some(true);
        match both {
            (Some(saved), Some(stored)) if is_same(&saved, &stored) => found.same += 1,
            (Some(_), Some(_)) => found.different += 1,
            _ if has_expired => {}
            (Some(_), None) => found.only_in_backup += 1,
            (None, _) => found.only_in_store += 1,
        }
    }
    Ok(found)
}

fn is_same(saved: &Value, stored: &Value) -> bool {
    match (saved, stored) {
        (Value::Expiring(one, at), Value::Expiring(other, other_at)) => {
            one == other && at.abs_diff(*other_at) <= EXPIRY_SLACK_MS
        }
        // Siblings have no order.
        (Value::Object(one), Value::Object(other)) => {
            one.iter().all(|it| other.contains(it)) && other.iter().all(|it| one.contains(it))
        }
        _ => saved == stored,
    }
}
