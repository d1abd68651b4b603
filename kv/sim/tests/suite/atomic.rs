//! Commands whose keys are in several regions, and which are executed all at once or not at all.

use bytes::Bytes;
use engine::Cf;
use node::{Chunk, Command, Condition, Expiry, Op as NodeOp, Read, Response, Write};
use proto::outcome::Effect;
use tinykv_sim::queue::{MILLI, SECOND};
use tinykv_sim::scenario::Scenario;

use crate::cluster::{Cluster, ask, found, get, put};

const ALL: [u64; 3] = [1, 2, 3];
const CF: Cf = Cf::Default;

/// A key of each region.
const KEYS: [&str; 3] = ["k0", "k1", "k2"];

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn three_regions(seed: u64) -> Scenario {
    let mut scenario = Scenario::calm(seed, 3);
    scenario.features.insert("regions".to_owned(), 3);
    scenario.features.insert("deadline_ticks".to_owned(), 100);
    scenario.features.insert("links".to_owned(), u64::MAX);
    scenario
}

fn run(script: &mut Cluster<'_>, store: u64, chunk: impl Into<NodeOp>) -> Vec<Response> {
    match ask(script, store, chunk.into(), None) {
        Some(Ok(responses)) => responses,
        other => panic!("store {store}: {other:?}"),
    }
}

fn atomic(commands: Vec<Command>) -> Chunk {
    Chunk { commands, is_atomic: true }
}

fn put_all(value: &str) -> Command {
    let pairs = KEYS.map(|key| (bytes(key), bytes(value))).to_vec();
    Write::PutMany { cf: CF, pairs, expiry: Expiry::Never }.into()
}

fn get_all() -> Command {
    Read::GetMany { cf: CF, keys: KEYS.map(bytes).to_vec() }.into()
}

fn values(value: &str) -> Response {
    Response::Values(vec![Some(bytes(value)); KEYS.len()])
}

#[test]
fn commands_over_several_regions_see_each_other() {
    let scenario = three_regions(1);
    let mut script = Cluster::new(&scenario);
    for store in ALL {
        let add = |key, delta| Write::Add { cf: CF, key: bytes(key), delta }.into();
        let copy = |moves| Write::CopyKey {
            cf: CF,
            from: bytes("k0"),
            to: bytes("k2"),
            replaces: true,
            moves,
        };
        let delete = Write::Delete { cf: CF, keys: KEYS.map(bytes).to_vec() };
        run(&mut script, store, atomic(vec![delete.into()]));
        let commands = vec![add("k0", 5), copy(false).into(), add("k2", 2), get_all()];
        let responses = run(&mut script, store, atomic(commands));
        let all = Response::Values(vec![Some(bytes("5")), None, Some(bytes("7"))]);
        let (five, seven) = (Response::Integer(5), Response::Integer(7));
        assert_eq!(responses, [five, Response::Changed(true), seven, all]);
        // A command that is not divided ends the chunk before it, and is then executed on its own.
        let chunk = Chunk::from(vec![add("k1", 1), copy(true).into()]);
        assert_eq!(run(&mut script, store, chunk), [Response::Integer(1)]);
        let chunk = Chunk::from(vec![copy(true).into(), add("k1", 1)]);
        assert_eq!(run(&mut script, store, chunk), [Response::Changed(true)]);
        let all = Response::Values(vec![None, Some(bytes("1")), Some(bytes("5"))]);
        assert_eq!(run(&mut script, store, Chunk::from(vec![get_all()])), [all]);
    }
    script.end();
}

#[test]
fn a_condition_that_does_not_hold_keeps_all_regions_as_they_are() {
    let scenario = three_regions(2);
    let mut script = Cluster::new(&scenario);
    run(&mut script, 1, atomic(vec![put_all("old")]));
    let expect = |value| Write::Expect {
        cf: CF,
        key: bytes("k2"),
        condition: Condition::Equals(bytes(value)),
    };
    let responses = run(&mut script, 2, atomic(vec![expect("other").into(), put_all("new")]));
    assert_eq!(responses, [Response::Changed(false)]);
    let pairs = KEYS.map(|key| (bytes(key), bytes("new"))).to_vec();
    let absent = Write::PutManyIfAbsent { cf: CF, pairs };
    assert_eq!(run(&mut script, 3, Chunk::from(vec![absent.into()])), [Response::Changed(false)]);
    assert_eq!(run(&mut script, 1, atomic(vec![get_all()])), [values("old")]);
    let responses = run(&mut script, 2, atomic(vec![expect("old").into(), put_all("new")]));
    assert_eq!(responses, [Response::Changed(true), Response::Done]);
    assert_eq!(run(&mut script, 3, atomic(vec![get_all()])), [values("new")]);
    script.end();
}

/// The store that executes the commands is lost at each moment in turn. The others end what it has begun.
#[test]
fn a_store_that_is_lost_leaves_all_or_nothing() {
    let (mut done, mut undone) = (0, 0);
    for after in 0..40 {
        let scenario = three_regions(3);
        let mut script = Cluster::new(&scenario);
        run(&mut script, 1, atomic(vec![put_all("old")]));
        let (lost, others) = (1, [2, 3]);
        script.with(lost, |store| store.probe(atomic(vec![put_all("new")]).into(), None));
        script.pass(after * MILLI);
        script.crash(lost, 60 * SECOND);
        let value = script.call(&others, &get("k0"));
        assert!(value == found("old") || value == found("new"), "after {after} ms: {value:?}");
        for key in KEYS {
            assert_eq!(script.call(&others, &get(key)), value, "{key}, after {after} ms");
            script.call(&others, &put(key, "newer"));
        }
        *if value == found("new") { &mut done } else { &mut undone } += 1;
    }
    assert!(done > 0 && undone > 0, "{done} done, {undone} undone");
}

/// Commands keep arriving while keys are held for a lost store, and time out. The first in the queue is always one that is
/// about to give up, and its store may do so before the leader, whose clock drifts.
#[test]
fn commands_that_have_given_up_do_not_take_the_keys_after_a_lost_store() {
    for (after, asked) in (2..20).step_by(2).flat_map(|it| [(it, 2), (it, 3)]) {
        let scenario = Scenario { clocks: (0, 50_000), ..three_regions(after) };
        let mut script = Cluster::new(&scenario);
        run(&mut script, 1, atomic(vec![put_all("old")]));
        script.with(1, |store| store.probe(atomic(vec![put_all("new")]).into(), None));
        script.pass(after * MILLI);
        script.crash(1, 60 * SECOND);
        let mut last = 0;
        for _ in 0..150 {
            last = script.with(asked, |store| store.probe(atomic(vec![get_all()]).into(), None));
            script.pass(100 * MILLI);
        }
        let answer = script.store(asked).probed(last);
        assert!(matches!(answer, Some(Ok(_))), "after {after} ms at store {asked}: {answer:?}");
    }
}

/// The store is suspended at each moment in turn, until the others have ended its holds. Then it goes on.
#[test]
fn a_store_that_wakes_after_its_holds_have_ended_does_not_decide() {
    let mut too_late = 0;
    for after in 0..25 {
        let scenario = three_regions(3);
        let mut script = Cluster::new(&scenario);
        run(&mut script, 1, atomic(vec![put_all("old")]));
        let call = script.with(1, |store| store.probe(atomic(vec![put_all("new")]).into(), None));
        script.pass(after * MILLI);
        script.suspend(1, 15 * SECOND);
        script.pass(30 * SECOND);
        let outcome = script.store(1).probed(call).cloned().expect("it is answered");
        let all = run(&mut script, 2, atomic(vec![get_all()])).remove(0);
        match outcome {
            Ok(_) => assert_eq!(all, values("new"), "after {after} ms"),
            Err(error) if error.effect() == Effect::None => {
                too_late += u32::from(error.to_string().contains("together in time"));
                assert_eq!(all, values("old"), "after {after} ms");
            }
            Err(_) => assert!(all == values("old") || all == values("new"), "after {after} ms"),
        }
    }
    assert!(too_late > 0);
}

/// The reader is suspended at each moment in turn, for longer than a hold lasts. Without links it holds its keys.
#[test]
fn a_reader_that_is_suspended_sees_no_half_of_a_write() {
    for (after, links) in (0..12).flat_map(|after| [(after, 0), (after, u64::MAX)]) {
        let mut scenario = three_regions(3);
        scenario.features.insert("links".to_owned(), links);
        scenario.features.insert("deadline_ticks".to_owned(), 600);
        let mut script = Cluster::new(&scenario);
        run(&mut script, 1, atomic(vec![put_all("old")]));
        script.pass(SECOND);
        let call = script.with(1, |store| store.probe(atomic(vec![get_all()]).into(), None));
        script.pass(after * MILLI);
        script.suspend(1, 16 * SECOND);
        script.pass(13 * SECOND);
        run(&mut script, 2, atomic(vec![put_all("new")]));
        script.until("it is answered", |script| script.store(1).probed(call).is_some());
        if let Some(Ok(responses)) = script.store(1).probed(call) {
            let is_whole = ["old", "new"].map(values).contains(&responses[0]);
            assert!(is_whole, "after {after} ms, links {links}: {responses:?}");
        }
    }
}

/// Two stores change the same keys at the same time, in any order. Nobody sees a part of either.
#[test]
fn chunks_on_the_same_keys_do_not_mix() {
    let scenario = three_regions(4);
    let mut script = Cluster::new(&scenario);
    run(&mut script, 1, atomic(vec![put_all("0")]));
    for round in 0..20 {
        let chunk = |store: u64| {
            let mut keys = KEYS.map(bytes).to_vec();
            if store == 2 {
                keys.reverse();
            }
            let add = |key| Write::Add { cf: CF, key, delta: 1 }.into();
            atomic(keys.into_iter().map(add).collect())
        };
        let calls =
            ALL.map(|store| (store, script.with(store, |it| it.probe(chunk(store).into(), None))));
        script.until("all are answered", |script| {
            calls.iter().all(|(store, call)| script.store(*store).probed(*call).is_some())
        });
        let all = run(&mut script, 1 + round % 3, atomic(vec![get_all()]));
        assert_eq!(all, [values(&(3 * (round + 1)).to_string())]);
    }
    script.end();
}
