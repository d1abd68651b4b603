//! Steps of transactions whose keys are in several regions.
//!
//! Steps on different keys are independent, so each region gets its own. A range is handled region by region:
//! the response tells where the rest of it begins. Only a range that is destroyed goes to many regions at once.

use bytes::Bytes;
use proto::outcome::Response;
use proto::peer::Region;
use proto::txn::{self, Target, keys};

use super::{At, Join, Split, Told, Unplaced, by_region, unfailed};
use crate::raw::command::{Command, Read, Write};

/// Maximum number of regions in which one request destroys a range.
const DESTROYED_REGIONS_MAX: usize = 1024;

/// Rule by which the response of a step is joined from those of its parts.
#[derive(Debug)]
pub(super) enum TxnJoin {
    /// The parts, with the indexes of their keys among all `count`.
    Keys { of: Vec<(At, Vec<usize>)>, count: usize, writes: bool },
    /// The first parts of a range, and where the rest of it begins.
    Range { of: Vec<At>, rest: Option<Bytes> },
}

impl Split {
    /// Adds a step with these keys to the parts of its regions.
    pub(super) fn add_txn<'a>(
        &mut self,
        command: &Command,
        target: &Target<'_>,
        find: &impl Fn(&[u8]) -> Result<&'a Region, Unplaced>,
    ) -> Result<Join, Unplaced> {
        let join = match target {
            Target::Keys(all) => {
                let groups = by_region(all, |key| Ok(find(&keys::encode_key(key))?.id))?;
                let of = groups.into_iter().map(|(region, places)| {
                    let part = match command {
                        Command::Read(Read::Txn(read)) => {
                            Read::Txn(read.part(&places).into()).into()
                        }
                        Command::Write(Write::Txn(step)) => {
                            let write = step.write.part(&places);
                            Write::Txn(::txn::Command { write, ..**step }.into()).into()
                        }
                        other => other.clone(),
                    };
                    (self.put(region, part), places)
                });
                TxnJoin::Keys { of: of.collect(), count: all.len(), writes: !command.is_read() }
            }
            Target::Range(start, end) => self.add_txn_range(command, (start, *end), find)?,
        };
        Ok(Join::Txn(join))
    }

    /// Adds the first parts of a step on a range; the last one if it is read in descending order.
    fn add_txn_range<'a>(
        &mut self,
        command: &Command,
        (start, end): (&Bytes, Option<&Bytes>),
        find: &impl Fn(&[u8]) -> Result<&'a Region, Unplaced>,
    ) -> Result<TxnJoin, Unplaced> {
        let (descends, parts_max) = match command {
            Command::Read(Read::Txn(read)) => {
                (matches!(**read, txn::Read::Scan { reverse: true, .. }), 1)
            }
            Command::Write(Write::Txn(step))
                if matches!(step.write, txn::Write::DestroyRange { .. }) =>
            {
                (false, DESTROYED_REGIONS_MAX)
            }
            _ => (false, 1),
        };
        let last = end.map_or_else(keys::end, |end| keys::encode_key(end));
        let mut region = find(&keys::encode_key(start))?;
        while descends && !region.end.is_empty() && region.end < last {
            region = find(&region.end)?;
        }
        let mut of = Vec::new();
        loop {
            // The bounds of the region that cut the range.
            let (from, to) = keys::decode_bounds(region).unwrap_or_default();
            let from = Some(from).filter(|from| from > start);
            let to = to.filter(|to| end.is_none_or(|end| to < end));
            let part = with_range(command, from.as_ref().unwrap_or(start), to.as_ref().or(end));
            of.push(self.put(region.id, part));
            let rest = if descends { from } else { to };
            if rest.is_none() || of.len() == parts_max {
                return Ok(TxnJoin::Range { of, rest });
            }
            region = find(&region.end)?;
        }
    }
}

/// Returns the same step on another range.
fn with_range(command: &Command, start: &Bytes, end: Option<&Bytes>) -> Command {
    let mut command = command.clone();
    let range = match &mut command {
        Command::Read(Read::Txn(read)) => read.range_mut(),
        Command::Write(Write::Txn(step)) => step.write.range_mut(),
        _ => None,
    };
    if let Some(range) = range {
        (*range.0, *range.1) = (start.clone(), end.cloned());
    }
    command
}

impl TxnJoin {
    /// Joins the responses.
    pub(super) fn of(&self, parts: &[Vec<Told>]) -> Told {
        let at = |at: &At| &parts[at.0][at.1];
        match self {
            TxnJoin::Range { of, rest } => {
                let all: Vec<&Told> = of.iter().map(at).collect();
                let all = unfailed(&all, of.len() > 1)?;
                let is_done = |it: &Response| matches!(it, Response::Txn(it) if **it == txn::Response::Next(None));
                let mut response =
                    all.iter().copied().find(|it| !is_done(it)).unwrap_or(all[0]).clone();
                if let Response::Txn(part) = &mut response
                    && let Some(next) = part.next_mut()
                {
                    *next = next.take().or_else(|| rest.clone());
                }
                Ok(response)
            }
            TxnJoin::Keys { of, count, writes } => {
                let all: Vec<&Told> = of.iter().map(|(one, _)| at(one)).collect();
                let mut responses = Vec::new();
                for (response, (_, places)) in unfailed(&all, *writes)?.into_iter().zip(of) {
                    match response {
                        Response::Txn(response) => responses.push((&**response, &places[..])),
                        other => return Ok(other.clone()),
                    }
                }
                Ok(Response::Txn(Box::new(txn::Response::join(responses, *count))))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use engine::{Cf, Durability, Engine, Memory};
    use proto::outcome::Time;
    use proto::peer::RegionId;
    use proto::txn::{Mutation, Op, Prewrite, ReadPoint, Timestamp};

    use super::super::{Place, place};
    use super::*;
    use crate::raw::command::Chunk;
    use crate::raw::write::Writer;

    const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

    /// Executes a command in the regions of its keys, which end before `c` and before `e`.
    fn run(engine: &Memory, command: Command) -> txn::Response {
        let bounds = [Bytes::new(), keys::encode_key(b"c"), keys::encode_key(b"e"), Bytes::new()];
        let region = |at: usize| Region {
            id: RegionId(at as u64 + 1),
            start: bounds[at].clone(),
            end: bounds[at + 1].clone(),
            ..Region::default()
        };
        let regions: Vec<Region> = (0..3).map(region).collect();
        let region_of = |key: &[u8]| regions.iter().find(|it| it.contains(key));
        let execute = |chunk: &Chunk| {
            let mut writer = Writer::new(engine, Time(0), [false; Cf::ALL.len()], 100);
            let responses = chunk.commands.iter().map(|it| Ok(writer.execute(it).unwrap()));
            let responses: Vec<Told> = responses.collect();
            engine.write(writer.overlay.batch, Durability::Never).unwrap();
            responses
        };
        let chunk = Chunk::from(vec![command]);
        let told = match place(&chunk, region_of).unwrap() {
            Place::One(_) => execute(&chunk).remove(0),
            Place::Several(mut split) => {
                let parts = split.take_parts();
                let parts: Vec<Vec<Told>> = parts.iter().map(|(_, part)| execute(part)).collect();
                split.join(&parts).remove(0)
            }
            Place::Atomic(chunk) => panic!("{chunk:?} is no step of a transaction"),
        };
        match told {
            Ok(Response::Txn(response)) => *response,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn regions_together_do_what_one_would() {
        let engine = Memory::new();
        let all: Vec<Bytes> = KEYS.map(Bytes::from).to_vec();
        let put = |key: &Bytes| Mutation {
            key: key.clone(),
            op: Op::Put(key.clone()),
            is_locked: false,
            assertion: None,
        };
        let (start_ts, commit_ts) = (Timestamp(1), Timestamp(2));
        let primary = all[3].clone();
        let mutations = all.iter().map(put).collect();
        let prewrite =
            Prewrite { mutations, primary, start_ts, ttl_ms: 1000, ..Prewrite::default() };
        let locked = run(&engine, txn::Write::from(prewrite).into());
        assert_eq!(locked, txn::Response::Prewritten { min_commit_ts: None, commit_ts: None });
        let point = ReadPoint::at(commit_ts);
        let get = || txn::Read::BatchGet { keys: all.clone(), point: point.clone() };
        let txn::Response::Failed(locks) = run(&engine, get().into()) else {
            panic!("all keys are locked")
        };
        assert_eq!(locks.len(), KEYS.len());
        let commit = txn::Write::Commit { keys: all.clone(), start_ts, commit_ts };
        assert_eq!(run(&engine, commit.into()), txn::Response::Done);
        let values = all.iter().cloned().map(Some).collect();
        assert_eq!(run(&engine, get().into()), txn::Response::Values(values));

        let destroy = txn::Write::DestroyRange { start: "b".into(), end: Some("f".into()) };
        assert_eq!(run(&engine, destroy.into()), txn::Response::Next(None), "in one request");
        let left = vec![Some("a".into()), None, None, None, None, Some("f".into())];
        assert_eq!(run(&engine, get().into()), txn::Response::Values(left));
    }

    #[test]
    fn a_range_is_read_part_by_part_in_both_directions() {
        let engine = Memory::new();
        for (key, ts) in KEYS.into_iter().zip(1..) {
            let op = Op::Put(Bytes::new());
            let mutation = Mutation { key: key.into(), op, is_locked: false, assertion: None };
            let (start_ts, mutations) = (Timestamp(ts), vec![mutation]);
            let prewrite = Prewrite { mutations, start_ts, ..Prewrite::default() };
            run(&engine, txn::Write::from(prewrite).into());
            let (keys, commit_ts) = (vec![key.into()], Timestamp(ts));
            run(&engine, txn::Write::Commit { keys, start_ts, commit_ts: commit_ts.next() }.into());
        }
        for (reverse, limit) in [(false, 10), (false, 1), (true, 10), (true, 1)] {
            let (mut start, mut end) = (Bytes::from("b"), Some(Bytes::from("f")));
            let mut found = Vec::new();
            loop {
                let (point, keys_only) = (ReadPoint::at(Timestamp(99)), true);
                let (from, to) = (start.clone(), end.clone());
                let scan =
                    txn::Read::Scan { start: from, end: to, limit, reverse, keys_only, point };
                let txn::Response::Pairs { pairs, next } = run(&engine, scan.into()) else {
                    panic!("no key is locked")
                };
                found.extend(pairs.into_iter().map(|(key, _)| key));
                match next {
                    None => break,
                    Some(next) if reverse => end = Some(next),
                    Some(next) => start = next,
                }
            }
            let mut expected = vec!["b", "c", "d", "e"];
            if reverse {
                expected.reverse();
            }
            assert_eq!(found, expected, "reverse {reverse}, limit {limit}");
        }
    }
}
