//! Logs whose last entry is torn or damaged, and disks that come back as they were once.

use std::path::Path;

use node::RequestError;
use proto::admin::{Membership, Request};
use raftstore::RegionStatus;
use tinykv_sim::disk::Disk;
use tinykv_sim::history::Answer;
use tinykv_sim::process::Process;
use tinykv_sim::queue::{MILLI, SECOND};
use tinykv_sim::scenario::Scenario;
use wal::{Damage, Fs, OpenMode};

use crate::cluster::{
    Cluster, REGION, found, four_stores, get, lead, must_be, operate, put, write,
};

fn status(script: &Cluster<'_>, store: u64) -> RegionStatus {
    script.store(store).regions().unwrap().status(REGION).unwrap()
}

/// Has a store propose something, and waits for no answer.
fn propose(script: &mut Cluster<'_>, store: u64, value: &str) {
    script.with(store, |program| program.probe(write("k", value), None));
}

fn holds(script: &Cluster<'_>, store: u64, value: &str) -> bool {
    script.peek(store, "k").as_deref() == Some(value)
}

/// A store alone cannot ask whether its torn last entry was acknowledged. It was not, so the store cuts it
/// off and leads again; were it kept as damaged, there could never be a leader.
#[test]
fn a_store_alone_gets_over_a_torn_last_write() {
    let mut torn = 0;
    for seed in 0..60 {
        let scenario = Scenario::calm(seed, 1);
        let mut script = Cluster::new(&scenario);
        mark::take();
        lead(&mut script, 1);
        script.call(&[1], &put("k", "acknowledged"));
        script.pass(SECOND);
        // The power fails when the next entry, of several sectors, is written and not synced.
        script.fail_power_after(1, 1);
        propose(&mut script, 1, &"torn".repeat(450));
        script.pass(2 * SECOND);
        script.until("it comes back", |script| script.is_up(1));
        torn += u32::from(mark::take().contains("a torn block of a store alone is cut off"));
        let Answer::Value(Some(value)) = script.call(&[1], &get("k")) else {
            panic!("seed {seed}: what was acknowledged is lost");
        };
        assert!(value == "acknowledged" || value.starts_with("torn"), "seed {seed}: {value}");
        script.call(&[1], &put("k", "afterwards"));
        assert_eq!(script.call(&[1], &get("k")), found("afterwards"), "seed {seed}");
    }
    assert!(torn > 0, "no crash left an entry that is torn and named");
}

/// Flips a bit in the file of a folder that holds some bytes.
fn damage_in(folder: &str, disk: &Disk, bytes: &[u8]) {
    let (fs, folder) = (disk.fs(), Path::new(folder));
    for name in fs.list(folder).unwrap() {
        let path = folder.join(name);
        let Ok(file) = fs.open(&path, OpenMode::Read) else { continue };
        let mut content = vec![0; usize::try_from(file.len().unwrap()).unwrap()];
        file.read_exact_at(&mut content, 0).unwrap();
        drop(file);
        if let Some(at) = content.windows(bytes.len()).position(|window| window == bytes) {
            let flip = Damage::FlipBit { offset: at as u64, bit: 3 };
            assert!(flip.apply(&fs, &path).unwrap());
            return;
        }
    }
    panic!("no file of the folder holds these bytes");
}

fn damage(disk: &Disk, bytes: &[u8]) {
    damage_in("wal", disk, bytes);
}

/// A leader writes an entry that is not replicated, and it is damaged. The next leader has another entry in
/// its place, of its own term: it is no copy, and takes the place all the same.
#[test]
fn a_damaged_last_entry_gives_way_to_one_of_another_term() {
    for seed in 0..10 {
        let scenario = Scenario::calm(seed, 3);
        let mut script = Cluster::new(&scenario);
        lead(&mut script, 3);
        script.call(&[3], &put("k", "first"));
        script.until("all have it", |script| (1..=3).all(|store| holds(script, store, "first")));
        script.split(&[&[3], &[1, 2]]);
        propose(&mut script, 3, "only on store 3");
        script.pass(SECOND / 5);
        let last = status(&script, 3).last;
        script.stop(3);
        damage(script.disk(3), b"only on store 3");
        script.heal();
        script.call(&[1, 2], &put("k", "second"));
        script.start(3);
        assert_eq!(status(&script, 3).damaged, [last.index], "seed {seed}");
        script.until("it has the other", |script| holds(script, 3, "second"));
        // The replacement entry is durable too.
        script.stop(3);
        script.start(3);
        assert!(status(&script, 3).damaged.is_empty(), "seed {seed}");
        script.until("it still has", |script| holds(script, 3, "second"));
        assert!(status(&script, 3).last.term > last.term, "seed {seed}");
        script.until("the stores agree", |script| holds(script, 1, "second"));
    }
}

/// Entries in the middle of a log are damaged; they are fetched again, and what stands after them,
/// which was acknowledged, stays.
#[test]
fn a_damaged_entry_in_the_middle_is_fetched_and_the_rest_stays() {
    for seed in 0..10 {
        let mut scenario = Scenario::calm(seed, 5);
        // Each entry is in a message of its own.
        scenario.features.insert("message_bytes_max".to_owned(), 1);
        let mut script = Cluster::new(&scenario);
        lead(&mut script, 1);
        script.call(&[1], &put("k", "first"));
        script.until("all have it", |script| (1..=5).all(|store| holds(script, store, "first")));
        // These are not committed.
        script.split(&[&[1, 3], &[2, 4, 5]]);
        for value in ["before", "damaged entry", "after", "at the end"] {
            propose(&mut script, 1, value);
        }
        let last = status(&script, 1).last;
        script.until("store 3 has all", |script| status(script, 3).last == status(script, 1).last);
        let last = last.max(status(&script, 3).last);
        script.pass(SECOND / 10);
        script.stop(3);
        damage(script.disk(3), b"damaged entry");
        script.stop(1);
        script.start(1);
        script.start(3);
        assert_eq!(status(&script, 3).damaged.len(), 1, "seed {seed}");
        script.heal();
        script.split(&[&[1, 2, 3], &[4, 5]]);
        script.with(1, |program| program.campaign(REGION));
        for _ in 0..200 {
            assert!(status(&script, 3).last >= last, "seed {seed}");
            script.pass(SECOND / 20);
        }
        assert!(status(&script, 3).damaged.is_empty(), "seed {seed}");
        assert!(holds(&script, 3, "at the end"), "seed {seed}");
        script.heal();
        script.end();
    }
}

/// Three stores with a first value, led by store 1. A store may lose its promises by restoring a backup or
/// losing synced data. Harm cannot always be prevented, but a store that detects the loss stops.
fn with_a_first_value(scenario: &Scenario) -> Cluster<'_> {
    let mut script = Cluster::new(scenario);
    script.forgive();
    lead(&mut script, 1);
    script.call(&[1], &put("k", "old"));
    script.until("all have it", |script| (1..=3).all(|store| holds(script, store, "old")));
    script
}

fn is_said(script: &Cluster<'_>, what: &str) -> bool {
    script.complaints().iter().any(|it| it.contains(what))
}

/// The leader counts on what the store acknowledged, and would never send that again: without a word
/// the store would stay behind for ever.
#[test]
fn a_follower_on_an_old_copy_finds_out_from_its_leader() {
    for seed in 0..10 {
        let scenario = Scenario::calm(seed, 3);
        let mut script = with_a_first_value(&scenario);
        let copy = script.disk(3).copy();
        script.call(&[1], &put("k", "new"));
        script.until("all have it", |script| (1..=3).all(|store| holds(script, store, "new")));
        assert!(script.complaints().is_empty(), "seed {seed}: {:?}", script.complaints());
        script.restart_on(3, copy);
        script.until("it is said", |script| is_said(script, "were acknowledged from here"));
        assert!(script.leaders().contains(&1), "seed {seed}");
    }
}

/// The only other store with the committed entries is away, so the store on the old copy helps elect a
/// leader that lacks them. When the third returns, it finds its committed log contradicted.
#[test]
fn a_store_finds_out_that_what_it_committed_is_contradicted() {
    for seed in 0..10 {
        let scenario = Scenario::calm(seed, 3);
        let mut script = with_a_first_value(&scenario);
        let copy = script.disk(1).copy();
        script.split(&[&[1, 2], &[3]]);
        for value in ["new", "newer", "newest"] {
            script.call(&[1, 2], &put("k", value));
        }
        script.until("it knows", |script| holds(script, 2, "newest"));
        script.stop(2);
        script.restart_on(1, copy);
        script.heal();
        script.call(&[1, 3], &put("other", "value"));
        assert!(script.complaints().is_empty(), "seed {seed}: {:?}", script.complaints());
        script.start(2);
        script.until("it is said", |script| is_said(script, "contradicts the committed log"));
    }
}

/// Three stores, of which store 1 leads; the value of `k` is in a sealed segment of each engine, and
/// that of store `victim` is damaged.
fn with_damaged_data(scenario: &Scenario, victim: u64) -> Cluster<'_> {
    let mut script = Cluster::new(scenario);
    lead(&mut script, 1);
    script.call(&[1], &put("k", "value in a segment"));
    for round in 0..40 {
        script.call(&[1], &put("filler", &format!("{round}{}", "-".repeat(2000))));
    }
    script.call(&[1], &put("last", "one"));
    let has_last = |script: &Cluster<'_>, store| script.peek(store, "last").is_some();
    script.until("all have it", |script| (1..=3).all(|store| has_last(script, store)));
    script.with(victim, |program| program.merge_all()).unwrap();
    damage_in("data", script.disk(victim), b"value in a segment");
    script
}

fn is_damaged(script: &Cluster<'_>, store: u64) -> bool {
    script.store(store).regions().unwrap().is_data_damaged(REGION)
}

fn append(script: &mut Cluster<'_>, store: u64, tail: &'static str) -> Option<node::Outcome> {
    let append =
        node::Write::Append { cf: engine::Cf::Default, key: "k".into(), tail: tail.into() };
    let op = node::Op::from(node::Chunk::from(vec![append.into()]));
    crate::cluster::ask(script, store, op, None)
}

/// A client reads the right value from the store whose copy is damaged, whether it leads or follows;
/// the region is fetched again, takes writes that need the old value, and survives a restart.
#[test]
fn damaged_data_is_read_elsewhere_and_fetched_again() {
    for (seed, victim) in (0..10).flat_map(|seed| [(seed, 1), (seed, 3)]) {
        let scenario = Scenario::calm(seed, 3);
        let mut script = with_damaged_data(&scenario, victim);
        let read = script.call(&[victim], &get("k"));
        assert_eq!(read, found("value in a segment"), "seed {seed}, store {victim}");
        script.until("it is repaired", |script| !is_damaged(script, victim));
        assert!(holds(&script, victim, "value in a segment"), "seed {seed}, store {victim}");
        let outcome = append(&mut script, victim, ", longer").unwrap();
        assert!(outcome.is_ok(), "seed {seed}, store {victim}: {outcome:?}");
        let is_longer =
            |script: &Cluster<'_>, store| holds(script, store, "value in a segment, longer");
        script.until("all have it", |script| (1..=3).all(|store| is_longer(script, store)));
        script.stop(victim);
        script.start(victim);
        script.until("it still has it", |script| is_longer(script, victim));
        script.end();
    }
}

/// Nobody reads the value: a check finds the damage.
#[test]
fn a_check_finds_damaged_data_that_nobody_reads() {
    for (seed, victim) in (0..10).flat_map(|seed| [(seed, 1), (seed, 3)]) {
        let scenario = Scenario::calm(seed, 3);
        let mut script = with_damaged_data(&scenario, victim);
        script.with(victim, |program| program.scrub());
        assert!(is_damaged(&script, victim), "seed {seed}, store {victim}");
        script.until("it is repaired", |script| !is_damaged(script, victim));
        assert!(holds(&script, victim, "value in a segment"), "seed {seed}, store {victim}");
        script.end();
    }
}

/// A table of lsm holds keys of several regions, and a scan that fails does not say which are lost.
#[test]
fn a_damaged_block_of_lsm_is_fetched_for_every_region_in_it() {
    for seed in 0..4 {
        let mut scenario = Scenario::calm(seed, 3);
        let features = [("lsm", 0b1110), ("regions", 2), ("engine_segment_bytes", 4096)];
        scenario.features.extend(features.map(|(name, value)| (name.to_owned(), value)));
        let mut script = Cluster::new(&scenario);
        script.call(&[1, 2, 3], &put("a", "first region"));
        script.call(&[1, 2, 3], &put("y", "SECOND-REGION"));
        for round in 0..8 {
            script.call(&[1, 2, 3], &put("z", &format!("{round}{}", "-".repeat(2000))));
        }
        script.with(3, |program| program.merge_all()).unwrap();
        damage_in("data", script.disk(3), b"SECOND-REGION");
        script.stop(3);
        script.start(3);
        let sound = |script: &Cluster<'_>| script.store(3).states().unwrap().len();
        assert_eq!(sound(&script), 0, "seed {seed}");
        let repaired =
            |script: &Cluster<'_>| script.store(3).regions().unwrap().metrics().regions_repaired;
        script.until("both regions are repaired", |script| repaired(script) == 2);
        assert_eq!(sound(&script), 2, "seed {seed}: they can be read before the next merge");
        assert_eq!(script.peek(3, "y").as_deref(), Some("SECOND-REGION"));
        script.end();
    }
}

/// A replicated write needs the damaged value. The store does not stop, and the write takes effect once
/// on every store.
#[test]
fn a_write_that_needs_damaged_data_stops_no_store() {
    for (seed, victim) in (0..10).flat_map(|seed| [(seed, 1), (seed, 3)]) {
        let scenario = Scenario::calm(seed, 3);
        let mut script = with_damaged_data(&scenario, victim);
        let _ = append(&mut script, victim, ", longer");
        let is_longer =
            |script: &Cluster<'_>, store| holds(script, store, "value in a segment, longer");
        script.until("all have it", |script| (1..=3).all(|store| is_longer(script, store)));
        assert!(!is_damaged(&script, victim), "seed {seed}, store {victim}");
        script.call(&[victim], &put("after", "wards"));
        script.end();
    }
}

/// Writes go on while a store waits for the snapshot that replaces its damaged data: none is lost on it.
#[test]
fn writes_go_on_while_damaged_data_is_fetched_again() {
    for seed in 0..10 {
        let scenario = Scenario::calm(seed, 3);
        let mut script = with_damaged_data(&scenario, 3);
        script.with(3, |program| program.scrub());
        let mut rounds = 0;
        while is_damaged(&script, 3) {
            script.call(&[1], &put(&format!("during {rounds}"), "value"));
            rounds += 1;
        }
        assert!(rounds > 0, "seed {seed}");
        script.call(&[1], &put("last", "two"));
        script.until("it has the last", |script| script.peek(3, "last").as_deref() == Some("two"));
        let missing = (0..rounds).find(|at| script.peek(3, &format!("during {at}")).is_none());
        assert_eq!(missing, None, "seed {seed}: of {rounds}");
        script.end();
    }
}

/// A store that went on applying would find every snapshot older than its data.
#[test]
fn a_repair_ends_under_a_steady_stream_of_writes() {
    for seed in 0..3 {
        let scenario = Scenario::calm(seed, 3);
        let mut script = with_damaged_data(&scenario, 3);
        script.with(3, |program| program.scrub());
        let is_repaired = (0..2000).any(|_| {
            script.with(1, |program| program.probe(write("stream", "value"), None));
            script.pass(MILLI / 2);
            !is_damaged(&script, 3)
        });
        assert!(is_repaired, "seed {seed}");
        script.end();
    }
}

/// Without another copy the client hears of the damage, and the store goes on with everything else.
#[test]
fn a_store_alone_answers_an_error_for_damaged_data_and_goes_on() {
    for seed in 0..10 {
        let scenario = Scenario::calm(seed, 1);
        let mut script = Cluster::new(&scenario);
        lead(&mut script, 1);
        script.call(&[1], &put("k", "value in a segment"));
        for round in 0..40 {
            script.call(&[1], &put("filler", &format!("{round}{}", "-".repeat(2000))));
        }
        script.with(1, |program| program.merge_all()).unwrap();
        damage_in("data", script.disk(1), b"value in a segment");
        let outcome = append(&mut script, 1, ", longer").unwrap();
        assert!(format!("{outcome:?}").contains("Corrupt"), "seed {seed}: {outcome:?}");
        script.stop(1);
        script.start(1);
        script.call(&[1], &put("other", "value"));
        script.call(&[1], &put("k", "new"));
        assert!(append(&mut script, 1, "er").unwrap().is_ok(), "seed {seed}");
        assert_eq!(script.call(&[1], &get("k")), found("newer"), "seed {seed}");
    }
}

/// Beside another peer, the store would stop at the damage and wait for a repair that nobody can give.
#[test]
fn a_learner_does_not_stop_the_only_replica_from_serving_what_it_can_read() {
    for seed in 0..4 {
        let scenario = four_stores(seed);
        let mut script = with_damaged_data(&scenario, 1);
        for store in [2, 3] {
            must_be(&mut script, store, Membership::None);
        }
        let add = || Request::AddPeer { region: REGION.0, store: 4, learner: true };
        assert!(matches!(operate(&mut script, 1, add()), Some(Ok(_))), "seed {seed}");
        script.until("the snapshot meets the damage", |script| is_damaged(script, 1));
        script.until("it is alone again", |script| status(script, 1).region.peers.len() == 1);
        let again = operate(&mut script, 1, add());
        assert!(matches!(again, Some(Err(RequestError::Refused(_)))), "seed {seed}: {again:?}");
        let outcome = append(&mut script, 1, ", longer").unwrap();
        assert!(format!("{outcome:?}").contains("Corrupt"), "seed {seed}: {outcome:?}");
        script.call(&[1], &put("k", "new"));
        assert_eq!(script.call(&[1], &get("k")), found("new"), "seed {seed}");
    }
}

/// After an election, the leader knows nothing of a learner until it answers.
#[test]
fn a_silent_learner_keeps_the_only_sound_copy() {
    let scenario = four_stores(0);
    let mut script = with_damaged_data(&scenario, 2);
    must_be(&mut script, 4, Membership::Learner);
    script.until("it has the data", |script| holds(script, 4, "value in a segment"));
    operate(&mut script, 1, Request::TransferLeader { region: REGION.0, store: 2 });
    for store in [1, 3] {
        must_be(&mut script, store, Membership::None);
    }
    script.stop(4);
    script.stop(2);
    script.start(2);
    script.with(2, |program| program.scrub());
    script.pass(5 * SECOND);
    assert!(is_damaged(&script, 2) && script.leaders().contains(&2));
    assert_eq!(status(&script, 2).region.peers.len(), 2);
}
