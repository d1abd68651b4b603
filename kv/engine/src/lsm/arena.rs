//! The memtable's arena: words are allocated sequentially and freed all at once.
//!
//! ```text
//!   address  31 ........ 17 | 16 ........ 0
//!            chunk            word in the chunk
//! ```
//!
//! A word is an atomic number, so that one thread may fill new words while others read old ones,
//! without a lock and without unsafe code. The words of a new node are written with relaxed
//! stores; the link to it is a release store, which a reader loads with acquire.

use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::AtomicU64;

/// Bits of an address that name a word in its chunk.
const WORD_BITS: u32 = 17;

/// Words of a chunk of the usual size.
const CHUNK_WORDS: usize = 1 << WORD_BITS;

/// Words of the first chunk; each one is twice as large as the one before, up to [`SMALL_WORDS`].
const FIRST_WORDS: usize = 512;

/// The first [`SMALL_CHUNKS`] chunks have at most this many words, unless large values need more: the write that adds
/// a chunk waits while it is zeroed, with a page fault for each 4 KiB.
const SMALL_WORDS: usize = 4 << 10;
const SMALL_CHUNKS: usize = 2048;

/// Maximum number of chunks. One chunk holds more than half of its size, or is full: this is enough for a table of 1
/// GiB with a batch behind it of the largest size, 1.5 GiB.
const CHUNKS_MAX: usize = 5_200 + SMALL_CHUNKS;

/// A slab for dense allocations has this fraction of the arena's words, up to a maximum.
const SLAB_PART: usize = 64;
const SLAB_WORDS_MAX: usize = 512;

/// Chunks of words.
#[derive(Debug)]
pub(super) struct Arena {
    chunks: Box<[OnceLock<Box<[AtomicU64]>>]>,
}

/// The allocation position; held by the writer.
#[derive(Debug, Default)]
pub(super) struct Tail {
    /// Chunks that were made.
    chunks: usize,
    /// The chunk that words are taken from.
    current: usize,
    /// Words taken from it.
    used: usize,
    /// Words that it has.
    size: usize,
    /// Words of all chunks.
    words: usize,
    /// The addresses that are left of the slab for dense allocations.
    slab: Range<u32>,
}

impl Tail {
    /// Bytes of all chunks.
    pub(super) fn bytes(&self) -> usize {
        self.words * 8
    }
}

impl Arena {
    pub(super) fn new() -> Arena {
        Arena { chunks: (0..CHUNKS_MAX).map(|_| OnceLock::new()).collect() }
    }

    /// The words from an address to the end of its chunk.
    #[inline]
    pub(super) fn words(&self, at: u32) -> &[AtomicU64] {
        let chunk = self.chunks[(at >> WORD_BITS) as usize].get();
        &chunk.expect("the address was taken")[at as usize & (CHUNK_WORDS - 1)..]
    }

    /// Takes words, all zero, and returns their address.
    pub(super) fn take(&self, tail: &mut Tail, count: usize) -> u32 {
        if count > CHUNK_WORDS / 2 {
            // A chunk of its own; the current one goes on.
            return address(self.add(tail, count), 0);
        }
        if tail.size - tail.used < count {
            let size = match FIRST_WORDS << tail.chunks.min(WORD_BITS as usize) {
                size if size < SMALL_WORDS => size.max(count),
                _ if tail.chunks < SMALL_CHUNKS => (8 * count).clamp(SMALL_WORDS, CHUNK_WORDS),
                _ => CHUNK_WORDS,
            };
            tail.current = self.add(tail, size);
            tail.used = 0;
            tail.size = size;
        }
        let at = address(tail.current, tail.used);
        tail.used += count;
        at
    }

    /// Like [`Arena::take`], for words that are read often: they lie side by side, in few cache lines and pages.
    pub(super) fn take_dense(&self, tail: &mut Tail, count: usize) -> u32 {
        if tail.slab.len() < count {
            let words = (tail.words / SLAB_PART).min(SLAB_WORDS_MAX).max(count);
            let start = self.take(tail, words);
            tail.slab = start..start + words as u32;
        }
        let at = tail.slab.start;
        tail.slab.start += count as u32;
        at
    }

    /// Makes a chunk.
    fn add(&self, tail: &mut Tail, size: usize) -> usize {
        let chunk = tail.chunks;
        assert!(chunk < CHUNKS_MAX, "the table was ended before it had so many chunks");
        self.chunks[chunk].get_or_init(|| zeroed(size));
        tail.chunks += 1;
        tail.words += size;
        chunk
    }
}

/// Returns words of zero. Pages that the allocator takes from the system are not touched before they are used.
pub(super) fn zeroed(count: usize) -> Box<[AtomicU64]> {
    vec![0; count].into_iter().map(AtomicU64::new).collect()
}

fn address(chunk: usize, word: usize) -> u32 {
    (chunk as u32) << WORD_BITS | word as u32
}
