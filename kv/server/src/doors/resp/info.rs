//! `INFO` and `TIME`: facts about the server.

use std::fmt::{Display, Write as _};
use std::sync::atomic::Ordering::Relaxed;

use engine::Stats;
use node::MemoryLimit;
use proto::doors::Topic;
use proto::resp::{Command, Writer};

use super::args::is;
use super::connection::REDIS_VERSION;
use super::session::Session;
use super::spec::{Answer, Step};
use crate::config::EngineKind;
use crate::doors::context::Context;
use crate::doors::statistics::Statistics;
use crate::metrics::{CommandMetrics, process_memory};

/// Writer of a section.
type Section = fn(&Context, &Stats, &mut String);

/// Sections with their writers, in the order of redis.
const SECTIONS: [(&str, Section); 12] = [
    ("Server", server),
    ("Clients", clients),
    ("Memory", memory),
    ("Persistence", persistence),
    ("Stats", stats),
    ("Replication", replication),
    ("CPU", cpu),
    ("Modules", |_, _, _| {}),
    ("Commandstats", commands),
    ("Errorstats", errors),
    ("Cluster", |_, _, text| fact(text, "cluster_enabled", 0)),
    ("Keyspace", keyspace),
];

/// `INFO [section ...]`
pub(super) fn info(session: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let asks = |name: &str| (1..command.len()).any(|index| is(command, index, name));
    let asks_for_all = asks("all") || asks("everything");
    let asks_for_default = command.len() == 1 || asks("default") || asks_for_all;
    let engine = session.context.engine.stats();
    let mut text = String::new();
    for (name, write) in SECTIONS {
        let is_default = name != "Commandstats";
        if asks(name) || asks_for_default && (is_default || asks_for_all) {
            if !text.is_empty() {
                text.push_str("\r\n");
            }
            let _ = write!(text, "# {name}\r\n");
            write(session.context, &engine, &mut text);
        }
    }
    out.verbatim(*b"txt", text.as_bytes());
    Ok(Step::Replied)
}

/// Appends a line.
fn fact(text: &mut String, key: &str, value: impl Display) {
    write!(text, "{key}:{value}\r\n").expect("writing to memory does not fail");
}

/// Appends lines for what redis has and this server has not, with the value that says so.
fn none(text: &mut String, keys: &[&str]) {
    keys.iter().for_each(|key| fact(text, key, 0));
}

/// Appends a size in bytes, and the same for people.
fn size(text: &mut String, key: &str, bytes: u64) {
    fact(text, key, bytes);
    let units = [("G", 30), ("M", 20), ("K", 10)];
    let human = match units.into_iter().find(|(_, bits)| bytes >> bits > 0) {
        Some((unit, bits)) => format!("{:.2}{unit}", bytes as f64 / (1_u64 << bits) as f64),
        None => format!("{bytes}B"),
    };
    fact(text, &format!("{key}_human"), human);
}

fn server(context: &Context, _: &Stats, text: &mut String) {
    fact(text, "redis_version", REDIS_VERSION);
    fact(text, "redis_git_sha1", "00000000");
    fact(text, "redis_git_dirty", 0);
    fact(text, "redis_build_id", "0000000000000000");
    fact(text, "redis_mode", "standalone");
    fact(text, "tinykv_version", env!("CARGO_PKG_VERSION"));
    fact(text, "os", std::env::consts::OS);
    fact(text, "arch_bits", usize::BITS);
    fact(text, "process_id", std::process::id());
    fact(text, "run_id", &context.run_id);
    let addresses = context.addresses.get().copied().unwrap_or_default();
    fact(text, "tcp_port", addresses.resp.map_or(0, |address| address.port()));
    fact(text, "server_time_usec", u128::from(context.now().0) * 1000);
    let uptime = context.started.elapsed().as_secs();
    fact(text, "uptime_in_seconds", uptime);
    fact(text, "uptime_in_days", uptime / 86_400);
    fact(text, "hz", 10);
    fact(text, "executable", std::env::current_exe().unwrap_or_default().display());
    fact(text, "engine", context.config.engine);
}

fn clients(context: &Context, _: &Stats, text: &mut String) {
    fact(text, "connected_clients", context.connections.len());
    none(text, &["cluster_connections"]);
    fact(text, "maxclients", context.config.max_connections);
    fact(text, "blocked_clients", context.hub.waiters.blocked());
    none(text, &["tracking_clients", "clients_in_timeout_table"]);
}

fn memory(context: &Context, engine: &Stats, text: &mut String) {
    let (now, peak) = process_memory();
    let limit = &context.service.memory;
    // Monitoring divides it by `maxmemory`.
    size(
        text,
        "used_memory",
        if limit.bytes_max() > 0 { MemoryLimit::used_bytes(engine) } else { now },
    );
    size(text, "used_memory_rss", now);
    size(text, "used_memory_peak", peak);
    fact(text, "used_memory_dataset", engine.cfs.iter().map(|cf| cf.bytes).sum::<u64>());
    size(text, "used_memory_lua", 0);
    fact(text, "number_of_cached_scripts", context.hub.scripts.len());
    size(text, "maxmemory", limit.bytes_max());
    fact(text, "maxmemory_policy", limit.policy());
    fact(text, "mem_fragmentation_ratio", "1.00");
    none(text, &["active_defrag_running", "lazyfree_pending_objects"]);
}

fn persistence(context: &Context, engine: &Stats, text: &mut String) {
    none(text, &["loading", "async_loading", "rdb_changes_since_last_save"]);
    none(text, &["rdb_bgsave_in_progress", "rdb_last_save_time"]);
    fact(text, "rdb_last_bgsave_status", "ok");
    fact(text, "aof_enabled", u8::from(context.config.engine != EngineKind::Memory));
    none(text, &["aof_rewrite_in_progress", "aof_rewrite_scheduled"]);
    fact(text, "aof_last_bgrewrite_status", "ok");
    fact(text, "aof_last_write_status", if context.failure().is_some() { "err" } else { "ok" });
    fact(text, "sync", context.config.sync);
    fact(text, "disk_bytes", engine.disk_bytes);
    fact(text, "dead_bytes", engine.dead_bytes);
    fact(text, "syncs", engine.syncs);
}

/// `CONFIG RESETSTAT`
pub(super) fn reset_statistics(context: &Context) {
    *context.statistics.lock() = Statistics {
        counters_before: counters(context).map(|(_, count)| count).to_vec(),
        commands_before: context.metrics.resp.commands.iter().map(counts_of).collect(),
        ..Statistics::default()
    };
}

/// Returns the calls of a command, their microseconds, and how many have failed.
fn counts_of(metrics: &CommandMetrics) -> [u64; 3] {
    let (usec, calls, _) = metrics.latency_us.snapshot();
    [calls, usec, metrics.failed.get()]
}

/// Returns the counters that `CONFIG RESETSTAT` sets back.
fn counters(context: &Context) -> [(&'static str, u64); 9] {
    let metrics = &context.metrics;
    [
        ("total_connections_received", metrics.connections_resp.get()),
        ("total_commands_processed", metrics.resp.total()),
        ("total_net_input_bytes", metrics.bytes_in.get()),
        ("total_net_output_bytes", metrics.bytes_out.get()),
        ("rejected_connections", metrics.rejected.connections.get()),
        ("expired_keys", context.hub.notifier.expired.load(Relaxed)),
        ("evicted_keys", context.service.memory.evicted_keys()),
        ("keyspace_hits", metrics.resp.hits.get()),
        ("keyspace_misses", metrics.resp.misses.get()),
    ]
}

fn stats(context: &Context, engine: &Stats, text: &mut String) {
    let statistics = context.statistics.lock();
    for (index, (key, count)) in counters(context).into_iter().enumerate() {
        fact(text, key, count - statistics.counters_before.get(index).copied().unwrap_or(0));
    }
    fact(text, "total_error_replies", statistics.errors_total);
    fact(text, "pubsub_channels", context.hub.channels.len(Topic::Channel));
    fact(text, "pubsub_patterns", context.hub.channels.len(Topic::Pattern));
    none(text, &["instantaneous_ops_per_sec", "latest_fork_usec", "sync_full", "sync_partial_ok"]);
    none(text, &["sync_partial_err", "tracking_total_keys"]);
    fact(text, "instantaneous_input_kbps", "0.00");
    fact(text, "instantaneous_output_kbps", "0.00");
    fact(text, "batches_written", engine.batches);
    fact(text, "written_bytes", engine.written_bytes);
}

/// Clients of redis write to a master: every store takes writes.
fn replication(context: &Context, _: &Stats, text: &mut String) {
    fact(text, "role", "master");
    none(text, &["connected_slaves"]);
    fact(text, "master_failover_state", "no-failover");
    fact(text, "master_replid", &context.run_id);
    fact(text, "master_replid2", "0".repeat(40));
    none(text, &["master_repl_offset"]);
    fact(text, "second_repl_offset", -1);
    none(text, &["repl_backlog_active", "repl_backlog_size", "repl_backlog_histlen"]);
}

fn cpu(_: &Context, _: &Stats, text: &mut String) {
    // Fields 14 and 15 of the system's line, in hundredths of a second; the second field may have spaces.
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split(' ').collect();
    let seconds = |at: usize| {
        let ticks = fields.get(at - 2).and_then(|field| field.parse::<u64>().ok());
        format!("{:.6}", ticks.unwrap_or(0) as f64 / 100.0)
    };
    fact(text, "used_cpu_sys", seconds(15));
    fact(text, "used_cpu_user", seconds(14));
    fact(text, "used_cpu_sys_children", "0.000000");
    fact(text, "used_cpu_user_children", "0.000000");
}

fn commands(context: &Context, _: &Stats, text: &mut String) {
    let statistics = context.statistics.lock();
    for (index, metrics) in context.metrics.resp.commands.iter().enumerate() {
        let (now, before) = (counts_of(metrics), statistics.commands_before.get(index));
        let [calls, usec, failed] =
            std::array::from_fn(|at| now[at] - before.map_or(0, |it| it[at]));
        if calls > 0 {
            // The metrics count a rejected call as one that has failed.
            let rejected = statistics.rejected.get(&index).copied().unwrap_or(0);
            let (calls, failed) = (calls.saturating_sub(rejected), failed.saturating_sub(rejected));
            let each = usec as f64 / calls.max(1) as f64;
            let value = format!(
                "calls={calls},usec={usec},usec_per_call={each:.2},rejected_calls={rejected},failed_calls={failed}"
            );
            fact(text, &format!("cmdstat_{}", metrics.name), value);
        }
    }
}

fn errors(context: &Context, _: &Stats, text: &mut String) {
    for (code, count) in &context.statistics.lock().errors {
        fact(text, &format!("errorstat_{code}"), format_args!("count={count}"));
    }
}

fn keyspace(_: &Context, engine: &Stats, text: &mut String) {
    let keys = engine.cfs[engine::Cf::Default.index()].keys;
    let expires = engine.cfs[engine::Cf::Expiry.index()].keys;
    if keys > 0 {
        fact(text, "db0", format_args!("keys={keys},expires={expires},avg_ttl=0"));
    }
}

/// `TIME`: seconds since the epoch, and microseconds of the running one.
pub(super) fn time(session: &mut Session<'_>, _: &Command, out: &mut Writer<'_>) -> Answer {
    let ms = session.wall().0;
    out.array(2);
    out.bulk((ms / 1000).to_string().as_bytes());
    out.bulk((ms % 1000 * 1000).to_string().as_bytes());
    Ok(Step::Replied)
}
