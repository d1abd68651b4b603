//! Scheduler throughput per second of CPU time.

use std::fmt;

use proto::peer::StoreId;
use proto::scheduler::{Heartbeat, Request};

use crate::scenario::build;
use crate::world::World;

/// Number of heartbeats and of ticks that are measured.
const HEARTBEATS: usize = 20_000;
const TICKS: u64 = 2000;

/// Requests for timestamps.
const BATCHES: u64 = 2000;
const BATCH: u64 = 1000;

/// Changed regions in a heartbeat.
const REPORTS: usize = 10;

/// The measured results.
#[derive(Debug)]
pub(crate) struct Rate {
    /// Heartbeats in a second, with reports and without.
    busy: f64,
    idle: f64,
    /// Requests for a timestamp in a second, which come a thousand at a time.
    timestamps: f64,
    /// Part of a core that planning takes.
    planning: f64,
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Rate { busy, idle, timestamps, planning } = self;
        write!(f, "{busy:.0} | {idle:.0} | {timestamps:.0} | {:.1} %", planning * 100.0)
    }
}

/// Measures a scheduler that knows a whole cluster.
pub(crate) fn measure(stores: usize, regions: usize, seed: u64) -> Rate {
    let mut world = build(stores, regions, seed);
    let busy = heartbeats(&mut world, REPORTS);
    let idle = heartbeats(&mut world, 0);
    let start = cpu_seconds();
    for _ in 0..TICKS {
        world.shell.scheduler.tick(100);
        world.shell.work();
    }
    let planning = (cpu_seconds() - start) / (TICKS as f64 / 10.0);
    Rate { busy, idle, timestamps: timestamps(&mut world), planning }
}

/// Returns heartbeats per second, with `reports` reports in each.
fn heartbeats(world: &mut World, reports: usize) -> f64 {
    let ids: Vec<StoreId> = world.stores.keys().copied().collect();
    let mut led = world.regions.values().fold(vec![Vec::new(); ids.len()], |mut led, it| {
        let at = ids.binary_search(&it.report.leader.store).unwrap_or_default();
        led[at].push(it.report.clone());
        led
    });
    let mut requests = Vec::new();
    for at in 0..HEARTBEATS {
        let led = &mut led[at % ids.len()];
        led.iter_mut().take(reports).for_each(|report| report.bytes += 1000);
        requests.push(Request::Heartbeat(Box::new(Heartbeat {
            store: ids[at % ids.len()],
            // It knows the other stores.
            generation: 1,
            disk_bytes: 1 << 44,
            free_bytes: 1 << 44,
            reports: led.iter().take(reports).cloned().collect(),
            ..Heartbeat::default()
        })));
        let count = reports.min(led.len());
        led.rotate_left(count);
    }
    let start = cpu_seconds();
    for (tag, request) in requests.into_iter().enumerate() {
        world.shell.scheduler.request(tag as u64, request);
        world.shell.work();
    }
    HEARTBEATS as f64 / (cpu_seconds() - start)
}

/// Returns the number of requests for a timestamp in a second.
fn timestamps(world: &mut World) -> f64 {
    let start = cpu_seconds();
    for batch in 0..BATCHES {
        for tag in 0..BATCH {
            world.shell.scheduler.request(batch * BATCH + tag, Request::Timestamps { count: 1 });
        }
        assert_eq!(world.shell.work().len() as u64, BATCH);
    }
    (BATCHES * BATCH) as f64 / (cpu_seconds() - start)
}

/// Returns the CPU time of this process.
fn cpu_seconds() -> f64 {
    let text = std::fs::read_to_string("/proc/self/schedstat").unwrap_or_default();
    let nanoseconds = text.split(' ').next().and_then(|text| text.parse::<u64>().ok());
    nanoseconds.unwrap_or_default() as f64 / 1e9
}
