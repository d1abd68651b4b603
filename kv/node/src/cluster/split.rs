//! Chunks whose keys are in several regions: [`Split`].
//!
//! ```text
//!   GET a, SET z, count a..z            chunk
//!   region 1: GET a, count a..m         its parts, each in the order of the chunk
//!   region 2: SET z, count m..z
//!   value, done, sum                    the joined responses
//! ```
//!
//! Each part is executed atomically by its region, and the parts of one chunk independently of each
//! other. So a command on a range is not atomic. A command that names keys of several regions, and an atomic chunk,
//! are executed by `router/atomic.rs` instead.

mod txn;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use mark::mark;
use proto::outcome::{Effect, Failure, Outcome, RequestError, Response, each, left_over};
use proto::peer::{Epoch, Region, RegionId};
use raftstore::KeySpan;

use crate::raw::command::{Chunk, Command, Read, Write};
use crate::raw::format::{decode_key, encode_key, encode_range};
use crate::raw::hold::{HoldAction, HoldStep};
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

/// A key of the engine whose region is unknown.
#[derive(Debug)]
pub(crate) struct Unplaced(pub(crate) Bytes);

/// A chunk divided by regions.
#[derive(Debug, Default)]
pub(crate) struct Split {
    /// The parts, one per region, until they are taken.
    pub(crate) parts: Vec<(RegionId, Chunk)>,
    /// Number of commands of each part, once the parts are taken.
    lens: Vec<usize>,
    /// Whether the chunk only reads.
    is_read: bool,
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
    /// The sum of the counts.
    Sum(Vec<At>),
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
/// The first key whose region is unknown.
pub(crate) fn place<'a>(
    chunk: &Chunk,
    region_of: impl Fn(&[u8]) -> Option<&'a Region>,
) -> Result<Place, Unplaced> {
    let find = |key: &[u8]| region_of(key).ok_or_else(|| Unplaced(Bytes::copy_from_slice(key)));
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
    let mut split = Split { is_read: chunk.is_read(), ..Split::default() };
    if chunk.is_atomic && chunk.commands.iter().all(names_all_keys) {
        return Ok(Place::Atomic(chunk.clone()));
    }
    if chunk.is_atomic {
        let refused = || Join::Refused(Failure::SeveralRegions);
        split.joins = chunk.commands.iter().map(|_| refused()).collect();
        return Ok(Place::Several(split));
    }
    let mut has_divided_read = false;
    for command in &chunk.commands {
        // If one region leaves its part of that read for later, all parts are read again, and would see this write.
        if has_divided_read && !command.is_read() {
            break;
        }
        match split.add(command, &find)? {
            Some(join) => {
                has_divided_read |= join.is_divided_read();
                split.joins.push(join);
            }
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
        find: &impl Fn(&[u8]) -> Result<&'a Region, Unplaced>,
    ) -> Result<Option<Join>, Unplaced> {
        let home = |key: &Bytes| Ok(find(&encode_key(key))?.id);
        Ok(Some(match command {
            Command::Write(Write::DeleteRange { cf, start, end }) => {
                let part = |start, end| Write::DeleteRange { cf: *cf, start, end }.into();
                Join::All(self.put_range((start, end.as_ref()), find, part)?)
            }
            Command::Read(Read::CountRange { cf, start, end }) => {
                let part = |start, end| Read::CountRange { cf: *cf, start, end }.into();
                Join::Sum(self.put_range((start, end.as_ref()), find, part)?)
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
            // Holds end one by one, so a region that has split meanwhile is no obstacle.
            Command::Write(Write::Hold(step))
                if let HoldAction::Settle { changes } = &step.action =>
            {
                let groups = by_region(changes, |change| home(&change.key.1))?.into_iter();
                let parts = groups.map(|(region, places)| {
                    let changes = places.iter().map(|place| changes[*place].clone()).collect();
                    self.put(
                        region,
                        HoldStep { id: step.id, action: HoldAction::Settle { changes } }.into(),
                    )
                });
                Join::All(parts.collect())
            }
            // A store counts all its keys, and not those of a region.
            Command::Read(Read::Size { .. }) => Join::Refused(Failure::SeveralRegions),
            // A collection is read where it is, so one in another region takes a draft.
            whole if whole.typed().is_some() && !names_all_keys(whole) => {
                let keys = span_of([whole].into_iter(), &Region::default());
                let region = find(&keys.first)?;
                match keys.outside(region) {
                    None => Join::Same(self.put(region.id, whole.clone())),
                    Some(_) => Join::Refused(Failure::SeveralRegions),
                }
            }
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

    /// Adds a command on a range to the parts of its regions.
    fn put_range<'a>(
        &mut self,
        (start, end): (&Bytes, Option<&Bytes>),
        find: &impl Fn(&[u8]) -> Result<&'a Region, Unplaced>,
        part: impl Fn(Bytes, Option<Bytes>) -> Command,
    ) -> Result<Vec<At>, Unplaced> {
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
        // Reads can be repeated, so the answer ends before the first that a region has left for later, as that region's does.
        if self.is_read
            && let Some(at @ 1..) = all.iter().position(Result::is_err)
            && all[at] == Err(left_over())
        {
            all.truncate(at);
        }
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
    fn is_divided_read(&self) -> bool {
        matches!(self, Join::Sum(of) | Join::Level(of) | Join::Page { of, .. } if of.len() > 1)
    }

    fn of(&self, parts: &[Vec<Told>]) -> Told {
        let at = |at: &At| &parts[at.0][at.1];
        match self {
            Join::Same(one) => at(one).clone(),
            Join::Refused(failure) => Ok(Response::Failed(failure.clone())),
            Join::Txn(join) => join.of(parts),
            Join::Sum(of) => {
                let all: Vec<_> = of.iter().map(at).collect();
                let mut sum = 0;
                for one in unfailed(&all, false)? {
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
    home: impl Fn(&T) -> Result<RegionId, Unplaced>,
) -> Result<BTreeMap<RegionId, Vec<usize>>, Unplaced> {
    let mut groups: BTreeMap<RegionId, Vec<usize>> = BTreeMap::new();
    for (place, item) in items.iter().enumerate() {
        groups.entry(home(item)?).or_default().push(place);
    }
    Ok(groups)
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
        // Mostly of one region, since a command on keys of several ends the chunk.
        let keys = if random(4) == 0 { keys } else { vec![one.clone(), one.clone()] };
        match random(10) {
            0 => Read::Get { cf, key: one }.into(),
            1 => Read::GetMany { cf, keys }.into(),
            2 => Read::Exists { cf, keys }.into(),
            3 | 4 => Write::Put { cf, key: one, value, expiry: Expiry::Never }.into(),
            5 => Write::Add { cf, key: one, delta: 3 }.into(),
            6 => Write::Delete { cf, keys }.into(),
            7 => {
                let end = (random(4) > 0).then(|| Bytes::from(vec![b'a' + random(8) as u8]));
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
            // A command on keys of several regions is executed separately, and ends the preceding chunk.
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
        let cf = Cf::Default;
        let (start, end) = (Bytes::from("a"), Some(Bytes::from("d")));
        let delete: Command = Write::DeleteRange { cf, start, end }.into();
        let Ok(Place::Several(split)) = place(&Chunk::from(vec![delete]), region_of) else {
            panic!("there are two regions");
        };
        let done = vec![Ok(Response::Done)];
        let failed: Vec<Told> = vec![Err(RequestError::NoLeader)];
        let lost: Vec<Told> = vec![Err(RequestError::Undetermined("lost".to_owned()))];
        let effects = |parts: [&Vec<Told>; 2]| -> Vec<Option<Effect>> {
            let joined = split.join(&parts.map(Clone::clone));
            joined.iter().map(|it| it.as_ref().err().map(RequestError::effect)).collect()
        };
        assert_eq!(effects([&done, &failed]), [Some(Effect::Unknown)]);
        assert_eq!(effects([&failed, &failed]), [Some(Effect::None)]);
        assert_eq!(effects([&failed, &lost]), [Some(Effect::Unknown)], "the second may be gone");
        assert_eq!(split.join(&[done.clone(), done]), [Ok(Response::Done)]);
    }

    /// One region may leave its part of the count for later, and then all parts are counted again.
    #[test]
    fn no_write_follows_a_divided_read_in_a_chunk() {
        let (regions, cf) = (regions(), Cf::Default);
        let count = |end| Read::CountRange { cf, start: "a".into(), end: Some(Bytes::from(end)) };
        let delete: Command = Write::Delete { cf, keys: vec!["z".into()] }.into();
        for (end, executed) in [("b", 4), ("zz", 3)] {
            let commands =
                vec![delete.clone(), count(end).into(), count(end).into(), delete.clone()];
            let place = place(&commands.into(), |key| regions.iter().find(|it| it.contains(key)));
            let Ok(Place::Several(split)) = place else { panic!("there are several regions") };
            assert_eq!(split.joins.len(), executed);
        }
    }

    #[test]
    fn a_command_on_keys_of_several_regions_is_atomic() {
        let regions = regions();
        let (cf, keys) = (Cf::Default, ["a", "z"].map(Bytes::from).to_vec());
        let commands: [Command; 3] = [
            Read::GetMany { cf, keys: keys.clone() }.into(),
            Read::Exists { cf, keys: keys.clone() }.into(),
            Write::Delete { cf, keys }.into(),
        ];
        for command in commands {
            let place = place(&Chunk::from(vec![command]), |key| {
                regions.iter().find(|it| it.contains(key))
            });
            assert!(matches!(place, Ok(Place::Atomic(_))));
        }
    }
}
