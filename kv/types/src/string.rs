//! The writes of strings that the raw API cannot express: `INCRBYFLOAT`, which rounds as Redis does, and
//! `SET ... XX GET`, which unlike `SET ... XX` must leave a collection alone.

use bytes::Bytes;
use proto::outcome::Time;

use crate::args::integer;
use crate::float::LongDouble;
use crate::reply::{NOT_FLOAT, Reply, Result, SYNTAX};
use crate::spec::{Group, Keys, Spec};
use crate::view::Stored;
use crate::workspace::Workspace;

/// Its words are the key, the value, and then nothing, `keepttl`, `px ms` or `pxat ms`. No client can send it.
pub(crate) static GETSETXX: Spec = Spec {
    name: "getsetxx",
    arity: -3,
    flags: &["write", "denyoom"],
    keys: Keys::Fixed(1, 1, 1),
    group: Group::String,
    since: "6.2.0",
    summary: "Replaces a string that exists, and returns it.",
    run: getsetxx,
};

fn getsetxx(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let Some(old) = space.string(&words[1])? else { return Ok(Reply::Null) };
    space.check_new_string(&words[2])?;
    let expiry = match &words[3..] {
        [] => None,
        [word] if word == "keepttl" => old.expiry,
        [word, ms] if word == "px" => Some(space.now().after_ms(integer(ms)?.unsigned_abs())),
        [word, ms] if word == "pxat" => Some(Time(integer(ms)?.unsigned_abs())),
        _ => return Err(SYNTAX),
    };
    let key = space.key(&words[1]);
    if let Some(noted) = &mut space.noted {
        noted.push(("set".into(), key.clone()));
        noted.extend(words.get(4).map(|_| ("expire".into(), key.clone())));
    }
    let is_alive = expiry.is_none_or(|it| it > space.now());
    space.changes.set(key, is_alive.then(|| Stored::new(words[2].clone(), expiry)));
    Ok(Reply::Bulk(old.data))
}

/// Returns the position of its time of day, if it has one.
pub(crate) fn time_position(words: &[Bytes]) -> Option<usize> {
    matches!(words, [_, _, _, word, _] if word == "pxat").then_some(4)
}

pub(crate) fn incrbyfloat(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let old = space.string(&words[1])?.unwrap_or(Stored::new("0".into(), None));
    let parse = |word| LongDouble::parse(word).ok_or(NOT_FLOAT);
    let sum = parse(&old.data)?.sum(parse(&words[2])?)?;
    space.check_value(sum.len())?;
    space.changes.set(space.key(&words[1]), Some(Stored::new(sum.clone(), old.expiry)));
    Ok(sum.into())
}
