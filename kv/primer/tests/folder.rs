//! The real folder and the simulated disk of the suites behave alike.

use std::io;

use primer_testkit::{MemoryDisk, Program};
use tinykv_primer::{Disk, Folder};

fn follows_the_contract(disk: &dyn Disk) -> io::Result<()> {
    assert_eq!((disk.size("a")?, disk.read("a", 3, 5)?), (0, vec![]));
    disk.append("a", b"hello ")?;
    disk.append("a", b"world")?;
    disk.sync("a")?;
    assert_eq!(disk.read("a", 6, usize::MAX)?, b"world");
    disk.truncate("a", 100)?;
    assert_eq!(disk.size("a")?, 11);
    disk.truncate("a", 4)?;
    disk.append("a", b"!")?;
    disk.append("b", b"replaced")?;
    disk.rename("a", "b")?;
    assert_eq!((disk.size("a")?, disk.read("b", 0, 100)?), (0, b"hell!".to_vec()));
    disk.rename("missing", "b")?;
    assert_eq!(disk.size("b")?, 0);
    disk.append("c", b"gone")?;
    disk.remove("c")?;
    disk.remove("c")?;
    assert_eq!(disk.size("c")?, 0);
    Ok(())
}

#[test]
fn the_simulated_disk_follows_the_contract() -> io::Result<()> {
    follows_the_contract(&*MemoryDisk::new())
}

#[test]
fn a_folder_follows_the_contract_and_has_one_user() -> io::Result<()> {
    let program = Program::new(env!("CARGO_BIN_EXE_primer"));
    let path = program.folder().join("data");
    let folder = Folder::open(&path)?;
    follows_the_contract(&folder)?;
    assert!(Folder::open(&path).unwrap_err().to_string().ends_with("is in use"));
    drop(folder);
    Folder::open(&path).map(drop)
}
