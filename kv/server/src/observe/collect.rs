//! All metrics in Prometheus' text format, collected on request.

mod cluster;
mod scheduler;

use std::fmt;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use engine::Cf;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::{Registry, Unit};

use crate::doors::{COMMANDS, Context};
use crate::drive::Inspection;
use crate::histogram::Histogram;

pub(super) use scheduler::Overview;

/// Returns all metrics as text. `overview` is that of a scheduler that leads.
pub(super) fn text(
    context: &Arc<Context>,
    inspection: Option<Inspection>,
    overview: Option<Overview>,
) -> Result<String, fmt::Error> {
    let mut registry = Registry::default();
    let facts = Facts { context: Arc::clone(context), inspection };
    registry.sub_registry_with_prefix("tinykv").register_collector(Box::new(facts));
    if let Some(overview) = overview {
        let health = scheduler::ClusterHealth(overview.health.clone());
        registry.sub_registry_with_prefix("tinykv_cluster").register_collector(Box::new(health));
        registry.sub_registry_with_prefix("pd").register_collector(Box::new(overview));
    }
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry)?;
    Ok(text)
}

/// Reads the counters of a server.
#[derive(Debug)]
struct Facts {
    context: Arc<Context>,
    /// Status of raft, for a store of a cluster.
    inspection: Option<Inspection>,
}

impl Collector for Facts {
    fn encode(&self, mut out: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        self.requests(&mut out)?;
        self.connections(&mut out)?;
        self.certificates(&mut out)?;
        self.writes(&mut out)?;
        self.engine(&mut out)?;
        cluster::encode(&self.context, self.inspection.as_ref(), &mut out)
    }
}

/// Writes a counter.
fn counter(out: &mut DescriptorEncoder<'_>, name: &str, help: &str, value: u64) -> fmt::Result {
    let metric = ConstCounter::new(value);
    metric.encode(out.encode_descriptor(name, help, None, MetricType::Counter)?)
}

/// Writes a gauge.
fn gauge(out: &mut DescriptorEncoder<'_>, name: &str, help: &str, value: u64) -> fmt::Result {
    let metric = ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX));
    metric.encode(out.encode_descriptor(name, help, None, MetricType::Gauge)?)
}

/// Writes a gauge that may be negative.
fn signed(out: &mut DescriptorEncoder<'_>, name: &str, help: &str, value: i64) -> fmt::Result {
    ConstGauge::new(value).encode(out.encode_descriptor(name, help, None, MetricType::Gauge)?)
}

/// Writes a histogram, whose values are multiplied by `scale` to the unit.
fn histogram(out: &mut MetricEncoder<'_>, histogram: &Histogram, scale: f64) -> fmt::Result {
    let (sum, count, buckets) = histogram.snapshot();
    let scaled: Vec<_> = buckets.into_iter().map(|(bound, count)| (bound * scale, count)).collect();
    out.encode_histogram::<NoLabelSet>(sum as f64 * scale, count, &scaled, None)
}

impl Facts {
    fn requests(&self, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let metrics = &self.context.metrics;
        let help = "Requests of the Redis protocol by command and result";
        let mut family = out.encode_descriptor("resp_requests", help, None, MetricType::Counter)?;
        for (spec, counts) in COMMANDS.iter().zip(&metrics.resp.commands) {
            for (result, count) in [("ok", &counts.ok), ("error", &counts.failed)] {
                let labels = [("command", spec.name), ("result", result)];
                ConstCounter::new(count.get()).encode(family.encode_family(&labels)?)?;
            }
        }
        let labels = [("command", "unknown"), ("result", "error")];
        let unknown = metrics.resp.unknown.get();
        ConstCounter::new(unknown).encode(family.encode_family(&labels)?)?;
        let help = "From a command's arrival to its answer";
        let seconds = Some(&Unit::Seconds);
        let mut family =
            out.encode_descriptor("resp_latency", help, seconds, MetricType::Histogram)?;
        for (spec, counts) in COMMANDS.iter().zip(&metrics.resp.commands) {
            if counts.ok.get() + counts.failed.get() > 0 {
                let labels = [("command", spec.name)];
                histogram(&mut family.encode_family(&labels)?, &counts.latency_us, 1e-6)?;
            }
        }
        let help = "Requests of the native protocol by result";
        let mut family =
            out.encode_descriptor("native_requests", help, None, MetricType::Counter)?;
        for (result, count) in [("ok", &metrics.native_ok), ("error", &metrics.native_failed)] {
            let labels = [("result", result)];
            ConstCounter::new(count.get()).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }

    fn connections(&self, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let metrics = &self.context.metrics;
        let open = self.context.connections.len() as u64;
        gauge(out, "connections_open", "Connections that are open", open)?;
        let help = "Connections taken by front door";
        let mut family = out.encode_descriptor("connections", help, None, MetricType::Counter)?;
        let doors = [("native", &metrics.connections_native), ("resp", &metrics.connections_resp)];
        for (door, count) in doors {
            let labels = [("door", door)];
            ConstCounter::new(count.get()).encode(family.encode_family(&labels)?)?;
        }
        let rejected = &metrics.rejected;
        let help = "What was refused or closed because of a limit";
        let mut family = out.encode_descriptor("rejected", help, None, MetricType::Counter)?;
        for (limit, count) in [
            ("connections", &rejected.connections),
            ("inflight", &rejected.inflight),
            ("read_pool", &rejected.read_pool),
            ("protocol", &rejected.protocol),
            ("tls", &rejected.tls),
            ("idle", &rejected.idle),
            ("slow", &rejected.slow),
            ("answers", &rejected.answers),
            ("auth", &rejected.auth),
            ("permission", &rejected.permission),
            ("quota", &rejected.quota),
        ] {
            let labels = [("limit", limit)];
            ConstCounter::new(count.get()).encode(family.encode_family(&labels)?)?;
        }
        let waiting = self.context.backlog.bytes() as u64;
        gauge(out, "pending_answer_bytes", "Answers that their clients do not take", waiting)?;
        let begun = self.context.intake.bytes() as u64;
        gauge(out, "pending_request_bytes", "Large requests that have begun to arrive", begun)?;
        counter(out, "received_bytes", "Bytes read from clients", metrics.bytes_in.get())?;
        counter(out, "sent_bytes", "Bytes written to clients", metrics.bytes_out.get())
    }

    fn certificates(&self, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let Some(tls) = self.context.config.tls.opened() else { return Ok(()) };
        let expires = tls.certificate().and_then(|it| it.expires.duration_since(UNIX_EPOCH).ok());
        let help = "End of the validity of this server's certificate, since the epoch";
        gauge(out, "tls_expiry_timestamp_seconds", help, expires.unwrap_or_default().as_secs())?;
        counter(out, "tls_reloads", "Times that changed certificates were taken up", tls.reloads())
    }

    fn writes(&self, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let (metrics, service) = (&self.context.metrics, &self.context.service);
        counter(out, "write_groups", "Groups of writes carried out", metrics.groups.get())?;
        let help = "Chunks of clients in one group";
        let family = out.encode_descriptor("write_group_chunks", help, None, MetricType::Histogram);
        histogram(&mut family?, &metrics.group_chunks, 1.0)?;
        let evicted = service.memory.evicted_keys();
        counter(out, "evicted_keys", "Keys removed because of maxmemory", evicted)?;
        counter(out, "swept_writes", "Writes that removed expired keys", metrics.swept.get())?;
        let help =
            "By how much the time of the keys is ahead of the wall clock, after a jump of this";
        signed(out, "clock_ahead_ms", help, service.clock.ahead_ms())?;
        let inflight = service.admission.requests() as u64;
        gauge(out, "inflight_requests", "Requests that wait or run", inflight)?;
        let bytes = service.admission.bytes() as u64;
        gauge(out, "inflight_write_bytes", "Bytes of writes that wait or run", bytes)?;
        let queued = service.driver.queued() as u64;
        gauge(out, "write_queue_chunks", "Chunks that wait for the write thread", queued)?;
        let jobs = service.pool.jobs() as u64;
        gauge(out, "read_pool_jobs", "Reads that wait for the disk or run", jobs)
    }

    fn engine(&self, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let stats = self.context.engine.stats();
        let help = "Live keys by column family";
        let mut family = out.encode_descriptor("engine_keys", help, None, MetricType::Gauge)?;
        for cf in Cf::ALL {
            let keys = i64::try_from(stats.cfs[cf.index()].keys).unwrap_or(i64::MAX);
            ConstGauge::new(keys).encode(family.encode_family(&[("cf", cf.name())])?)?;
        }
        gauge(out, "engine_disk_bytes", "Bytes on disk", stats.disk_bytes)?;
        gauge(out, "engine_dead_bytes", "Bytes on disk that a merge frees", stats.dead_bytes)?;
        counter(out, "engine_syncs", "Syncs of data files", stats.syncs)?;
        counter(out, "engine_batches", "Batches written", stats.batches)?;
        counter(out, "engine_written_bytes", "Bytes written to disk", stats.written_bytes)?;
        let data = &self.context.metrics.data;
        let checked = data.scrubbed_bytes.get();
        counter(out, "engine_scrubbed_bytes", "Bytes of data checked for damage", checked)?;
        let help = "Times that all data was checked for damage";
        counter(out, "engine_scrub_rounds", help, data.scrub_rounds.get())?;
        let help = "Values found damaged or unreadable by a check";
        counter(out, "engine_scrub_damaged", help, data.scrub_damaged.get())?;
        let help = "Values that the last checks found damaged or unreadable";
        gauge(out, "engine_damaged_keys", help, data.damaged_keys())?;
        let help = "Requests that failed since data is damaged";
        counter(out, "engine_damaged_requests", help, data.failed.get())?;
        let help = "Further counters of the engine";
        let mut family = out.encode_descriptor("engine_extra", help, None, MetricType::Gauge)?;
        for (name, value) in stats.extra {
            let value = i64::try_from(value).unwrap_or(i64::MAX);
            ConstGauge::new(value).encode(family.encode_family(&[("name", name)])?)?;
        }
        Ok(())
    }
}
