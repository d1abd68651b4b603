//! `MEMORY USAGE`: the bytes of the raw keys and values that a key is stored in.

use bytes::Bytes;

use crate::args::{Args, integer, is};
use crate::layout::{self, Header, Kind};
use crate::reply::{INCOMPLETE, Reply, Result, SYNTAX};
use crate::view::Span;
use crate::workspace::Workspace;
use crate::{members, stream};

/// Number of elements from which the size of all is estimated by default.
const SAMPLES: usize = 5;

pub(crate) fn usage(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let [_, subcommand, name, options @ ..] = words else { return Err(SYNTAX) };
    let (mut args, mut samples) = (Args(options), SAMPLES);
    while !args.is_empty() {
        let count = integer(args.option("samples").ok_or(SYNTAX)?)?;
        samples = usize::try_from(count).map_err(|_| SYNTAX)?;
    }
    if !is(subcommand, "usage") {
        return Err(SYNTAX);
    }
    let key = space.key(name);
    let Some(value) = space.value(&key)? else { return Ok(Reply::Null) };
    let (own, prefix) = (key.1.len() + value.data.len(), layout::element_key(&key.1, 0, b"").len());
    let Some(header) = Header::decode(&value.data) else { return Ok((own as u64).into()) };
    // A sorted set has each member a second time, by its score.
    let (sampled, copies) = match header.kind {
        _ if samples == 0 || header.len <= samples as u64 => (Span::all(), None),
        Kind::Stream => (stream::all_entries().take(samples), Some(1)),
        Kind::SortedSet => (members::from(0).take(samples), Some(2)),
        _ => (Span::all().take(samples), Some(1)),
    };
    let elements = space.range(&space.open_any(key)?.ok_or(INCOMPLETE)?, sampled)?;
    let bytes: u64 =
        elements.iter().map(|(subkey, it)| (prefix + subkey.len() + it.len()) as u64).sum();
    let all = copies.map_or(bytes, |it| (it * bytes).saturating_mul(header.len) / samples as u64);
    Ok(all.saturating_add(own as u64).into())
}
