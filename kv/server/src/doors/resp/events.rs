//! The keyspace events of a connection's writes: [`Observed`].
//!
//! A command on collections lists its events itself. Those of a write of strings follow from its response and, where that
//! does not tell which keys existed, from reads that are placed before it.

use std::collections::BTreeSet;

use bytes::Bytes;
use node::{Called, Command, Expiry, Read, Response, Time, Ttl, Write};
use types::events::Event;
use types::layout::Key;

use crate::config::EventClasses;

/// Commands with the reads that their events need.
#[derive(Debug, Default)]
pub(super) struct Observed {
    pub(super) commands: Vec<Command>,
    /// The place of each original command among them. Its reads lie between it and the one before.
    pub(super) places: Vec<usize>,
}

impl Observed {
    pub(super) fn new(commands: &[Command], classes: EventClasses) -> Observed {
        let mut observed = Observed::default();
        for command in commands {
            let probe = |(cf, key)| Command::from(Read::Ttl { cf, key });
            if let Command::Write(write) = command
                && needs_probes(write, classes)
            {
                observed.commands.extend(command.keys().into_iter().map(probe));
            }
            observed.places.push(observed.commands.len());
            observed
                .commands
                .push(command.call().map_or_else(|| command.clone(), |it| it.with_events().into()));
        }
        observed
    }

    /// Returns the events of the commands that have a response.
    pub(super) fn events<'a>(
        &self,
        response: impl Fn(usize) -> Option<&'a Response>,
        now: Time,
    ) -> Vec<Event> {
        let (mut events, mut first) = (Vec::new(), 0);
        for &place in &self.places {
            let probes = std::mem::replace(&mut first, place + 1)..place;
            match (&self.commands[place], response(place)) {
                (command, Some(called)) if command.call().is_some() => {
                    events.extend(Called::of(called).into_iter().flat_map(|it| it.events));
                }
                (command @ Command::Write(write), Some(written)) => {
                    let before = |at| {
                        if let Some(Response::Ttl(ttl)) = response(at) { Some(*ttl) } else { None }
                    };
                    let before = probes.map(before).chain(std::iter::repeat(None));
                    events.extend(of_write(
                        (write, written),
                        command.keys().into_iter().zip(before),
                        now,
                    ));
                }
                _ => {}
            }
        }
        events
    }

    /// Returns the results of the original commands.
    pub(super) fn without_probes<T>(&self, results: Vec<T>) -> Vec<T> {
        let is_original = |(at, _): &(usize, T)| self.places.binary_search(at).is_ok();
        results.into_iter().enumerate().filter(is_original).map(|(_, it)| it).collect()
    }
}

fn needs_probes(write: &Write, classes: EventClasses) -> bool {
    match write {
        Write::Delete { keys, .. } => keys.len() > 1 && classes.has('g'),
        Write::GetSetExpiry { expiry: Expiry::Never, .. } => classes.has('g'),
        Write::Hold(_) | Write::Expect { .. } | Write::DeleteRange { .. } => false,
        _ => classes.has('n'),
    }
}

/// Returns the events of a write of strings, given its keys and what the probes have found there.
fn of_write(
    written: (&Write, &Response),
    keys: impl Iterator<Item = (Key, Option<Ttl>)>,
    now: Time,
) -> Vec<Event> {
    let (mut events, mut seen) = (Vec::new(), BTreeSet::new());
    for (key, before) in keys {
        let (is_first, mut names) = (seen.insert(key.clone()), names(written, now));
        match (names.first(), before) {
            (Some(&"del"), _) if !is_first => names.clear(),
            (Some(&"del"), Some(Ttl::Absent)) | (Some(&"persist"), Some(Ttl::Forever)) => {
                names.clear()
            }
            (Some(_), Some(Ttl::Absent)) if is_first => names.insert(0, "new"),
            _ => {}
        }
        events.extend(names.into_iter().map(|name| (Bytes::from(name), key.clone())));
    }
    events
}

/// Returns the names of the events that a write causes for each of its keys.
fn names(written: (&Write, &Response), now: Time) -> Vec<&'static str> {
    match written {
        (
            _,
            Response::Failed(_) | Response::Changed(false) | Response::Stored { stored: false, .. },
        )
        | (Write::Delete { .. }, Response::Count(0))
        | (Write::GetDelete { .. } | Write::GetSetExpiry { .. }, Response::Value(None)) => vec![],
        (
            Write::Put { expiry, .. } | Write::PutIf { expiry, .. } | Write::PutMany { expiry, .. },
            _,
        ) => match expiry {
            Expiry::Never | Expiry::Keep => vec!["set"],
            Expiry::At(_) | Expiry::After(_) => vec!["set", "expire"],
        },
        (Write::SetExpiry { expiry, .. } | Write::GetSetExpiry { expiry, .. }, _) => {
            match *expiry {
                Expiry::Keep => vec![],
                Expiry::Never => vec!["persist"],
                Expiry::After(0) => vec!["del"],
                Expiry::At(time) if time <= now => vec!["del"],
                Expiry::At(_) | Expiry::After(_) => vec!["expire"],
            }
        }
        (Write::PutManyIfAbsent { .. }, _) => vec!["set"],
        (Write::Delete { .. } | Write::GetDelete { .. }, _) => vec!["del"],
        (Write::Add { .. }, _) => vec!["incrby"],
        (Write::AddFloat { .. }, _) => vec!["incrbyfloat"],
        (Write::Append { .. }, _) => vec!["append"],
        (Write::SetRange { part, .. }, _) if !part.is_empty() => vec!["setrange"],
        (Write::SetBit { .. }, _) => vec!["setbit"],
        _ => vec![],
    }
}
