//! Chunks whose keys are in several regions: [`Split`].
//!
//! ```text
//!   GET a, MGET a z, DEL b y            chunk
//!   region 1: GET a, MGET a, DEL b      its parts, each in the order of the chunk
//!   region 2: MGET z, DEL y
//!   value, values in order, sum         the joined responses
//! ```
//!
//! Each part is executed atomically by its region, and the parts of one chunk independently of each
//! other. So a divided command is not atomic. A command that promises to be, such as a put of many
//! keys or a move of a key, and an atomic chunk are executed by [`super::atomic`] instead.

mod txn;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use mark::mark;
use proto::outcome::{Effect, Failure, Outcome, RequestError, Response, each};
use proto::peer::{Epoch, Region, RegionError, RegionId};
use raftstore::KeySpan;

use crate::raw::command::{Chunk, Command, Read, Write};
use crate::raw::format::{decode_key, encode_key, encode_range};
use crate::raw::scan::Page;
use crate::raw::span::{for_keys, names_all_keys, span_of};
use crate::raw::walk::{Lowest, Walk};
use txn::TxnJoin;

/// The region of a request, as the directory knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    /// The region.
    pub(crate) region: RegionId,
    /// Its epoch in the directory.
    pub(crate) epoch: Epoch,
    /// The keys that the request touches.
    pub(crate) keys: KeySpan,
}

/// Placement of the keys of a chunk.
#[derive(Debug)]
pub(crate) enum Place {
    /// All keys are in one region.
    One(Target),
    /// The keys are in several regions.
    Several(Split),
    /// The keys are in several regions, and these commands are executed all at once.
    Atomic(Chunk),
}

/// A chunk divided by regions.
#[derive(Debug, Default)]
pub(crate) struct Split {
    /// The parts, one per region, until they are taken.
    pub(crate) parts: Vec<(RegionId, Chunk)>,
    /// Number of commands of each part, once the parts are taken.
    lens: Vec<usize>,
    /// Index of each region's part.
    part_of: BTreeMap<RegionId, usize>,
    /// Rule for the response of each command.
    joins: Vec<Join>,
}

/// Response of a part's command: index of the part, and of the command in it.
type At = (usize, usize);

/// Rule by which the response of a command is joined from those of its parts.
#[derive(Debug)]
enum Join {
    /// The response of this command.
    Same(At),
    /// The values of each, put at these indexes of `count` values.
    Values { of: Vec<(At, Vec<usize>)>, count: usize },
    /// The sum of the counts; `writes` if the command changes keys.
    Sum { of: Vec<At>, writes: bool },
    /// Done once all are done.
    All(Vec<At>),
    /// The lowest of the levels at which an iteration may begin.
    Level(Vec<At>),
    /// The page with the lowest positions of all pages.
    Page { of: Vec<At>, walk: Walk },
    /// That of a transactional step.
    Txn(TxnJoin),
    /// A failure, without execution.
    Refused(Failure),
}

impl Target {
    /// Creates the target of a request that touches these keys of a region.
    pub(crate) fn new(region: &Region, keys: KeySpan) -> Target {
        Target { region: region.id, epoch: region.epoch, keys }
    }
}

/// Determines the regions of a chunk's keys. `region_of` returns the region of an engine's key.
///
/// # Errors
/// `RegionNotFound` if the region of a key is unknown.
pub(crate) fn place<'a>(
    chunk: &Chunk,
    region_of: impl Fn(&[u8]) -> Option<&'a Region>,
) -> Result<Place, RegionError> {
    let find = |key: &[u8]| {
        region_of(key).ok_or(RegionError::RegionNotFound { region: RegionId::default() })
    };
    // A chunk that touches no key can go to any region.
    let keys = span_of(chunk.commands.iter(), &Region::default());
    let region = find(&keys.first)?;
    let touches_none = keys.last == Bound::Excluded(Bytes::new());
    if touches_none {
        return Ok(Place::One(Target::new(region, KeySpan::none_in(region))));
    }
    if keys.outside(region).is_none() {
        return Ok(Place::One(Target::new(region, keys)));
    }
    let mut split = Split::default();
    if chunk.is_atomic && chunk.commands.iter().all(names_all_keys) {
        return Ok(Place::Atomic(chunk.clone()));
    }
    if chunk.is_atomic {
        let refused = || Join::Refused(Failure::SeveralRegions);
        split.joins = chunk.commands.iter().map(|_| refused()).collect();
        return Ok(Place::Several(split));
    }
    for command in &chunk.commands {
        match split.add(command, &find)? {
            Some(join) => split.joins.push(join),
            None if split.joins.is_empty() => {
                return Ok(Place::Atomic(Chunk {
                    commands: vec![command.clone()],
                    is_atomic: true,
                }));
            }
            // It comes first when the client requests the others again.
            None => break,
        }
    }
    Ok(Place::Several(split))
}

impl Split {
    /// Adds a command to the parts of its regions; not if it has to be executed in all of them at once.
    fn add<'a>(
        &mut self,
        command: &Command,
        find: &impl Fn(&[u8]) -> Result<&'a Region, RegionError>,
    ) -> Result<Option<Join>, RegionError> {
        let home = |key: &Bytes| Ok(find(&encode_key(key))?.id);
        Ok(Some(match command {
            Command::Read(Read::GetMany { cf, keys }) => {
                let (groups, count) = (by_region(keys, |key| home(key))?, keys.len());
                let part = |keys| Read::GetMany { cf: *cf, keys }.into();
                let of = groups
                    .into_iter()
                    .map(|(region, places)| (self.put(region, part(pick(keys, &places))), places));
                Join::Values { of: of.collect(), count }
            }
            Command::Read(Read::Exists { cf, keys }) => {
                let part = |keys| Read::Exists { cf: *cf, keys }.into();
                Join::Sum { of: self.put_each(keys, home, part)?, writes: false }
            }
            Command::Write(Write::Delete { cf, keys }) => {
                let part = |keys| Write::Delete { cf: *cf, keys }.into();
                Join::Sum { of: self.put_each(keys, home, part)?, writes: true }
            }
            Command::Write(Write::DeleteRange { cf, start, end }) => {
                let part = |start, end| Write::DeleteRange { cf: *cf, start, end }.into();
                Join::All(self.put_range((start, end.as_ref()), find, part)?)
            }
            Command::Read(Read::CountRange { cf, start, end }) => {
                let part = |start, end| Read::CountRange { cf: *cf, start, end }.into();
                Join::Sum { of: self.put_range((start, end.as_ref()), find, part)?, writes: false }
            }
            Command::Read(Read::BeginWalk { cf, start, end }) => {
                let part = |start, end| Read::BeginWalk { cf: *cf, start, end }.into();
                Join::Level(self.put_range((start, end.as_ref()), find, part)?)
            }
            Command::Read(Read::Walk(walk)) => {
                let part = |start, end| Read::Walk(Walk { start, end, ..walk.clone() }).into();
                let of = self.put_range((&walk.start, walk.end.as_ref()), find, part)?;
                Join::Page { of, walk: walk.clone() }
            }
            Command::Read(Read::Txn(read)) => self.add_txn(command, &read.target(), find)?,
            Command::Write(Write::Txn(step)) => {
                self.add_txn(command, &step.write.target(), find)?
            }
            // A store counts all its keys, and not those of a region.
            Command::Read(Read::Size { .. }) => Join::Refused(Failure::SeveralRegions),
            // It is not divided.
            whole => {
                let mut homes = Vec::new();
                for_keys(whole, &mut |_, key| homes.push(home(key)));
                let homes: BTreeSet<RegionId> = homes.into_iter().collect::<Result<_, _>>()?;
                match homes.into_iter().collect::<Vec<_>>()[..] {
                    [] => Join::Same(self.put(find(b"")?.id, whole.clone())),
                    [region] => Join::Same(self.put(region, whole.clone())),
                    // The chunk whose step it is takes it again in each region.
                    _ if matches!(whole, Command::Write(Write::Hold(_))) => {
                        Join::Refused(Failure::SeveralRegions)
                    }
                    _ => return Ok(None),
                }
            }
        }))
    }

    /// Adds a command to the part of a region.
    fn put(&mut self, region: RegionId, command: Command) -> At {
        let part = *self.part_of.entry(region).or_insert_with(|| {
            self.parts.push((region, Chunk::default()));
            self.parts.len() - 1
        });
        let commands = &mut self.parts[part].1.commands;
        commands.push(command);
        (part, commands.len() - 1)
    }

    /// Adds a command on keys to the parts of their regions.
    fn put_each(
        &mut self,
        keys: &[Bytes],
        home: impl Fn(&Bytes) -> Result<RegionId, RegionError>,
        part: impl Fn(Vec<Bytes>) -> Command,
    ) -> Result<Vec<At>, RegionError> {
        let groups = by_region(keys, home)?.into_iter();
        Ok(groups.map(|(region, places)| self.put(region, part(pick(keys, &places)))).collect())
    }

    /// Adds a command on a range to the parts of its regions.
    fn put_range<'a>(
        &mut self,
        (start, end): (&Bytes, Option<&Bytes>),
        find: &impl Fn(&[u8]) -> Result<&'a Region, RegionError>,
        part: impl Fn(Bytes, Option<Bytes>) -> Command,
    ) -> Result<Vec<At>, RegionError> {
        let range = encode_range(start, end.map(|end| &end[..]));
        let (mut of, mut from) = (Vec::new(), range.start);
        loop {
            let region = find(&from)?;
            let ends_here =
                region.end.is_empty() || range.end.as_ref().is_some_and(|end| *end <= region.end);
            let to = if ends_here { end.cloned() } else { Some(decode_key(&region.end)) };
            of.push(self.put(region.id, part(decode_key(&from), to)));
            if ends_here {
                return Ok(of);
            }
            from = region.end.clone();
        }
    }

    /// Takes the parts, for execution.
    pub(crate) fn take_parts(&mut self) -> Vec<(RegionId, Chunk)> {
        let parts = std::mem::take(&mut self.parts);
        self.lens = parts.iter().map(|(_, chunk)| chunk.commands.len()).collect();
        parts
    }

    /// Returns the outcome of the chunk, given those of the parts in order.
    pub(crate) fn outcome(&self, parts: Vec<Outcome>) -> Outcome {
        let parts: Vec<Vec<Told>> =
            parts.into_iter().zip(&self.lens).map(|(it, len)| each(it, *len)).collect();
        let mut all = self.join(&parts);
        match all.iter().all(Result::is_ok) {
            true => all.into_iter().collect(),
            false if all.len() == 1 => all.remove(0).map(|response| vec![response]),
            false => Err(RequestError::Partial(all)),
        }
    }

    /// Returns the result of each command of the whole, given those of the parts in their order.
    fn join(&self, parts: &[Vec<Told>]) -> Vec<Told> {
        self.joins.iter().map(|join| join.of(parts)).collect()
    }
}

/// The result of a command.
type Told = Result<Response, RequestError>;

impl Join {
    fn of(&self, parts: &[Vec<Told>]) -> Told {
        let at = |at: &At| &parts[at.0][at.1];
        match self {
            Join::Same(one) => at(one).clone(),
            Join::Refused(failure) => Ok(Response::Failed(failure.clone())),
            Join::Txn(join) => join.of(parts),
            Join::Values { of, count } => {
                let mut values = vec![None; *count];
                for (one, places) in of {
                    match at(one).clone()? {
                        Response::Values(some) => {
                            places.iter().zip(some).for_each(|(place, it)| values[*place] = it);
                        }
                        other => return Ok(other),
                    }
                }
                Ok(Response::Values(values))
            }
            Join::Sum { of, writes } => {
                let all: Vec<_> = of.iter().map(at).collect();
                let mut sum = 0;
                for one in unfailed(&all, *writes)? {
                    match one {
                        Response::Count(count) => sum += count,
                        other => return Ok(other.clone()),
                    }
                }
                Ok(Response::Count(sum))
            }
            Join::All(of) => {
                let all: Vec<_> = of.iter().map(at).collect();
                let all = unfailed(&all, true)?;
                let failed = all.into_iter().find(|it| matches!(it, Response::Failed(_)));
                Ok(failed.cloned().unwrap_or(Response::Done))
            }
            Join::Level(of) => {
                let mut lowest = u64::MAX;
                for one in of {
                    match at(one).clone()? {
                        Response::Count(level) => lowest = lowest.min(level),
                        other => return Ok(other),
                    }
                }
                Ok(Response::Count(lowest))
            }
            Join::Page { of, walk } => {
                let mut lowest = Lowest::new(walk);
                for one in of {
                    match at(one).clone()? {
                        Response::Page { pairs, has_more } => {
                            lowest.add_page(walk, pairs, has_more)
                        }
                        other => return Ok(other),
                    }
                }
                let Page { pairs, has_more } = lowest.into_page();
                Ok(Response::Page { pairs, has_more })
            }
        }
    }
}

/// Returns all responses, or an error. If a write may have changed any key, the error says so.
fn unfailed<'a>(all: &[&'a Told], writes: bool) -> Result<Vec<&'a Response>, RequestError> {
    let errors = || all.iter().filter_map(|it| it.as_ref().err());
    let Some(first) = errors().next() else {
        return Ok(all.iter().filter_map(|it| it.as_ref().ok()).collect());
    };
    if !writes {
        return Err(first.clone());
    }
    if all.iter().any(|it| it.is_ok()) {
        mark!("a write is carried out in some of its regions");
        let reason = format!("it was in some regions, and not in others: {first}");
        return Err(RequestError::Undetermined(reason));
    }
    if errors().any(|error| error.effect() != first.effect()) {
        mark!("a write fails in its regions, in one for certain");
    }
    let unknown = errors().find(|error| error.effect() == Effect::Unknown);
    Err(unknown.unwrap_or(first).clone())
}

/// Returns the indexes of items by region.
fn by_region<T>(
    items: &[T],
    home: impl Fn(&T) -> Result<RegionId, RegionError>,
) -> Result<BTreeMap<RegionId, Vec<usize>>, RegionError> {
    let mut groups: BTreeMap<RegionId, Vec<usize>> = BTreeMap::new();
    for (place, item) in items.iter().enumerate() {
        groups.entry(home(item)?).or_default().push(place);
    }
    Ok(groups)
}

fn pick(keys: &[Bytes], places: &[usize]) -> Vec<Bytes> {
    places.iter().map(|place| keys[*place].clone()).collect()
}

#[cfg(test)]
mod tests {
    use engine::{Cf, Direction, Durability, Engine, Memory, Range};

    use proto::outcome::Time;

    use super::*;
    use crate::raw::command::Expiry;
    use crate::raw::error::Error;
    use crate::raw::walk::Cursor;
    use crate::raw::write::Writer;

    fn regions() -> Vec<Region> {
        let borders = ["", "rc", "rf", ""];
        let region = |at: usize| Region {
            id: RegionId(at as u64 + 1),
            start: Bytes::from(borders[at]),
            end: Bytes::from(borders[at + 1]),
            ..Region::default()
        };
        (0..3).map(region).collect()
    }

    /// A random command on the keys a to h.
    fn command(random: &mut impl FnMut(u64) -> u64) -> Command {
        let cf = Cf::Default;
        let mut key = || Bytes::from(vec![b'a' + random(8) as u8]);
        let keys: Vec<Bytes> = (0..4).map(|_| key()).collect();
        let one = keys[0].clone();
        let value = Bytes::from_static(b"1");
        match random(10) {
            0 => Read::Get { cf, key: one }.into(),
            1 => Read::GetMany { cf, keys }.into(),
            2 => Read::Exists { cf, keys }.into(),
            3 | 4 => Write::Put { cf, key: one, value, expiry: Expiry::Never }.into(),
            5 => Write::Add { cf, key: one, delta: 3 }.into(),
            6 => Write::Delete { cf, keys }.into(),
            7 => {
                let end = (random(4) > 0).then(|| keys[1].clone());
                Write::DeleteRange { cf, start: one, end }.into()
            }
            8 => {
                let (start, keys_max) = (one, random(4) as usize + 1);
                let (cursor, bytes_max) = (Cursor::default(), usize::MAX);
                Read::Walk(Walk { cf, start, end: None, cursor, keys_max, bytes_max }).into()
            }
            _ => {
                let pairs = keys.into_iter().map(|key| (key, value.clone())).collect();
                Write::PutMany { cf, pairs, expiry: Expiry::Never }.into()
            }
        }
    }

    /// Executes chunks in order on a new engine; returns the responses and the final pairs.
    fn run(chunks: &[Chunk]) -> (Vec<Vec<Response>>, Vec<(Bytes, Bytes)>) {
        let engine = Memory::new();
        let mut writer = Writer::new(&engine, Time(0), [false; Cf::ALL.len()], 100);
        let one = |command: &Command, writer: &mut Writer<'_>| {
            writer.execute(command).unwrap_or_else(Error::into_response)
        };
        let responses = chunks
            .iter()
            .map(|chunk| chunk.commands.iter().map(|it| one(it, &mut writer)).collect())
            .collect();
        engine.write(writer.overlay.batch, Durability::Never).unwrap();
        let view = engine.view().unwrap();
        let pairs = view.iter(Cf::Default, Range::all(), Direction::Forward);
        (responses, pairs.map(Result::unwrap).collect())
    }

    #[test]
    fn parts_come_to_what_the_whole_would() {
        let regions = regions();
        let region_of = |key: &[u8]| regions.iter().find(|it| it.contains(key));
        let (mut split_apart, mut cut, mut whole) = (0, 0, 0);
        for seed in 0..500_u64 {
            let mut state = seed;
            let mut random = |below: u64| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (state >> 33) % below
            };
            let commands: Vec<Command> = (0..12).map(|_| command(&mut random)).collect();
            let place = place(&Chunk::from(commands.clone()), region_of);
            // A multi-key put is executed separately, and ends the preceding chunk.
            whole += usize::from(matches!(place, Ok(Place::Atomic(_))));
            let Ok(Place::Several(mut split)) = place else { continue };
            split_apart += 1;
            let parts = std::mem::take(&mut split.parts);
            for (id, part) in &parts {
                let region = &regions[id.0 as usize - 1];
                assert_eq!(
                    span_of(part.commands.iter(), region).outside(region),
                    None,
                    "seed {seed}"
                );
            }
            let chunks: Vec<Chunk> = parts.into_iter().map(|(_, chunk)| chunk).collect();
            let (responses, pairs) = run(&chunks);
            let ok = |it: Vec<Response>| it.into_iter().map(Ok).collect();
            let parts: Vec<Vec<Told>> = responses.into_iter().map(ok).collect();
            let joined = split.join(&parts);
            let expected: Vec<Response> = joined.into_iter().map(Result::unwrap).collect();
            cut += usize::from(expected.len() < commands.len());
            let kept = Chunk::from(commands[..expected.len()].to_vec());
            assert_eq!(run(&[kept]), (vec![expected], pairs), "seed {seed}");
        }
        assert!(split_apart > 300 && cut > 100 && whole > 10, "{split_apart} {cut} {whole}");
    }

    #[test]
    fn what_is_done_in_part_is_told_apart_from_what_is_not_done() {
        let regions = regions();
        let region_of = |key: &[u8]| regions.iter().find(|it| it.contains(key));
        let keys: Vec<Bytes> = ["a", "z"].map(Bytes::from).to_vec();
        let cf = Cf::Default;
        let delete: Command = Write::Delete { cf, keys: keys.clone() }.into();
        let read: Command = Read::GetMany { cf, keys }.into();
        let Ok(Place::Several(split)) = place(&Chunk::from(vec![delete, read]), region_of) else {
            panic!("there are two regions");
        };
        let done = vec![Ok(Response::Count(1)), Ok(Response::Values(vec![None]))];
        let failed: Vec<Told> = vec![Err(RequestError::NoLeader); 2];
        let lost: Vec<Told> = vec![Err(RequestError::Undetermined("lost".to_owned())); 2];
        let effects = |parts: [&Vec<Told>; 2]| -> Vec<Option<Effect>> {
            let joined = split.join(&parts.map(Clone::clone));
            joined.iter().map(|it| it.as_ref().err().map(RequestError::effect)).collect()
        };
        assert_eq!(effects([&done, &failed]), [Some(Effect::Unknown), Some(Effect::None)]);
        assert_eq!(effects([&failed, &failed]), [Some(Effect::None), Some(Effect::None)]);
        assert_eq!(effects([&failed, &lost])[0], Some(Effect::Unknown), "the second may be gone");
        let expected = [Ok(Response::Count(2)), Ok(Response::Values(vec![None, None]))];
        assert_eq!(split.join(&[done.clone(), done]), expected);
    }
}
