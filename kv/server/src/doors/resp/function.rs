//! `FUNCTION`: [`Management`], and the lookup of the function that `FCALL` names.
//!
//! The libraries are [keys](catalog), which these commands change in a draft. So a change is atomic and durable, holds at
//! all stores once it is answered, and can be part of a transaction.

pub(super) mod catalog;
mod listing;
mod payload;

use bytes::{Bytes, BytesMut};
use node::Response;
use proto::resp::{Command, Writer};

use super::args::{is, kept, text};
use super::attempt::{Attempt, Halt};
use super::collections::check_releases;
use super::problem::{OUT_OF_MEMORY, Problem, subcommand_syntax};
use super::script::interpreter::{Program, Registered};
use super::session::Session;
use super::spec::{Answer, Step};
use super::subcommands::help;
use catalog::{Catalog, Taken};
use listing::Listing;

/// A subcommand of `FUNCTION` that needs the stored libraries.
#[derive(Debug)]
pub(super) enum Management {
    /// `LOAD`; the flag is `REPLACE`.
    Load(Registered, bool),
    Restore(Vec<Registered>, Policy),
    Delete(String),
    Flush,
    List(Listing),
    Dump,
    Stats,
}

/// How `FUNCTION RESTORE` treats the present libraries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Policy {
    Append,
    Replace,
    Flush,
}

/// `FUNCTION subcommand ...`, whose subcommand the table has checked.
pub(super) fn function(
    session: &mut Session<'_>,
    command: &Command,
    out: &mut Writer<'_>,
) -> Answer {
    if is(command, 1, "help") {
        help("function", out);
    } else if is(command, 1, "kill") {
        session.context.hub.runs.kill(true).map_err(Problem::Text)?;
        out.ok();
    } else {
        return Ok(Step::Script);
    }
    Ok(Step::Replied)
}

impl Management {
    /// Parses a subcommand, and runs the bodies of the libraries that it adds.
    pub(super) async fn parse(
        session: &Session<'_>,
        command: &Command,
    ) -> Result<Management, Problem> {
        check_releases(session)?;
        let adds = is(command, 1, "load") || is(command, 1, "restore");
        if adds && session.context.is_out_of_memory() {
            return Err(Problem::Text(OUT_OF_MEMORY));
        }
        let last = command.len() - 1;
        Ok(match &command[1].to_ascii_lowercase()[..] {
            b"load" => {
                if let Some(at) = (2..last).find(|at| !is(command, *at, "replace")) {
                    let option = text(command, at);
                    return Err(Problem::of(format_args!("Unknown option given: {option}")));
                }
                Management::Load(Registered::new(kept(command, last)).await?, last > 2)
            }
            b"restore" if last <= 3 => Management::restore(command).await?,
            b"flush" if last == 2 && !is(command, 2, "sync") && !is(command, 2, "async") => {
                return Err(Problem::Text("ERR FUNCTION FLUSH only supports SYNC|ASYNC option"));
            }
            b"flush" if last <= 2 => Management::Flush,
            b"delete" => Management::Delete(text(command, 2)),
            b"list" => Management::List(Listing::parse(command)?),
            b"dump" => Management::Dump,
            b"stats" => Management::Stats,
            _ => return Err(subcommand_syntax(command)),
        })
    }

    /// Parses `FUNCTION RESTORE payload [APPEND | REPLACE | FLUSH]`.
    async fn restore(command: &Command) -> Result<Management, Problem> {
        let policy = match command.get(3).map(<[u8]>::to_ascii_lowercase).as_deref() {
            None | Some(b"append") => Policy::Append,
            Some(b"replace") => Policy::Replace,
            Some(b"flush") => Policy::Flush,
            Some(_) => {
                return Err(Problem::Text(
                    "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.",
                ));
            }
        };
        let mut libraries = Vec::new();
        for source in payload::decode(&command[2]).map_err(Problem::Text)? {
            libraries.push(Registered::new(source).await?);
        }
        Ok(Management::Restore(libraries, policy))
    }

    /// Executes it on a draft that has fetched [the catalog](catalog::KEY), and returns its reply in RESP.
    pub(super) async fn run(
        &self,
        session: &mut Session<'_>,
        attempt: &mut Attempt,
    ) -> Result<Bytes, Halt> {
        let mut catalog = match (Catalog::read(session, attempt).await, self) {
            // A flush is the way out of a damaged catalog.
            (Err(Halt::Error(node::RequestError::Refused(_))), Management::Flush) => {
                Catalog::default()
            }
            (catalog, _) => catalog?,
        };
        let mut reply = BytesMut::new();
        let mut out = Writer::new(&mut reply, session.version);
        match self {
            Management::Stats => {
                let running = session.context.hub.runs.oldest_function();
                listing::write_stats(&catalog, running.as_deref(), &mut out);
            }
            Management::Dump => {
                let mut sources = Vec::new();
                for name in catalog.libraries.keys() {
                    sources.push(catalog::listed_source(session, attempt, name).await?);
                }
                out.bulk(&payload::encode(&sources));
            }
            Management::List(listing) => {
                catalog.libraries.retain(|name, _| listing.has(name));
                out.array(catalog.libraries.len());
                for (name, entry) in &catalog.libraries {
                    let code = match listing.has_code {
                        true => Some(catalog::listed_source(session, attempt, name).await?),
                        false => None,
                    };
                    listing::write_library(name, entry, code, &mut out);
                }
            }
            _ => match self.change(&mut catalog) {
                Err(problem) => problem.write(&mut out),
                Ok(writes) => {
                    for write in writes {
                        if let Response::Failed(failure) = attempt.execute(session, &write).await? {
                            return Err(Halt::Failed(failure));
                        }
                    }
                    match self {
                        Management::Load(library, _) => out.bulk(library.name.as_bytes()),
                        _ => out.ok(),
                    }
                }
            },
        }
        Ok(reply.freeze())
    }

    /// Changes the catalog, and returns the commands that store the change.
    fn change(&self, catalog: &mut Catalog) -> Result<Vec<node::Command>, Problem> {
        let names = |added: &[Registered]| added.iter().map(|it| it.name.clone()).collect();
        let all = || catalog.libraries.keys().cloned().collect();
        let (removed, added): (Vec<String>, &[Registered]) = match self {
            Management::Load(library, replaces) => {
                let added = std::slice::from_ref(library);
                (if *replaces { names(added) } else { Vec::new() }, added)
            }
            Management::Restore(added, Policy::Append) => (Vec::new(), added),
            Management::Restore(added, Policy::Replace) => (names(added), added),
            Management::Restore(added, Policy::Flush) => (all(), added),
            Management::Delete(name) if catalog.libraries.contains_key(name) => {
                (vec![name.clone()], &[])
            }
            Management::Delete(_) => return Err(Problem::Text("ERR Library not found")),
            Management::Flush => (all(), &[]),
            Management::List(_) | Management::Dump | Management::Stats => return Ok(Vec::new()),
        };
        removed.iter().for_each(|name| drop(catalog.libraries.remove(name)));
        let quote = if matches!(self, Management::Load(..)) { "'" } else { "" };
        catalog.add(added).map_err(|taken| match taken {
            Taken::Library(name) => {
                Problem::of(format_args!("Library {quote}{name}{quote} already exists"))
            }
            Taken::Function(name) => Problem::of(format_args!("Function {name} already exists")),
        })?;
        Ok(catalog.writes(&removed, added))
    }
}

/// Returns the function with a name, and its flags.
pub(super) async fn find(
    session: &mut Session<'_>,
    attempt: &mut Attempt,
    name: &[u8],
) -> Result<Option<(Program, Vec<String>)>, Halt> {
    let catalog = Catalog::read(session, attempt).await?;
    let Some((function, library, digest)) = catalog.find(name) else { return Ok(None) };
    let known = &session.context.hub.libraries;
    let source = match known.get(digest.as_bytes()) {
        Some(source) => Some(source),
        None => catalog::source(session, attempt, library).await?,
    };
    let program = source.clone().and_then(|it| Program::of_function(it, &function.name));
    // Otherwise the library has changed since the catalog was read.
    let program = program.filter(|it| it.digest() == digest.as_bytes()).ok_or(Halt::Conflict)?;
    known.insert(digest.as_bytes(), &source.unwrap_or_default());
    Ok(Some((program, function.flags.clone())))
}
