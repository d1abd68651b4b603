//! Checks of stored data at run time: [`scrub`].
//!
//! A damaged value is found when it is read, and some values are not read for long. The scrubber reads
//! all of them again, a bounded piece a call, so that damage is found while another copy exists.

use bytes::Bytes;

use crate::{Cf, Direction, Engine, Error, Range, Result};

/// Bytes that a check of one key counts at least: reading a small value costs as much as a block.
const READ_BYTES_MIN: u64 = 512;

/// Position of a scrub: the next key to check. The default is the first one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubPosition(Option<(Cf, Bytes)>);

/// A key whose value cannot be read.
#[derive(Debug)]
pub struct Unreadable {
    /// Its column family.
    pub cf: Cf,
    /// The key. Where the engine cannot read the keys themselves, the start of a [lost range](Engine::lost_ranges), or else
    /// the last readable key.
    pub key: Bytes,
    /// Description of the problem.
    pub error: Error,
}

/// Result of a piece of a scrub.
#[derive(Debug, Default)]
pub struct Scrub {
    /// Approximate bytes that were read.
    pub bytes: u64,
    /// Keys whose values cannot be read.
    pub unreadable: Vec<Unreadable>,
    /// Position to continue from; `None` after the last key.
    pub next: Option<ScrubPosition>,
}

/// Checks the values of an engine from `position` on until about `bytes_max` bytes are read.
///
/// # Errors
/// `Io` where the engine needs the disk for a view.
pub fn scrub(engine: &dyn Engine, position: &ScrubPosition, bytes_max: u64) -> Result<Scrub> {
    let view = engine.view()?;
    let mut scrub = Scrub::default();
    let (first, start) = position.0.clone().unwrap_or((Cf::Default, Bytes::new()));
    for cf in Cf::ALL.into_iter().filter(|cf| *cf >= first) {
        let mut last = if cf == first { start.clone() } else { Bytes::new() };
        let range = Range { start: last.clone(), end: None };
        for key in view.keys(cf, range, Direction::Forward) {
            let checked = match key {
                Ok(key) if scrub.bytes >= bytes_max => {
                    scrub.next = Some(ScrubPosition(Some((cf, key))));
                    return Ok(scrub);
                }
                Ok(key) => {
                    last = key;
                    engine.verify(cf, &last)
                }
                Err(error) => {
                    // The key before may belong to another region.
                    let lost = engine.locate_damage().into_iter().find(|(of, _)| *of == cf);
                    if lost.is_none() && is_mended(engine, cf, &last)? {
                        scrub.next = Some(ScrubPosition(Some((cf, last))));
                        return Ok(scrub);
                    }
                    last = lost.map_or(last, |(_, range)| range.start);
                    Err(error)
                }
            };
            scrub.bytes += checked.as_ref().map_or(0, |bytes| *bytes).max(READ_BYTES_MIN);
            if let Err(error) = checked {
                scrub.unreadable.push(Unreadable { cf, key: last.clone(), error });
            }
        }
    }
    Ok(scrub)
}

/// Whether a new view can step past a key, at which a scan has failed.
fn is_mended(engine: &dyn Engine, cf: Cf, key: &Bytes) -> Result<bool> {
    let (view, range) = (engine.view()?, Range { start: key.clone(), end: None });
    Ok(view.keys(cf, range, Direction::Forward).take(2).all(|key| key.is_ok()))
}
