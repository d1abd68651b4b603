//! A group: blocks that stand side by side, with a filter of their keys and an index of them.
//!
//! ```text
//! content  filter_len  varint
//!          filter      `filter_len` bytes
//!          index       the blocks
//! ```
//!
//! Filter and index share a block because a lookup needs one after the other: they are read, checked and cached
//! together. An unused table keeps only one key per group in memory.

use bytes::Bytes;

use super::filter::{self, Filter};
use super::index::{Index, IndexBuilder};
use super::varint;

/// A group that was read.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) filter: Filter,
    pub(super) index: Index,
    bytes: usize,
}

impl Group {
    /// Parses a group; `None` if it is malformed.
    pub(super) fn parse(content: &Bytes) -> Option<Group> {
        let mut rest = &content[..];
        let filter = Filter::parse(content.slice_ref(varint::take_bytes(&mut rest)?))?;
        let index = Index::take(&mut rest).filter(|index| rest.is_empty() && index.len() > 0)?;
        let bytes = content.len() + index.bytes();
        Some(Group { filter, index, bytes })
    }

    /// The content of the group of these hashes and blocks.
    pub(super) fn encode(hashes: Vec<u64>, index: &mut IndexBuilder) -> Vec<u8> {
        let mut content = Vec::new();
        varint::put_bytes(&mut content, &filter::build(hashes));
        index.finish(&mut content);
        content
    }

    /// Bytes that it takes in memory.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}
