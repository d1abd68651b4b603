//! A copy of the newest bytes of the log: [`Tail`].
//!
//! Counters, the headers of collections and the locks of transactions are read right after they were written, and then
//! written again. Each version has a new location, so a cache that is filled by reads would miss every time.
//!
//! The copy is a ring under a sequence lock. The one writer raises `start` before it overwrites bytes, and a reader checks
//! `start` again after it has copied them. So neither waits for the other, and readers write to no shared memory.

use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU64, Ordering, fence};

use bytes::Bytes;

use super::frame::{ALIGNMENT, RECORD_HEAD, Record};
use super::location::Location;

const WORD: usize = size_of::<u64>();
const _: () = assert!(ALIGNMENT.is_multiple_of(WORD), "frames consist of whole words");

/// Maximum length in bytes of a value that is read from the ring. Longer ones are cheaper to share than to copy.
const VALUE_BYTES_MAX: usize = 1024;

/// The newest bytes of the newest segment. A position is the number of a segment, followed by an offset of 32 bits.
#[derive(Debug)]
pub(super) struct Tail {
    /// The byte at an offset is in the word `offset / WORD % words.len()`. The length is a power of two.
    words: Box<[AtomicU64]>,
    /// The positions of the first byte that the ring holds, and after the last. Both only rise.
    start: AtomicU64,
    end: AtomicU64,
}

impl Tail {
    /// Creates a ring of at most `bytes`, which must be a word or more.
    pub(super) fn new(bytes: u64) -> Tail {
        // The system provides zeroed pages as they are used. Writing the zeros would stall the first read.
        let words = Box::<[AtomicU64]>::new_zeroed_slice(1 << (bytes / WORD as u64).ilog2());
        // SAFETY: `AtomicU64` has the bit validity of `u64`, so zeros are a valid value.
        let words = unsafe { words.assume_init() };
        Tail { words, start: AtomicU64::new(0), end: AtomicU64::new(0) }
    }

    fn bytes(&self) -> u64 {
        (self.words.len() * WORD) as u64
    }

    /// Copies frames that were written behind all earlier ones. Only one thread at a time may call it.
    pub(super) fn append(&self, segment: NonZeroU32, offset: u32, frames: &[u8]) {
        // A bulk load would only push out what is still to be read.
        if frames.len() as u64 > self.bytes() / 4 {
            return;
        }
        let first = position(segment, offset);
        let end = first + frames.len() as u64;
        let is_next = first == self.end.load(Ordering::Relaxed);
        let start = if is_next { self.start.load(Ordering::Relaxed) } else { first };
        self.start.store(start.max(end - self.bytes()), Ordering::Relaxed);
        fence(Ordering::Release);
        let words = &self.words[..];
        for (bytes, index) in frames.as_chunks().0.iter().zip(first as usize / WORD..) {
            word(words, index).store(u64::from_le_bytes(*bytes), Ordering::Relaxed);
        }
        self.end.store(end, Ordering::Release);
    }

    /// Returns the value of a record, if the ring holds it.
    pub(super) fn get(&self, location: Location) -> Option<Bytes> {
        let (at, len) = (position(location.segment, location.offset), location.value_len as usize);
        let holds = |start: &AtomicU64| start.load(Ordering::Relaxed) <= at;
        // A record is appended whole, so its first byte stands for all.
        if at >= self.end.load(Ordering::Acquire) || !holds(&self.start) || len > VALUE_BYTES_MAX {
            return None;
        }
        let mut head = [0; RECORD_HEAD];
        self.copy(at, &mut head);
        let mut value = vec![0; len];
        self.copy((at + Record::claimed_len(&head)).saturating_sub(len as u64), &mut value);
        fence(Ordering::Acquire);
        holds(&self.start).then(|| value.into())
    }

    /// Fills a buffer with the bytes from a position on.
    fn copy(&self, at: u64, buffer: &mut [u8]) {
        let (mut index, shift) = (at as usize / WORD, at as usize % WORD * 8);
        let words = &self.words[..];
        let mut low = word(words, index).load(Ordering::Relaxed);
        let mut next_bytes = || {
            index += 1;
            let high = word(words, index).load(Ordering::Relaxed);
            let both = u128::from(high) << 64 | u128::from(std::mem::replace(&mut low, high));
            ((both >> shift) as u64).to_le_bytes()
        };
        let (whole, rest) = buffer.as_chunks_mut();
        whole.fill_with(&mut next_bytes);
        rest.iter_mut().zip(next_bytes()).for_each(|(to, byte)| *to = byte);
    }
}

fn word(ring: &[AtomicU64], index: usize) -> &AtomicU64 {
    &ring[index & (ring.len() - 1)]
}

fn position(segment: NonZeroU32, offset: u32) -> u64 {
    u64::from(segment.get()) << 32 | u64::from(offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRAME: u32 = 40;

    /// Appends the frame `number` of a segment: three bytes, a record with a key of two bytes, and padding.
    fn append(tail: &Tail, segment: u32, number: u32) {
        let head = [0, 0, 0, 0, 1, 0, 2, 0, 20, 0, 0, 0];
        let frame = [&[9; 3][..], &head, b"kk", &value(segment, number), &[0; 3]].concat();
        tail.append(location(segment, number).segment, number * FRAME, &frame);
    }

    fn location(segment: u32, number: u32) -> Location {
        let segment = NonZeroU32::new(segment).expect("it is not 0");
        Location::new(segment, number * FRAME + 3, 20)
    }

    fn value(segment: u32, number: u32) -> Bytes {
        (segment << 24 | number).to_be_bytes().repeat(5).into()
    }

    #[test]
    fn it_holds_the_newest_records_of_the_newest_segment() {
        let tail = Tail::new(256);
        let held = |segment| {
            let found = (0..30).filter_map(|it| Some((it, tail.get(location(segment, it))?)));
            let checked = found.inspect(|(it, found)| assert_eq!(*found, value(segment, *it)));
            checked.map(|(number, _)| number).collect::<Vec<_>>()
        };
        (0..20).for_each(|number| append(&tail, 1, number));
        assert_eq!(held(1), [14, 15, 16, 17, 18, 19]);
        append(&tail, 1, 21);
        assert_eq!(held(1), [21], "frame 20 was never copied");
        append(&tail, 3, 0);
        assert_eq!((held(1), held(2), held(3)), (vec![], vec![], vec![0]));
    }

    #[test]
    fn a_reader_never_returns_bytes_that_are_being_overwritten() {
        let (tail, written) = (Tail::new(256), AtomicU64::new(0));
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| {
                for number in 0..1_000_000 {
                    append(&tail, 1, number);
                    written.store(number.into(), Ordering::Relaxed);
                }
            });
            while !writer.is_finished() {
                let oldest = (written.load(Ordering::Relaxed) as u32).saturating_sub(5);
                let found = tail.get(location(1, oldest));
                assert!(found.is_none_or(|it| it == value(1, oldest)), "frame {oldest}");
            }
        });
    }
}
