//! Pauses between the steps of background work, so that it does not slow other writes much: [`Pace`].
//!
//! A store applies entries in order, so its writes wait behind each step. A pause is proportional to the duration of the step
//! before it, and so grows when the store is busy.

use std::time::Duration;

use super::cluster::Cluster;

/// The longest pause, as a multiple of the duration of its step.
const PAUSE_FACTOR: u32 = 4;

/// Limit of a pause. A step that has waited for an election says nothing about the load.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Decides whether some work pauses.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    /// The [clock](Cluster::clock) from which it no longer pauses.
    until: Option<Duration>,
}

impl Pace {
    /// Returns a pace that pauses from now on for some time, and then runs at full speed so that the work keeps up. Without a
    /// clock it never pauses.
    pub(super) fn gentle_for(cluster: &dyn Cluster, time: Duration) -> Pace {
        Pace { until: cluster.clock().map(|now| now.saturating_add(time)) }
    }

    /// Whether it still pauses.
    pub(super) fn is_gentle(self, cluster: &dyn Cluster) -> bool {
        cluster.clock() < self.until
    }

    /// Runs a step, and pauses afterwards.
    pub(super) async fn run<T>(self, cluster: &dyn Cluster, step: impl Future<Output = T>) -> T {
        let begun = cluster.clock();
        let result = step.await;
        if let Some((begun, now)) = begun.zip(cluster.clock()).filter(|_| self.is_gentle(cluster)) {
            cluster.sleep((now.saturating_sub(begun) * PAUSE_FACTOR).min(PAUSE_MAX)).await;
        }
        result
    }
}
