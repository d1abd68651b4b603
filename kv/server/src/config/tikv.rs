//! Flags and configuration keys of `tikv-server` and `pd-server`, translated to ours, so that whatever starts those
//! programs can start these. Settings without a meaning here are collected for a warning.

/// Flags and keys of `tikv-server`, with our flags.
const STORE: &[(&str, &str)] = &[
    ("-A", "addr"),
    ("-C", "config"),
    ("-L", "log-level"),
    ("-f", "log-file"),
    ("-s", "path"),
    ("--pd", "scheduler"),
    ("--pd-endpoints", "scheduler"),
    ("coprocessor.region-max-keys", "region-keys"),
    ("coprocessor.region-max-size", "region-size"),
    ("log.file.filename", "log-file"),
    ("log.format", "log-format"),
    ("log.level", "log-level"),
    ("pd.endpoints", "scheduler"),
    ("raftstore.raft-base-tick-interval", "raft-tick"),
    ("raftstore.raft-election-timeout-ticks", "raft-election-ticks"),
    ("raftstore.raft-heartbeat-ticks", "raft-heartbeat-ticks"),
    ("raftstore.raft-log-gc-count-limit", "raft-log-entries"),
    ("security.ca-path", "tls-ca"),
    ("security.cert-path", "tls-cert"),
    ("security.key-path", "tls-key"),
    ("server.addr", "addr"),
    ("server.advertise-addr", "advertise-addr"),
    ("server.grpc-concurrency", "threads"),
    ("server.labels", "labels"),
    ("server.status-addr", "status-addr"),
    ("storage.block-cache.capacity", "cache-size"),
    ("storage.data-dir", "path"),
    ("storage.reserve-space", "disk-reserve"),
];

/// Keys of `pd-server`, with flags that [`scheduler_flags`] accepts.
const SCHEDULER: &[(&str, &str)] = &[
    ("advertise-client-urls", "advertise-client-urls"),
    ("client-urls", "client-urls"),
    ("data-dir", "path"),
    ("initial-cluster", "initial-cluster"),
    ("log.file.filename", "log-file"),
    ("log.format", "log-format"),
    ("log.level", "log-level"),
    ("name", "name"),
    ("peer-urls", "peer-urls"),
    ("replication.max-replicas", "replicas"),
    ("schedule.max-store-down-time", "store-down-time"),
    ("security.cacert-path", "tls-ca"),
    ("security.cert-path", "tls-cert"),
    ("security.key-path", "tls-key"),
];

/// The other limits of a region in TiKV 8.5, which apply where a file sets TiKV's limit of keys.
pub(super) const REGION_DEFAULTS: [&str; 2] = ["--region-keys-all=false", "--region-size=384MiB"];

/// Sections of TiKV's file. In ours, any other section is a mistake.
const SECTIONS: &str = "backup causal-ts cdc coprocessor coprocessor-v2 gc import log log-backup memory metric pd \
    pessimistic-txn quota raft-engine raftdb raftstore readpool resolved-ts resource-control rocksdb security server \
    split storage";

/// Keys of TiKV's file that end with the name of one of our flags, and mean something else.
const NAMESAKES: [&str; 4] = [
    "raftstore.consistency-check-interval",
    "server.cluster-id",
    "storage.engine",
    "storage.io-rate-limit.mode",
];

/// Sections of PD's file, and its other top-level keys that mean nothing here.
const SCHEDULER_KEYS: &str = "controller dashboard keyspace label-property labels log metric micro-service pd-server \
    replication replication-mode schedule security tso advertise-peer-urls auto-compaction-mode auto-compaction-retention \
    auto-compaction-retention-v2 cluster-version disable-strict-reconfig-check election-interval enable-grpc-gateway \
    enable-local-tso enable-prevote force-new-cluster initial-cluster-state initial-cluster-token \
    leader-priority-check-interval lease max-concurrent-tso-proxy-streamings max-request-bytes quota-backend-bytes \
    tick-interval tso-proxy-recv-from-client-timeout tso-save-interval tso-update-physical-interval";

/// Flags of either program that take a value, and mean nothing here.
const IGNORED: [&str; 4] =
    ["--advertise-peer-urls", "--advertise-status-addr", "--capacity", "--metrics-addr"];

/// A command line, the program's name first, and the settings that were left out of it.
#[derive(Debug, Default)]
pub(super) struct Flags {
    pub(super) args: Vec<String>,
    pub(super) ignored: Vec<String>,
}

impl Flags {
    pub(super) fn new(args: Vec<String>) -> Flags {
        let mut flags = Flags { args, ignored: Vec::new() };
        for flag in IGNORED {
            if flags.take(flag).is_some() {
                flags.ignored.push(flag.to_owned());
            }
        }
        flags
    }

    /// Removes a flag, and returns its last value. One without a value is left for the parser to refuse.
    pub(super) fn take(&mut self, flag: &str) -> Option<String> {
        let mut value = None;
        let mut args = std::mem::take(&mut self.args).into_iter();
        while let Some(arg) = args.next() {
            match arg.split_once('=') {
                Some((name, text)) if name == flag => value = Some(text.to_owned()),
                None if arg == flag && args.len() > 0 => value = args.next(),
                _ => self.args.push(arg),
            }
        }
        value
    }

    /// Inserts flags that all present ones override.
    pub(super) fn prepend(&mut self, flags: impl IntoIterator<Item = String>) {
        let first = self.args.len().min(1);
        self.args.splice(first..first, flags);
    }

    fn set(&mut self, flag: &str, value: Option<String>) {
        self.args.extend(value.map(|value| format!("--{flag}={value}")));
    }
}

/// Whether a top-level key is a section of TiKV's file.
pub(super) fn is_section(key: &str) -> bool {
    SECTIONS.split_whitespace().any(|section| section == key)
}

/// Whether a key, or the section that it is in, belongs to PD's file.
pub(super) fn is_of_scheduler(key: &str) -> bool {
    SCHEDULER_KEYS.split_whitespace().any(|it| key.split('.').next() == Some(it))
}

/// Returns the last part of a dotted key, unless TiKV is known to use that name for another setting.
pub(super) fn last_part(key: &str) -> Option<&str> {
    key.rsplit_once('.').filter(|_| !NAMESAKES.contains(&key)).map(|(_, last)| last)
}

/// Returns our flag for a dotted key of TiKV's file.
pub(super) fn store_flag(key: &str) -> Option<&'static str> {
    STORE.iter().find(|(theirs, _)| *theirs == key).map(|(_, ours)| *ours)
}

/// Returns the flag for a dotted key of PD's file.
pub(super) fn scheduler_flag(key: &str) -> Option<&'static str> {
    SCHEDULER.iter().find(|(theirs, _)| *theirs == key).map(|(_, ours)| *ours)
}

/// Translates the flags of `tikv-server`.
pub(super) fn store_flags(args: Vec<String>) -> Flags {
    let mut flags = Flags::new(args);
    for (theirs, ours) in STORE.iter().filter(|(theirs, _)| theirs.starts_with('-')) {
        let value = flags.take(theirs);
        flags.set(ours, value);
    }
    flags
}

/// Translates the flags of `pd-server`. Members are numbered from 1 in the order of their names.
pub(super) fn scheduler_flags(mut flags: Flags) -> Result<Flags, String> {
    let [level, name, members] = ["-L", "--name", "--initial-cluster"].map(|it| flags.take(it));
    let [clients, advertised, peers] = ["--client-urls", "--advertise-client-urls", "--peer-urls"]
        .map(|flag| flags.take(flag).map(|urls| address(&urls).to_owned()));
    if clients.is_some() {
        // PD has one port for everything, and whoever starts it reserves no other.
        flags.prepend(["--status-addr=off".to_owned()]);
    }
    flags.set("log-level", level);
    flags.set("addr", clients);
    flags.set("advertise-addr", advertised);
    let members = members.iter().flat_map(|it| it.split(',')).map(|it| it.split_once('='));
    let mut members: Vec<_> =
        members.collect::<Option<_>>().ok_or("write --initial-cluster as NAME=URL,NAME=URL")?;
    members.sort_unstable();
    if members.len() > 1 {
        let own = members.iter().position(|(member, _)| Some(*member) == name.as_deref());
        let own = own.ok_or("--name must be one of the names in --initial-cluster")?;
        let numbered = (1..).zip(members).map(|(id, (_, url))| format!("{id}={}", address(url)));
        flags.set("cluster", Some(numbered.collect::<Vec<_>>().join(",")));
        flags.set("id", Some((own + 1).to_string()));
        flags.set("peer-addr", peers);
    }
    Ok(flags)
}

/// Returns the `HOST:PORT` of the first of some URLs.
fn address(urls: &str) -> &str {
    urls.split(',')
        .next()
        .unwrap_or(urls)
        .trim_start_matches("http://")
        .trim_start_matches("https://")
}
