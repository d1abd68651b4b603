//! The load and the round trips of real stores reach the scheduler, which moves their leaders.

use std::time::Duration;

use client::{Client, Options};
use proto::monitor::{Query, Report};
use proto::peer::RegionId;
use proto::scheduler::{Config, Operation, RegionReport, Request, Response};
use testkit::{wait_for, wait_until};

use crate::support::cluster::Cluster;
use crate::support::proxy::Proxy;
use crate::support::resp::encode;

#[test]
fn two_regions_that_are_only_read_get_different_leaders() {
    let cluster = Cluster::start_scheduled(1, 3, &[]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let address = cluster.schedulers.as_ref().unwrap().natives();
    let scheduler = runtime.block_on(Client::connect(address, Options::default())).unwrap();
    let ask = |request| runtime.block_on(scheduler.scheduler(request));
    let regions = || match ask(Request::Regions { start: "".into(), limit: 9 }) {
        Ok(Response::Regions(found)) => found.regions,
        _ => Vec::<RegionReport>::new(),
    };
    let config = Config { balance_leaders: false, cool_down_ms: 0, ..Config::default() };
    ask(Request::Configure(Box::new(config))).unwrap();
    let region: RegionId =
        wait_for("it has three voters", || regions().pop().filter(is_whole)).region.id;
    let keys = vec![proto::keys::encode_key(b"m")];
    ask(Request::Operate(Operation::Split { region, keys })).unwrap();
    let leaders = || regions().iter().map(|it| it.leader.store).collect::<Vec<_>>();
    wait_until("it is split", || leaders().len() == 2);
    let mut client = cluster.client(leaders()[0].0);
    wait_until("the load is spread", || {
        for key in [b"a", b"z"] {
            client.send_raw(&encode(&[b"GET", key]).repeat(500));
            (0..500).for_each(|_| assert!(client.receive().is_some()));
        }
        matches!(leaders()[..], [one, other] if one != other)
    });
}

#[test]
fn a_leader_behind_a_slow_network_is_replaced() {
    let (mut cluster, network) = (Cluster::start_scheduled(1, 0, &[]), Proxy::start());
    cluster.set_flags(1, &[&format!("--advertise-peer-addr={}", network.address)]);
    (1..=3).for_each(|id| cluster.start_store(id));
    network.set_target(cluster.stores[&1].field("peer").parse().unwrap());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let address = cluster.schedulers.as_ref().unwrap().natives();
    let scheduler = runtime.block_on(Client::connect(address, Options::default())).unwrap();
    let ask = |request| runtime.block_on(scheduler.scheduler(request));
    let leader = || match ask(Request::Regions { start: "".into(), limit: 1 }) {
        Ok(Response::Regions(mut found)) => found.regions.pop().filter(is_whole),
        _ => None,
    };
    wait_until("it has three voters", || leader().is_some());
    network.delay(Duration::from_millis(100));
    let is_named = || matches!(runtime.block_on(scheduler.query(&Query::Health)), Ok(Report::Health(it)) if it.summary.contains("store 1 is slow to answer"));
    wait_until("the store is named", is_named);
    wait_until("another one leads", || leader().is_some_and(|it| it.leader.store.0 != 1));
}

fn is_whole(report: &RegionReport) -> bool {
    report.region.peers.iter().filter(|it| !it.learner).count() == 3
}
