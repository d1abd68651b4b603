//! `tinykv cluster` with real processes.
//!
//! `cluster start` runs `tinykv-server` and `tinyscheduler-server`, which are programs of another package:
//! cargo does not build them for the tests of this one. So this program is all three: started under the name
//! of a server, it is that server, and the tests otherwise.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

mod availability;
mod backup;
mod faults;
mod health;
mod leaderless;
mod monitoring;
mod partition;
mod routing;
mod running;
mod scale;
mod startup;
mod transactions;

use std::path::Path;
use std::process::ExitCode;

use libtest_mimic::{Arguments, Trial};
use server::config::Request;
use server::program;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().collect();
    match Path::new(&args[0]).file_name().and_then(|name| name.to_str()) {
        Some("tinykv-server") => program::main("tinykv-server", Request::parse(args)),
        Some("tinyscheduler-server") => {
            program::main("tinyscheduler-server", Request::parse_scheduler(args))
        }
        _ => {
            let tests = tests();
            libtest_mimic::run(&Arguments::from_args(), tests).exit_code()
        }
    }
}

/// Lists tests, each under the name of its function.
macro_rules! trials {
    ($($module:ident::$test:ident,)*) => {
        vec![$(Trial::test(stringify!($test), || {
            $module::$test();
            Ok(())
        })),*]
    };
}

fn tests() -> Vec<Trial> {
    trials![
        faults::stores_fail_and_come_back,
        faults::all_processes_end_with_start,
        faults::a_region_whose_stores_are_dead_is_not_consistent,
        startup::a_start_fails_when_its_scheduler_dies,
        startup::a_signal_ends_a_start_that_waits,
        partition::a_leader_that_is_cut_off_is_replaced,
        backup::a_restore_takes_a_prefix_and_mixes_no_sql_data,
        backup::an_export_has_a_collection_that_transactions_across_regions_change,
        routing::no_store_forwards_the_steps_of_a_transaction,
        routing::no_store_forwards_a_batch_of_one_region,
        health::an_outage_is_reported_everywhere,
        health::commands_wait_for_their_result,
        scale::scaling_loses_nothing,
        scale::without_a_scheduler_the_stores_are_fixed,
        transactions::transfers_between_regions_lose_no_money,
        transactions::of_two_that_wait_for_each_other_one_fails,
        leaderless::a_leaderless_store_is_missed_by_nobody,
        availability::a_leaderless_cluster_always_takes_writes,
        transactions::long_keys_are_locked_committed_and_resolved,
        transactions::old_versions_are_removed,
        transactions::the_command_line_has_transactions,
        transactions::a_lock_of_a_dead_client_is_resolved,
        backup::a_backup_and_a_survivor_fill_a_cluster_of_another_size,
        backup::transactions_go_on_after_the_loss_of_the_scheduler,
        backup::a_restore_replaces_a_collection_whole,
        backup::a_leaderless_backup_keeps_siblings,
        monitoring::dashboard_and_alerts_use_metrics_that_exist,
    ]
}
