//! Client latency after the leader is lost: on slow disks, and for requests in flight through it.

use node::{Op, Outcome, RequestError, Response};
use proto::admin::Request;
use tinykv_sim::queue::{MILLI, Micros, SECOND};
use tinykv_sim::scenario::Scenario;

use crate::cluster::{Cluster, read, write};

/// Three stores as the server runs them, whose requests wait for as long as it takes.
fn three_stores(seed: u64) -> Scenario {
    let mut scenario = Scenario::calm(seed, 3);
    // Messages sent together arrive together, as over a connection.
    scenario.network.delay = (500, 500);
    for (name, value) in [("lease", 1), ("rounds", 1), ("deadline_ticks", 4000)] {
        scenario.features.insert(name.to_owned(), value);
    }
    scenario
}

/// Waits for the outcome of a request, for a minute at most.
fn outcome(script: &mut Cluster<'_>, store: u64, call: u64) -> Outcome {
    for _ in 0..60 * 200 {
        if let Some(outcome) = script.store(store).probed(call) {
            return outcome.clone();
        }
        script.pass(5 * MILLI);
    }
    panic!("store {store} does not answer");
}

/// The time from the death of the leader to the first write that is answered through a store.
fn first_write(seed: u64, sync: Micros, is_busy: bool, is_slow_asked: bool) -> Micros {
    let scenario = three_stores(seed);
    let mut script = Cluster::new(&scenario);
    let leader = script.leader();
    let first = script.with(leader, |store| store.probe(write("k", "first"), None));
    assert!(outcome(&mut script, leader, first).is_ok());
    let [slow, fast] = [1, 2].map(|turn| (leader + turn - 1) % 3 + 1);
    script.slow_syncs(slow, sync);
    // Whether the slow disk has something to do when the leader dies.
    for _ in 0..10 + seed % 10 {
        if is_busy {
            script.with(leader, |store| store.probe(write("k", "before"), None));
        }
        script.pass(sync / 7);
    }
    script.stop(leader);
    let (died, asked) = (script.now(), if is_slow_asked { slow } else { fast });
    loop {
        let call = script.with(asked, |store| store.probe(write("k", "after"), None));
        if outcome(&mut script, asked, call).is_ok() {
            return script.now() - died;
        }
    }
}

#[test]
fn writes_go_on_after_an_election_however_slow_a_disk_is() {
    for sync in [MILLI, 100 * MILLI, SECOND, 5 * SECOND] {
        for (seed, case) in (0..20).flat_map(|seed| (0..4).map(move |case| (seed, case))) {
            let (is_busy, is_slow_asked) = (case % 2 == 1, case / 2 == 1);
            let took = first_write(seed, sync, is_busy, is_slow_asked);
            // The vote, the leader's first entry and the write, after what the disk is busy with.
            let most = if is_busy { 4 * sync } else { 3 * sync } + SECOND;
            assert!(
                took <= most,
                "seed {seed}, case {case}: {took} us, and {sync} us for each sync"
            );
        }
    }
}

/// Whether a store other than the old leader leads.
fn has_new_leader(script: &Cluster<'_>, old: u64) -> bool {
    script.leaders().iter().any(|store| *store != old)
}

/// A request that was sent to a leader just after that stopped, or was cut off, or a while later.
fn ask_lost_leader(seed: u64, is_cut_off: bool, later: Micros, op: Op) -> Outcome {
    let scenario = three_stores(seed);
    let mut script = Cluster::new(&scenario);
    let leader = script.leader();
    let first = script.with(leader, |store| store.probe(write("k", "first"), None));
    assert!(outcome(&mut script, leader, first).is_ok());
    script.pass(SECOND);
    match is_cut_off {
        true => (1..=3).filter(|it| *it != leader).for_each(|other| {
            script.cut(leader, other);
            script.cut(other, leader);
        }),
        false => script.pause(leader, 600 * SECOND),
    }
    script.pass(later);
    let asked = leader % 3 + 1;
    let call = script.with(asked, |store| store.probe(op, None));
    // A store that votes for another gives up on the old leader before the election completes.
    while !has_new_leader(&script, leader) && script.store(asked).probed(call).is_none() {
        script.pass(MILLI);
    }
    let elected = script.now();
    let outcome = outcome(&mut script, asked, call);
    let waited = script.now() - elected;
    assert!(waited <= 100 * MILLI, "seed {seed}: {waited} us after the election");
    outcome
}

#[test]
fn requests_on_their_way_through_a_lost_leader_learn_of_the_next_one() {
    for seed in 0..10 {
        for is_cut_off in [false, true] {
            let lost = ask_lost_leader(seed, is_cut_off, 0, write("k", "lost"));
            assert!(matches!(lost, Err(RequestError::Undetermined(_))), "seed {seed}: {lost:?}");
            let found = ask_lost_leader(seed, is_cut_off, 0, read("k"));
            assert_eq!(found, Ok(vec![Response::Value(Some("first".into()))]), "seed {seed}");
            // By then its heartbeats are missed, and a write is not sent to it.
            let late = ask_lost_leader(seed, is_cut_off, 400 * MILLI, write("k", "late"));
            assert_eq!(late, Ok(vec![Response::Done]), "seed {seed}");
        }
    }
}

/// A leader that hands over is not lost: it tells what became of each write.
#[test]
fn a_transfer_leaves_no_write_undetermined() {
    for seed in 0..10 {
        let scenario = three_stores(seed);
        let mut script = Cluster::new(&scenario);
        let leader = script.leader();
        let [next, asked] = [1, 2].map(|turn| (leader + turn - 1) % 3 + 1);
        let transfer = Request::TransferLeader { region: 1, store: next };
        let mut calls = Vec::new();
        for turn in 0..100 {
            calls.push(script.with(asked, |store| store.probe(write("k", "v"), None)));
            if turn == 30 {
                script.with(leader, |store| store.probe(Op::Admin(transfer.clone()), None));
            }
            script.pass(MILLI / 2);
        }
        for call in calls {
            let outcome = outcome(&mut script, asked, call);
            assert_eq!(outcome, Ok(vec![Response::Done]), "seed {seed}");
        }
        assert_eq!(script.leaders(), [next], "seed {seed}");
    }
}

/// Two stores do not hear each other, and both hear the third.
#[test]
fn a_store_reaches_the_leader_through_another_one() {
    for seed in 0..10 {
        let scenario = three_stores(seed);
        let mut script = Cluster::new(&scenario);
        let leader = script.leader();
        let asked = leader % 3 + 1;
        script.cut(leader, asked);
        script.cut(asked, leader);
        script.pass(2 * SECOND);
        let began = script.now();
        for turn in 0..10 {
            let value = format!("{turn}");
            let call = script.with(asked, |store| store.probe(write("k", &value), None));
            assert_eq!(outcome(&mut script, asked, call), Ok(vec![Response::Done]), "seed {seed}");
            let call = script.with(asked, |store| store.probe(read("k"), None));
            let found = outcome(&mut script, asked, call);
            assert_eq!(found, Ok(vec![Response::Value(Some(value.into()))]), "seed {seed}");
        }
        assert!(script.now() - began < SECOND, "seed {seed}");
        assert_eq!(script.leaders(), [leader], "seed {seed}");
        script.heal();
        script.until("it gets the log again", |script| script.peek(asked, "k") == Some("9".into()));
        let call = script.with(asked, |store| store.probe(read("k"), None));
        assert!(outcome(&mut script, asked, call).is_ok(), "seed {seed}");
    }
}
