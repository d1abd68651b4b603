//! A store asks the scheduler whether a timestamp was issued, unless a client has reported that.

use proto::txn::Timestamp;

use crate::commit_ts::{known, read, value};

#[test]
fn a_report_admits_earlier_timestamps_until_the_next_tick() {
    let (mut cluster, store) = known();
    cluster.node(store).bound_timestamps();
    cluster.node(store).timestamp_reported(Timestamp(300));
    let (reported, later) = (cluster.ask(store, read(300)), cluster.ask(store, read(301)));
    assert_eq!(value(&cluster, reported), None);
    cluster.tick();
    let next_tick = cluster.ask(store, read(299));
    cluster.timestamp = Some(200);
    for call in [later, next_tick] {
        cluster.until("it is decided", |it| it.answers.contains_key(&call));
        assert!(cluster.answers[&call].is_err(), "{:?}", cluster.answers[&call]);
    }
}
