//! Rounds of the shards, in turn or side by side, and the work that they refer to the store.

use mark::mark;
use proto::peer::RegionId;

use super::Store;
use crate::machine::StateMachine;
use crate::peer::Peer;
use crate::peers::ShardPeers;
use crate::ready::Ready;
use crate::shard::{Input, KEPT_MAX, NextWrite, Referral, Shard, ShardState, Shared};
use crate::sharding::{ShardJob, Sharding};
use crate::status::Metrics;

/// The output of a shard that runs beside others.
type Output<M> = (Ready<M>, NextWrite, Metrics);

impl<M: StateMachine> Store<M> {
    /// Divides the regions into shards. With more than one, routine messages and reports take effect in the next
    /// [`Store::ready`] or [`Store::tick`], and one `Ready` may have a full batch of each shard.
    pub fn set_sharding(&mut self, sharding: Sharding) {
        self.take_inputs();
        let read_token = self.shards.iter().map(|shard| shard.read_token).max().unwrap_or(0);
        self.shards = (0..sharding.shards).map(|_| ShardState::new(read_token)).collect();
        self.peers.divide(sharding.shards);
        self.active.divide(sharding.shards);
        self.dirty.divide(sharding.shards);
        self.sharding = (sharding.shards > 1).then_some(sharding);
    }

    /// Passes an input to the shard of its region.
    pub(super) fn input(&mut self, input: Input<M::Response>) {
        let region = input.region();
        if self.sharding.is_some() {
            return self.shards[self.peers.shard_of(region)].inputs.push(input);
        }
        let (mut shard, peers) = self.shard(region);
        shard.take(peers.get_mut(&region).map(|peer| &mut **peer), input);
        self.handle_referrals();
    }

    /// Lets the shards handle the inputs that wait, since a later one must not pass them.
    pub(super) fn take_inputs(&mut self) {
        for place in 0..self.shards.len() {
            let (mut shard, peers) = self.shard_at(place);
            shard.take_inputs(peers);
        }
        self.handle_referrals();
    }

    /// Does the same for the shard of one region.
    pub(super) fn take_inputs_of(&mut self, region: RegionId) {
        let (mut shard, peers) = self.shard(region);
        shard.take_inputs(peers);
        self.handle_referrals();
    }

    pub(super) fn has_shard_work(&self) -> bool {
        let has_work =
            |shard: &ShardState<M>| !shard.inputs.is_empty() || !shard.referrals.is_empty();
        !self.dirty.is_empty() || self.shards.iter().any(has_work)
    }

    /// Runs rounds of the shards until they have no work, or the batch is full.
    pub(super) fn run_shards(&mut self) {
        loop {
            let inputs: usize = self.shards.iter().map(|shard| shard.inputs.len()).sum();
            let is_worth = |it: &Sharding| it.is_worth(inputs + self.dirty.len());
            if self.sharding.as_ref().is_some_and(is_worth) && !self.is_batch_full() {
                self.run_side_by_side().into_iter().for_each(|output| self.join(output));
            } else {
                for place in 0..self.shards.len() {
                    let (mut shard, peers) = self.shard_at(place);
                    shard.run(peers);
                }
            }
            self.handle_referrals();
            if !self.has_shard_work() || self.is_batch_full() {
                return;
            }
        }
    }

    fn is_batch_full(&self) -> bool {
        self.log.is_full(&self.out.logs, &self.config)
    }

    fn run_side_by_side(&mut self) -> Vec<Output<M>> {
        mark!("shards run side by side");
        let Store { config, links, addresses, tick, now, .. } = self;
        let shared = Shared { config, links, addresses, tick: *tick, now: *now };
        let mut outputs: Vec<Output<M>> = self.shards.iter().map(|_| Output::default()).collect();
        let mut jobs: Vec<ShardJob<'_>> = Vec::with_capacity(outputs.len());
        let sets = self.active.shards().iter_mut().zip(self.dirty.shards());
        let states = self.shards.iter_mut().zip(self.peers.shards());
        for (((state, peers), (active, dirty)), (out, log, metrics)) in
            states.zip(sets).zip(&mut outputs)
        {
            if !state.inputs.is_empty() || !dirty.is_empty() {
                let mut shard = Shard { shared, state, active, dirty, out, log, metrics };
                jobs.push(Box::new(move || shard.run(peers)));
            }
        }
        self.sharding.as_ref().expect("there are several shards").run(jobs);
        outputs
    }

    /// Adds the output of a shard to that of the store.
    fn join(&mut self, (mut out, mut log, metrics): Output<M>) {
        log.close(&mut out.logs);
        for batch in out.logs.drain(..) {
            self.log.roll(batch.bytes(), &mut self.out.logs, &self.config);
            self.log.batch.extend(batch);
        }
        self.log.portions.append(&mut log.portions);
        self.log.promises.append(&mut log.promises);
        self.out.append(out);
        self.metrics.add_counters(&metrics);
    }

    /// Does the work that the shards have left to the store.
    pub(super) fn handle_referrals(&mut self) {
        for place in 0..self.shards.len() {
            let mut referrals = std::mem::take(&mut self.shards[place].referrals);
            referrals.drain(..).for_each(|referral| self.handle_referral(referral));
            referrals.shrink_to(KEPT_MAX);
            // These may have led to others.
            referrals.append(&mut self.shards[place].referrals);
            self.shards[place].referrals = referrals;
        }
    }

    fn handle_referral(&mut self, referral: Referral<M::Local>) {
        match referral {
            Referral::Message(message) => self.step_in_store(*message),
            Referral::Merge(region, committed) => self.with_peer(region, |store, peer| {
                store.finish_sources(peer, &committed.0);
                store.out.tasks.push(peer.apply_task(committed));
                peer.referred = peer.referred.saturating_sub(1);
            }),
            Referral::Snapshot(region, message) => self.with_peer(region, |store, peer| {
                store.begin_sending(peer, *message);
            }),
            Referral::View(region) => self.with_peer(region, Store::take_view),
            Referral::LogRead(region) => self.begin_log_reads(region),
            Referral::Compaction(region) if !self.is_flushing => self.plan_compaction(vec![region]),
            Referral::Compaction(_) => {}
            Referral::Role(region) if self.peers.get(&region).is_some_and(|it| it.has_led) => {
                self.led.insert(region);
            }
            Referral::Role(region) => drop(self.led.remove(&region)),
            Referral::Commit(to, commit) => self.links.defer_commit(to, commit),
            Referral::CommitTold(to, region) => self.links.commit_told(to, region),
        }
    }

    /// Acts on a peer, which is out of the store meanwhile.
    pub(super) fn with_peer(
        &mut self,
        region: RegionId,
        act: impl FnOnce(&mut Self, &mut Peer<M::Local>),
    ) {
        if let Some(mut peer) = self.peers.remove(&region) {
            act(self, &mut peer);
            self.peers.insert(region, peer);
        }
    }

    /// Returns the peer of a region with its shard.
    pub(super) fn peer_in_shard(
        &mut self,
        region: RegionId,
    ) -> Option<(Shard<'_, M>, &mut Peer<M::Local>)> {
        let (shard, peers) = self.shard(region);
        Some((shard, peers.get_mut(&region)?))
    }

    /// Returns the shard of a region, with its peers. Its output is the store's.
    pub(super) fn shard(&mut self, region: RegionId) -> (Shard<'_, M>, &mut ShardPeers<M::Local>) {
        self.shard_at(self.peers.shard_of(region))
    }

    fn shard_at(&mut self, place: usize) -> (Shard<'_, M>, &mut ShardPeers<M::Local>) {
        let Store { config, links, addresses, tick, now, out, log, metrics, .. } = self;
        let shared = Shared { config, links, addresses, tick: *tick, now: *now };
        let (active, dirty) = (&mut self.active.shards()[place], &mut self.dirty.shards()[place]);
        let shard =
            Shard { shared, state: &mut self.shards[place], active, dirty, out, log, metrics };
        (shard, &mut self.peers.shards()[place])
    }
}
