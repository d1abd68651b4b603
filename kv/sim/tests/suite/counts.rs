//! The cost of operations does not grow with the number of regions.

use tinykv_sim::counts::{Bench, Operation, SqlBench, Workload};

const OPERATIONS: u64 = 640;

#[test]
fn a_set_takes_four_raft_messages_in_less_than_a_frame() {
    let cost = Bench::new(Operation::Set, 100, true).cost(OPERATIONS);
    assert!(cost.totals.raft_messages <= 4 * OPERATIONS, "{cost:?}");
    assert!(cost.totals.frames <= OPERATIONS, "{cost:?}");
    assert!(cost.totals.syncs <= OPERATIONS / 2, "{cost:?}");
    assert_eq!((cost.round_trips, cost.sequential_syncs), (2.0, 1));
}

#[test]
fn one_round_confirms_the_reads_of_all_regions() {
    let cost = Bench::new(Operation::Get, 100, true).cost(OPERATIONS);
    assert_eq!((cost.totals.raft_messages, cost.totals.entries, cost.totals.syncs), (0, 0, 0));
    assert!(cost.totals.messages <= OPERATIONS, "{cost:?}");
    assert_eq!(cost.round_trips, 2.0);
}

#[test]
fn commands_on_keys_of_ten_regions_wait_as_long_as_those_on_fewer() {
    let mget = Bench::new(Operation::MgetTen, 100, true).cost(OPERATIONS / 10);
    assert_eq!((mget.totals.entries, mget.sequential_syncs), (0, 0), "{mget:?}");
    assert_eq!(mget.round_trips, 2.0, "{mget:?}");
    let mset = Bench::new(Operation::MsetTen, 100, true).cost(OPERATIONS / 10);
    assert_eq!(mset.sequential_syncs, 4, "{mset:?}");
}

#[test]
fn heartbeats_are_by_pair_of_stores() {
    let idle =
        |regions, has_links| Bench::new(Operation::Set, regions, has_links).idle_second(OPERATIONS);
    // Six directions, ten times a second.
    assert_eq!((idle(1, true).heartbeats, idle(200, true).heartbeats), (60, 60));
    assert_eq!(idle(20, false).heartbeats, 20 * 4 * 10, "without links they are by region");
}

#[test]
fn a_transaction_over_two_regions_waits_for_one_sync() {
    let cost = Bench::new(Operation::Transaction, 10, true).cost(OPERATIONS / 10);
    assert_eq!(cost.sequential_syncs, 1, "{cost:?}");
    assert!(cost.round_trips <= 7.0, "no store asks the scheduler: {cost:?}");
}

/// Renewals of the schema lease add a few requests and timestamps to each total.
const RENEWALS: u64 = OPERATIONS / 5;

#[test]
fn a_point_select_takes_one_request_and_no_timestamp() {
    let cost = SqlBench::start().cost(Workload::PointSelect, OPERATIONS);
    assert!(cost.totals.requests <= OPERATIONS + RENEWALS, "{cost:?}");
    assert!(cost.totals.timestamps <= RENEWALS, "{cost:?}");
    assert_eq!((cost.sequential_syncs, cost.round_trips), (0, 2.0));
}

#[test]
fn an_autocommit_update_takes_one_synced_round() {
    let cost = SqlBench::start().cost(Workload::UpdateIndex, OPERATIONS);
    assert!(cost.totals.entries <= OPERATIONS && cost.sequential_syncs == 1, "{cost:?}");
}

#[test]
fn a_read_write_transaction_takes_three_timestamps_at_most_and_one_sync() {
    let cost = SqlBench::start().cost(Workload::ReadWrite, 128);
    assert!(cost.totals.timestamps <= 3 * cost.operations, "{cost:?}");
    assert!(cost.totals.entries <= cost.operations && cost.sequential_syncs == 1, "{cost:?}");
    // 18 requests and two timestamps. Only the first read and the prewrite wait for the followers.
    assert_eq!(cost.round_trips, 22.0);
}
