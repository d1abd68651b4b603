//! The geospatial commands, on sorted sets whose scores are [points](point).

mod point;
pub(crate) mod search;

use bytes::Bytes;

use super::order::score_of;
use crate::args::{Args, is};
use crate::layout::Kind;
use crate::reply::{Reply, Result, SYNTAX, refused};
use crate::workspace::Workspace;
use point::Point;

/// Returns the metres of a unit.
fn unit(word: &[u8]) -> Result<f64> {
    let units = [("m", 1.0), ("km", 1000.0), ("ft", 0.3048), ("mi", 1609.34)];
    let found = units.into_iter().find(|(name, _)| is(word, name));
    Ok(found.ok_or(refused("ERR unsupported unit provided. please use M, KM, FT, MI"))?.1)
}

fn distance_reply(distance: f64) -> Reply {
    Bytes::from(format!("{distance:.4}")).into()
}

fn point_reply(point: Point) -> Reply {
    let number = |it: f64| {
        Reply::Decimal(format!("{it:.17}").trim_end_matches('0').trim_end_matches('.').to_owned())
    };
    Reply::Array(vec![number(point.longitude), number(point.latitude)])
}

fn points(space: &Workspace<'_>, name: &Bytes, members: &[Bytes]) -> Result<Vec<Option<Point>>> {
    let set = space.open(name, Kind::SortedSet)?;
    let point = |member: &Bytes| {
        set.as_ref().map_or(Ok(None), |set| Ok(score_of(space, set, member)?.map(Point::of)))
    };
    members.iter().map(point).collect()
}

pub(crate) fn geoadd(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let is_option = |word: &&Bytes| ["nx", "xx", "ch"].iter().any(|it| is(word, it));
    let (head, places) = words.split_at(2 + words[2..].iter().take_while(is_option).count());
    let has = |option| head[2..].iter().any(|word| is(word, option));
    if !places.len().is_multiple_of(3) || (has("nx") && has("xx")) {
        return Err(SYNTAX);
    }
    let mut words = head.to_vec();
    for place in places.chunks(3) {
        words.extend([Point::parse(place)?.score().to_string().into(), place[2].clone()]);
    }
    super::zadd(space, &words, false)
}

pub(crate) fn geopos(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let points = points(space, &words[1], &words[2..])?.into_iter();
    Ok(Reply::array(points.map(|it| it.map_or(Reply::NullArray, point_reply))))
}

pub(crate) fn geohash(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    Ok(Reply::array(
        points(space, &words[1], &words[2..])?.into_iter().map(|it| it.map(Point::geohash)),
    ))
}

pub(crate) fn geodist(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    Args(words.get(5..).unwrap_or_default()).end()?;
    let metres = words.get(4).map_or(Ok(1.0), |word| unit(word))?;
    Ok(match points(space, &words[1], &words[2..4])?[..] {
        [Some(one), Some(other)] => distance_reply(one.distance(other) / metres),
        _ => Reply::Null,
    })
}
