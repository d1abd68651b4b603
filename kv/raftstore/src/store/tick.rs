//! The passing of time: [`Store::tick`].

use mark::mark;
use proto::peer::{PeerBody, PeerMessage, RegionError, RegionId};

use super::Store;
use super::gone::Asked;
use crate::config::Config;
use crate::machine::StateMachine;
use crate::peer::Peer;
use crate::proposals::Failed;
use crate::ready::{Answer, Ready};
use crate::snapshot::TickResult;
use crate::status::Metrics;
use crate::task::Task;

impl<M: StateMachine> Store<M> {
    /// Advances the logical clock by one tick. Regions that hibernate are not visited.
    pub fn tick(&mut self) {
        self.take_inputs();
        self.tick += 1;
        self.stall.tick(self.oldest_write());
        self.backlog.is_due = true;
        self.waking.begin_tick();
        for (store, change) in self.links.tick(self.tick) {
            self.link_changed(store, change);
        }
        self.wake_next();
        self.pass_turns();
        self.tick_rounds();
        let active: Vec<RegionId> = self.active.iter().collect();
        let mut failed = Vec::new();
        active.iter().for_each(|region| self.tick_region(*region, &mut failed));
        self.fail(failed);
        if self.tick.is_multiple_of(u64::from(self.config.compact_ticks)) {
            self.plan_compaction(active);
        }
        self.check_hibernating();
        self.notices.tick(&self.links, &self.config, &mut self.out.messages);
        self.expire_early();
    }

    fn tick_region(&mut self, id: RegionId, failed: &mut Vec<Failed>) {
        let (now, config) = (self.tick, &self.config);
        let Some(peer) = self.peers.get_mut(&id) else { return };
        peer.prefetch();
        let hibernation = &mut peer.hibernation;
        hibernation.idle_ticks = hibernation.idle_ticks.saturating_add(1);
        hibernation.unheard_ticks = hibernation.unheard_ticks.saturating_add(1);
        let is_covered = peer.tick_unless_covered(&self.links, config);
        let is_stale = peer.is_stale(config.stale_ticks) && !is_covered;
        if is_covered {
            peer.silent_ticks = 0;
            if peer.may_rest(&self.links, config) {
                peer.hibernate(now);
                self.active.remove(&id);
                return;
            }
        } else if peer.silent_ticks % (config.heartbeat_ticks + 1) == 1
            && let Some(to) = peer.linked_leader(&self.links)
        {
            mark!("a follower asks its leader for a heartbeat");
            self.out.messages.push(PeerMessage { to, ..peer.message(PeerBody::WakeUp) });
        } else if self.links.is_on() && peer.is_waiting_in_vain(config) {
            self.out.messages.extend(peer.to_others(&PeerBody::WakeUp));
        }
        peer.tick_joint(config);
        peer.node.storage_mut().tick(config.election_ticks);
        peer.proposals.expire(now, failed);
        peer.reads.expire(now, failed);
        self.metrics.entries_proposed += peer.propose_gathered(config, self.now, failed);
        if let Some((_, tag)) = peer.change.take_if(|(_, tag)| tag.deadline <= now) {
            let reason = "it was not confirmed within its time".to_owned();
            let result = Err(RegionError::Undetermined { reason });
            self.out.changes.push(Answer { tag: tag.tag, result });
        }
        tick_snapshots(id, peer, config, &mut self.metrics, &mut self.out);
        let is_idle = peer.hibernation.idle_ticks >= config.hibernate_ticks;
        if peer.node.has_ready() || peer.reads.has_gathered() || is_idle && peer.node.is_leader() {
            self.dirty.insert(id);
        }
        let is_damaged = peer.repair.is_some();
        let is_comparing = peer.comparison.as_ref().is_some_and(|it| !it.is_over);
        let source = peer.merge.source().cloned();
        if is_stale {
            self.ask_whether_member(id, Asked::All);
        }
        if is_damaged {
            self.tick_repair(id);
        }
        if is_comparing {
            self.tick_comparison(id);
        }
        if let Some(source) = source {
            self.advance_merge(id, &source);
        }
    }
}

/// Advances the clocks of a region's snapshots.
fn tick_snapshots<M: StateMachine>(
    region: RegionId,
    peer: &mut Peer<M::Local>,
    config: &Config,
    metrics: &mut Metrics,
    out: &mut Ready<M>,
) {
    let give_up = config.snapshot_ticks;
    if let Some((_, idle)) = &mut peer.source {
        *idle = if peer.outgoing.is_empty() { *idle + 1 } else { 0 };
        if *idle > give_up {
            // A view keeps old data in the engine.
            mark!("a view that nobody wants is dropped");
            peer.drop_source();
        }
    }
    let mut given_up = Vec::new();
    let (me, epoch) = (peer.me, peer.region.epoch);
    for (to, outgoing) in &mut peer.outgoing {
        match outgoing.tick(config.resend_ticks, give_up) {
            TickResult::Wait => {}
            TickResult::GiveUp => given_up.push(*to),
            TickResult::Resend(chunks) => {
                mark!("chunks are sent again");
                let to = peer.region.peer(*to).or_else(|| peer.strangers.get(to).copied());
                out.messages.extend(to.into_iter().flat_map(|to| {
                    chunks.iter().cloned().map(move |chunk| PeerMessage {
                        region,
                        from: me,
                        to,
                        epoch,
                        time: 0,
                        body: PeerBody::Chunk(chunk),
                    })
                }));
            }
        }
    }
    for to in given_up {
        mark!("a snapshot is given up by its sender");
        metrics.snapshots_given_up += 1;
        peer.outgoing.remove(&to);
        // A receiver without room would otherwise keep one view open, and old data on this disk, for ever.
        peer.drop_source();
        peer.node.report_snapshot(to, false);
    }
    if let Some(incoming) = &mut peer.incoming {
        incoming.silent_ticks += 1;
        if incoming.silent_ticks > give_up {
            mark!("a snapshot is given up by its receiver");
            let snapshot = incoming.snapshot;
            peer.incoming = None;
            out.tasks.push(Task::Unstage { region, snapshot });
        }
    }
}
