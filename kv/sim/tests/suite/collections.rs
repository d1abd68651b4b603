//! Worlds whose clients use the collections of Redis, in chunks and in drafts.

use tinykv_sim::scenario::Scenario;
use tinykv_sim::store::Store;

#[test]
fn collections_are_serializable_through_faults_splits_and_moves() {
    let has = |scenario: &Scenario, name: &str| scenario.features[name] > 0;
    let scenarios = (0..).map(Scenario::draw::<Store>);
    let mut committed = 0;
    for scenario in scenarios.filter(|it| has(it, "collections") && has(it, "region_keys")).take(6)
    {
        let report = Store::simulate(&scenario);
        assert_eq!(report.failure, None, "cargo run -p tinykv-sim -- --seed {}", scenario.seed);
        committed += report.stats.transactions;
    }
    assert!(committed > 100, "only {committed} transactions were committed");
}
