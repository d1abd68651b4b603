//! Wide worlds: more stores than replicas, so that each store knows only a part of the directory, and many commands on
//! keys of several regions.

use rand::RngExt;

use super::settings::{ALL, feature};
use crate::fault::{Fault, Planned, Target};
use crate::network::Conditions;
use crate::process::Features;
use crate::queue::{MILLI, SECOND};
use crate::random::stream;
use crate::scenario::Scenario;

/// The values of the feature `wide`, beside 0 for other worlds.
const WITH_FAULTS: u64 = 1;
/// Stores stall for longer than a hold lives, while their clients go on waiting.
const WITH_STALLS: u64 = 2;
/// Nothing fails while regions split, so nothing may have to be repaired after a timeout.
const UNDISTURBED: u64 = 3;

/// Makes some of the scenarios with more than three stores wide. They are drawn apart, so that others stay as they are.
pub(super) fn adapt(scenario: &mut Scenario) {
    let mut rng = stream(scenario.seed, "wide", 0);
    let kind = rng.random_range(0..8);
    if scenario.stores <= 3 || ![WITH_FAULTS, WITH_STALLS, UNDISTURBED].contains(&kind) {
        return;
    }
    let mut set = |features: &[(&str, u64)]| {
        scenario.features.extend(features.iter().map(|(name, value)| ((*name).to_owned(), *value)));
    };
    set(&[("wide", kind), ("regions", 3), ("spread", 1)]);
    let clients = &mut scenario.clients;
    (clients.many, clients.asks, clients.anywhere) = (40, 20, 50);
    (clients.count, clients.think) = (clients.count.clamp(2, 4), clients.think.max(20 * MILLI));
    if kind == WITH_FAULTS {
        return;
    }
    set(&[
        ("deadline_ticks", 600),
        ("lease", 0),
        ("members", 0),
        ("proposals_max", 1 << 16),
        ("reads_max", 1 << 16),
    ]);
    (clients.count, clients.think, clients.timeout) = (4, 100 * MILLI, 30 * SECOND);
    let calm = Scenario::calm(scenario.seed, scenario.stores);
    (scenario.work, scenario.damage, scenario.minority_stays_away) = (calm.work, 0, false);
    scenario.network = Conditions { delay: (MILLI, 20 * MILLI), ..Conditions::GOOD };
    scenario.duration = 16 * SECOND;
    scenario.faults.clear();
    if kind == UNDISTURBED {
        return set(&[("region_keys", 2), ("shuffle", 0)]);
    }
    let target = Target::Store(rng.random_range(1..=scenario.stores));
    let (at, lasts) =
        (rng.random_range(SECOND..2 * SECOND), rng.random_range(12 * SECOND..14 * SECOND));
    scenario.faults.push(Planned { at, lasts, fault: Fault::Pause { target } });
}

/// Returns the keys at which the second and the third of the first regions begin.
pub(super) fn bounds(features: &Features) -> [&'static str; 2] {
    match feature(features, "wide", 0u64) {
        0 => ["k1", "k2"],
        // Between the keys that clients read and set together.
        _ => ["k1", "m1"],
    }
}

/// Returns the marks that no run of a scenario may leave.
pub(super) fn forbidden_marks(scenario: &Scenario) -> &'static [&'static str] {
    // Without links, a store that shares no region with another hears nothing of it, and takes it for lost.
    let is_linked = feature(&scenario.features, "links", 0) == ALL;
    match feature(&scenario.features, "wide", 0u64) {
        UNDISTURBED if scenario.faults.is_empty() && is_linked => {
            &["the holds of a lost store are ended"]
        }
        _ => &[],
    }
}
