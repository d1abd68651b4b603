//! A full disk of any size reclaims space: as much can be put again as was removed.

use std::path::Path;
use std::sync::Arc;

use tinykv_engine::{Batch, Cf, Direction, Durability, Engine, Error, Range};
use wal::MemFs;

use super::store::{Opened, Options, noise, open_at, step};

/// A disk, and the engine that fills it.
struct Disk {
    fs: MemFs,
    bytes: u64,
    engine: Opened,
    value_bytes: usize,
}

impl Disk {
    fn new(bytes: u64, value_bytes: usize) -> Disk {
        let fs = MemFs::new();
        fs.set_capacity(Some(bytes));
        let engine = Disk::open(&fs, bytes);
        Disk { fs, bytes, engine, value_bytes }
    }

    fn open(fs: &MemFs, bytes: u64) -> Opened {
        let options = Options { background: false, ..Options::default() };
        open_at(Arc::new(fs.clone()), Path::new("data"), options.for_disk(bytes)).unwrap()
    }

    fn restart(self) -> Disk {
        let Disk { fs, bytes, engine, value_bytes } = self;
        drop(engine);
        Disk { engine: Disk::open(&fs, bytes), fs, bytes, value_bytes }
    }

    fn put(&self, key: usize) -> Result<(), Error> {
        if key.is_multiple_of(50) {
            // As the thread in the background does: hints take space too.
            while step(&self.engine).unwrap() {}
        }
        let mut batch = Batch::new();
        let value = noise(key as u32, self.value_bytes);
        batch.put(Cf::Default, format!("key{key:0>9}"), value);
        self.engine.write(batch, Durability::Never)
    }

    /// Puts keys from `first` on until the disk is full, and returns their number.
    fn fill(&self, first: usize) -> usize {
        let refused = (first..).find(|key| self.put(*key).is_err()).unwrap();
        let error = self.put(refused).unwrap_err();
        assert!(matches!(error, Error::DiskFull { .. }), "{error}");
        refused - first
    }

    fn keys(&self) -> usize {
        let view = self.engine.view().unwrap();
        let keys = view.keys(Cf::Default, Range::all(), Direction::Forward);
        keys.collect::<Result<Vec<_>, _>>().unwrap().len()
    }

    fn delete(&self, key: usize) {
        let mut batch = Batch::new();
        batch.delete(Cf::Default, format!("key{key:0>9}"));
        self.engine.write(batch, Durability::Never).unwrap();
    }
}

fn disks() -> impl Iterator<Item = Disk> {
    let sizes = [(512 << 10, 20), (2 << 20, 1000), (8 << 20, 8 << 10), (16 << 20, 100 << 10)];
    sizes.into_iter().map(|(bytes, value_bytes)| Disk::new(bytes, value_bytes))
}

#[test]
fn what_every_second_removal_frees_can_be_used_again() {
    for disk in disks() {
        let what = (disk.bytes, disk.value_bytes);
        let count = disk.fill(0);
        assert!(count * disk.value_bytes > what.0 as usize / 8, "{count} of {what:?}");
        (0..count).step_by(2).for_each(|key| disk.delete(key));
        let disk = disk.restart();
        let again = disk.fill(count);
        assert!(again >= count * 2 / 5, "{again} of {count} on {what:?}");
        assert_eq!(disk.keys(), count / 2 + again);
    }
}

#[test]
fn what_forty_percent_of_removals_free_can_be_used_again() {
    for disk in disks() {
        let what = (disk.bytes, disk.value_bytes);
        let count = disk.fill(0);
        (0..count).filter(|key| key % 5 < 2).for_each(|key| disk.delete(key));
        while step(&disk.engine).unwrap() {}
        let again = disk.fill(count);
        assert!(again >= count * 3 / 10, "{again} of {count} on {what:?}");
    }
}

#[test]
fn a_full_disk_is_emptied_and_filled_again_and_again() {
    for disk in disks() {
        let what = (disk.bytes, disk.value_bytes);
        let count = disk.fill(0);
        for _ in 0..3 {
            let mut batch = Batch::new();
            batch.delete_range(Cf::Default, Range::all());
            disk.engine.write(batch, Durability::Never).unwrap();
            let again = disk.fill(0);
            assert!(again >= count * 9 / 10, "{again} of {count} on {what:?}");
        }
    }
}

#[test]
fn keys_are_overwritten_for_as_long_as_their_newest_values_fit() {
    for disk in disks() {
        let count = disk.fill(0);
        (0..count).filter(|key| key % 4 > 0).for_each(|key| disk.delete(key));
        for round in 0..5 {
            let key = |n: usize| 4 * (n * 7919 % (count / 4));
            (0..count / 4).for_each(|n| disk.put(key(n + round)).unwrap());
        }
    }
}

#[test]
fn an_engine_starts_on_a_disk_that_others_have_filled() {
    let mut disk = Disk::new(16 << 20, 1000);
    (0..110).for_each(|key| disk.put(key).unwrap());
    disk.fs.set_capacity(Some(0));
    for _ in 0..2 {
        disk = disk.restart();
        assert_eq!(disk.keys(), 110);
    }
    disk.fs.set_capacity(Some(disk.bytes));
    disk.put(110).unwrap();
    assert_eq!(disk.restart().keys(), 111);
}
