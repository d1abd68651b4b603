//! Per-run store settings: limits small enough to be reached, and read modes.

use engine::{bitcask, lsm};
use node::RegionLimits;
use proto::peer::StoreId;
use raft::ReadMode;
use raftstore::Config;
use rand::RngExt;
use rand::rngs::SmallRng;
use wal::TailPolicy;

use crate::fault::{self, Fault, Planned};
use crate::network::Conditions;
use crate::process::{Features, Setup};
use crate::queue::{MILLI, SECOND};
use crate::random::{mix, stream};
use crate::scenario::Scenario;

/// The options that are drawn, each with its choices; the first is that of a calm run.
const CHOICES: &[(&str, &[u64])] = &[
    // 0: by rounds of heartbeats, 1: by leases.
    ("lease", &[0, 0, 1]),
    ("heartbeat_ticks", &[2, 1]),
    // In how many regions the keys are.
    ("regions", &[1, 1, 2, 3]),
    // Where they are: 0 on all stores, 1 on three each, 2 on all but the last.
    ("spread", &[0, 0, 1, 2]),
    // 1: one store stands alone.
    ("solo", &[0, 1]),
    // 1: members come and go.
    ("members", &[0, 0, 1]),
    // 1: several inputs come before the driver takes what they lead to.
    ("rounds", &[0, 0, 1]),
    // Maximum keys per region before a split; 0 disables splits.
    ("region_keys", &[0, 0, 2, 4]),
    // Reserved disk space.
    ("reserve_bytes", &[0, 8 << 10]),
    // 1: clients name the region, and now and then a wrong one.
    ("routes", &[0, 1]),
    ("log_entries_max", &[100_000, 5, 5, 20, 5, 100]),
    ("compact_ticks", &[10, 1, 1, 3]),
    ("chunk_bytes", &[1 << 20, 64, 64, 200]),
    ("chunk_window", &[4, 1]),
    ("snapshot_ticks", &[100, 20, 6]),
    ("resend_ticks", &[5, 2]),
    ("stale_ticks", &[100, 20]),
    ("hibernate_ticks", &[50, 15, 3, 1]),
    // The usual interval is longer than a run, so a removed peer must learn of its removal without that question.
    ("hibernation_check_ticks", &[3000, 40]),
    ("message_bytes_max", &[1 << 20, 1, 300]),
    ("batch_bytes_max", &[4 << 10, 100]),
    ("proposals_max", &[1 << 16, 3]),
    ("reads_max", &[1 << 16, 2]),
    ("deadline_ticks", &[10, 3, 200]),
    ("wal_segment_bytes", &[64 << 10, 48 << 10]),
    ("wal_purge_segments", &[4, 1]),
    // 0: the terms of damaged entries are not known, as after `tinykv wal repair`.
    ("wal_knows_terms", &[1, 1, 0]),
    ("engine_segment_bytes", &[64 << 10, 4 << 10]),
    // Ticks of each life of a store in which regions move and merge at random; 0: schedulers place them.
    ("shuffle", &[0, 100, 400]),
];

/// Number of transactional clients; zero in most runs.
const TRANSACTIONS: [u64; 8] = [0, 0, 0, 0, 0, 0, 0, 3];

/// Share of the runs with transactions whose clients are SQL servers.
const SQL_SHARE: f64 = 0.4;

/// Share of the runs with transactions that are [brisk](make_brisk).
const BRISK_SHARE: f64 = 0.4;

/// Share of the brisk runs of SQL servers in which they write in shifts.
const SHIFTS_SHARE: f64 = 0.5;

/// Share of the runs with faults in which single threads stall too. Wide runs have their own stalls.
const STALLS_SHARE: f64 = 0.25;

/// Share of the runs with changing members that keep their faults of lost and rotten disks.
const FRAGILE_SHARE: f64 = 0.5;

/// One seed in this many has clients of the collections of Redis.
const COLLECTIONS_EVERY: u64 = 19;

/// Ticks between two comparisons of the peers of a region: none in most runs.
const COMPARISON_TICKS: [u64; 8] = [0, 0, 0, 0, 0, 0, 5, 50];

/// The stores that have links, one bit for each: all in most runs, or some, as during a rolling update, or none.
const LINKS: [u64; 8] = [ALL, ALL, ALL, ALL, ALL, 0b10_0110, 0b01_1100, 0];
pub(super) const ALL: u64 = 0xffff;

/// The stores whose engine is lsm, one bit for each: none in most runs, or all, or some, as during a conversion.
const LSM: [u64; 6] = [0, 0, 0, 0, ALL, 0b10_1010];

/// Number of shards of each store.
const SHARDS: [u64; 2] = [1, 4];

/// The largest command that is replicated, without transactions.
const ENTRY_BYTES_MAX: usize = 2 << 10;

/// A number that the scenario decides, or the usual one.
pub(super) fn feature<T: TryFrom<u64>>(features: &Features, name: &str, usual: T) -> T {
    features.get(name).and_then(|value| T::try_from(*value).ok()).unwrap_or(usual)
}

/// Draws all options.
pub(super) fn draw(rng: &mut SmallRng) -> Features {
    let mut pick = |choices: &[u64]| choices[rng.random_range(0..choices.len())];
    CHOICES.iter().map(|(name, choices)| ((*name).to_owned(), pick(choices))).collect()
}

/// The number of clients with transactions.
pub(super) fn transactions(features: &Features) -> u64 {
    feature(features, "transactions", 0)
}

/// The largest command that is replicated.
pub(super) fn entry_bytes_max(features: &Features) -> usize {
    match transactions(features) {
        0 => ENTRY_BYTES_MAX,
        // The state of the schedulers has a safe point for each client.
        _ => 4 * ENTRY_BYTES_MAX,
    }
}

/// Removes from a scenario the faults and conditions that the program does not claim to tolerate.
pub(super) fn adapt(scenario: &mut Scenario) {
    // Drawn apart, so that scenarios without them stay as they were.
    let choice = stream(scenario.seed, "transactions", 0).random_range(0..TRANSACTIONS.len());
    let is_alone = scenario.stores == 1;
    let has_collections = scenario.seed % COLLECTIONS_EVERY == COLLECTIONS_EVERY - 1;
    let count = if has_collections {
        3
    } else if is_alone {
        0
    } else {
        TRANSACTIONS[choice]
    };
    scenario.features.insert("collections".to_owned(), u64::from(has_collections));
    scenario.features.insert("transactions".to_owned(), count);
    let has_sql =
        count > 0 && !has_collections && stream(scenario.seed, "sql", 0).random_bool(SQL_SHARE);
    scenario.features.insert("sql".to_owned(), u64::from(has_sql));
    if has_sql {
        // The catalog alone has more keys than a small region, and its set-up takes a few seconds.
        scenario.features.entry("region_keys".to_owned()).and_modify(|keys| *keys *= 4);
        scenario.duration = scenario.duration.max(10 * SECOND);
    }
    let is_brisk =
        count > 0 && !has_collections && stream(scenario.seed, "brisk", 0).random_bool(BRISK_SHARE);
    if is_brisk {
        make_brisk(scenario);
    }
    if is_brisk && has_sql && stream(scenario.seed, "shifts", 0).random_bool(SHIFTS_SHARE) {
        add_shifts(scenario);
    }
    let choice = stream(scenario.seed, "comparisons", 0).random_range(0..COMPARISON_TICKS.len());
    scenario.features.insert("comparison_ticks".to_owned(), COMPARISON_TICKS[choice]);
    let choice = stream(scenario.seed, "links", 0).random_range(0..LINKS.len());
    scenario.features.insert("links".to_owned(), LINKS[choice]);
    let choice = stream(scenario.seed, "shard count", 0).random_range(0..SHARDS.len());
    scenario.features.insert("shards".to_owned(), SHARDS[choice]);
    let choice = stream(scenario.seed, "engines", 0).random_range(0..LSM.len());
    scenario.features.insert("lsm".to_owned(), LSM[choice]);
    // As in a server, other regions pass an installation or a removal.
    let has_bulk_jobs = stream(scenario.seed, "bulk jobs", 0).random_bool(0.75);
    scenario.features.insert("bulk_jobs".to_owned(), has_bulk_jobs.into());
    // Few regions then wait for their turns as thousands do.
    let has_turns = stream(scenario.seed, "turns", 0).random_bool(0.3);
    scenario.features.insert("turns".to_owned(), has_turns.into());
    // As with data that exceeds the memory, reads that must not wait are often refused.
    let is_cold = stream(scenario.seed, "cold", 0).random_bool(0.3);
    scenario.features.insert("cold".to_owned(), is_cold.into());
    let mut rng = stream(scenario.seed, "stalls", 0);
    let is_wide = feature(&scenario.features, "wide", 0u64) > 0;
    if !scenario.faults.is_empty() && !is_wide && rng.random_bool(STALLS_SHARE) {
        scenario.faults.extend(fault::stalls(&mut rng, scenario.stores, scenario.duration));
        let has_false_damage = rng.random_bool(0.5) && scenario.stores >= 3;
        scenario.features.insert("false_damage".to_owned(), has_false_damage.into());
        scenario.features.insert("full_queues".to_owned(), rng.random_bool(0.5).into());
        // A peer that waits for a repair must not be needed for a majority.
        scenario.faults.retain(|it| !has_false_damage || !matches!(it.fault, Fault::Member { .. }));
        scenario.minority_stays_away &= !has_false_damage;
    }
    if feature(&scenario.features, "lease", 0u64) == 1 {
        // A lease is counted in ticks: it holds only where all clocks run alike.
        scenario.faults.retain(|planned| !matches!(planned.fault, Fault::Pause { .. }));
        scenario.clocks.1 = scenario.clocks.1.min(1_000);
    }
    if scenario.clients.expiring > 0 {
        // With skewed clocks there is no true expiry time to check against.
        scenario.clocks = (0, 0);
    }
    let moves = region_limits(&scenario.features).is_some();
    if moves || feature(&scenario.features, "members", 0u64) == 1 {
        limit_losses(scenario);
    } else {
        scenario.faults.retain(|planned| !matches!(planned.fault, Fault::Member { .. }));
    }
}

/// Lets many transactions meet each change of a leader or a range. Otherwise their clients mostly wait for lost messages,
/// and for the locks of dead clients.
fn make_brisk(scenario: &mut Scenario) {
    scenario.features.insert("brisk".to_owned(), 1);
    scenario.features.insert("transactions".to_owned(), 5);
    // With their smallest values, so much data could not be copied in time, and so many clients would starve the others.
    for limit in ["chunk_bytes", "proposals_max", "reads_max"] {
        scenario.features.remove(limit);
    }
    scenario.features.entry("deadline_ticks".to_owned()).and_modify(|it| *it = (*it).max(10));
    scenario.network = Conditions { delay: (200, MILLI), slow: 0, loss: 0, ..scenario.network };
    (scenario.clients.count, scenario.clients.timeout) = (1, 500 * MILLI);
    scenario.duration = scenario.duration.max(10 * SECOND);
}

/// Lets three SQL servers take turns to write. Faults are rarer and disks faster, so that the write lease is used between faults.
fn add_shifts(scenario: &mut Scenario) {
    scenario.features.insert("shifts".to_owned(), 1);
    scenario.features.insert("transactions".to_owned(), 3);
    scenario.duration *= 2;
    scenario.faults.iter_mut().for_each(|it| (it.at, it.lasts) = (4 * it.at, it.lasts.min(SECOND)));
    scenario.faults.retain(|it| it.at < scenario.duration);
    scenario.work.iter_mut().for_each(|(_, longest)| *longest = (*longest).min(2 * MILLI));
}

/// Decides whether a disk may rot or be lost while members change. If so, regions keep three voters, and so a quorum.
fn limit_losses(scenario: &mut Scenario) {
    let for_good = |it: &Planned| matches!(it.fault, Fault::Rot { .. } | Fault::Loss { .. });
    let is_fragile = scenario.faults.iter().any(for_good)
        && feature(&scenario.features, "false_damage", 0u64) == 0
        && stream(scenario.seed, "fragile", 0).random_bool(FRAGILE_SHARE);
    scenario.features.insert("fragile".to_owned(), is_fragile.into());
    scenario.faults.retain(|it| is_fragile || !for_good(it));
}

/// Whether regions keep three voters, since one of them may be damaged or lost.
pub(super) fn keeps_spare_voter(features: &Features) -> bool {
    ["fragile", "false_damage"].iter().any(|name| feature(features, name, 0u64) == 1)
}

/// Options of the store.
pub(super) fn store(setup: &Setup<'_>) -> Config {
    let features = setup.features;
    let usual = Config::new(StoreId(setup.store));
    let lease = feature(features, "lease", 0u64) == 1;
    // One store may have a smaller disk than the others, whose logs take larger entries.
    let entry_bytes_max = match feature(features, "small_disk", 0u64) {
        0 => entry_bytes_max(features),
        small if small == setup.store => ENTRY_BYTES_MAX / 2,
        _ => 4 * ENTRY_BYTES_MAX,
    };
    Config {
        cluster_id: 1,
        seed: mix(mix(setup.seed, setup.store), u64::from(setup.life)),
        reads: if lease { ReadMode::Lease } else { ReadMode::Quorum },
        heartbeat_ticks: feature(features, "heartbeat_ticks", usual.heartbeat_ticks),
        entry_bytes_max,
        proposals_max: feature(features, "proposals_max", usual.proposals_max),
        reads_max: feature(features, "reads_max", usual.reads_max),
        message_bytes_max: feature(features, "message_bytes_max", usual.message_bytes_max),
        batch_bytes_max: feature(features, "batch_bytes_max", 4 << 10),
        log_entries_max: feature(features, "log_entries_max", usual.log_entries_max),
        compact_ticks: feature(features, "compact_ticks", usual.compact_ticks),
        chunk_bytes: feature(features, "chunk_bytes", usual.chunk_bytes),
        chunk_window: feature(features, "chunk_window", usual.chunk_window),
        snapshot_ticks: feature(features, "snapshot_ticks", usual.snapshot_ticks),
        snapshots_max: if feature(features, "turns", 0u64) == 1 { 1 } else { usual.snapshots_max },
        resend_ticks: feature(features, "resend_ticks", usual.resend_ticks),
        stale_ticks: feature(features, "stale_ticks", usual.stale_ticks),
        hibernate_ticks: feature(features, "hibernate_ticks", usual.hibernate_ticks),
        hibernation_check_ticks: feature(
            features,
            "hibernation_check_ticks",
            usual.hibernation_check_ticks,
        ),
        comparison_ticks: 200,
        ..usual
    }
}

/// The maximum size of a region, if large ones are split.
pub(super) fn region_limits(features: &Features) -> Option<RegionLimits> {
    let keys = feature(features, "region_keys", 0);
    (keys > 0).then_some(RegionLimits { bytes: 1 << 20, keys, counts_all: true })
}

/// Options of the log.
pub(super) fn wal(setup: &Setup<'_>) -> wal::Options {
    let features = setup.features;
    let segment_bytes = feature(features, "wal_segment_bytes", 64 << 10);
    wal::Options {
        store_id: setup.store,
        seed: mix(setup.seed, setup.store),
        segment_bytes,
        group_bytes_max: segment_bytes / 8,
        block_align: 512,
        pool_segments: 1,
        cache_bytes: 64 << 10,
        recovery_threads: 1,
        // As in the server. Otherwise corruption in a full segment is found only on read; the log itself
        // remembers damage found by earlier starts.
        verify_all: feature(features, "wal_verify_all", 1u64) == 1,
        purge_bytes: feature(features, "wal_purge_segments", 4) * segment_bytes,
        // A single store has no replica from which to recover a doubtful tail.
        tail: if setup.stores == 1 { TailPolicy::Single } else { TailPolicy::Replicated },
        ..wal::Options::default()
    }
}

/// Options of lsm, with which a run fills several levels.
pub(super) fn lsm(features: &Features, uid: u64) -> lsm::Options {
    lsm::Options {
        uid,
        memtable_bytes: feature(features, "engine_segment_bytes", 64 << 10),
        table_bytes: 2 << 10,
        block_bytes: 256,
        level0_tables: 2,
        level_bytes: 4 << 10,
        allocate_bytes: 4 << 10,
        reserve_bytes: 0,
        cache_bytes: if is_cold(features) { 0 } else { 16 << 10 },
        background: false,
        ..lsm::Options::default()
    }
}

/// Whether the engines have no cache, and the page cache is tiny.
pub(super) fn is_cold(features: &Features) -> bool {
    feature(features, "cold", 0u64) == 1
}

/// Options of bitcask.
pub(super) fn engine(features: &Features, uid: u64) -> bitcask::Options {
    let segment_bytes = feature(features, "engine_segment_bytes", 64 << 10);
    bitcask::Options {
        uid,
        segment_bytes,
        allocate_bytes: 4 << 10,
        reserve_bytes: 0,
        cache_bytes: if is_cold(features) { 0 } else { 64 << 10 },
        background: false,
        ..bitcask::Options::default()
    }
}
