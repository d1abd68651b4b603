//! Wall clocks that jump while real processes run: how long keys live does not depend on it.

use proto::admin::EventKind;

use crate::support::cluster::Cluster;
use crate::support::events::{has_alarm, has_event};
use crate::support::http;
use crate::support::program::{Program, command};
use crate::support::resp::Resp;
use crate::support::wall_clock::WallClock;

const HOUR: i64 = 3600;

/// Seconds that a lock is held: more than any of these tests takes.
const LIFE: i64 = 1800;

fn number(client: &mut Resp, command: &str) -> i64 {
    let answer = client.run(command);
    answer.parse().unwrap_or_else(|_| panic!("{command} is answered with {answer}"))
}

/// A lock that was taken before is held, and a new key lives as long as it is told to.
fn check(client: &mut Resp, what: &str) {
    assert_eq!(client.run("GET lock"), "\"holder\"", "{what}");
    assert_eq!(client.run(&format!("SET lock other NX EX {LIFE}")), "(nil)", "{what}");
    let left = number(client, "TTL lock");
    assert!((LIFE / 2..=LIFE).contains(&left), "{what}: {left} seconds are left");
    assert_eq!(client.run(&format!("SET key value EX {LIFE}")), "OK", "{what}");
    let left = number(client, "TTL key");
    assert!((LIFE / 2..=LIFE).contains(&left), "{what}: a new key has {left} seconds");
}

#[test]
fn a_jump_of_any_stores_clock_changes_no_life() {
    let flags = ["--request-timeout=60s", "--raft-election-ticks=40"];
    let mut cluster = Cluster::prepare(3, &flags, Default::default());
    (1..=3).for_each(|id| cluster.set_clock(id, 0));
    // Clocks differ from the beginning.
    cluster.set_clock(3, -HOUR);
    (1..=3).for_each(|id| cluster.start_store(id));
    (1..=3).for_each(|id| cluster.wait_ready(id));
    assert_eq!(cluster.client(1).run(&format!("SET lock holder NX EX {LIFE}")), "OK");
    for id in 1..=3 {
        for seconds in [HOUR, -HOUR, 0] {
            cluster.set_clock(id, seconds);
            for asked in 1..=3 {
                let what = format!("store {asked}, with the clock of store {id} set to {seconds}");
                check(&mut cluster.client(asked), &what);
            }
        }
    }
    // A new leader whose clock is wrong continues the time of the one before.
    let leader = cluster.leader(&[1]);
    let rest: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    rest.iter().for_each(|id| cluster.set_clock(*id, 2 * HOUR));
    cluster.kill(leader);
    for id in rest {
        cluster.wait_ready(id);
        check(&mut cluster.client(id), &format!("store {id}, after store {leader} was killed"));
    }
}

#[test]
fn a_store_that_stands_alone_tells_a_jump_and_goes_on() {
    let folder = tempfile::tempdir().unwrap();
    let clock = WallClock::new(folder.path());
    let start = || {
        let mut command = command(&folder.path().join("data"), &[]);
        clock.give_to(&mut command);
        Program::spawn(&mut command)
    };
    let program = start();
    let mut client = Resp::connect(program.resp());
    assert_eq!(client.run(&format!("SET lock holder NX EX {LIFE}")), "OK");
    for seconds in [HOUR, 0, -HOUR] {
        clock.set(seconds);
        check(&mut client, &format!("with the clock set to {seconds}"));
        let status = program.field("status").parse().unwrap();
        let ahead = http::metric(status, "tinykv_clock_ahead_ms") / 1000.0;
        assert!((ahead + seconds as f64).abs() < 60.0, "{ahead} s with the clock set to {seconds}");
    }
    assert!(has_alarm(&program, "clock") && has_event(&program, EventKind::Clock, "jumped"));
    // Times of day are those of the wall clock.
    let now: i64 = client.run("TIME").split('"').nth(1).unwrap().parse().unwrap();
    assert_eq!(client.run(&format!("SET day value EXAT {}", now + LIFE)), "OK");
    assert!((LIFE / 2..=LIFE).contains(&number(&mut client, "TTL day")));
    assert!((number(&mut client, "EXPIRETIME day") - now - LIFE).abs() <= 1);
    // Keys that expired after a jump stay expired when the clock is correct at the next start.
    clock.set(0);
    program.end("TERM");
    check(&mut Resp::connect(start().resp()), "after another start");
}
