//! Group commit for atomic chunks over several regions: [`Groups`].
//!
//! Chunks with a common key hold it one after the other, each for several rounds of raft. So those that arrive while one
//! runs wait here, and then run as a single chunk with all their commands in the order of their arrival.
//!
//! ```text
//!   running   MGET a z ───────────────┐ MSET a 1 z 1, MGET a y, MGET b z ──┐
//!   waiting      MSET a 1 z 1, ... ───┘          ...                    ───┘
//! ```

use std::collections::{BTreeMap, BTreeSet, HashMap};

use mark::mark;
use proto::outcome::{Effect, Failure, Outcome, RequestError, Response};
use proto::peer::RegionId;
use proto::store::outcome_bytes;

use crate::cluster::directory::Directory;
use crate::raw::command::{Chunk, Command, Write};
use crate::raw::format::encode_key;
use crate::raw::hold::Key;
use crate::raw::span::names_all_keys;

/// Maximum size of a group: its keys, counted once for each command, and its bytes.
const KEYS_MAX: usize = 512;
const BYTES_MAX: usize = 1 << 20;

/// Bytes of responses that a group aims at, going by the group before it.
const RESPONSE_BYTES: usize = 8 << 20;

/// Regions that a group may have beyond those of a chunk that joins it. It waits for each of them.
const EXTRA_REGIONS_MAX: usize = 4;

/// Ticks after which chunks no longer wait for the group before them, which may be stuck in a region that they don't need.
const WAIT_TICKS: u64 = 4;

/// The groups that this store runs, and the chunks that wait for them.
#[derive(Debug)]
pub(super) struct Groups<R> {
    running: BTreeMap<u64, Group<R>>,
    /// The newest running group that has each key.
    claims: HashMap<Key, u64>,
}

#[derive(Debug)]
struct Group<R> {
    members: Vec<Member<R>>,
    /// The members of the next group, and the tick at which the first came.
    waiting: Vec<Member<R>>,
    waiting_since: u64,
    /// The regions of both.
    regions: BTreeSet<RegionId>,
}

/// The atomic chunk of a client, or the first commands of its pipeline.
#[derive(Debug)]
pub(super) struct Member<R> {
    reply: R,
    chunk: Chunk,
    deadline: u64,
    keys: Vec<Key>,
    regions: BTreeSet<RegionId>,
}

/// What follows from the end of a group.
#[derive(Debug)]
pub(super) struct Ended<R> {
    pub(super) answers: Vec<(R, Outcome)>,
    /// The groups to begin.
    pub(super) next: Vec<Vec<Member<R>>>,
}

/// Returns the regions of commands, if they can be part of a group. A condition would end the commands of the others, and a
/// region without a leader would stall them.
pub(super) fn regions_of(
    commands: &[Command],
    directory: &Directory,
) -> Option<BTreeSet<RegionId>> {
    let is_plain = |it: &Command| {
        names_all_keys(it) && !matches!(it, Command::Write(Write::Hold(_) | Write::Expect { .. }))
    };
    let led = |(_, key): Key| {
        let id = directory.region_of(&encode_key(&key))?.id;
        directory.leader(id).map(|_| id)
    };
    commands
        .iter()
        .all(is_plain)
        .then(|| commands.iter().flat_map(Command::keys).map(led).collect())?
}

/// Returns the first commands of a pipeline that run as one: all read or all write, and the last spans regions, as the first does.
pub(super) fn first_of<'a>(pipeline: &'a [Command], directory: &Directory) -> &'a [Command] {
    let (mut len, mut keys, mut bytes) = (1, 0, 0);
    for (at, command) in pipeline.iter().enumerate() {
        (keys, bytes) = (keys + command.keys().len(), bytes + command.bytes());
        let fits =
            keys <= KEYS_MAX && bytes <= BYTES_MAX && command.is_read() == pipeline[0].is_read();
        match regions_of(std::slice::from_ref(command), directory).filter(|_| fits) {
            None => break,
            Some(regions) if regions.len() > 1 => len = at + 1,
            Some(_) => {}
        }
    }
    &pipeline[..len]
}

impl<R> Member<R> {
    pub(super) fn new(reply: R, chunk: Chunk, deadline: u64, regions: BTreeSet<RegionId>) -> Self {
        let keys = chunk.commands.iter().flat_map(Command::keys).collect();
        Member { reply, chunk, deadline, keys, regions }
    }

    /// Whether it has several commands of a pipeline. Its client asks again for those that get no response.
    fn is_divisible(&self) -> bool {
        !self.chunk.is_atomic && self.chunk.commands.len() > 1
    }

    fn halved(mut self) -> Self {
        self.chunk.commands.truncate(self.chunk.commands.len() / 2);
        Member::new(self.reply, self.chunk, self.deadline, self.regions)
    }
}

impl<R> Default for Groups<R> {
    fn default() -> Groups<R> {
        Groups { running: BTreeMap::new(), claims: HashMap::new() }
    }
}

impl<R> Groups<R> {
    /// Lets a chunk wait for a group that has one of its keys. Returns it if it is to begin a group now.
    pub(super) fn join(&mut self, member: Member<R>, now: u64) -> Option<Member<R>> {
        let number = member.keys.iter().find_map(|key| self.claims.get(key));
        let group = number.and_then(|number| self.running.get_mut(number));
        let Some(group) = group.filter(|it| it.has_room_for(&member)) else { return Some(member) };
        if group.waiting.is_empty() {
            group.waiting_since = now;
        }
        group.regions.extend(&member.regions);
        group.waiting.push(member);
        None
    }

    /// Records a group as running. Returns its chunk and its deadline.
    pub(super) fn begin(&mut self, number: u64, members: Vec<Member<R>>) -> (Chunk, u64) {
        if members.len() > 1 {
            mark!("atomic chunks with a common key run as one");
        }
        let keys = members.iter().flat_map(|it| &it.keys);
        self.claims.extend(keys.map(|key| (key.clone(), number)));
        let commands = members.iter().flat_map(|it| &it.chunk.commands).cloned().collect();
        let deadline = members.iter().map(|it| it.deadline).min().expect("a group has members");
        let regions = members.iter().flat_map(|it| &it.regions).copied().collect();
        self.running
            .insert(number, Group { members, waiting: Vec::new(), waiting_since: 0, regions });
        (Chunk { commands, is_atomic: true }, deadline)
    }

    /// Divides the outcome of a group among its members.
    pub(super) fn end(&mut self, number: u64, outcome: Outcome) -> Ended<R> {
        let Group { members, mut waiting, .. } = self.running.remove(&number).expect("it runs");
        for key in members.iter().flat_map(|it| &it.keys) {
            if self.claims.get(key) == Some(&number) {
                self.claims.remove(key);
            }
        }
        let next_len = (RESPONSE_BYTES * members.len() / outcome_bytes(&outcome).max(1)).max(1);
        let mut ended = Ended { answers: Vec::new(), next: Vec::new() };
        let is_shared = members.len() > 1;
        let mut again = |member: Member<R>| {
            ended.next.push(vec![if is_shared { member } else { member.halved() }]);
        };
        match outcome {
            outcome
                if (is_shared || members[0].is_divisible()) && may_be_fault_of_one(&outcome) =>
            {
                members.into_iter().for_each(again);
            }
            Ok(responses) => {
                let mut responses = responses.into_iter();
                for member in members {
                    let own: Vec<Response> =
                        responses.by_ref().take(member.chunk.commands.len()).collect();
                    // The limit on responses holds for the whole group.
                    let is_cut = own
                        .iter()
                        .any(|it| matches!(it, Response::Failed(Failure::TooMuch { .. })));
                    match is_cut && member.chunk.is_read() && (is_shared || member.is_divisible()) {
                        true => again(member),
                        false => ended.answers.push((member.reply, Ok(own))),
                    }
                }
            }
            Err(error) => {
                ended.answers.extend(members.into_iter().map(|it| (it.reply, Err(error.clone()))));
            }
        }
        while !waiting.is_empty() {
            ended.next.push(waiting.drain(..next_len.min(waiting.len())).collect());
        }
        ended
    }

    /// Takes the groups that have waited for too long.
    pub(super) fn take_overdue(&mut self, now: u64) -> Vec<Vec<Member<R>>> {
        let is_due =
            |it: &&mut Group<R>| !it.waiting.is_empty() && it.waiting_since + WAIT_TICKS <= now;
        self.running.values_mut().filter(is_due).map(|it| std::mem::take(&mut it.waiting)).collect()
    }

    /// Returns the number of chunks that wait.
    pub(super) fn len(&self) -> usize {
        self.running.values().map(|it| it.waiting.len()).sum()
    }
}

impl<R> Group<R> {
    fn has_room_for(&self, member: &Member<R>) -> bool {
        let all = || self.waiting.iter().chain([member]);
        self.regions.difference(&member.regions).count() <= EXTRA_REGIONS_MAX
            && all().map(|it| it.keys.len()).sum::<usize>() <= KEYS_MAX
            && all().map(|it| it.chunk.bytes()).sum::<usize>() <= BYTES_MAX
    }
}

/// Whether a group has changed nothing, and some of its members may succeed by themselves.
fn may_be_fault_of_one(outcome: &Outcome) -> bool {
    match outcome {
        Ok(responses) => responses.iter().all(|it| matches!(it, Response::Failed(_))),
        Err(RequestError::NoLeader | RequestError::Stopped) => false,
        Err(error) => error.effect() == Effect::None,
    }
}
