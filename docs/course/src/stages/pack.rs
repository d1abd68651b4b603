//! Packs: many files in one compressed file, which a search through a learner's tree does not look into.
//!
//! ```text
//! lz4( MessagePack (header, [(path, length)]) | the contents of the files, back to back )
//! ```

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::files::Files;

/// The pack of a learner's tree with the solution. A tree made with `--no-solution` lacks it.
pub(super) const SOLUTION: &str = "docs/course/solution.pack";

/// The pack of a learner's tree with its files as they were handed out. Its header lists the solved stages.
pub(super) const GIVEN: &str = "docs/course/given.pack";

/// Packs files, and a header that describes them.
pub(super) fn encode(header: &impl Serialize, files: &Files) -> Result<Vec<u8>> {
    let lengths: Vec<_> = files.iter().map(|(file, bytes)| (file, bytes.len())).collect();
    let mut bytes = rmp_serde::to_vec(&(header, lengths))?;
    files.values().for_each(|content| bytes.extend_from_slice(content));
    Ok(lz4_flex::compress_prepend_size(&bytes))
}

/// Reads a pack from the disk.
pub(super) fn read<Header: DeserializeOwned>(file: &Path) -> Result<(Header, Files)> {
    let unpacked = std::fs::read(file).map_err(Into::into).and_then(|bytes| decode(&bytes));
    unpacked.with_context(|| format!("cannot read {}; restore it with git", file.display()))
}

fn decode<Header: DeserializeOwned>(packed: &[u8]) -> Result<(Header, Files)> {
    let bytes = lz4_flex::decompress_size_prepended(packed)?;
    let mut rest = &bytes[..];
    let (header, lengths): (Header, Vec<(PathBuf, usize)>) = rmp_serde::from_read(&mut rest)?;
    let mut files = Files::new();
    for (file, length) in lengths {
        files.insert(file, rest.split_off(..length).context("it is cut short")?.to_vec());
    }
    Ok((header, files))
}

#[cfg(test)]
mod tests {
    use super::{Files, decode, encode};

    #[test]
    fn a_pack_is_whole_or_refused() {
        let files = Files::from([("a/b".into(), vec![0, 255]), ("empty".into(), vec![])]);
        let packed = encode(&7, &files).unwrap();
        assert_eq!(decode::<u8>(&packed).unwrap(), (7, files));
        for length in 0..packed.len() {
            assert!(decode::<u8>(&packed[..length]).is_err(), "{length} bytes");
        }
    }
}
