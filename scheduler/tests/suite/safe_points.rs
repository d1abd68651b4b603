//! Safe points: the oldest that a service needs, which never falls.

use proto::outcome::Time;
use proto::scheduler::{Request, Response, SafePoints, ServiceSafePoint, Timestamp};
use tinykv_scheduler::{Error, Options};

use crate::shell::{START, Shell};

fn hold(shell: &mut Shell, service: &str, at: u64, ttl_ms: u64) -> Result<u64, Error> {
    let safe_point = Timestamp(at);
    let wanted = ServiceSafePoint { service: service.to_owned(), safe_point, ttl_ms };
    shell.ask(Request::HoldSafePoint(wanted)).map(|answer| points(answer).safe_point.0)
}

fn points(answer: Response) -> SafePoints {
    match answer {
        Response::SafePoints(points) => points,
        other => panic!("{other:?}"),
    }
}

fn pass(shell: &mut Shell, ms: u64) {
    for _ in 0..ms / 100 {
        shell.scheduler.tick(100);
    }
    assert_eq!(shell.work(), []);
}

#[test]
fn the_oldest_service_decides() {
    let mut shell = Shell::new(Options::default(), 1);
    assert_eq!(hold(&mut shell, "collector", 100, u64::MAX), Ok(100));
    assert_eq!(hold(&mut shell, "backup", 150, 60_000), Ok(100));
    assert_eq!(hold(&mut shell, "collector", 200, u64::MAX), Ok(150));
    // Versions before 150 may be gone.
    assert!(matches!(hold(&mut shell, "late", 149, 60_000), Err(Error::Invalid { .. })));
    assert_eq!(hold(&mut shell, "late", 160, 60_000), Ok(150));
    assert_eq!(hold(&mut shell, "backup", 0, 0), Ok(160), "a service that ends holds nothing");
}

#[test]
fn a_service_that_is_silent_is_forgotten() {
    let mut shell = Shell::new(Options::default(), 1);
    hold(&mut shell, "backup", 100, 60_000).unwrap();
    hold(&mut shell, "collector", 200, u64::MAX).unwrap();
    pass(&mut shell, 59_000);
    assert_eq!(hold(&mut shell, "backup", 100, 60_000), Ok(100));
    pass(&mut shell, 59_000);
    assert_eq!(points(shell.ask(Request::SafePoints).unwrap()).safe_point, Timestamp(100));
    pass(&mut shell, 1000);
    let points = points(shell.ask(Request::SafePoints).unwrap());
    assert_eq!((points.safe_point, points.services.len()), (Timestamp(200), 1));
}

#[test]
fn a_new_leader_knows_them() {
    let mut shell = Shell::new(Options::default(), 1);
    hold(&mut shell, "backup", 100, 60_000).unwrap();
    hold(&mut shell, "collector", 200, u64::MAX).unwrap();
    pass(&mut shell, 59_000);
    let stored = shell.stored.0.clone();
    shell.scheduler.lead(stored).unwrap();
    shell.work();
    pass(&mut shell, 59_000);
    assert_eq!(points(shell.ask(Request::SafePoints).unwrap()).safe_point, Timestamp(100));
}

#[test]
fn garbage_is_collected_while_there_may_be_some() {
    const KEEP_MS: u64 = 600_000;
    let mut shell = Shell::new(Options::default(), 1);
    let mut now_ms = START.0;
    // Lets ten minutes pass, and returns the safe point of the collection that is due.
    let mut collect = |shell: &mut Shell| {
        now_ms += KEEP_MS;
        shell.scheduler.set_time(Time(now_ms));
        pass(shell, KEEP_MS);
        let collect = shell.collect.take()?;
        assert_eq!(hold(shell, "gc", collect.safe_point.0, u64::MAX), Ok(collect.safe_point.0));
        Some(collect.safe_point)
    };
    assert_eq!(collect(&mut shell), None, "no transaction has ever begun");
    shell.ask(Request::Timestamps { count: 2 }).unwrap();
    let began = Timestamp::of_ms(START.0 + KEEP_MS);
    assert_eq!(collect(&mut shell), Some(began));
    assert_eq!(collect(&mut shell), Some(began.after_ms(KEEP_MS)), "it may have overwritten much");
    assert_eq!(collect(&mut shell), None, "nothing has changed since");
    shell.ask(Request::Timestamps { count: 1 }).unwrap();
    assert!(collect(&mut shell).is_some());
}
