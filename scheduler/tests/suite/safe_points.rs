//! Safe points: the oldest that a service needs, which never falls.

use proto::monitor::Query;
use proto::outcome::Time;
use proto::scheduler::{
    Addresses, Registration, Request, Response, SafePoints, ServiceSafePoint, Timestamp,
};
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
    assert_eq!(hold(&mut shell, "gc", 100, u64::MAX), Ok(100));
    assert_eq!(hold(&mut shell, "backup", 150, 60_000), Ok(100));
    assert_eq!(hold(&mut shell, "gc", 200, u64::MAX), Ok(150));
    // Versions before 150 may be gone.
    assert!(matches!(hold(&mut shell, "late", 149, 60_000), Err(Error::Invalid { .. })));
    assert_eq!(hold(&mut shell, "late", 160, 60_000), Ok(150));
    assert_eq!(hold(&mut shell, "backup", 0, 0), Ok(160), "a service that ends holds nothing");
}

#[test]
fn a_service_that_is_silent_is_forgotten() {
    let mut shell = Shell::new(Options::default(), 1);
    hold(&mut shell, "backup", 100, 60_000).unwrap();
    hold(&mut shell, "gc", 200, u64::MAX).unwrap();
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
    hold(&mut shell, "gc", 200, u64::MAX).unwrap();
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

/// Returns a scheduler that collects every ten seconds.
fn hasty() -> Shell {
    let config = proto::scheduler::Config { gc_keep_ms: 10_000, ..Default::default() };
    Shell::new(Options { config }, 1)
}

fn begin(shell: &mut Shell) -> Timestamp {
    match shell.ask(Request::Timestamps { count: 1 }) {
        Ok(Response::Timestamps { first, .. }) => first,
        other => panic!("{other:?}"),
    }
}

/// Lets a period pass, and returns the safe point of its collection.
fn collect(shell: &mut Shell) -> Timestamp {
    pass(shell, 10_000);
    shell.collect.take().map_or(Timestamp(0), |it| it.safe_point)
}

#[test]
fn collection_waits_for_an_open_transaction_while_it_is_reported() {
    let mut shell = hasty();
    let (reader, writer) = (begin(&mut shell), begin(&mut shell));
    for _ in 0..6 {
        shell.scheduler.query(Query::Reading(reader)).unwrap();
        assert!(collect(&mut shell) < reader);
    }
    pass(&mut shell, 30_000);
    assert!(collect(&mut shell) >= writer);
}

#[test]
fn collection_neither_hurries_nor_stalls_when_the_clock_jumps() {
    let mut shell = hasty();
    let young = begin(&mut shell);
    shell.scheduler.set_time(Time(START.0 + (1 << 35)));
    let ahead = begin(&mut shell);
    assert!(collect(&mut shell) <= young);
    shell.scheduler.set_time(START);
    assert!(collect(&mut shell) >= ahead);
}

#[test]
fn only_a_collection_moves_the_safe_point() {
    let mut shell = Shell::new(Options::default(), 1);
    hold(&mut shell, "feed", 200, 60_000).unwrap();
    assert_eq!(hold(&mut shell, "dump", 100, 60_000), Ok(0));
    assert_eq!(hold(&mut shell, "gc", 300, u64::MAX), Ok(100));
}

/// A client reports only its oldest transaction, which would hide the others.
#[test]
fn the_report_of_a_transaction_before_the_safe_point_is_refused() {
    let mut shell = hasty();
    let (idle, dump) = (begin(&mut shell), begin(&mut shell));
    hold(&mut shell, "gc", idle.0, u64::MAX).unwrap();
    assert!(matches!(shell.scheduler.query(Query::Reading(idle)), Err(Error::Invalid { .. })));
    shell.scheduler.query(Query::Reading(dump)).unwrap();
}

#[test]
fn a_collection_names_no_more_stores_than_a_client_takes() {
    let mut shell = hasty();
    for nonce in 1..=65 {
        let (peer, native) = (format!("store{nonce}:1"), Some(format!("store{nonce}:2")));
        let addresses = Addresses { peer, native, ..Addresses::default() };
        shell
            .ask(Request::Register(Registration { nonce, addresses, ..Registration::default() }))
            .unwrap();
    }
    begin(&mut shell);
    pass(&mut shell, 10_000);
    assert_eq!(shell.collect.take().unwrap().stores.len(), 64);
}
