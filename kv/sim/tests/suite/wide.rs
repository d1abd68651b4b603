//! Worlds with more stores than replicas, and commands on keys of several regions.

use tinykv_sim::scenario::Scenario;
use tinykv_sim::store::Store;

fn passes(seeds: &[u64]) {
    for seed in seeds {
        let scenario = Scenario::draw::<Store>(*seed);
        assert!(scenario.stores > 3, "seed {seed} has a store without some region");
        assert_eq!(
            Store::simulate(&scenario).failure,
            None,
            "cargo run -p tinykv-sim -- --seed {seed}"
        );
    }
}

#[test]
fn a_read_whose_store_stalls_sees_no_half_of_a_write() {
    passes(&[194, 202]);
}

#[test]
fn a_split_leaves_no_key_held() {
    passes(&[50, 82]);
}

#[test]
fn a_stale_entry_of_the_index_ends_no_later_hold() {
    passes(&[4758]);
}

#[test]
fn a_store_that_lacks_regions_serves_everything_and_is_ready() {
    passes(&[13, 19]);
}
