//! Salvage of a folder that lost its manifest, or the end of a table.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tinykv_engine::{Batch, Cf, Durability, Engine, Error, Range, lsm};
use wal::{Damage, Fs, MemFs};

use super::store::{Content, FOLDER, delete, noise, open, put, small, write};

/// The folder that is rescued to.
const OUT: &str = "rescued";

fn shared(fs: &MemFs) -> Arc<dyn Fs> {
    Arc::new(fs.clone())
}

fn rescued(fs: &MemFs) -> Content {
    Content::read(&lsm::open(shared(fs), OUT, small()).unwrap()).unwrap()
}

fn random(state: &mut u64, limit: u64) -> u64 {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    (*state >> 33) % limit
}

/// Keys on several levels: of every two tables, each has newer versions of some keys. Nothing but the
/// numbers of the versions tells which count.
#[test]
fn without_a_manifest_the_newest_versions_are_found() {
    let fs = MemFs::new();
    let engine = open(shared(&fs)).unwrap();
    let mut wanted = Content::default();
    let mut state = 3;
    let key = |number: u64| format!("key {number:03}");
    for round in 0..1_500 {
        let number = random(&mut state, 300);
        let mut batch = Batch::new();
        match random(&mut state, 30) {
            0 => batch.delete_range(Cf::Default, Range::new(key(number), key(number + 9))),
            1..6 => batch.delete(Cf::Default, key(number)),
            _ => batch.put(Cf::Default, key(number), noise(round, 90)),
        };
        engine.write(batch.clone(), Durability::Never).unwrap();
        wanted.apply(&batch);
        engine.step().unwrap();
    }
    drop(engine);
    assert!(Damage::Missing.apply(&fs, &Path::new(FOLDER).join("MANIFEST")).unwrap());
    let salvaged = lsm::salvage(shared(&fs), FOLDER, OUT).unwrap();
    assert!(salvaged.list_lost);
    assert_eq!(salvaged.versions, wanted.iter().count() as u64, "each key is copied once");
    assert_eq!(rescued(&fs), wanted);
}

/// The foot of a table says where its removed ranges stand. If it is damaged, they are looked for.
#[test]
fn removed_ranges_are_found_without_the_foot_of_their_table() {
    let fs = MemFs::new();
    let mut wanted = Content::default();
    let (mut old, mut removal) = (put("a", "1"), Batch::new());
    old.put(Cf::Default, "b", "2").put(Cf::Default, "c", "3");
    removal.delete_range(Cf::Default, Range::new("b", "d")).put(Cf::Default, "c", "again");
    // Each start turns the log into a table, and merges nothing.
    for batch in [old, removal] {
        write(&open(shared(&fs)).unwrap(), &batch);
        wanted.apply(&batch);
    }
    drop(open(shared(&fs)).unwrap());
    let names = fs.list(Path::new(FOLDER)).unwrap();
    let is_table = |name: &PathBuf| name.extension().is_some_and(|it| it == "tab");
    let newest = names.into_iter().rfind(is_table).unwrap();
    let path = Path::new(FOLDER).join(newest);
    let len = fs.open(&path, wal::OpenMode::Read).unwrap().len().unwrap();
    assert!(Damage::FlipBit { offset: len - 1, bit: 0 }.apply(&fs, &path).unwrap());
    let salvaged = lsm::salvage(shared(&fs), FOLDER, OUT).unwrap();
    assert_eq!(salvaged.damage.len(), 1, "{salvaged:?}");
    assert_eq!(rescued(&fs), wanted);
}

/// Nothing is rescued into a folder that holds data, however many removals it holds besides.
#[test]
fn a_folder_with_data_is_no_place_to_rescue_to() {
    let fs = MemFs::new();
    drop(open(shared(&fs)).unwrap());
    let out = lsm::open(shared(&fs), OUT, small()).unwrap();
    write(&out, &put("a", "1"));
    (0..5).for_each(|number| write(&out, &delete(format!("absent {number}"))));
    drop(out);
    let error = lsm::salvage(shared(&fs), FOLDER, OUT).unwrap_err();
    assert!(matches!(error, Error::Invalid(_)), "{error}");
}
