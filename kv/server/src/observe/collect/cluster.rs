//! The metrics of a store of a cluster: raft, log, apply, snapshots, connections.

use std::fmt;

use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use proto::ring::Status;

use super::{counter, gauge, histogram};
use crate::doors::Context;
use crate::drive::{Inspection, Mode};
use crate::histogram::Histogram;

/// Writes the metrics of a cluster store; nothing for a stand-alone one.
pub(super) fn encode(
    context: &Context,
    inspection: Option<&Inspection>,
    out: &mut DescriptorEncoder<'_>,
) -> fmt::Result {
    let Mode::Cluster(cluster) = &context.mode else { return Ok(()) };
    match inspection {
        Some(Inspection { status, .. }) if status.ring.is_some() => {
            status.ring.iter().try_for_each(|status| ring(status, out))?;
        }
        Some(inspection) => raft(inspection, out)?,
        None => {}
    }
    let metrics = &cluster.metrics;
    counter(out, "raft_rounds", "Rounds of the raft thread", metrics.rounds.get())?;
    seconds(out, "raft_round_seconds", "A round of the raft thread", &metrics.round_us)?;
    let help = "From when a batch was handed to the log to when it was written";
    seconds(out, "wal_write_seconds", help, &metrics.log_write_us)?;
    seconds(out, "apply_seconds", "A group of tasks of the applier", &metrics.apply_us)?;
    let chunks = metrics.snapshot_chunks.get();
    counter(out, "snapshot_chunks_sent", "Parts of snapshots read to be sent", chunks)?;
    let checked = metrics.scrubbed_bytes.get();
    counter(out, "wal_scrubbed_bytes", "Bytes of the log checked for damage", checked)?;
    let help = "Times that the whole log was checked for damage";
    counter(out, "wal_scrub_rounds", help, metrics.scrub_rounds.get())?;
    let help = "Entries of the log found damaged or unreadable by a check";
    counter(out, "wal_scrub_damaged", help, metrics.scrub_damaged.get())?;
    peers(cluster.peers.metrics(), out)
}

/// Writes the counters of the raft store.
fn raft(inspection: &Inspection, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let status = &inspection.status;
    let raft = &status.raft;
    gauge(out, "raft_regions", "Regions on this store", raft.regions)?;
    gauge(out, "raft_leaders", "Regions that this store leads", raft.leaders)?;
    gauge(out, "raft_hibernating", "Regions that hibernate here", raft.hibernating)?;
    gauge(out, "raft_requests", "Requests that the raft store has", status.requests)?;
    gauge(out, "raft_requests_parked", "Requests without a leader", status.parked)?;
    let help = "Groups of readers that wait until enough is applied";
    gauge(out, "raft_readers_waiting", help, status.waiting_readers)?;
    gauge(out, "raft_log_queue_bytes", "Bytes that wait for the log", inspection.log_bytes)?;
    let help = "Regions with data that is damaged and not repaired yet";
    gauge(out, "raft_regions_damaged", help, raft.damaged)?;
    let (help, short) = ("Whether the disk lacks room", u64::from(status.shortage.is_some()));
    gauge(out, "disk_short", help, short)?;
    let writes = status.counts.forwarded_writes;
    counter(out, "forwarded_writes", "Requests sent to the leader for our clients", writes)?;
    let reads = status.counts.forwarded_reads;
    counter(out, "forwarded_reads", "Rounds of reads confirmed by the leader", reads)?;
    let asks = inspection.asks;
    counter(out, "peer_asks", "Requests to other stores", asks.total)?;
    counter(out, "peer_asks_failed", "Requests to other stores without an answer", asks.failed)?;
    for (name, help, value) in [
        ("raft_elections_won", "Terms in which a peer here became leader", raft.elections_won),
        ("raft_commands", "Commands that were taken", raft.commands),
        ("raft_entries_proposed", "Entries that carried them", raft.entries_proposed),
        ("raft_entries_applied", "Entries applied", raft.entries_applied),
        ("raft_requests_failed", "Requests refused or failed", raft.failed),
        ("raft_reads", "Rounds of reads", raft.reads),
        ("raft_log_batches", "Batches given to the log", raft.log_batches),
        ("raft_messages_refused", "Messages of peers not taken", raft.messages_refused),
        ("raft_compactions", "Times that a log was cut off", raft.compactions),
        ("snapshots_sent", "Snapshots sent whole", raft.snapshots_sent),
        ("snapshots_given_up", "Snapshots given up on the way", raft.snapshots_given_up),
        ("snapshots_installed", "Snapshots installed", raft.snapshots_installed),
        (
            "raft_damage_found",
            "Times that data of a region was found damaged",
            raft.regions_damaged,
        ),
        ("raft_comparisons", "Comparisons of the peers of a led region", raft.comparisons),
        ("raft_comparisons_differing", "Comparisons that found different data", raft.differences),
        ("raft_regions_repaired", "Times that damaged data was replaced", raft.regions_repaired),
    ] {
        counter(out, name, help, value)?;
    }
    Ok(())
}

/// Writes the numbers of a leaderless store.
fn ring(status: &Status, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let alive = status.stores.iter().filter(|store| store.health == "alive").count();
    gauge(out, "ring_version", "Version of the ring", status.ring_version)?;
    gauge(out, "ring_stores_alive", "Stores that answer", alive as u64)?;
    gauge(out, "ring_hints", "Objects that are kept for other stores", status.hints)?;
    let help = "Partitions of which data is still fetched";
    gauge(out, "ring_partitions_incomplete", help, status.incomplete)
}

/// Writes the counters of the connections between stores.
fn peers(metrics: &net::transport::PeerMetrics, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
    for (name, help, value) in [
        ("peer_sent_messages", "Messages to other stores", &metrics.sent_messages),
        ("peer_sent_writes", "Writes that carried them", &metrics.sent_frames),
        ("peer_sent_bytes", "Bytes to other stores", &metrics.sent_bytes),
        ("peer_received_messages", "Messages of other stores", &metrics.received_messages),
        ("peer_received_bytes", "Bytes of other stores", &metrics.received_bytes),
        ("peer_dropped_offline", "Messages without a connection", &metrics.dropped_offline),
        ("peer_dropped_full", "Messages dropped since too much waited", &metrics.dropped_full),
        ("peer_connections", "Connections to and from stores", &metrics.connections),
        ("peer_failures", "Connections that failed", &metrics.failures),
        ("peer_refused", "Connections of stores that were refused", &metrics.refused),
    ] {
        counter(out, name, help, value.get())?;
    }
    Ok(())
}

/// Writes a histogram of microseconds as seconds.
fn seconds(
    out: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    values: &Histogram,
) -> fmt::Result {
    histogram(&mut out.encode_descriptor(name, help, None, MetricType::Histogram)?, values, 1e-6)
}
