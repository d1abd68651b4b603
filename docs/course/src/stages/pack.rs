//! Packs: many files in one.
//!
//! ```text
//! | MessagePack (header, [(path, length)]) | the contents of the files, back to back |
//! ```
//!
//! The solution's pack is also compressed, so that no search through a learner's tree finds its code. The other one is
//! not, because every command reads it, and a debug build takes seconds to decompress it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::files::Files;

/// The pack of a learner's tree with the solution. A tree made with `--no-solution` lacks it.
pub(super) const SOLUTION: &str = "docs/course/solution.pack";

/// The pack of a learner's tree with its files as they were handed out. Its header lists the solved stages.
pub(super) const GIVEN: &str = "docs/course/given.pack";

/// Returns the contents of [`SOLUTION`].
pub(super) fn solution(files: &Files) -> Result<Vec<u8>> {
    Ok(lz4_flex::block::compress_prepend_size(&encode(&(), files)?))
}

/// Returns the contents of [`GIVEN`].
pub(super) fn given(solved: &BTreeSet<String>, files: &Files) -> Result<Vec<u8>> {
    encode(solved, files)
}

/// Reads the solution of the tree at `root`.
pub(super) fn read_solution(root: &Path) -> Result<Files> {
    let unpack = |bytes: &[u8]| decode::<()>(&lz4_flex::block::decompress_size_prepended(bytes)?);
    Ok(read(&root.join(SOLUTION), unpack)?.1)
}

/// Reads the solved stages and the original files of the tree at `root`.
pub(super) fn read_given(root: &Path) -> Result<(BTreeSet<String>, Files)> {
    read(&root.join(GIVEN), decode)
}

fn read<T>(file: &Path, unpack: impl Fn(&[u8]) -> Result<T>) -> Result<T> {
    let unpacked = std::fs::read(file).map_err(Into::into).and_then(|bytes| unpack(&bytes));
    unpacked.with_context(|| format!("cannot read {}; restore it with git", file.display()))
}

fn encode(header: &impl Serialize, files: &Files) -> Result<Vec<u8>> {
    let lengths: Vec<_> = files.iter().map(|(file, bytes)| (file, bytes.len())).collect();
    let mut bytes = rmp_serde::to_vec(&(header, lengths))?;
    files.values().for_each(|content| bytes.extend_from_slice(content));
    Ok(bytes)
}

fn decode<Header: DeserializeOwned>(mut rest: &[u8]) -> Result<(Header, Files)> {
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
