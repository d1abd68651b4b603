//! The suites that `make bench WHAT=...` runs. The harness of the suite NAME is the make target `bench-NAME`.

/// A harness, and how to run it in about a minute.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Suite {
    /// Its name on the command line.
    pub name: &'static str,
    /// Its heading in the report.
    pub title: &'static str,
    /// The make variables of its quick form.
    pub quick: &'static [(&'static str, &'static str)],
}

const fn suite(
    name: &'static str,
    title: &'static str,
    quick: &'static [(&'static str, &'static str)],
) -> Suite {
    Suite { name, title, quick }
}

/// All suites, from the bottom layer up.
pub const ALL: &[Suite] = &[
    suite(
        "engines",
        "Storage engines",
        &[(
            "ARGS",
            "--backends lsm,bitcask,rocksdb,fjall --value-bytes 100 --keys 50000 --duration-ms 200",
        )],
    ),
    suite(
        "ycsb",
        "YCSB on storage engines",
        &[("ARGS", "--backends lsm,bitcask,rocksdb,fjall --value-bytes 1024 --duration-ms 1500")],
    ),
    suite(
        "limit",
        "Engines beyond memory",
        &[("ARGS", "--backends lsm,rocksdb,fjall --keys 2000000")],
    ),
    suite("syncs", "Syncs of each engine, by strace", &[]),
    suite("micro", "Single engine calls, by criterion", &[("ARGS", "-- --quick --noplot")]),
    suite(
        "wal",
        "The write-ahead log beside raft-engine",
        &[("ARGS", "--rounds 1 --recovery-bytes 134217728")],
    ),
    suite("raft", "The raft core beside raft-rs", &[("ARGS", "--runs 3")]),
    suite("net", "The message layer beside bare TCP", &[]),
    suite(
        "redis",
        "One store beside Redis",
        &[("RUNS", "1"), ("REQUESTS", "50000"), ("PIPELINES", "1")],
    ),
    suite(
        "redis-programs",
        "Queues, a rate limiter and a cache beside Redis",
        &[("ARGS", "--runs 1")],
    ),
    suite("redis-crowds", "Thousands of Redis clients beside dozens", &[("ARGS", "--seconds 1")]),
    suite("pools", "Server threads and read pools", &[("RUNS", "1")]),
    suite(
        "cluster",
        "Three stores beside etcd",
        &[
            ("RUNS", "1"),
            ("SECONDS_EACH", "3"),
            ("CLIENTS", "1 64"),
            ("READ_CLIENTS", ""),
            ("TXN_CLIENTS", "64"),
        ],
    ),
    suite(
        "cluster-ycsb",
        "YCSB on three stores beside etcd",
        &[("RUNS", "1"), ("SECONDS_EACH", "2"), ("WARM_UP", "2"), ("KEYS", "20000")],
    ),
    suite("txn", "Transactions by kind of commit", &[("CLIENTS", "16"), ("SECONDS_EACH", "2")]),
    suite(
        "grpc",
        "TiKV's client beside a stub and the native client",
        &[("RUNS", "1"), ("SECONDS_EACH", "2")],
    ),
    suite("tls", "Three stores with and without TLS", &[("RUNS", "1")]),
    suite("leaderless", "A leaderless cluster beside raft", &[("RUNS", "1"), ("CLIENTS", "1 64")]),
    suite("garage", "A leaderless cluster beside Garage", &[("RUNS", "1"), ("CLIENTS", "1 64")]),
    suite("counts", "Messages, syncs and round trips per operation", &[("ARGS", "1 100")]),
    suite("regions", "CPU per request by the number of regions", &[("RUNS", "1")]),
    suite("shards", "Each thread's share of a store's CPU", &[("CLIENTS", "64")]),
    suite("spread", "The load of each of five stores", &[("REGIONS", "20")]),
    suite(
        "cost",
        "CPU and memory by stores and regions",
        &[("NODES", "3"), ("REGIONS", "1 100"), ("SETTLE", "5"), ("IDLE", "5"), ("ACTIVE", "5")],
    ),
    suite(
        "scheduler",
        "Timestamps, splits and moves",
        &[("SECONDS_EACH", "5"), ("EVENTS", "3"), ("LARGE", "100000")],
    ),
    suite("backup", "Backup and restore", &[("MIB", "64"), ("SECONDS_EACH", "6")]),
    suite(
        "sql",
        "SQL beside MariaDB with Galera",
        &[("RUNS", "1"), ("THREADS", "16"), ("TIME", "3"), ("ROWS", "20000")],
    ),
    suite(
        "sql-cost",
        "CPU per SQL transaction beside MariaDB",
        &[("RUNS", "1"), ("TIME", "3"), ("ROWS", "20000"), ("SCAN_ROWS", "50000")],
    ),
    suite("sql-cold", "SQL on rows that are on the disk beside MariaDB", &[("RUNS", "3")]),
    suite(
        "sql-apps",
        "Queries of ORMs and hot rows beside MariaDB",
        &[("RUNS", "1"), ("TIME", "1"), ("ROWS", "10000")],
    ),
    suite(
        "sql-orm",
        "CPU for the statements of ORMs beside MariaDB",
        &[("RUNS", "1"), ("TIME", "2")],
    ),
    suite("sql-reports", "CPU for reports with joins beside MariaDB", &[("ROWS", "50000")]),
    suite("sql-index", "Building an index under writes", &[("ROWS", "100000")]),
    suite("sql-large", "Large transactions and cancelled statements", &[("ROWS", "100000")]),
];

/// Returns the suite of a name.
///
/// # Errors
/// A message that lists all names.
pub fn parse(name: &str) -> Result<Suite, String> {
    ALL.iter().copied().find(|suite| suite.name == name).ok_or_else(|| {
        let names: Vec<_> = ALL.iter().map(|suite| suite.name).collect();
        format!("no such suite; there are {}", names.join(", "))
    })
}

impl Suite {
    /// Whether the harness adds its own section to the report, as the bench of engines does.
    pub fn reports_itself(&self) -> bool {
        matches!(self.name, "engines" | "ycsb")
    }
}
