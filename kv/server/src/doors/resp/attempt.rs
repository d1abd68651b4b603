//! One attempt at commands that run in a [`Draft`]: [`Attempt`].

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use engine::Cf;
use node::{
    Chunk, Command, Draft, Failure, Op, Outcome, Read, RegionView, RequestError, Response, Walk,
    Write,
};
use proto::doors::{Question, Topic};
use proto::outcome::Effect;
use proto::store::response_bytes;
use types::events::Event;
use types::layout::Key;

use super::events::Observed;
use super::session::Session;

/// Maximum number of views that an attempt keeps.
const VIEWS_MAX: usize = 16;

/// Why an attempt ends early.
#[derive(Clone, Debug)]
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
    /// The number of receivers of each channel that it publishes to. Counting them takes a round to all stores.
    pub(super) receivers: BTreeMap<(Topic, Bytes), u64>,
    /// Number of moments at which it has read: one for each view, and one for each key that was fetched without.
    pub(super) moments: usize,
    /// Whether its commands run where they may wait for the disk, and so can read views.
    pub(super) uses_views: bool,
    views: Vec<RegionView>,
    /// The values of the keys of libraries, where it has read them past the draft.
    pub(super) libraries: BTreeMap<Bytes, Option<Bytes>>,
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

    /// Returns what the client is told after the last attempt.
    pub(super) fn into_outcome(self) -> Outcome {
        match self {
            Halt::Failed(failure) => Ok(vec![Response::Failed(failure)]),
            Halt::Error(error) => Err(error),
            Halt::Conflict => Err(RequestError::Busy(
                "others kept changing the keys, and nothing was done: try again".to_owned(),
            )),
        }
    }
}

impl Attempt {
    fn has_view(&self, key: &Key) -> bool {
        self.views.iter().any(|view| view.covers(key))
    }

    /// Prepares to read keys from views: gets the view of the first, and fetches those that it lacks.
    pub(super) async fn prefetch(
        &mut self,
        session: &mut Session<'_>,
        keys: &BTreeSet<Key>,
    ) -> Result<(), Halt> {
        self.uses_views = true;
        self.fetch(session, self.draft.fetch(keys.first())).await?;
        self.fetch(session, self.draft.fetch(keys.iter().filter(|key| !self.has_view(key)))).await
    }

    /// Reads keys or elements into the draft, or gets a view that has them.
    pub(super) async fn fetch(
        &mut self,
        session: &mut Session<'_>,
        fetch: Chunk,
    ) -> Result<(), Halt> {
        if fetch.commands.is_empty() {
            return Ok(());
        }
        let (responses, view) = session.fetch(fetch.clone()).await?;
        // If an earlier view has the key, that view could not answer, and the responses are needed.
        if let Some(view) = view.filter(|_| self.uses_views && self.views.len() < VIEWS_MAX)
            && fetch.commands[0].keys().iter().all(|key| view.covers(key) && !self.has_view(key))
        {
            self.views.push(view);
            self.moments += 1;
            return Ok(());
        }
        self.moments += fetch.commands.len();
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
            let views = if self.uses_views { &self.views[..] } else { &[] };
            match self.draft.execute_with(command, views) {
                Ok(response) => {
                    session
                        .gate
                        .charge(|| if views.is_empty() { 0 } else { response_bytes(&response) });
                    return Ok(response);
                }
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
