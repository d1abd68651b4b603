//! The one definition of a cluster's health, which every command, page and metric shows.
//!
//! A voter *works* if its store is not silent and its leader's store is connected to it.
//!
//! | a region is | if |
//! |---|---|
//! | unavailable | no leader has reported it, the leader is silent or has stepped down, or no quorum works |
//! | under-replicated | it has too few voters, or one does not work, has lagged for seconds or has damaged data |
//! | at risk | it is under-replicated, and the remaining voters are a bare quorum |
//!
//! Health is computed on request, in one pass over the regions.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::monitor::{Health, Pulse, Report, Verdict};
use proto::peer::{Peer, StoreId};

use super::Leadership;
use crate::error::Error;
use crate::regions::Known;
use crate::state::Phase;

/// Time that the parts of a split region get to report themselves, and a new leader's followers to answer it.
const SETTLE_MS: u64 = 3000;

/// Maximum number of stores that the summary names for one cause.
const NAMED_MAX: usize = 5;

impl Leadership {
    pub(super) fn pulse(&mut self, pulse: Pulse) -> Result<Report, Error> {
        let ours = self.saving.state().cluster;
        if pulse.cluster != ours {
            return Err(Error::WrongCluster { theirs: pulse.cluster, ours });
        }
        let registered = &self.record(pulse.store)?.addresses.peer;
        if !pulse.address.is_empty() && !registered.is_empty() && pulse.address != *registered {
            return Ok(Report::Superseded(registered.clone()));
        }
        for (region, commands) in &pulse.commands {
            self.regions.served(*region, *commands, self.now_ms);
        }
        self.liveness.pulse(pulse);
        Ok(Report::Done)
    }

    /// Whether a store was not heard in the last seconds, or its heartbeats have stopped although its process lives.
    pub(super) fn is_silent(&self, store: StoreId) -> bool {
        self.liveness.is_silent(store)
            || self.stores.get(store).is_disconnected(&self.saving.state().config, self.now_ms)
    }

    pub(super) fn health(&self) -> Health {
        let state = self.saving.state();
        let members = state.stores.iter().filter(|(_, record)| record.phase != Phase::Removed);
        let members: Vec<StoreId> = members.map(|(store, _)| *store).collect();
        let silent: BTreeSet<StoreId> =
            members.iter().copied().filter(|store| self.is_silent(*store)).collect();
        let is_short =
            |store: &StoreId| self.stores.get(*store).is_short && !silent.contains(store);
        let short: BTreeSet<StoreId> = members.iter().copied().filter(is_short).collect();
        let slow: BTreeSet<StoreId> =
            members.iter().copied().filter(|store| self.liveness.has_slow_disk(*store)).collect();
        let lags = |store: &StoreId| self.liveness.is_laggard(*store) && !silent.contains(store);
        let laggards: BTreeSet<StoreId> = members.iter().copied().filter(lags).collect();
        let mut survey = Survey::new(self, silent);
        let mut health = Health::default();
        if !state.is_founded {
            health.summary = "no store has founded the cluster yet".to_owned();
            return health;
        }
        survey.judge_all(&mut health);
        let is_early = survey.has_new_gap && !self.is_planning
            || !members.iter().all(|store| self.liveness.is_decided(*store));
        let regions = count(self.regions.len() as u64, "region");
        let effect;
        (health.verdict, effect) = if health.unavailable.regions > 0 {
            let lost = count(health.unavailable.regions, "region");
            (Verdict::Unavailable, format!("the keys of {lost} cannot be served"))
        } else if is_early {
            (Verdict::Unknown, "the scheduler is still collecting reports".to_owned())
        } else if survey.unsound > 0 {
            let unsound = count(survey.unsound, "region");
            (
                Verdict::Degraded,
                format!("no working replica of {unsound} is sound, so requests may fail"),
            )
        } else if health.at_risk.regions > 0 {
            let at_risk = count(health.at_risk.regions, "region");
            (Verdict::Degraded, format!("one more failure would make {at_risk} unavailable"))
        } else if health.under_replicated > 0 {
            let lacking = count(health.under_replicated, "region");
            (Verdict::Degraded, format!("replicas of {lacking} are missing"))
        } else if !short.is_empty() {
            (Verdict::Degraded, "writes may be refused".to_owned())
        } else if !slow.is_empty() {
            (Verdict::Degraded, "writes may be delayed".to_owned())
        } else {
            let stores = count((members.len() - survey.silent.len()) as u64, "store");
            (Verdict::Healthy, format!("{regions} on {stores}, with all replicas"))
        };
        let (stores, replicas) = (members.len() as u64, u64::from(state.config.replicas));
        health.gc_stall = self.collector.stall(self.now_ms).filter(|_| state.config.gc_keep_ms > 0);
        let parts = [
            Some(effect),
            name(&survey.silent, "silent"),
            name(&survey.cut, "cut off from a leader"),
            name(&survey.unknown, "not registered"),
            name(&survey.damaged, "holding damaged data"),
            name(&short, "short of disk space"),
            name(&slow, "slow to write to disk"),
            name(&laggards, "slow to answer the others"),
            (stores < replicas)
                .then(|| format!("{} cannot hold {replicas} replicas", count(stores, "store"))),
            health.gc_stall.as_ref().map(|cause| format!("garbage collection is stalled: {cause}")),
        ];
        health.summary = parts.into_iter().flatten().collect::<Vec<_>>().join("; ");
        health.silent_stores = survey.silent.into_iter().collect();
        health
    }
}

/// A pass over all regions.
struct Survey<'a> {
    leadership: &'a Leadership,
    silent: BTreeSet<StoreId>,
    /// Stores that the scheduler hears, but a leader does not reach.
    cut: BTreeSet<StoreId>,
    /// Stores with a voter that a recovery has left out.
    unknown: BTreeSet<StoreId>,
    /// Stores with a working voter whose data is damaged.
    damaged: BTreeSet<StoreId>,
    /// Number of regions in which that is so of every working voter.
    unsound: u64,
    /// Whether some keys have no report, and may still get one in time.
    has_new_gap: bool,
}

impl<'a> Survey<'a> {
    fn new(leadership: &'a Leadership, silent: BTreeSet<StoreId>) -> Survey<'a> {
        let (cut, unknown, damaged) = Default::default();
        Survey { leadership, silent, cut, unknown, damaged, unsound: 0, has_new_gap: false }
    }

    fn judge_all(&mut self, health: &mut Health) {
        // The first key that is not judged, and when the region before it got its range.
        let mut next = Some((Bytes::new(), 0));
        for known in self.leadership.regions.from(&[]) {
            let region = known.region();
            if let Some((start, since_ms)) = next.filter(|(start, _)| *start < region.start) {
                self.judge_gap(&start, &region.start, since_ms.max(known.range_since_ms), health);
            }
            self.judge(known, health);
            next = (!region.end.is_empty()).then(|| (region.end.clone(), known.range_since_ms));
        }
        if let Some((start, since_ms)) = next {
            self.judge_gap(&start, &Bytes::new(), since_ms, health);
        }
    }

    fn judge_gap(&mut self, start: &Bytes, end: &Bytes, since_ms: u64, health: &mut Health) {
        match self.leadership.now_ms - since_ms < SETTLE_MS {
            true => self.has_new_gap = true,
            false => health.unavailable.push(start, end),
        }
    }

    fn judge(&mut self, known: &Known, health: &mut Health) {
        let Leadership { liveness, regions, stores, saving, now_ms, .. } = self.leadership;
        let (region, leader) = (known.region(), known.report.leader.store);
        // Its count of leaders confirms the pulse, which may be older than its last election.
        let has_stepped_down = liveness.is_leaderless(leader, region.id)
            && regions
                .load(leader)
                .is_some_and(|it| stores.get(leader).leaders < it.leaders.len() as u64);
        if self.silent.contains(&leader) {
            return health.unavailable.push(&region.start, &region.end);
        }
        let has_lagged = known.lagging_since_ms.is_some_and(|since| now_ms - since >= SETTLE_MS);
        let lags =
            |peer: Peer| has_lagged && known.report.pending.iter().any(|it| it.id == peer.id);
        let (mut voters, mut working, mut sound, mut current) = (0, 0, 0, 0);
        for peer in known.voters() {
            voters += 1;
            if self.silent.contains(&peer.store) {
                continue;
            }
            // A store that is not registered may well work, but cannot restart.
            let is_registered = saving.state().stores.contains_key(&peer.store);
            self.unknown.extend((!is_registered).then_some(peer.store));
            if liveness.is_cut(leader, peer.store) {
                self.cut.insert(peer.store);
                continue;
            }
            working += 1;
            if liveness.is_damaged(peer.store, region.id) {
                self.damaged.insert(peer.store);
                continue;
            }
            sound += 1;
            current += u32::from(is_registered && !lags(peer));
        }
        self.unsound += u64::from(working > 0 && sound == 0);
        let quorum = voters / 2 + 1;
        if has_stepped_down || working < quorum {
            health.unavailable.push(&region.start, &region.end);
        } else if current < voters.max(saving.state().config.replicas) {
            health.under_replicated += 1;
            if current <= quorum {
                health.at_risk.push(&region.start, &region.end);
            }
        }
    }
}

fn count(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Says that stores are in a condition; `None` if there are none.
fn name(stores: &BTreeSet<StoreId>, condition: &str) -> Option<String> {
    let ids: Vec<String> = stores.iter().map(StoreId::to_string).collect();
    Some(match ids.split_last()? {
        (only, []) => format!("store {only} is {condition}"),
        _ if ids.len() > NAMED_MAX => format!("{} stores are {condition}", ids.len()),
        (last, others) => format!("stores {} and {last} are {condition}", others.join(", ")),
    })
}
