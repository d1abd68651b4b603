//! Rounds of a raft thread whose queues are full.

use clap::Parser;

use super::*;
use crate::config::Config;
use crate::drive::open;
use crate::pool::{NaivePool, PoolOptions};
use crate::service::{Admission, Destination, Limits};

/// Returns the raft thread of a cluster of one store in a folder, and the queue of its applier, which nobody serves.
fn raft_thread(folder: &std::path::Path) -> (RaftThread, mpsc::UnboundedReceiver<Tasks>) {
    let path = format!("--path={}", folder.display());
    let config =
        Config::parse_from(["tinykv-server", "--cluster=1=127.0.0.1:0", "--store-id=1", &path]);
    let engine = open::open_engine(&config).unwrap();
    let opened = open::open(&config, engine, open::Beginning::of(&config), None).unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let options = net::transport::PeersOptions::new(1, 1, Default::default());
    let peers = Peers::start(&tokio::runtime::Handle::current(), listener, options, Arc::new(drop));
    let (tasks, applier) = mpsc::unbounded_channel();
    let parts = Parts {
        node: opened.node,
        wal: opened.raft.map(|it| it.0),
        engine: opened.engine,
        durability: Durability::Deferred,
        inbox: Arc::default(),
        peers: Arc::new(peers.unwrap()),
        tasks,
        writes: mpsc::unbounded_channel().0,
        scheduler: mpsc::unbounded_channel().0,
        pool: Arc::new(NaivePool::new(PoolOptions { threads: 1, jobs_max: 8 })),
        clock: Arc::default(),
        halt: Arc::default(),
        metrics: Arc::default(),
        tick: Duration::from_secs(60),
        round_ticks_max: 1,
        snapshot_tick_bytes: 1,
        folder: config.path.clone(),
        scrubber: Scrubber::new(Duration::ZERO),
        log_scrub: Arc::default(),
        data_scrub: Arc::default(),
        vitals: Arc::default(),
        server_metrics: Arc::new(Metrics::new(std::iter::empty())),
    };
    (RaftThread::new(parts), applier)
}

/// An applier that has met a full disk waits for that retry, and only it can empty its queue.
#[tokio::test]
async fn full_queues_hold_back_neither_answers_nor_retries() {
    let folder = tempfile::tempdir().unwrap();
    let (mut raft, mut applier) = raft_thread(folder.path());
    raft.apply_bytes = APPLY_BYTES_MAX;
    raft.parts.inbox.push(Event::Report(Report::ApplyStalled));
    let permit = Admission::new(Limits { requests_max: 1, bytes_max: 1 }).enter(1, 0).unwrap();
    let (worker, mut answers) = mpsc::unbounded_channel();
    let reply =
        Reply::new(Destination::Once(tokio::sync::oneshot::channel().0), true, worker, permit);
    let request = node::Request::new(node::Op::Count(engine::Cf::Default), 3, reply);
    raft.parts.inbox.push(Event::Requests(vec![request]));
    for _ in 0..20 {
        raft.next_tick = running();
        raft.round();
    }
    assert!(answers.try_recv().is_ok(), "the request is past its deadline");
    assert!(matches!(applier.try_recv(), Ok((0, tasks)) if tasks.is_empty()), "a retry");
}
