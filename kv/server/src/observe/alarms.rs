//! Conditions that an operator should look at. They are derived from the present state, so an alarm ends with its
//! cause.

use serde::Serialize;

use crate::doors::Context;
use crate::drive::{Inspection, Mode};

/// Difference between the time of the keys and the wall clock that raises an alarm, in milliseconds.
const CLOCK_SKEW_MS: u64 = 1000;

/// An entry of `alarms` in `/status`.
#[derive(Debug, Serialize)]
pub(super) struct Alarm {
    kind: &'static str,
    message: String,
}

/// Returns the present alarms.
pub(super) fn alarms(context: &Context, inspection: Option<&Inspection>) -> Vec<Alarm> {
    let skew_ms = context.service.clock.ahead_ms().unsigned_abs();
    let shortage = inspection.and_then(|it| it.status.shortage);
    let is_exhausted = context.service.memory.is_exhausted(&context.engine.stats());
    let mut conditions = vec![
        ("unready", super::unready(context, inspection)),
        ("disk", context.failure()),
        ("disk", shortage.map(|it| format!("the disk is {it}"))),
        ("memory", is_exhausted.then(|| "maxmemory is reached: writes are refused".to_owned())),
        ("damage", damage(context, inspection)),
        (
            "clock",
            (skew_ms >= CLOCK_SKEW_MS)
                .then(|| format!("the system's clock jumped by {skew_ms} ms")),
        ),
    ];
    if let Mode::Cluster(cluster) = &context.mode {
        // A store that was removed from all regions is no longer expected to answer.
        let regions = || inspection.into_iter().flat_map(|it| &it.status.regions);
        let ring =
            || inspection.into_iter().flat_map(|it| &it.status.ring).flat_map(|it| &it.stores);
        let is_member = |store| {
            ring().any(|it| it.id == store && it.role != "removed")
                || regions().flat_map(|it| &it.region.peers).any(|peer| peer.store.0 == store)
        };
        let lost =
            cluster.peers.status().into_iter().filter(|it| !it.connected && is_member(it.id));
        let noun = if context.scheduling.get().is_some() { "scheduler" } else { "store" };
        conditions
            .extend(lost.map(|it| ("store", Some(format!("{noun} {} is not connected", it.id)))));
    }
    conditions
        .into_iter()
        .filter_map(|(kind, message)| Some(Alarm { kind, message: message? }))
        .collect()
}

/// Describes the damaged data, if there is any.
pub(super) fn damage(context: &Context, inspection: Option<&Inspection>) -> Option<String> {
    let (count, unit) = match &context.mode {
        Mode::Solo => (context.metrics.data.damaged_keys(), "keys"),
        Mode::Cluster(_) => (inspection?.status.raft.damaged, "regions"),
    };
    (count > 0).then(|| format!("data of {count} {unit} is damaged: see the log"))
}
