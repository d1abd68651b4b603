//! The core workloads of YCSB on one store.

use anyhow::Result;
use benchkit::ycsb::{Generator, Operation, Records, Workload};
use engine::{Batch, Cf, Direction, Durability, Engine, Range};

use super::Bench;
use crate::measurement::Measurement;

/// The question that the workloads answer.
pub const YCSB: &str = "YCSB";

impl Bench {
    /// Loads a store, runs YCSB workloads on it in turn, and returns their rates.
    ///
    /// # Errors
    /// If the store fails, or returns something that was not written.
    pub fn ycsb(mut self, workloads: &[Workload]) -> Result<Vec<Measurement>> {
        let engine = self.open()?;
        let records = Records::new(self.scale.keys, self.value_bytes);
        let store =
            Store { engine: &*engine, records: &records, durability: self.level.durability() };
        store.load(self.scale.keys)?;
        for &workload in workloads {
            let mut generator = Generator::new(workload, &records, self.seed);
            let done = self.repeat(|recorder| {
                let (operation, version) = (generator.draw(&records), recorder.count());
                recorder.time(1, || store.execute(operation, version))
            })?;
            self.found(YCSB, workload.title(), Some(self.level), done);
        }
        Ok(self.found)
    }
}

struct Store<'a> {
    engine: &'a dyn Engine,
    records: &'a Records,
    durability: Durability,
}

impl Store<'_> {
    /// Writes all records, and reads each once, so that all caches are warm.
    fn load(&self, count: u64) -> Result<()> {
        for first in (0..count).step_by(1_000) {
            self.engine.write(self.batch(first..count.min(first + 1_000), 0), Durability::Never)?;
        }
        self.engine.flush()?;
        (0..count).try_for_each(|number| self.read(number))
    }

    fn batch(&self, numbers: std::ops::Range<u64>, version: u64) -> Batch {
        let mut batch = Batch::new();
        for number in numbers {
            let (key, value) = (self.records.key(number), self.records.value(number, version));
            batch.put(Cf::Default, key.to_vec(), value);
        }
        batch
    }

    fn read(&self, number: u64) -> Result<()> {
        let value = self.engine.get(Cf::Default, &self.records.key(number))?;
        self.records.check_read(number, value.as_deref())
    }

    fn write(&self, number: u64, version: u64) -> Result<()> {
        Ok(self.engine.write(self.batch(number..number + 1, version), self.durability)?)
    }

    fn execute(&self, operation: Operation, version: u64) -> Result<()> {
        match operation {
            Operation::Read(number) => self.read(number),
            Operation::Update(number) => self.write(number, version),
            Operation::Insert(number) => {
                self.write(number, 0).map(|()| self.records.inserted(number))
            }
            Operation::ReadModifyWrite(number) => {
                self.read(number).and_then(|()| self.write(number, version))
            }
            Operation::Scan(number, count) => {
                let range = Range { start: self.records.key(number).to_vec().into(), end: None };
                let view = self.engine.view()?;
                let pairs = view.iter(Cf::Default, range, Direction::Forward).take(count);
                self.records.check_scan(number, count, &pairs.collect::<Result<Vec<_>, _>>()?)
            }
        }
    }
}
