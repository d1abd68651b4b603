//! The tests of the server, one module a subject, in one program.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

mod changes;
mod clocks;
mod cluster;
mod collections;
mod config;
mod console;
mod deployment;
mod events;
mod fail_stop;
mod failover;
mod faults;
mod first_release;
mod founding;
mod full_disk;
mod functions;
mod grpc_door;
mod health;
mod hot;
mod issued;
mod kill;
mod leaderless;
mod limits;
mod lsm;
mod maxmemory;
mod monitor;
mod native;
mod notifications;
mod peers;
mod pipelines;
mod recovery;
mod redis_crate;
mod regions;
mod resp;
#[cfg(feature = "rocksdb")]
mod rocksdb;
mod rot;
mod script_batches;
mod scripts;
mod shards;
mod shared_users;
mod shutdown;
mod snapshots;
mod stamped;
mod strangers;
mod tls;
mod users;
mod waiting;
mod watch;

mod support;
