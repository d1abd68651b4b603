//! `SORT` and `SORT_RO`.

use std::cmp::Ordering;

use bytes::Bytes;

use crate::args::{Args, integer, is, is_in_range, lenient_double};
use crate::layout::Kind;
use crate::reply::{Error, Reply, Result, SYNTAX, WRONG_TYPE, refused};
use crate::workspace::Workspace;
use crate::{hash, list, rows};

#[derive(Debug, Default)]
struct Options<'a> {
    is_descending: bool,
    is_alphabetical: bool,
    is_unsorted: bool,
    by: Option<&'a Bytes>,
    limit: Option<(i64, i64)>,
    gets: Vec<&'a Bytes>,
    destination: Option<&'a Bytes>,
}

impl<'a> Options<'a> {
    fn parse(mut args: Args<'a>, may_store: bool) -> Result<Options<'a>> {
        let mut it = Options::default();
        while !args.is_empty() {
            if args.eat("alpha") {
                it.is_alphabetical = true;
            } else if args.0.len() > 2 && args.eat("limit") {
                it.limit = Some((integer(args.word()?)?, integer(args.word()?)?));
            } else if let Some(name) = args.option("store") {
                it.destination = Some(may_store.then_some(name).ok_or(SYNTAX)?);
            } else if let Some(pattern) = args.option("by") {
                it.by = Some(pattern);
                it.is_unsorted |= !pattern.contains(&b'*');
            } else if let Some(pattern) = args.option("get") {
                it.gets.push(pattern);
            } else {
                it.is_descending = args.either("asc", "desc")?;
            }
        }
        Ok(it)
    }
}

/// Whether the words of a `SORT` may name other keys by a pattern.
pub fn has_pattern<W: AsRef<[u8]>>(words: &[W]) -> bool {
    words.windows(2).skip(2).any(|pair| {
        let (option, value) = (pair[0].as_ref(), pair[1].as_ref());
        (is(option, "by") || is(option, "get")) && value.contains(&b'*')
    })
}

/// Reads the string, or with `->` the field, that a pattern names for an element. `#` is the element itself.
fn look_up(space: &Workspace<'_>, pattern: &Bytes, element: &Bytes) -> Result<Option<Bytes>> {
    let Some(star) = pattern.iter().position(|byte| *byte == b'*') else {
        return Ok((pattern == "#").then(|| element.clone()));
    };
    let (head, tail) = (&pattern[..star], &pattern[star + 1..]);
    let arrow = tail.windows(2).position(|it| it == b"->").filter(|at| at + 2 < tail.len());
    let name = [head, element, &tail[..arrow.unwrap_or(tail.len())]].concat().into();
    let found = match arrow {
        Some(at) => hash::field(space, &name, &tail[at + 2..]),
        None => space.string(&name).map(|it| it.map(|it| it.data)),
    };
    found.or_else(|error| if error == WRONG_TYPE { Ok(None) } else { Err(error) })
}

/// Sorts elements in ascending order of their weights.
fn ordered(space: &Workspace<'_>, options: &Options<'_>, values: Vec<Bytes>) -> Result<Vec<Bytes>> {
    const UNREADABLE: Error = refused("ERR One or more scores can't be converted into double");
    let mut weighed = Vec::with_capacity(values.len());
    for value in values {
        let weight = options.by.map_or(Ok(Some(value.clone())), |by| look_up(space, by, &value))?;
        space.charge(weight.as_ref().map_or(0, Bytes::len))?;
        weighed.push(match weight {
            Some(weight) if !options.is_alphabetical => {
                let is_readable = |it: &f64| is_in_range(&weight, *it) && !it.is_subnormal();
                (lenient_double(&weight).filter(is_readable).ok_or(UNREADABLE)? + 0.0, None, value)
            }
            weight => (0.0, weight, value),
        });
    }
    weighed.sort_by(|one, other| match options.is_alphabetical {
        true => one.1.cmp(&other.1),
        false => one.0.partial_cmp(&other.0).unwrap_or(Ordering::Equal).then(one.2.cmp(&other.2)),
    });
    Ok(weighed.into_iter().map(|(.., value)| value).collect())
}

/// `SORT` and `SORT_RO`.
pub(crate) fn sort(space: &mut Workspace<'_>, words: &[Bytes], may_store: bool) -> Result {
    let options = Options::parse(Args(&words[2..]), may_store)?;
    let (rows, kind) = match space.open_any(space.key(&words[1]))? {
        Some(of) if matches!(of.header.kind, Kind::Hash | Kind::Stream) => return Err(WRONG_TYPE),
        Some(of) => (rows::read(space, &of)?, of.header.kind),
        None => (Vec::new(), Kind::List),
    };
    let mut values: Vec<Bytes> = rows.into_iter().map(|mut row| row.swap_remove(0)).collect();
    if !options.is_unsorted {
        values = ordered(space, &options, values)?;
    } else if kind == Kind::Set {
        values.sort_unstable();
    }
    if options.is_descending {
        values.reverse();
    }
    let (offset, count) = options.limit.unwrap_or((0, -1));
    let values = values
        .into_iter()
        .skip(offset.max(0) as usize)
        .take(usize::try_from(count).unwrap_or(usize::MAX));
    let (own, mut shown) = (Bytes::from("#"), Vec::new());
    let gets = if options.gets.is_empty() { &[&own][..] } else { &options.gets };
    for value in values {
        for pattern in gets {
            let found = look_up(space, pattern, &value)?;
            space.charge(found.as_ref().map_or(0, Bytes::len))?;
            shown.push(found);
        }
    }
    match options.destination {
        Some(name) => list::store(space, name, shown.into_iter().map(Option::unwrap_or_default)),
        None => Ok(Reply::array(shown)),
    }
}
