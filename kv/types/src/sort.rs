//! `SORT`, without the patterns that name other keys.

use bytes::Bytes;

use crate::args::{Args, integer, lenient_double};
use crate::layout::Kind;
use crate::reply::{Error, Reply, Result, SYNTAX, WRONG_TYPE, refused};
use crate::workspace::Workspace;
use crate::{list, rows};

const PATTERN: Error = refused("ERR BY and GET of SORT cannot name other keys here: use a script");

#[derive(Debug, Default)]
struct Options<'a> {
    is_descending: bool,
    is_alphabetical: bool,
    is_unsorted: bool,
    limit: Option<(i64, i64)>,
    /// For each `GET`, whether it is `#`. Any other constant gives a null.
    gets: Vec<bool>,
    destination: Option<&'a Bytes>,
}

impl<'a> Options<'a> {
    fn parse(mut args: Args<'a>, may_store: bool) -> Result<Options<'a>> {
        let constant = |word: &'a Bytes| if word.contains(&b'*') { Err(PATTERN) } else { Ok(word) };
        let mut it = Options::default();
        while !args.is_empty() {
            if args.eat("alpha") {
                it.is_alphabetical = true;
            } else if args.0.len() > 2 && args.eat("limit") {
                it.limit = Some((integer(args.word()?)?, integer(args.word()?)?));
            } else if let Some(name) = args.option("store") {
                it.destination = Some(may_store.then_some(name).ok_or(SYNTAX)?);
            } else if let Some(word) = args.option("by") {
                it.is_unsorted = constant(word).map(|_| true)?;
            } else if let Some(word) = args.option("get") {
                it.gets.push(constant(word)? == "#");
            } else {
                it.is_descending = args.either("asc", "desc")?;
            }
        }
        Ok(it)
    }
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
    if !options.is_unsorted && !options.is_alphabetical {
        let unreadable = refused("ERR One or more scores can't be converted into double");
        let numbered = values.into_iter().map(|it| Some((lenient_double(&it)? + 0.0, it)));
        let mut numbered = numbered.collect::<Option<Vec<_>>>().ok_or(unreadable)?;
        numbered.sort_by(|one, other| one.0.total_cmp(&other.0).then_with(|| one.1.cmp(&other.1)));
        values = numbered.into_iter().map(|(_, value)| value).collect();
    } else if !options.is_unsorted || kind == Kind::Set {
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
    let (gets, mut shown) =
        (if options.gets.is_empty() { &[true][..] } else { &options.gets }, Vec::new());
    for value in values {
        gets.iter().try_for_each(|_| space.charge(value.len()))?;
        shown.extend(gets.iter().map(|is_own| is_own.then(|| value.clone())));
    }
    match options.destination {
        Some(name) => list::store(space, name, shown.into_iter().map(Option::unwrap_or_default)),
        None => Ok(Reply::array(shown)),
    }
}
