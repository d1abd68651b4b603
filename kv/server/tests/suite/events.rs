//! Events and alarms of a cluster. Those of disks and clocks are checked where these faults are.

use proto::admin::EventKind;
use testkit::wait_until;

use crate::support::cluster::Cluster;
use crate::support::events::{has_alarm, has_event};

#[test]
fn elections_splits_and_moves_are_events_and_a_lost_store_is_an_alarm() {
    let mut cluster = Cluster::start_scheduled(1, 2, &["--region-keys=10"]);
    let mut client = cluster.client(1);
    for key in 0..30 {
        wait_until("a write succeeds", || client.run(&format!("SET {key} v")) == "OK");
    }
    for (kind, text) in [
        (EventKind::Election, "leads"),
        (EventKind::Split, "split"),
        (EventKind::Move, "on stores 1, 2"),
    ] {
        wait_until("the event is recorded", || has_event(&cluster.stores[&1], kind, text));
    }
    wait_until("the alarm ends", || !has_alarm(&cluster.stores[&1], "store"));
    cluster.kill(2);
    wait_until("the alarm is raised", || has_alarm(&cluster.stores[&1], "store"));
}
