//! `tinykv ring`: objects and stores of a leaderless cluster.

use std::ffi::OsString;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Subcommand, ValueEnum};
use serde_json::{Value, json};
use tinykv_client::{Change, Content, Level, Object, Plan, Ring, Seen, Update};

use crate::cli::encoding::Encoding;
use crate::cli::output::{Output, complain};
use crate::cli::{Global, input, table};

/// Columns of `status`.
const COLUMNS: &[&str] = &["id", "role", "health", "partitions", "peer_address"];

/// Reads and writes a leaderless cluster, and changes its stores
///
/// Clients that write a key at the same time leave several values, its siblings. A read prints them all, and a
/// context: a write with that context replaces what the read has shown, and nothing else.
#[derive(Args)]
#[command(after_help = "\
Examples:
  tinykv ring put cart milk
  tinykv ring put cart eggs                    without a context: both stay
  tinykv ring get cart                         prints both, and the context
  tinykv ring put cart 'milk, eggs' --context 82a1...
  tinykv ring get cart --level one             the answer of one replica is enough

A new store (tinykv-server --mode leaderless --join HOST:PORT) gets data once that is committed:
  tinykv ring plan
  tinykv ring commit 2")]
pub(crate) struct RingArgs {
    /// The number of replicas that must take part
    #[arg(long, value_enum, default_value = "quorum", global = true)]
    level: LevelArg,
    /// How keys and values are written, in arguments and in output
    #[arg(long, value_enum, global = true)]
    encoding: Option<Encoding>,
    #[command(subcommand)]
    command: Command,
}

/// Number of replicas that take part in a request, as an argument.
#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum LevelArg {
    One,
    Quorum,
    All,
}

impl LevelArg {
    pub(crate) fn level(self) -> Level {
        match self {
            LevelArg::One => Level::One,
            LevelArg::Quorum => Level::Quorum,
            LevelArg::All => Level::All,
        }
    }
}

#[derive(Subcommand)]
enum Command {
    /// Prints all values of a key, and the context on stderr
    Get {
        /// The key
        key: OsString,
    },
    /// Sets a key; values that the context has not seen stay
    #[command(visible_alias = "set")]
    Put {
        /// The key
        key: OsString,
        /// Its value; `-` for stdin, @FILE for a file
        value: OsString,
        /// The context that `get` printed
        #[arg(long, value_name = "CONTEXT")]
        context: Option<String>,
    },
    /// Removes a key, or what the context has seen of it
    #[command(visible_alias = "del")]
    Rm {
        /// The key
        key: OsString,
        /// The context that `get` printed
        #[arg(long, value_name = "CONTEXT")]
        context: Option<String>,
    },
    /// Prints the stores, their health, and how many partitions each has
    Status,
    /// Stages the departure of a store, which first hands its data to the others
    Leave {
        /// The store
        store: u64,
    },
    /// Cancels the staged departure or replacement of a store
    Stay {
        /// The store
        store: u64,
    },
    /// Removes a store that is lost, at once and for good; the next plan restores its replicas
    Remove {
        /// The store
        store: u64,
    },
    /// Stages the replacement of a store by another one
    Replace {
        /// The store that leaves
        store: u64,
        /// The store that gets its partitions
        by: u64,
    },
    /// Prints what would move if the staged changes came into force
    Plan,
    /// Puts a plan into force
    Commit {
        /// The version that `plan` printed
        version: u64,
    },
}

impl RingArgs {
    pub(crate) async fn run(self, global: &Global, mut out: Output) -> anyhow::Result<ExitCode> {
        out.encoding = self.encoding;
        let ring = global.connect().await?.ring(self.level.level());
        let is_found = self.command.run(&ring, &mut out).await?;
        out.flush()?;
        Ok(if is_found { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

impl Command {
    /// Runs the command. Returns false if a key was not found.
    async fn run(self, ring: &Ring, out: &mut Output) -> anyhow::Result<bool> {
        let plan = match self {
            Command::Get { key } => {
                let object = ring.get(input::decoded(&key, out.encoding)?).await?;
                return print_object(&object, out);
            }
            Command::Put { key, value, context } => {
                let (key, encoding) = (input::decoded(&key, out.encoding)?, out.encoding);
                let update = Update::Put(input::value(&value, encoding)?);
                ring.update(key, update, seen(context, Seen::Nothing)?).await?;
                return Ok(true);
            }
            Command::Rm { key, context } => {
                let key = input::decoded(&key, out.encoding)?;
                let seen = seen(context, Seen::Latest)?;
                return Ok(ring.update(key, Update::Delete, seen).await?.changed > 0);
            }
            Command::Status => {
                let status = serde_json::to_value(ring.status().await?)?;
                let answer = if out.json { &status } else { &status["stores"] };
                table::print(out, answer, COLUMNS, false)?;
                return Ok(true);
            }
            Command::Leave { store } => ring.stage(Change::Leave { store }).await?,
            Command::Stay { store } => ring.stage(Change::Stay { store }).await?,
            Command::Remove { store } => ring.stage(Change::Remove { store }).await?,
            Command::Replace { store, by } => ring.stage(Change::Replace { store, by }).await?,
            Command::Plan => ring.plan().await?,
            Command::Commit { version } => ring.commit(version).await?,
        };
        print_plan(&plan, out)?;
        Ok(true)
    }
}

/// Decodes the context of a write; `without` is for a write that has none.
fn seen(context: Option<String>, without: Seen) -> anyhow::Result<Seen> {
    let Some(context) = context else { return Ok(without) };
    let bytes = hex::decode(context).context("the context is not the one that `get` printed")?;
    Ok(Seen::Context(bytes.into()))
}

/// Prints the content of an object to stdout, a line each, and its context to stderr. Returns false if there
/// is no content.
fn print_object(object: &Object, out: &mut Output) -> anyhow::Result<bool> {
    let context = hex::encode(&object.context);
    let (count, content) = match &object.content {
        Content::Values(parts) | Content::Set(parts) => {
            let parts: Vec<Value> = parts.iter().map(|part| out.json_bytes(part)).collect();
            (parts.len(), Value::from(parts))
        }
        Content::Hash(fields) => {
            let field = |(name, value)| json!([out.json_bytes(name), out.json_bytes(value)]);
            let fields: Vec<Value> = fields.iter().map(|(name, it)| field((name, it))).collect();
            (fields.len(), Value::from(fields))
        }
    };
    if out.json {
        let kind = match object.content {
            Content::Values(_) => "values",
            Content::Set(_) => "set",
            Content::Hash(_) => "hash",
        };
        out.json(&json!({ kind: content, "context": context }))?;
        return Ok(count > 0);
    }
    match &object.content {
        Content::Values(parts) | Content::Set(parts) => {
            parts.iter().try_for_each(|part| out.pair(part, None))?;
        }
        Content::Hash(fields) => {
            fields.iter().try_for_each(|(name, value)| out.pair(name, Some(value)))?;
        }
    }
    out.flush()?;
    complain(&match count {
        0 => "Key not found".to_owned(),
        _ => format!("context {context}"),
    });
    Ok(count > 0)
}

fn print_plan(plan: &Plan, out: &mut Output) -> anyhow::Result<()> {
    if out.json {
        return Ok(out.json(&serde_json::to_value(plan)?)?);
    }
    for (store, partitions) in &plan.gains {
        out.line(&format!("store {store} gets {partitions} partitions"))?;
    }
    for (store, partitions) in &plan.losses {
        out.line(&format!("store {store} gives {partitions} partitions away"))?;
    }
    let version = plan.version;
    let is_empty = plan.gains.is_empty() && plan.losses.is_empty();
    out.line(&match (plan.committed, is_empty) {
        (true, _) => format!("ring {version} is in force; `tinykv ring status` shows the stores"),
        (false, true) => "nothing would move".to_owned(),
        (false, false) => format!("`tinykv ring commit {version}` puts this into force"),
    })?;
    Ok(())
}
