//! Sorted sets. The element of a member holds its score; [`order`] has the members by score, and [`ranks`] counts them.

pub(crate) mod algebra;
pub(crate) mod geo;
mod order;
pub(crate) mod range;
mod ranks;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::args::{self, Args, double};
use crate::layout::Kind;
use crate::members;
use crate::reply::{Reply, Result, SYNTAX, format_double, refused};
use crate::workspace::{Collection, Workspace};
use order::{Scored, decode_score, order_key, score_of};
pub(crate) use ranks::update_ranks;

/// The options of `ZADD`.
#[derive(Clone, Copy, Debug, Default)]
struct Adding {
    only_new: bool,
    only_existing: bool,
    only_greater: bool,
    only_less: bool,
    counts_changes: bool,
    increments: bool,
}

impl Adding {
    fn parse(args: &mut Args<'_>) -> Adding {
        let mut it = Adding::default();
        loop {
            let flags = [
                ("nx", &mut it.only_new),
                ("xx", &mut it.only_existing),
                ("gt", &mut it.only_greater),
                ("lt", &mut it.only_less),
                ("ch", &mut it.counts_changes),
                ("incr", &mut it.increments),
            ];
            let found = flags.into_iter().find(|(word, _)| args.eat(word));
            match found {
                Some((_, flag)) => *flag = true,
                None => return it,
            }
        }
    }

    fn check(self, words: usize) -> Result<()> {
        let conditions = [self.only_new, self.only_greater, self.only_less];
        if words == 0 || words % 2 == 1 {
            Err(SYNTAX)
        } else if self.only_new && self.only_existing {
            Err(refused("ERR XX and NX options at the same time are not compatible"))
        } else if conditions.into_iter().filter(|it| *it).count() > 1 {
            Err(refused("ERR GT, LT, and/or NX options at the same time are not compatible"))
        } else if self.increments && words > 2 {
            Err(refused("ERR INCR option supports a single increment-element pair"))
        } else {
            Ok(())
        }
    }

    /// Returns the new score of a member; `None` if a condition forbids it.
    fn score(self, old: Option<f64>, given: f64) -> Result<Option<f64>> {
        let Some(old) = old else { return Ok((!self.only_existing).then_some(given)) };
        let new = if self.increments { old + given } else { given };
        if new.is_nan() && !self.only_new {
            return Err(refused("ERR resulting score is not a number (NaN)"));
        }
        let is_forbidden =
            self.only_new || (self.only_greater && new <= old) || (self.only_less && new >= old);
        Ok((!is_forbidden).then_some(new))
    }
}

/// `ZADD`, and `ZINCRBY`, which `increments`.
pub(crate) fn zadd(space: &mut Workspace<'_>, words: &[Bytes], increments: bool) -> Result {
    let mut args = Args(&words[2..]);
    let mut options = Adding::parse(&mut args);
    options.increments |= increments;
    options.check(args.0.len())?;
    let pairs = args.0.chunks(2).map(|pair| Ok((double(&pair[0])?, &pair[1])));
    let pairs = pairs.collect::<Result<SmallVec<_, 2>>>()?;
    let mut set = space.open_or_create(&words[1], Kind::SortedSet)?;
    let (before, mut changed, mut last) = (set.len(), 0_u64, None);
    for (given, member) in pairs {
        let (subkey, old) = order::find(space, &set, member)?;
        last = options.score(old, given)?;
        let Some(new) = last.filter(|_| last != old) else { continue };
        order::put(space, &mut set, &subkey, old, new)?;
        changed += 1;
    }
    if changed > 0 {
        space.note(if options.increments { "zincr" } else { "zadd" }, &set);
        space.save(&set);
    }
    Ok(match options {
        Adding { increments: true, .. } => last.into(),
        Adding { counts_changes: true, .. } => changed.into(),
        _ => set.len().saturating_sub(before).into(),
    })
}

pub(crate) fn zrem(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let Some(mut set) = space.open(&words[1], Kind::SortedSet)? else {
        return Ok(Reply::Integer(0));
    };
    let before = set.len();
    for member in &words[2..] {
        if let (subkey, Some(score)) = order::find(space, &set, member)? {
            order::remove(space, &mut set, &subkey, score)?;
        }
    }
    if set.len() < before {
        space.save(&set);
    }
    Ok((before - set.len()).into())
}

pub(crate) fn zcard(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    members::count(space, &words[1], Kind::SortedSet)
}

fn scores(space: &Workspace<'_>, words: &[Bytes]) -> Result<Vec<Option<f64>>> {
    let set = space.open(&words[1], Kind::SortedSet)?;
    words[2..]
        .iter()
        .map(|member| set.as_ref().map_or(Ok(None), |set| score_of(space, set, member)))
        .collect()
}

pub(crate) fn zscore(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    Ok(scores(space, words)?.pop().flatten().into())
}

pub(crate) fn zmscore(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    scores(space, words).map(Reply::array)
}

/// `ZRANK` and `ZREVRANK`.
pub(crate) fn zrank(space: &Workspace<'_>, words: &[Bytes], is_reversed: bool) -> Result {
    let Some(set) = space.open(&words[1], Kind::SortedSet)? else { return Ok(Reply::Null) };
    let Some(score) = score_of(space, &set, &words[2])? else { return Ok(Reply::Null) };
    let rank = ranks::rank(space, &set, &order_key(score, &words[2]))?;
    Ok(if is_reversed { set.len().saturating_sub(rank + 1) } else { rank }.into())
}

pub(crate) fn zrandmember(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    members::random_with(space, words, (Kind::SortedSet, "withscores"), |it| {
        decode_score(&it).into()
    })
}

pub(crate) fn zscan(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    members::scan(space, words, Kind::SortedSet, |set, it| {
        let score = decode_score(&it);
        // The compact encoding of Redis holds these as integers, which only this command shows.
        let is_integer =
            !set.header.was_large && score.fract() == 0.0 && score.abs() <= (1_u64 << 62) as f64;
        Some(if is_integer { format!("{score:.0}") } else { format_double(score) }.into())
    })
}

/// Returns each member with its score, in order.
pub(crate) fn rows(space: &Workspace<'_>, set: &Collection) -> Result<Vec<Vec<Bytes>>> {
    let members = order::read(space, set, order::whole())?;
    Ok(members
        .into_iter()
        .map(|(member, score)| vec![member, format_double(score).into()])
        .collect())
}

/// Pops from the first sorted set that exists, and returns its name too.
fn pop_first(
    space: &mut Workspace<'_>,
    names: &[Bytes],
    is_max: bool,
    count: usize,
) -> Result<Option<(Bytes, Vec<Scored>)>> {
    for name in names {
        if let Some(mut set) = space.open_awaited(name, Kind::SortedSet)? {
            let popped = order::read(space, &set, order::whole().reversed(is_max).take(count))?;
            order::remove_all(space, &mut set, &popped)?;
            return Ok(Some((name.clone(), popped)));
        }
    }
    Ok(None)
}

fn flat(members: Vec<Scored>) -> impl Iterator<Item = Reply> {
    members.into_iter().flat_map(|(member, score)| [member.into(), score.into()])
}

/// Answers with members, and with their scores if these are asked for.
fn listed(members: Vec<Scored>, has_scores: bool) -> Reply {
    match has_scores {
        true => Reply::Pairs(
            members.into_iter().map(|(member, score)| (member.into(), score.into())).collect(),
        ),
        false => Reply::array(members.into_iter().map(|(member, _)| member)),
    }
}

/// `ZPOPMIN` and `ZPOPMAX`.
pub(crate) fn zpop(space: &mut Workspace<'_>, words: &[Bytes], is_max: bool) -> Result {
    Args(words.get(3..).unwrap_or_default()).end()?;
    let count = words.get(2).map(|it| args::count(it)).transpose()?;
    let popped = pop_first(space, &words[1..2], is_max, count.unwrap_or(1))?.unwrap_or_default().1;
    Ok(if count.is_some() { listed(popped, true) } else { Reply::array(flat(popped)) })
}

/// `BZPOPMIN` and `BZPOPMAX`.
pub(crate) fn bzpop(space: &mut Workspace<'_>, words: &[Bytes], is_max: bool) -> Result {
    let last = words.len() - 1;
    space.blocking(&words[last], |space| {
        let popped = pop_first(space, &words[1..last], is_max, 1)?;
        Ok(popped.map_or(Reply::NullArray, |(name, popped)| {
            Reply::array([name.into()].into_iter().chain(flat(popped)))
        }))
    })
}

fn pop_several(
    space: &mut Workspace<'_>,
    (names, is_max, count): (&[Bytes], bool, usize),
) -> Result {
    let Some((name, popped)) = pop_first(space, names, is_max, count)? else {
        return Ok(Reply::NullArray);
    };
    let pairs = popped.into_iter().map(|it| Reply::array(flat(vec![it])));
    Ok(Reply::Array(vec![name.into(), Reply::array(pairs)]))
}

pub(crate) fn zmpop(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    pop_several(space, Args(&words[1..]).several_pop(["min", "max"])?)
}

pub(crate) fn bzmpop(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let pop = Args(&words[2..]).several_pop(["min", "max"])?;
    space.blocking(&words[1], |space| pop_several(space, pop))
}
