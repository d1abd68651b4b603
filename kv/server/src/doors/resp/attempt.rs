//! One attempt at commands that run in a [`Draft`]: [`Attempt`].

use bytes::Bytes;
use engine::Cf;
use node::{Chunk, Command, Draft, Failure, Op, Read, RequestError, Response, Walk, Write};
use proto::doors::Question;
use proto::outcome::Effect;
use types::events::Event;
use types::layout::Key;

use super::events::Observed;
use super::session::Session;

/// Why an attempt ends early.
#[derive(Debug)]
pub(super) enum Halt {
    /// Others have changed its keys.
    Conflict,
    Failed(Failure),
    Error(RequestError),
}

/// What an attempt has done so far.
#[derive(Debug, Default)]
pub(super) struct Attempt {
    pub(super) draft: Draft,
    /// What it publishes once it has committed.
    pub(super) publications: Vec<Question>,
    pub(super) events: Vec<Event>,
    /// Number of the fetches of keys. After one of a single key, all that it has read is of one moment.
    pub(super) fetched: usize,
}

impl From<RequestError> for Halt {
    /// Only reads have been sent, so the effect is none whatever became of them.
    fn from(error: RequestError) -> Halt {
        match error {
            RequestError::Partial(each) => {
                each.into_iter().find_map(Result::err).unwrap_or(RequestError::NoLeader).into()
            }
            error if error.effect() == Effect::Unknown => Halt::Error(RequestError::NoLeader),
            error => Halt::Error(error),
        }
    }
}

impl Halt {
    pub(super) fn refused(reason: &str) -> Halt {
        Halt::Error(RequestError::Refused(reason.to_owned()))
    }
}

impl Attempt {
    /// Reads keys or elements into the draft.
    pub(super) async fn fetch(
        &mut self,
        session: &mut Session<'_>,
        fetch: Chunk,
    ) -> Result<(), Halt> {
        if fetch.commands.is_empty() {
            return Ok(());
        }
        self.fetched += fetch.commands.len();
        let responses = session.execute_now(fetch.clone().into()).await?;
        self.draft.absorb(&fetch, responses).map_err(|failure| match failure {
            Failure::Conflict => Halt::Conflict,
            Failure::SeveralRegions => Halt::refused(
                "a region ends between a key and its elements: merge it with the next one",
            ),
            failure => Halt::Failed(failure),
        })
    }

    /// Executes a command on the draft.
    pub(super) async fn execute(
        &mut self,
        session: &mut Session<'_>,
        command: &Command,
    ) -> Result<Response, Halt> {
        match command {
            Command::Write(Write::DeleteRange { .. }) => Err(Halt::refused(
                "FLUSHDB and FLUSHALL cannot be part of a script, or of a transaction that has one",
            )),
            Command::Read(read @ (Read::Size { .. } | Read::CountRange { .. } | Read::Walk(_))) => {
                self.read_range(session, read).await
            }
            _ => {
                let classes = session.context.hub.notifier.classes();
                if !classes.is_on() {
                    return self.execute_on_keys(session, command).await;
                }
                let (observed, mut responses) =
                    (Observed::new(std::slice::from_ref(command), classes), Vec::new());
                for command in &observed.commands {
                    responses.push(self.execute_on_keys(session, command).await?);
                }
                self.events.extend(observed.events(|at| responses.get(at), session.wall()));
                Ok(responses.pop().expect("the command is the last"))
            }
        }
    }

    async fn execute_on_keys(
        &mut self,
        session: &mut Session<'_>,
        command: &Command,
    ) -> Result<Response, Halt> {
        loop {
            match self.draft.execute(command) {
                Ok(response) => return Ok(response),
                Err(fetch) => self.fetch(session, fetch).await?,
            }
        }
    }

    /// Counts or lists keys, with the changes of the draft. The commit does not check the range.
    async fn read_range(
        &mut self,
        session: &mut Session<'_>,
        read: &Read,
    ) -> Result<Response, Halt> {
        let (op, cf, start, end) = match read {
            Read::CountRange { cf, start, end } | Read::Walk(Walk { cf, start, end, .. }) => {
                (Chunk::from(vec![read.clone().into()]).into(), *cf, start.clone(), end.clone())
            }
            _ => (Op::Count(Cf::Default), Cf::Default, Bytes::new(), None),
        };
        let is_within = |(its, key): &Key| {
            *its == cf && *key >= start && end.as_ref().is_none_or(|end| key < end)
        };
        let mut response = session.execute_now(op).await?.swap_remove(0);
        for ((_, key), existed, exists) in
            self.draft.changed().filter(|it| is_within(it.0) && it.1 != it.2)
        {
            match &mut response {
                Response::Count(count) => {
                    *count = (*count + u64::from(exists)).saturating_sub(existed.into())
                }
                Response::Page { pairs, has_more: false } if exists => {
                    pairs.push((key.clone(), Bytes::new()))
                }
                Response::Page { pairs, has_more } => {
                    // The last key of a page that goes on is only its cursor.
                    let next = pairs.pop_if(|_| *has_more);
                    pairs.retain(|(listed, _)| exists || listed != key);
                    pairs.extend(next);
                }
                _ => {}
            }
        }
        Ok(response)
    }
}
