//! The operations of YCSB on a cluster.

use anyhow::Result;
use benchkit::ycsb::{Operation, Records};
use bytes::Bytes;

use crate::target::{Op, Target};

/// Executes an operation, and checks its answer.
pub(crate) async fn execute(
    target: &mut Target,
    records: &Records,
    operation: Operation,
    version: u64,
) -> Result<()> {
    match operation {
        Operation::Read(number) => read(target, records, number).await,
        Operation::Update(number) => write(target, records, number, version).await,
        Operation::Insert(number) => {
            // Later records are read only once this one is stored, so a failure is tried again.
            if write(target, records, number, 0).await.is_err() {
                write(target, records, number, 0).await?;
            }
            records.inserted(number);
            Ok(())
        }
        Operation::ReadModifyWrite(number) => {
            read(target, records, number).await?;
            write(target, records, number, version).await
        }
        Operation::Scan(number, count) => {
            let pairs = target.scan(key(records, number), count as u32).await?;
            records.check_scan(number, count, &pairs)
        }
    }
}

pub(crate) async fn write(
    target: &mut Target,
    records: &Records,
    number: u64,
    version: u64,
) -> Result<()> {
    target.run(Op::Put, key(records, number), records.value(number, version)).await
}

async fn read(target: &mut Target, records: &Records, number: u64) -> Result<()> {
    records.check_read(number, target.get(key(records, number)).await?.as_deref())
}

fn key(records: &Records, number: u64) -> Bytes {
    Bytes::copy_from_slice(&records.key(number))
}
