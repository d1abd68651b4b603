//! `tinykv txn`: transactions. Its commands are those of the shell between `begin` and `commit`, too.

use std::ffi::OsString;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use clap::{Args, Parser, Subcommand};
use serde_json::json;
use tinykv_client::{
    Client, CommitProtocol, Isolation, LockInfo, Transaction, TxnOptions, Version, Versions,
};

use crate::cli::encoding::Encoding;
use crate::cli::output::Output;
use crate::cli::raw::{Ending, RangeArgs, print_value};
use crate::cli::{Global, duration, input, words};

/// Reads and writes keys in transactions
///
/// Their keys are apart from those of `raw` and of Redis clients. Each command is a transaction of its own;
/// `run` makes one of many commands, and `begin` in the shell as well.
#[derive(Args)]
#[command(after_help = "\
Examples:
  tinykv txn put alice 100
  tinykv txn run transfer.txt      all of its lines, or none
  tinykv txn versions alice        what it was, and when")]
pub(crate) struct TxnArgs {
    /// How keys and values are written, in arguments and in output
    #[arg(long, value_enum, global = true)]
    encoding: Option<Encoding>,
    #[command(subcommand)]
    command: TxnCommand,
}

/// Isolation of a transaction of many commands.
#[derive(Args)]
pub(super) struct IsolationArg {
    /// Fail if somebody else changes what the transaction has read
    #[arg(long)]
    serializable: bool,
}

impl IsolationArg {
    pub(super) fn options(&self) -> TxnOptions {
        let isolation = match self.serializable {
            true => Isolation::Serializable,
            false => Isolation::Snapshot,
        };
        options(isolation)
    }
}

/// Returns the options of a transaction. The program ends right after the commit, so it would gain nothing from an asynchronous one.
fn options(isolation: Isolation) -> TxnOptions {
    TxnOptions { isolation, commit: CommitProtocol::TwoPhase }
}

#[derive(Subcommand)]
enum TxnCommand {
    #[command(flatten)]
    Step(Step),
    /// Runs the commands of a file, one a line, as one transaction
    Run {
        /// The file; `-` for stdin
        file: PathBuf,
        #[command(flatten)]
        isolation: IsolationArg,
    },
    #[command(flatten)]
    Maintenance(Maintenance),
}

/// Commands on locks and versions, outside of any transaction. `tinykv admin` has them too.
#[derive(Subcommand)]
pub(super) enum Maintenance {
    /// Removes versions that were overwritten long ago, now and not in a few minutes
    Gc {
        /// How long an overwritten version stays, like 10m; no transaction may last longer
        #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration)]
        keep: Duration,
    },
    /// Prints the locks of running transactions, and of dead ones that nobody has met yet
    Locks {
        #[command(flatten)]
        range: RangeArgs,
        /// How many locks at most
        #[arg(long, value_name = "COUNT", default_value_t = 1000)]
        limit: usize,
    },
    /// Prints all versions of a key that are left, newest first, and its lock
    #[command(visible_alias = "mvcc")]
    Versions {
        /// The key
        key: OsString,
    },
}

/// A line of a transaction.
#[derive(Parser)]
#[command(name = "", no_binary_name = true, disable_version_flag = true)]
pub(super) struct StepLine {
    #[command(subcommand)]
    pub(super) step: Step,
}

/// A command of a transaction.
#[derive(Subcommand)]
pub(super) enum Step {
    /// Prints the value of a key
    Get {
        /// The key
        key: OsString,
        /// Lock the key, so that nobody else changes it before the commit
        #[arg(long)]
        for_update: bool,
    },
    /// Sets a key
    #[command(visible_alias = "set")]
    Put {
        /// The key
        key: OsString,
        /// Its value; `-` for stdin, @FILE for a file
        value: OsString,
    },
    /// Sets a key that must not exist
    Insert {
        /// The key
        key: OsString,
        /// Its value; `-` for stdin, @FILE for a file
        value: OsString,
    },
    /// Removes keys
    #[command(visible_alias = "rm")]
    Del {
        /// The keys
        #[arg(required = true)]
        keys: Vec<OsString>,
    },
    /// Prints the keys of a range in order, with their values
    Scan {
        #[command(flatten)]
        range: RangeArgs,
        /// How many keys at most
        #[arg(long, value_name = "COUNT", default_value_t = u32::MAX, hide_default_value = true)]
        limit: u32,
    },
}

impl TxnArgs {
    pub(crate) async fn run(self, global: &Global, out: Output) -> anyhow::Result<ExitCode> {
        let client = global.connect().await?;
        let result = self.run_with(&client, out).await;
        client.finish_transactions().await;
        result
    }

    async fn run_with(self, client: &Client, mut out: Output) -> anyhow::Result<ExitCode> {
        out.encoding = self.encoding;
        let mut ending = Ending::Done;
        match self.command {
            TxnCommand::Maintenance(command) => command.run(client, &mut out).await?,
            TxnCommand::Step(step) => {
                let mut txn = client.begin_with(options(Isolation::Snapshot)).await?;
                ending = step.run(&mut txn, &mut out).await?;
                txn.commit().await?;
            }
            TxnCommand::Run { file, isolation } => {
                let mut txn = client.begin_with(isolation.options()).await?;
                for (number, line) in lines(&file)?.into_iter().enumerate() {
                    let at = || format!("line {}: nothing was changed", number + 1);
                    let Some(step) = Step::parse(&line).with_context(at)? else { continue };
                    step.run(&mut txn, &mut out).await.with_context(at)?;
                }
                let commit_ts = txn.commit().await?;
                if out.json {
                    out.json(&json!({ "commit_ts": commit_ts.0 }))?;
                }
            }
        }
        out.flush()?;
        Ok(ending.into())
    }
}

impl Maintenance {
    pub(super) async fn run(&self, client: &Client, out: &mut Output) -> anyhow::Result<()> {
        match self {
            Maintenance::Versions { key } => {
                let versions = client.versions(input::decoded(key, out.encoding)?).await?;
                print_versions(&versions, out)?;
            }
            Maintenance::Locks { range, limit } => {
                let range = range.scan(out.encoding)?;
                for lock in client.locks(range.start, range.end, *limit).await? {
                    match out.json {
                        true => out.json(&serde_json::to_value(&lock)?)?,
                        false => {
                            out.line(&format!("{} {}", out.quoted(&lock.key), holder(&lock, out)))?
                        }
                    }
                }
            }
            Maintenance::Gc { keep } => {
                let keep_ms = u64::try_from(keep.as_millis()).unwrap_or(u64::MAX);
                let now = client.timestamp().await?;
                let safe_point = client.collect_garbage(now.before_ms(keep_ms)).await?;
                match out.json {
                    true => out.json(&json!({ "safe_point": safe_point.0 }))?,
                    false => out.line(&format!(
                        "nothing is left that was overwritten before {safe_point}"
                    ))?,
                }
            }
        }
        Ok(out.flush()?)
    }
}

/// Reads the lines of a file.
fn lines(file: &Path) -> anyhow::Result<Vec<Vec<u8>>> {
    let read = |input: &mut dyn Read| {
        BufReader::new(proto::text::skip_mark(input)?).split(b'\n').collect::<Result<Vec<_>, _>>()
    };
    let lines = match file.to_str() {
        Some("-") => read(&mut std::io::stdin().lock()),
        _ => std::fs::File::open(file).and_then(|mut file| read(&mut file)),
    };
    lines.with_context(|| format!("cannot read {}", file.display()))
}

/// Describes the holder of a lock.
fn holder(lock: &LockInfo, out: &Output) -> String {
    format!("locked by transaction {}, primary key {}", lock.start_ts, out.quoted(&lock.primary))
}

/// Prints the lock and the versions of a key, a line each.
fn print_versions(Versions { lock, versions }: &Versions, out: &mut Output) -> anyhow::Result<()> {
    if out.json {
        return Ok(out.json(&serde_json::to_value((lock, versions))?)?);
    }
    if let Some(lock) = lock {
        out.line(&holder(lock, out))?;
    }
    for Version { commit_ts, kind, value, .. } in versions {
        let value = value.as_ref().map(|value| format!(" {}", out.quoted(value)));
        out.line(&format!("{commit_ts} {kind}{}", value.unwrap_or_default()))?;
    }
    Ok(())
}

impl Step {
    /// Parses a line; `None` if it is blank or a comment.
    pub(super) fn parse(line: &[u8]) -> anyhow::Result<Option<Step>> {
        use std::os::unix::ffi::OsStringExt;

        let words = words::split(line.trim_ascii_end())?;
        if words.is_empty() {
            return Ok(None);
        }
        let line = StepLine::try_parse_from(words.into_iter().map(OsString::from_vec))?;
        Ok(Some(line.step))
    }

    /// Runs the command in a transaction.
    pub(super) async fn run(
        self,
        txn: &mut Transaction,
        out: &mut Output,
    ) -> anyhow::Result<Ending> {
        let key_of = |key: &OsString, out: &Output| input::decoded(key, out.encoding);
        match self {
            Step::Get { key, for_update } => {
                let key = key_of(&key, out)?;
                let value = match for_update {
                    true => txn.get_for_update(key.clone()).await?,
                    false => txn.get(key.clone()).await?,
                };
                return print_value(&key, value.as_deref(), out);
            }
            Step::Put { key, value } => {
                txn.put(key_of(&key, out)?, input::value(&value, out.encoding)?);
            }
            Step::Insert { key, value } => {
                txn.insert(key_of(&key, out)?, input::value(&value, out.encoding)?);
            }
            Step::Del { keys } => {
                let keys: Vec<Bytes> = input::all_decoded(&keys, out.encoding)?;
                keys.into_iter().for_each(|key| txn.delete(key));
            }
            Step::Scan { range, limit } => {
                let range = range.scan(out.encoding)?;
                for (key, value) in txn.scan(range.start, range.end, limit as usize).await? {
                    out.entry(&key, &value)?;
                }
            }
        }
        Ok(Ending::Done)
    }
}
