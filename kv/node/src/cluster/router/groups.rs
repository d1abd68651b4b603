//! Group commit for atomic chunks over several regions: [`Groups`].
//!
//! Chunks with a common key hold it one after the other, each for several rounds of raft. So those that arrive while one
//! runs wait here, and then run as a single chunk with all their commands in the order of their arrival.
//!
//! ```text
//!   running   MGET a z ───────────────┐ MSET a 1 z 1, MGET a y, MGET b z ──┐
//!   waiting      MSET a 1 z 1, ... ───┘          ...                    ───┘
//! ```
//!
//! A group waits for each of its regions, so chunks that meet by chance join only if they have nearly the same ones. Those with
//! a *hot* key join in any case, and so do whole groups: they would wait for each other anyway.

mod member;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use mark::mark;
use proto::outcome::{Effect, Failure, Outcome, RequestError, Response};
use proto::peer::RegionId;
use proto::store::outcome_bytes;

use crate::raw::command::Chunk;
use crate::raw::hold::Key;
use member::{Size, combined, divided, is_aborted};

pub(super) use member::{Member, first_of, regions_of, separate};

/// Bytes of responses that a group aims at, going by the group before it.
const RESPONSE_BYTES: usize = 8 << 20;

/// Regions that a group may have beyond those of a chunk that joins it, unless that has a hot key.
const EXTRA_REGIONS_MAX: usize = 4;

/// Number of running and waiting chunks that make a key hot.
const HOT_CHUNKS: usize = 2;

/// Ticks after which chunks no longer wait for the group before them, which may be stuck in a region that they don't need.
const WAIT_TICKS: u64 = 4;

/// The groups that this store runs, and the chunks that wait for them.
#[derive(Debug)]
pub(super) struct Groups<R> {
    running: BTreeMap<u64, Group<R>>,
    claims: HashMap<Key, Claim>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Claim {
    /// The newest running group that has the key.
    group: u64,
    /// The number of chunks that have come for the key since it was last without a claim.
    chunks: usize,
}

#[derive(Debug)]
struct Group<R> {
    members: Vec<Member<R>>,
    /// The members of the next group, and the tick at which the first came.
    waiting: Vec<Member<R>>,
    waiting_since: u64,
    waiting_size: Size,
    /// The regions of both.
    regions: BTreeSet<RegionId>,
}

/// What follows from the end of a group.
#[derive(Debug)]
pub(super) struct Ended<R> {
    pub(super) answers: Vec<(R, Outcome)>,
    /// The groups to begin.
    pub(super) next: Vec<Vec<Member<R>>>,
}

impl<R> Default for Groups<R> {
    fn default() -> Groups<R> {
        Groups { running: BTreeMap::new(), claims: HashMap::new() }
    }
}

impl<R> Groups<R> {
    /// Lets a chunk wait for the group that has its hottest key. Returns it if it is to begin a group now.
    pub(super) fn join(&mut self, member: Member<R>, now: u64) -> Option<Member<R>> {
        // It is about to be aborted.
        if member.watched().any(|key| self.claims.contains_key(key)) {
            return Some(member);
        }
        let claimed =
            member.keys.iter().filter_map(|key| Some((self.claims.get(key)?.chunks, key)));
        let hottest = claimed.max();
        let Some(claim) = hottest.and_then(|(_, key)| self.claims.get_mut(key)) else {
            return Some(member);
        };
        let group = self.running.get_mut(&claim.group).expect("a claim ends with its group");
        if claim.chunks < HOT_CHUNKS
            && group.regions.difference(&member.regions).nth(EXTRA_REGIONS_MAX).is_some()
        {
            return Some(member);
        }
        claim.chunks += 1;
        if !group.waiting_size.plus(member.size).fits() {
            return Some(member);
        }
        group.add_waiting(member, now);
        None
    }

    /// Records a group as running. Returns its chunk and its deadline.
    pub(super) fn begin(&mut self, number: u64, members: Vec<Member<R>>) -> (Chunk, u64) {
        if members.len() > 1 {
            mark!("atomic chunks with a common key run as one");
        }
        for key in members.iter().flat_map(|it| &it.keys) {
            let claim = self.claims.entry(key.clone()).or_default();
            *claim = Claim { group: number, chunks: claim.chunks + 1 };
        }
        let chunk = combined(&members);
        let deadline = members.iter().map(|it| it.deadline).min().expect("a group has members");
        let regions = members.iter().flat_map(|it| &it.regions).copied().collect();
        let (waiting, waiting_since, waiting_size) = Default::default();
        self.running
            .insert(number, Group { members, waiting, waiting_since, waiting_size, regions });
        (chunk, deadline)
    }

    /// Divides the outcome of a group among its members.
    pub(super) fn end(&mut self, number: u64, outcome: Outcome) -> Ended<R> {
        let Group { mut members, mut waiting, waiting_since, waiting_size, .. } =
            self.remove(number);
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
            Ok(responses) if is_shared && is_aborted(&members, &responses) => {
                let half = members.split_off(members.len() / 2);
                ended.next.extend([members, half]);
            }
            Ok(responses) => {
                for (member, own) in divided(members, responses) {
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
        if waiting.len() <= next_len
            && let Some(rival) = self.rival_of(&waiting, waiting_size)
        {
            waiting.drain(..).for_each(|member| rival.add_waiting(member, waiting_since));
        }
        while !waiting.is_empty() {
            ended.next.push(waiting.drain(..next_len.min(waiting.len())).collect());
        }
        ended
    }

    /// Returns a running group that has a hot key of some chunks, and room for them to wait.
    fn rival_of(&mut self, members: &[Member<R>], size: Size) -> Option<&mut Group<R>> {
        let claims = members.iter().flat_map(|it| &it.keys).filter_map(|key| self.claims.get(key));
        let mut rivals = claims.filter(|it| it.chunks >= HOT_CHUNKS).map(|it| it.group);
        let rival = rivals.find(|it| self.running[it].waiting_size.plus(size).fits())?;
        self.running.get_mut(&rival)
    }

    /// Ends a group that has had no effect. Returns the reply, the chunk and the deadline of each that was in it or behind it.
    pub(super) fn disband(&mut self, number: u64) -> Vec<(R, Chunk, u64)> {
        let Group { members, waiting, .. } = self.remove(number);
        members.into_iter().chain(waiting).map(|it| (it.reply, it.chunk, it.deadline)).collect()
    }

    fn remove(&mut self, number: u64) -> Group<R> {
        let group = self.running.remove(&number).expect("it runs");
        for key in group.members.iter().flat_map(|it| &it.keys) {
            if self.claims.get(key).is_some_and(|it| it.group == number) {
                self.claims.remove(key);
            }
        }
        group
    }

    /// Takes the groups that have waited for too long.
    pub(super) fn take_overdue(&mut self, now: u64) -> Vec<Vec<Member<R>>> {
        let is_due =
            |it: &&mut Group<R>| !it.waiting.is_empty() && it.waiting_since + WAIT_TICKS <= now;
        self.running.values_mut().filter(is_due).map(Group::take_waiting).collect()
    }

    /// Returns the number of chunks that wait.
    pub(super) fn len(&self) -> usize {
        self.running.values().map(|it| it.waiting.len()).sum()
    }
}

impl<R> Group<R> {
    fn add_waiting(&mut self, member: Member<R>, since: u64) {
        if self.waiting.is_empty() || since < self.waiting_since {
            self.waiting_since = since;
        }
        self.waiting_size = self.waiting_size.plus(member.size);
        self.regions.extend(&member.regions);
        self.waiting.push(member);
    }

    fn take_waiting(&mut self) -> Vec<Member<R>> {
        self.waiting_size = Size::default();
        std::mem::take(&mut self.waiting)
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
