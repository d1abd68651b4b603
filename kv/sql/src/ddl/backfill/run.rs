//! The index entries of consecutive rows, packed into one buffer: [`Run`].

use bytes::Bytes;

use crate::ddl::batch::Pairs;

/// Memory of a full run in bytes.
const RUN_BYTES: usize = 64 << 20;

/// Bytes of entries and handles after which a batch ends. Other writers of its region wait while the batches in flight are applied.
/// A much larger commit would also take several requests, and so two phases.
const BATCH_BYTES: usize = 32 << 10;

/// Entries with the handles of their rows, in the order of the rows.
pub(super) struct Run {
    /// The prefix of all entries, which `bytes` leaves out.
    prefix: Vec<u8>,
    bytes: Vec<u8>,
    places: Vec<Place>,
}

/// The first bytes of an entry, padded with zeros, as numbers that sort alike.
type Head = [u32; 3];

/// The offsets of a handle, of the entry after it and of their end, and the size of the row.
struct Place {
    handle: u32,
    entry: u32,
    end: u32,
    row_bytes: u32,
}

impl Run {
    pub(super) fn new(prefix: Vec<u8>) -> Run {
        Run { prefix, bytes: Vec::new(), places: Vec::new() }
    }

    pub(super) fn len(&self) -> u32 {
        narrow(self.places.len())
    }

    /// Whether sorting it takes too little time to delay other sessions.
    pub(super) fn is_short(&self) -> bool {
        self.bytes.len() <= BATCH_BYTES
    }

    pub(super) fn is_full(&self) -> bool {
        // Sorting adds a head and a position for each row.
        let row_bytes = size_of::<Place>() + size_of::<(Head, u32)>();
        self.bytes.len() + self.places.len() * row_bytes >= RUN_BYTES
    }

    pub(super) fn push(&mut self, entry: &[u8], handle: &[u8], row_bytes: usize) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(handle);
        self.bytes.extend_from_slice(&entry[self.prefix.len()..]);
        self.places.push(Place {
            handle: narrow(start),
            entry: narrow(start + handle.len()),
            end: narrow(self.bytes.len()),
            row_bytes: narrow(row_bytes),
        });
    }

    pub(super) fn handle(&self, at: u32) -> &[u8] {
        let place = &self.places[at as usize];
        &self.bytes[place.handle as usize..place.entry as usize]
    }

    pub(super) fn has_entry(&self, at: u32, entry: &[u8]) -> bool {
        entry.strip_prefix(&self.prefix[..]) == Some(self.suffix(at))
    }

    fn suffix(&self, at: u32) -> &[u8] {
        let place = &self.places[at as usize];
        &self.bytes[place.entry as usize..place.end as usize]
    }

    /// Returns all positions in the order of their entries.
    pub(super) fn by_entry(&self) -> Vec<u32> {
        let mut order = Vec::from_iter((0..self.len()).map(|at| (head(self.suffix(at)), at)));
        // Most comparisons end with the heads, and so miss no cache.
        let whole = |at: u32| (self.suffix(at), at);
        order.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| whole(a.1).cmp(&whole(b.1))));
        order.into_iter().map(|(_, at)| at).collect()
    }

    /// Divides the entries and handles at some positions into batches. One also ends once its rows have `row_bytes_max`.
    pub(super) fn batches(
        &self,
        positions: Vec<u32>,
        row_bytes_max: usize,
    ) -> impl Iterator<Item = Pairs> {
        let mut positions = positions.into_iter();
        std::iter::from_fn(move || {
            let (mut batch, mut bytes, mut row_bytes) = (Vec::new(), 0, 0);
            while bytes < BATCH_BYTES
                && row_bytes < row_bytes_max
                && let Some(at) = positions.next()
            {
                let (entry, handle) = ([&self.prefix, self.suffix(at)].concat(), self.handle(at));
                bytes += entry.len() + handle.len();
                row_bytes += self.places[at as usize].row_bytes as usize;
                batch.push((entry.into(), Bytes::copy_from_slice(handle)));
            }
            (!batch.is_empty()).then_some(batch)
        })
    }
}

fn head(bytes: &[u8]) -> Head {
    let mut head = [0; size_of::<Head>()];
    head.iter_mut().zip(bytes).for_each(|(to, byte)| *to = *byte);
    std::array::from_fn(|at| u32::from_be_bytes(head.as_chunks().0[at]))
}

fn narrow(number: usize) -> u32 {
    u32::try_from(number).expect("a run ends one page after it is full")
}
