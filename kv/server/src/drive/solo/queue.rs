//! The rounds that wait for the write thread, and their division into groups: [`Queue`].
//!
//! If one group held the requests of all clients, the workers would idle while it runs, and the write thread while they
//! answer it. So a large group takes only half of the commands in circulation, and the two halves alternate.

use std::collections::VecDeque;

use engine::Durability;
use node::Request;

use crate::service::Reply;

/// Returns the number of commands whose execution takes much longer than the fixed cost of a group: a hand-over to another
/// thread, and perhaps a sync. Larger parts leave a core idle for longer, and fit its cache less well.
pub(super) fn part_commands(durability: Durability) -> usize {
    if durability == Durability::Always { 256 } else { 64 }
}

/// Number of requests at which a group takes no further round.
const GROUP_MAX: usize = 4096;

/// Rounds that wait for the write thread, bounded by the admission of requests.
#[derive(Debug)]
pub(super) struct Queue<R = Reply> {
    /// Each round, with the number of its commands.
    pub(super) rounds: VecDeque<(Vec<Request<R>>, usize)>,
    pub(super) is_stopping: bool,
    queued: Size,
    /// The previous group, whose clients are likely to send again.
    last: Size,
    /// Number of requests at which the thread is woken.
    wanted: usize,
}

#[derive(Clone, Copy, Debug, Default)]
struct Size {
    requests: usize,
    commands: usize,
}

impl<R> Default for Queue<R> {
    fn default() -> Queue<R> {
        let (queued, last) = Default::default();
        Queue { rounds: VecDeque::new(), is_stopping: false, queued, last, wanted: 0 }
    }
}

impl<R> Queue<R> {
    pub(super) fn requests(&self) -> usize {
        self.queued.requests
    }

    pub(super) fn push(&mut self, round: Vec<Request<R>>, commands: usize) {
        self.queued.requests += round.len();
        self.queued.commands += commands;
        self.rounds.push_back((round, commands));
    }

    /// Makes the next group wait for as many requests as the previous one had.
    pub(super) fn await_burst(&mut self) {
        self.wanted = self.last.requests;
    }

    /// Whether the next group should wait no longer.
    pub(super) fn is_filled(&self) -> bool {
        self.queued.requests >= self.wanted
    }

    /// Takes the oldest rounds.
    pub(super) fn take_group(&mut self, durability: Durability) -> Vec<Request<R>> {
        let half = self.last.commands.midpoint(self.queued.commands).max(part_commands(durability));
        let (mut group, mut commands) = (Vec::new(), 0);
        while group.len() < GROUP_MAX
            && commands < half
            && let Some((mut round, count)) = self.rounds.pop_front()
        {
            group.append(&mut round);
            commands += count;
        }
        self.queued.requests -= group.len();
        self.queued.commands -= commands;
        (self.last, self.wanted) = (Size { requests: group.len(), commands }, 0);
        group
    }
}

#[cfg(test)]
mod tests {
    use engine::Cf;
    use node::{Chunk, Write};

    use super::*;

    /// Returns the sizes of the groups of 64 clients, each of which sends again while the next group runs.
    fn groups(depth: usize, first: usize, durability: Durability) -> Vec<usize> {
        let chunk =
            Chunk::from(vec![Write::Delete { cf: Cf::Default, keys: Vec::new() }.into(); depth]);
        let (mut queue, mut sizes) = (Queue::default(), Vec::new());
        let mut sent: Vec<_> =
            (0..64).map(|it| Request::new(chunk.clone().into(), 1, it)).collect();
        let mut answered = sent.split_off(first);
        for _ in 0..4 {
            sent.into_iter().for_each(|request| queue.push(vec![request], depth));
            let (group, served) = (queue.take_group(durability), sizes.iter().sum::<usize>());
            assert!(
                group.iter().zip(served..).all(|(it, turn)| it.reply == turn % 64),
                "out of order"
            );
            sizes.push(group.len());
            sent = std::mem::replace(&mut answered, group);
        }
        sizes
    }

    #[test]
    fn pipelines_settle_into_two_halves_and_small_groups_stay_whole() {
        assert_eq!(groups(16, 8, Durability::Always), [8, 32, 32, 32]);
        assert_eq!(groups(16, 64, Durability::Always), [32, 32, 32, 32]);
        assert_eq!(groups(1, 8, Durability::Always), [8, 56, 8, 56]);
    }

    #[test]
    fn groups_without_a_sync_are_halved_sooner() {
        assert_eq!(groups(4, 8, Durability::Always), [8, 56, 8, 56]);
        assert_eq!(groups(4, 8, Durability::Interval), [8, 32, 32, 32]);
    }
}
