//! The chunks of a group, and how they become one: [`Member`].
//!
//! The conditions of `WATCH` stand at the front of that chunk, so a group changes nothing if one of them fails. No other
//! member may have a watched key, since its write would come after the check.

use std::collections::{BTreeSet, HashMap};

use proto::outcome::Response;
use proto::peer::RegionId;

use crate::cluster::directory::Directory;
use crate::raw::command::{Chunk, Command, Write};
use crate::raw::format::encode_key;
use crate::raw::hold::Key;
use crate::raw::span::names_all_keys;
use crate::raw::watch::{conditions_len, guards};

/// Maximum size of a group: its keys, counted once for each command, and its bytes.
const KEYS_MAX: usize = 512;
const BYTES_MAX: usize = 1 << 20;

/// Keys, counted once for each command, and bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size(usize, usize);

/// The atomic chunk of a client, or the first commands of its pipeline.
#[derive(Debug)]
pub(in crate::cluster::router) struct Member<R> {
    pub(super) reply: R,
    pub(super) chunk: Chunk,
    /// The number of its first commands that check watched keys.
    conditions: usize,
    pub(super) deadline: u64,
    /// Each key once.
    pub(super) keys: Vec<Key>,
    pub(super) size: Size,
    pub(super) regions: BTreeSet<RegionId>,
}

/// Returns the regions of commands, if they can be part of a group. A condition other than those of `WATCH` would end
/// the commands of the others, and a region without a leader would stall them.
pub(in crate::cluster::router) fn regions_of(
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
    commands[conditions_len(commands)..]
        .iter()
        .all(is_plain)
        .then(|| commands.iter().flat_map(Command::keys).map(led).collect())?
}

/// Returns the first commands of a pipeline that run as one: all read or all write, and the last spans regions, as the first does.
pub(in crate::cluster::router) fn first_of<'a>(
    pipeline: &'a [Command],
    directory: &Directory,
) -> &'a [Command] {
    let (mut len, mut size) = (1, Size::default());
    for (at, command) in pipeline.iter().enumerate() {
        size = size.plus(Size(command.keys().len(), command.bytes()));
        let fits = size.fits() && command.is_read() == pipeline[0].is_read();
        match regions_of(std::slice::from_ref(command), directory).filter(|_| fits) {
            None => break,
            Some(regions) if regions.len() > 1 => len = at + 1,
            Some(_) => {}
        }
    }
    &pipeline[..len]
}

impl<R> Member<R> {
    pub(in crate::cluster::router) fn new(
        reply: R,
        chunk: Chunk,
        deadline: u64,
        regions: BTreeSet<RegionId>,
    ) -> Self {
        let mut keys: Vec<Key> = chunk.commands.iter().flat_map(Command::keys).collect();
        let size = Size(keys.len(), chunk.bytes());
        keys.sort_unstable();
        keys.dedup();
        let conditions = conditions_len(&chunk.commands);
        Member { reply, chunk, conditions, deadline, keys, size, regions }
    }

    pub(super) fn watched(&self) -> impl Iterator<Item = &Key> {
        guards(&self.chunk).map(|(key, _)| key)
    }

    /// Whether it has several commands of a pipeline. Its client asks again for those that get no response.
    pub(super) fn is_divisible(&self) -> bool {
        !self.chunk.is_atomic && self.chunk.commands.len() > 1
    }

    pub(super) fn halved(mut self) -> Self {
        self.chunk.commands.truncate(self.chunk.commands.len() / 2);
        Member::new(self.reply, self.chunk, self.deadline, self.regions)
    }
}

impl Size {
    pub(super) fn plus(self, Size(keys, bytes): Size) -> Size {
        Size(self.0 + keys, self.1 + bytes)
    }

    pub(super) fn fits(self) -> bool {
        self.0 <= KEYS_MAX && self.1 <= BYTES_MAX
    }
}

/// Divides members into groups. One whose watched key another has too runs alone.
pub(in crate::cluster::router) fn separate<R>(mut members: Vec<Member<R>>) -> Vec<Vec<Member<R>>> {
    let mut users: HashMap<Key, usize> =
        members.iter().flat_map(Member::watched).map(|key| (key.clone(), 0)).collect();
    for key in members.iter().flat_map(|it| &it.keys) {
        users.get_mut(key).into_iter().for_each(|count| *count += 1);
    }
    let alone = members.extract_if(.., |it| it.watched().any(|key| users[key] > 1));
    let mut groups: Vec<_> = alone.map(|it| vec![it]).collect();
    groups.extend(Some(members).filter(|it| !it.is_empty()));
    groups
}

/// Returns the chunk of a group.
pub(super) fn combined<R>(members: &[Member<R>]) -> Chunk {
    let conditions = members.iter().flat_map(|it| &it.chunk.commands[..it.conditions]);
    let others = members.iter().flat_map(|it| &it.chunk.commands[it.conditions..]);
    Chunk { commands: conditions.chain(others).cloned().collect(), is_atomic: true }
}

/// Whether a condition has ended that chunk.
pub(super) fn is_aborted<R>(members: &[Member<R>], responses: &[Response]) -> bool {
    responses.iter().take(conditions_of(members)).any(|it| *it != Response::Changed(true))
}

/// Returns the members with their shares of the responses to that chunk.
pub(super) fn divided<R>(
    members: Vec<Member<R>>,
    mut responses: Vec<Response>,
) -> impl Iterator<Item = (Member<R>, Vec<Response>)> {
    let mut others = responses.split_off(conditions_of(&members).min(responses.len())).into_iter();
    let mut conditions = responses.into_iter();
    members.into_iter().map(move |member| {
        let own = others.by_ref().take(member.chunk.commands.len() - member.conditions);
        let own = conditions.by_ref().take(member.conditions).chain(own).collect();
        (member, own)
    })
}

fn conditions_of<R>(members: &[Member<R>]) -> usize {
    members.iter().map(|it| it.conditions).sum()
}
