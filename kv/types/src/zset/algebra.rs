//! Unions, intersections and differences of sorted sets. A set counts as one whose scores are 1.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::listed;
use super::order::{self, Scored, decode_score, order_key};
use crate::args::{Args, at_least, double, integer, text};
use crate::layout::Kind;
use crate::members::{self, subkey};
use crate::reply::{Result, SYNTAX, WRONG_TYPE, refused};
use crate::set::Operation;
use crate::workspace::{Collection, Workspace};

/// What a command does with the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    Members,
    Stored,
    Count,
}

#[derive(Debug)]
struct Source {
    set: Option<Collection>,
    weight: f64,
}

#[derive(Debug)]
struct Options {
    aggregate: fn(f64, f64) -> f64,
    has_scores: bool,
    limit: usize,
}

/// As in Redis, zero takes the place of an undefined product or sum.
fn defined(number: f64) -> f64 {
    if number.is_nan() { 0.0 } else { number }
}

impl Source {
    fn open(space: &Workspace<'_>, name: &Bytes) -> Result<Source> {
        match space.open_any(space.key(name))? {
            Some(set) if !matches!(set.header.kind, Kind::Set | Kind::SortedSet) => Err(WRONG_TYPE),
            set => Ok(Source { set, weight: 1.0 }),
        }
    }

    fn weighted(&self, element: &[u8]) -> f64 {
        self.weight * if element.is_empty() { 1.0 } else { decode_score(element) }
    }

    fn all(&self, space: &Workspace<'_>) -> Result<Vec<Scored>> {
        let members = self.set.as_ref().map(|set| members::all(space, set)).transpose()?;
        Ok(members
            .into_iter()
            .flatten()
            .map(|(member, it)| (member, defined(self.weighted(&it))))
            .collect())
    }

    fn score(&self, space: &Workspace<'_>, member: &[u8]) -> Result<Option<f64>> {
        let element = self.set.as_ref().map(|set| space.get(set, &subkey(member))).transpose()?;
        Ok(element.flatten().map(|it| self.weighted(&it)))
    }
}

impl Options {
    fn parse(
        mut args: Args<'_>,
        sources: &mut [Source],
        operation: Operation,
        output: Output,
    ) -> Result<Options> {
        let mut options =
            Options { aggregate: |one, other| defined(one + other), has_scores: false, limit: 0 };
        let is_weighted = operation != Operation::Difference && output != Output::Count;
        while !args.is_empty() {
            if is_weighted && args.0.len() > sources.len() && args.eat("weights") {
                for source in sources.iter_mut() {
                    source.weight = double(args.word()?)
                        .map_err(|_| refused("ERR weight value is not a float"))?;
                }
            } else if is_weighted && let Some(name) = args.option("aggregate") {
                options.aggregate = match &name.to_ascii_lowercase()[..] {
                    b"sum" => |one, other| defined(one + other),
                    b"min" => |one, other| if other < one { other } else { one },
                    b"max" => |one, other| if other > one { other } else { one },
                    _ => return Err(SYNTAX),
                };
            } else if output == Output::Members && args.eat("withscores") {
                options.has_scores = true;
            } else {
                let limit =
                    args.option("limit").filter(|_| output == Output::Count).ok_or(SYNTAX)?;
                options.limit = at_least(limit, 0, "ERR LIMIT can't be negative")?;
            }
        }
        Ok(options)
    }
}

fn combine(
    space: &Workspace<'_>,
    sources: &[Source],
    operation: Operation,
    options: &Options,
) -> Result<Vec<Scored>> {
    let mut found = BTreeMap::new();
    if operation == Operation::Union {
        for source in sources {
            for (member, score) in source.all(space)? {
                found
                    .entry(member)
                    .and_modify(|it| *it = (options.aggregate)(*it, score))
                    .or_insert(score);
            }
        }
        return Ok(found.into_iter().collect());
    }
    'members: for (member, mut score) in sources[0].all(space)? {
        for other in &sources[1..] {
            match (other.score(space, &member)?, operation) {
                (Some(more), Operation::Intersection) => score = (options.aggregate)(score, more),
                (None, Operation::Difference) => {}
                _ => continue 'members,
            }
        }
        found.insert(member, score);
        if found.len() == options.limit {
            break;
        }
    }
    Ok(found.into_iter().collect())
}

/// `ZUNION`, `ZINTER`, `ZDIFF`, their `STORE` forms, and `ZINTERCARD`.
pub(crate) fn run(
    space: &mut Workspace<'_>,
    words: &[Bytes],
    operation: Operation,
    output: Output,
) -> Result {
    let mut args = Args(&words[1 + usize::from(output == Output::Stored)..]);
    let Some(count @ 1..) = usize::try_from(integer(args.word()?)?).ok() else {
        let name = text(&words[0]).to_lowercase();
        return Err(format!("ERR at least 1 input key is needed for '{name}' command").into());
    };
    let names = args.0.split_off(..count).ok_or(SYNTAX)?;
    let mut sources =
        names.iter().map(|name| Source::open(space, name)).collect::<Result<Vec<_>>>()?;
    let options = Options::parse(args, &mut sources, operation, output)?;
    if operation != Operation::Difference {
        sources.sort_by_key(|source| source.set.as_ref().map(Collection::len));
    }
    let mut members = combine(space, &sources, operation, &options)?;
    members.sort_by_cached_key(|(member, score)| order_key(*score, member));
    match output {
        Output::Members => Ok(listed(members, options.has_scores)),
        Output::Stored => order::store(space, &words[1], &members, order::is_large(&members)),
        Output::Count => Ok(members.len().into()),
    }
}
