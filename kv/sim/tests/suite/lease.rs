//! Reads that rely on a lease, under the faults of stage 2b.

use crate::stages::Stage;

const LEASE: Stage = Stage {
    clients: 5,
    unreliable: true,
    crash: false,
    partitions: true,
    log_max: None,
    lease: true,
    moves: false,
    splits: false,
};

#[test]
fn lease_reads_with_partitions() {
    LEASE.run();
}

#[test]
fn lease_reads_with_crashes() {
    Stage { crash: true, ..LEASE }.run();
}
