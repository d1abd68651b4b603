//! Damage to a value in the data files of a running store.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::Path;

use testkit::{Wait, wait_until};

use super::resp::Resp;

/// The value whose copy is damaged.
pub(crate) const VALUE: &str = "value-in-a-sealed-segment";

/// Small segments, so that the value is soon in one to which nothing is written.
pub(crate) const SEGMENTS: &str = "--segment-size=64KiB";

/// Every read reaches the data files.
pub(crate) const NO_CACHE: &str = "--cache-size=0";

/// Bytes of a filler; 200 of them are more than the smallest memtable.
const FILLER_BYTES: usize = 8000;

/// Writes the value and enough to seal its segment.
pub(crate) fn fill(client: &mut Resp) {
    wait_until("a write succeeds", || client.run(&format!("SET key {VALUE}")) == "OK");
    let filler = "-".repeat(FILLER_BYTES);
    for round in 0..200 {
        assert_eq!(client.run(&format!("SET filler:{round} {filler}")), "OK");
    }
}

/// Whether nothing is written to a data file any more: a sealed segment has a hint, and a table is
/// written once.
fn is_at_rest(path: &Path) -> bool {
    match path.extension().and_then(|it| it.to_str()) {
        Some("seg") => path.with_extension("hint").exists(),
        Some("tab") => true,
        _ => false,
    }
}

/// Flips a bit of the value in the data files of a folder, once the value is in a file at rest.
pub(crate) fn rot(folder: &Path) {
    let mut wait = Wait::new("the value is in a file at rest");
    loop {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let is_at_rest = is_at_rest(&path);
            let content =
                if is_at_rest { std::fs::read(&path).unwrap_or_default() } else { vec![] };
            let place = content.windows(VALUE.len()).position(|it| it == VALUE.as_bytes());
            if let Some(place) = place {
                let file = OpenOptions::new().write(true).open(&path).unwrap();
                file.write_all_at(&[content[place] ^ 4], place as u64).unwrap();
                return;
            }
        }
        wait.pause();
    }
}
