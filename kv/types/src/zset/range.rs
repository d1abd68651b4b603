//! Commands on a range of a sorted set: by rank, by score, or by member.

use bytes::Bytes;

use super::order::{self, END, Scored, between, order_key, sortable};
use super::{listed, ranks};
use crate::args::{Args, integer, lenient_double, part};
use crate::layout::Kind;
use crate::reply::{Reply, Result, SYNTAX, refused};
use crate::view::{Span, after};
use crate::workspace::{Collection, Workspace};

/// Number of members up to which skipping them is cheaper than finding a rank.
const SKIPPED_MAX: u64 = 64;

/// The kind of the ends of a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum By {
    Rank,
    Score,
    Member,
}

/// A parsed range.
#[derive(Clone, Debug)]
enum Range {
    Ranks(i64, i64),
    /// The first order key, and the one after the last.
    Scores(Bytes, Bytes),
    /// The same without the scores. `None` is after all members.
    Members(Option<Bytes>, Option<Bytes>),
}

impl Range {
    fn parse(by: By, min: &Bytes, max: &Bytes) -> Result<Range> {
        let score = |word: &[u8], is_end: bool| -> Result<Bytes> {
            let number = lenient_double(word.strip_prefix(b"(").unwrap_or(word));
            let number = number.ok_or(refused("ERR min or max is not a float"))?;
            let is_behind = word.starts_with(b"(") != is_end;
            Ok((sortable(number + 0.0) + u64::from(is_behind)).to_be_bytes().to_vec().into())
        };
        let member = |word: &Bytes, is_end: bool| match &word[..] {
            b"-" => Ok(Some(Bytes::new())),
            b"+" => Ok(None),
            [sign @ (b'(' | b'['), rest @ ..] if (*sign == b'(') != is_end => Ok(Some(after(rest))),
            [b'(' | b'[', ..] => Ok(Some(word.slice(1..))),
            _ => Err(refused("ERR min or max not valid string range item")),
        };
        Ok(match by {
            By::Rank => Range::Ranks(integer(min)?, integer(max)?),
            By::Score => Range::Scores(score(min, false)?, score(max, true)?),
            By::Member => Range::Members(member(min, false)?, member(max, true)?),
        })
    }

    /// Returns the first order key of the range and the one after its last; of ranks, those of the whole set.
    fn keys(&self, space: &Workspace<'_>, set: &Collection) -> Result<(Bytes, Bytes)> {
        Ok(match self {
            Range::Ranks(..) => (Bytes::new(), END.into()),
            Range::Scores(start, end) => (start.clone(), end.clone()),
            Range::Members(start, end) => {
                let key = |member: &Option<Bytes>| {
                    member.as_ref().map_or(Ok(END.into()), |it| first_from(space, set, it))
                };
                (key(start)?, key(end)?)
            }
        })
    }

    /// Reads its members, or with `limit` a count of them after an offset.
    fn read(
        &self,
        space: &Workspace<'_>,
        set: &Collection,
        is_reversed: bool,
        limit: (u64, u64),
    ) -> Result<Vec<Scored>> {
        let (mut start, mut end) = self.keys(space, set)?;
        let (mut offset, count) = if let Range::Ranks(first, last) = self {
            part(*first, *last, set.len())
        } else {
            limit
        };
        if offset > SKIPPED_MAX && is_reversed {
            let Some(rank) = ranks::rank(space, set, &end)?.checked_sub(offset + 1) else {
                return Ok(Vec::new());
            };
            (end, offset) = (after(&ranks::select(space, set, rank)?), 0);
        } else if offset > SKIPPED_MAX {
            let rank = ranks::rank(space, set, &start)? + offset;
            if rank >= set.len() {
                return Ok(Vec::new());
            }
            (start, offset) = (ranks::select(space, set, rank)?, 0);
        }
        let span: Span =
            between(&start, &end).reversed(is_reversed).take(offset.saturating_add(count) as usize);
        Ok(order::read(space, set, span)?.into_iter().skip(offset as usize).collect())
    }
}

/// Returns an order key before which all members are less than one. As in Redis, the members are taken to ascend.
fn first_from(space: &Workspace<'_>, set: &Collection, member: &[u8]) -> Result<Bytes> {
    let score = |is_last| {
        order::read(space, set, order::whole().reversed(is_last).take(1))
            .map(|mut it| it.pop().map(|it| it.1))
    };
    if let Some(score) = score(false)?.filter(|first| score(true) == Ok(Some(*first))) {
        return Ok(order_key(score, member));
    }
    let (mut low, mut high, mut found) = (0, set.len(), Bytes::from(END));
    while low < high {
        let middle = low.midpoint(high);
        match ranks::select(space, set, middle)? {
            key if key.get(8..) < Some(member) => low = middle + 1,
            key => (high, found) = (middle, key),
        }
    }
    Ok(found)
}

/// A command that reads a range.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Query {
    by: Option<By>,
    is_reversed: Option<bool>,
    is_stored: bool,
}

impl Query {
    /// That of `ZRANGESTORE`.
    pub(crate) const STORED: Query = Query { by: None, is_reversed: None, is_stored: true };

    /// Creates that of a command whose name tells the kind and the direction.
    pub(crate) fn fixed(by: By, is_reversed: bool) -> Query {
        Query { by: Some(by), is_reversed: Some(is_reversed), is_stored: false }
    }

    pub(crate) fn run(mut self, space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
        let first = 1 + usize::from(self.is_stored);
        let (mut options, mut has_scores, mut limit) = (Args(&words[first + 3..]), false, (0, -1));
        while !options.is_empty() {
            if !self.is_stored && options.eat("withscores") {
                has_scores = true;
            } else if options.0.len() > 2 && options.eat("limit") {
                limit = (integer(options.word()?)?, integer(options.word()?)?);
            } else if self.is_reversed.is_none() && options.eat("rev") {
                self.is_reversed = Some(true);
            } else if self.by.is_none() {
                self.by =
                    Some(if options.either("byscore", "bylex")? { By::Member } else { By::Score });
            } else {
                return Err(SYNTAX);
            }
        }
        let (by, is_reversed) = (self.by.unwrap_or(By::Rank), self.is_reversed.unwrap_or(false));
        if limit.1 != -1 && by == By::Rank {
            return Err(refused(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            ));
        }
        if has_scores && by == By::Member {
            return Err(refused(
                "ERR syntax error, WITHSCORES not supported in combination with BYLEX",
            ));
        }
        let (one, other) = (&words[first + 1], &words[first + 2]);
        let range = if is_reversed && by != By::Rank {
            Range::parse(by, other, one)?
        } else {
            Range::parse(by, one, other)?
        };
        let limit = match (u64::try_from(limit.0), u64::try_from(limit.1)) {
            (Ok(offset), count) => (offset, count.unwrap_or(u64::MAX)),
            (Err(_), _) => (0, 0),
        };
        let set = space.open(&words[first], Kind::SortedSet)?;
        let members =
            set.map_or(Ok(Vec::new()), |set| range.read(space, &set, is_reversed, limit))?;
        if self.is_stored {
            // Redis knows the length in advance only for a range of ranks.
            let starts_large = by == By::Rank && members.len() > order::SMALL_LEN_MAX;
            order::store(space, &words[1], &members, starts_large)
        } else {
            Ok(listed(members, has_scores))
        }
    }
}

/// `ZCOUNT` and `ZLEXCOUNT`.
pub(crate) fn count(space: &Workspace<'_>, words: &[Bytes], by: By) -> Result {
    let range = Range::parse(by, &words[2], &words[3])?;
    let Some(set) = space.open(&words[1], Kind::SortedSet)? else { return Ok(Reply::Integer(0)) };
    let (start, end) = range.keys(space, &set)?;
    Ok(ranks::rank(space, &set, &end)?.saturating_sub(ranks::rank(space, &set, &start)?).into())
}

/// `ZREMRANGEBYRANK`, `ZREMRANGEBYSCORE` and `ZREMRANGEBYLEX`.
pub(crate) fn remove(space: &mut Workspace<'_>, words: &[Bytes], by: By) -> Result {
    let range = Range::parse(by, &words[2], &words[3])?;
    let Some(mut set) = space.open(&words[1], Kind::SortedSet)? else {
        return Ok(Reply::Integer(0));
    };
    let members = range.read(space, &set, false, (0, u64::MAX))?;
    order::remove_all(space, &mut set, &members).map(|()| members.len().into())
}
