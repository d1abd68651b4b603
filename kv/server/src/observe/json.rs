//! The contents of `/status`.

use engine::Cf;
use node::MemoryLimit;
use serde_json::{Value, json};

use super::alarms::alarms;
use crate::doors::Context;
use crate::drive::open::native_address;
use crate::drive::{Cluster, Inspection, Mode};
use crate::metrics::process_memory;

/// Number of slow commands that are listed.
const SLOW_COMMANDS_MAX: usize = 10;

/// Returns the status of the server.
pub(super) fn status(context: &Context, inspection: Option<&Inspection>) -> Value {
    let (config, metrics, memory) = (&context.config, &context.metrics, &context.service.memory);
    let addresses = context.addresses.get().copied().unwrap_or_default();
    let text = |address: Option<std::net::SocketAddr>| address.map(|it| it.to_string());
    let engine = context.engine.stats();
    let cfs: serde_json::Map<String, Value> = Cf::ALL
        .into_iter()
        .map(|cf| {
            let stats = engine.cfs[cf.index()];
            (cf.name().to_owned(), json!({ "keys": stats.keys, "bytes": stats.bytes }))
        })
        .collect();
    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "mode": match &context.mode {
            Mode::Solo => "solo",
            Mode::Cluster(_) if config.is_leaderless() => "leaderless",
            Mode::Cluster(_) => "cluster",
        },
        "alarms": alarms(context, inspection),
        "cluster": cluster(context, inspection),
        "uptime_seconds": context.started.elapsed().as_secs(),
        "engine": config.engine.name(),
        "path": config.path.display().to_string(),
        "durability": config.sync.name(),
        "failure": context.failure(),
        "damaged_keys": context.metrics.data.damaged_keys(),
        "addresses": {
            "native": text(addresses.native),
            "resp": text(addresses.resp),
            "status": text(addresses.status),
        },
        "connections": context.connections.len(),
        "commands": metrics.resp.total() + metrics.native_ok.get() + metrics.native_failed.get(),
        "slow_commands": slow_commands(context),
        "memory": {
            "resident_bytes": process_memory().0,
            "data_bytes": MemoryLimit::used_bytes(&engine),
            "limit_bytes": memory.bytes_max(),
            "policy": memory.policy().to_string(),
            "evicted_keys": memory.evicted_keys(),
        },
        "requests_in_flight": context.service.admission.requests(),
        "keys": engine.cfs[Cf::Default.index()].keys,
        "column_families": cfs,
        "disk_bytes": engine.disk_bytes,
        "dead_bytes": engine.dead_bytes,
        "engine_counters": engine.extra.into_iter().map(|(name, value)| (name.to_owned(), value.into()))
            .collect::<serde_json::Map<String, Value>>(),
    })
}

/// Returns the newest slow commands without their arguments, since the status address asks for no login.
fn slow_commands(context: &Context) -> Value {
    let entries = context.slow_log.entries.lock();
    let rows = entries.iter().take(SLOW_COMMANDS_MAX).map(|entry| {
        json!({
            "time_ms": entry.time.0,
            "command": String::from_utf8_lossy(&entry.words[0]).to_uppercase(),
            "duration_us": entry.duration_us,
            "client": entry.peer.to_string(),
        })
    });
    rows.collect()
}

/// Returns the status of the cluster; null for a stand-alone store.
fn cluster(context: &Context, inspection: Option<&Inspection>) -> Value {
    let Mode::Cluster(cluster) = &context.mode else { return Value::Null };
    let status = inspection.map(|it| &it.status);
    let regions = status.map(|it| it.regions.iter().map(node::describe).collect::<Vec<_>>());
    json!({
        "cluster_id": context.config.cluster_id,
        "store_id": context.config.store_id,
        "stores": stores(context, cluster),
        "regions": regions,
        "ring": status.and_then(|it| it.ring.as_ref()),
        "requests": status.map(|it| it.requests),
        "requests_without_leader": status.map(|it| it.parked),
        "damaged_regions": status.map(|it| {
            let damaged = it.regions.iter().filter(|region| region.is_data_damaged);
            damaged.map(|region| region.region.id.0).collect::<Vec<_>>()
        }),
        "disk_is": status.and_then(|it| it.shortage).map(|it| it.to_string()),
        "failure": status.and_then(|it| it.halted.clone()),
    })
}

/// Returns the stores of the cluster, including this one.
fn stores(context: &Context, cluster: &Cluster) -> Value {
    let others = cluster.peers.status().into_iter().map(|peer| {
        json!({
            "id": peer.id,
            "peer_address": peer.address,
            "native_address": peer.native,
            "connected": peer.connected,
            "queued_bytes": peer.queued_bytes,
        })
    });
    let config = &context.config;
    let native = context.addresses.get().and_then(|addresses| addresses.native);
    let this = json!({
        "id": config.store_id,
        "peer_address": config.cluster.0.get(&config.store_id),
        "native_address": native_address(config, native).unwrap_or_default(),
        "connected": true,
        "queued_bytes": 0,
        "this": true,
    });
    let mut stores: Vec<Value> = others.chain([this]).collect();
    stores.sort_by_key(|store| store["id"].as_u64());
    stores.into()
}
