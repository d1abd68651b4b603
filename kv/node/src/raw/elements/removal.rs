//! Batches that remove the elements of collections.

use bytes::Bytes;
use engine::{Batch, Direction, Range, View};
use types::layout::{self, ELEMENTS, FAMILIES, element_bounds};

use crate::raw::format::{decode_key, decode_value, encode_key, encode_range, split_held};

/// Number of elements up to which they are removed one by one: many small range tombstones would slow reads down.
const SINGLY_MAX: usize = 128;

/// Returns the range of a collection's elements, within a region that ends at `end`, or nowhere if that is empty.
fn range_of(key: &[u8], generation: u64, end: &[u8]) -> Range {
    let (first, behind) = element_bounds(key, generation);
    let clipped =
        |key: Bytes| if end.is_empty() || key <= end { key } else { Bytes::copy_from_slice(end) };
    Range { start: clipped(encode_key(&first)), end: Some(clipped(encode_key(&behind))) }
}

/// Returns the removal of the elements of one collection, in a region that ends at `end`.
pub(crate) fn removal(
    view: &dyn View,
    key: &[u8],
    generation: u64,
    end: &[u8],
) -> engine::Result<Batch> {
    let (range, mut batch) = (range_of(key, generation, end), Batch::new());
    let keys = view.keys(ELEMENTS, range.clone(), Direction::Forward).take(SINGLY_MAX + 1);
    match keys.collect::<engine::Result<Vec<_>>>()? {
        keys if keys.len() > SINGLY_MAX => _ = batch.delete_range(ELEMENTS, range),
        keys => keys.into_iter().for_each(|key| _ = batch.delete(ELEMENTS, key)),
    }
    Ok(batch)
}

/// Returns the removal of the elements, in a range of raw keys, that belong to no header. It looks at one of each collection.
pub(super) fn orphans(view: &dyn View, start: &[u8], end: Option<&[u8]>) -> engine::Result<Batch> {
    let (mut rest, mut batch) = (encode_range(start, end), Batch::new());
    let end = rest.end.clone().unwrap_or_default();
    // Neighbours share a tombstone.
    let mut run: Option<Range> = None;
    while rest.start < end
        && let Some(key) =
            view.keys(ELEMENTS, rest.clone(), Direction::Forward).next().transpose()?
    {
        let owner = layout::owner(&decode_key(&key));
        let behind =
            owner.as_ref().and_then(|(key, generation)| range_of(key, *generation, &end).end);
        rest.start = behind.unwrap_or_default().max([&key[..], &[0]].concat().into());
        if owner.map_or(Ok(true), |(key, generation)| has_header(view, &key, generation))? {
            run.take().into_iter().for_each(|range| _ = batch.delete_range(ELEMENTS, range));
        } else {
            run = Some(Range {
                start: run.map_or(key, |it| it.start),
                end: Some(rest.start.clone()),
            });
        }
    }
    run.into_iter().for_each(|range| _ = batch.delete_range(ELEMENTS, range));
    Ok(batch)
}

/// Whether a collection has a header of this generation. A held key counts, since its holder may be about to write one.
fn has_header(view: &dyn View, key: &[u8], generation: u64) -> engine::Result<bool> {
    for cf in FAMILIES {
        let Some(value) = view.get(cf, &encode_key(key))? else { continue };
        let present = decode_value(&value).ok().and_then(|it| layout::generation(&it.data));
        if present == Some(generation) || split_held(&value).is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use engine::{Durability, Engine, Memory};

    use super::*;
    use crate::raw::format::encode_held;

    /// `FLUSHDB` of database 0 runs while a script over several regions creates a list in database 1.
    #[test]
    fn the_elements_of_a_collection_that_is_being_created_are_no_orphans() {
        let (engine, (cf, key)) = (Memory::new(), layout::key(1, &"list".into()));
        let orphans_after_holding = |cf, key: &[u8]| {
            let mut batch = Batch::new();
            batch.put(cf, encode_key(key), encode_held(&[0; 32], None));
            engine.write(batch, Durability::Never).unwrap();
            orphans(&*engine.view().unwrap(), b"", None).unwrap().len()
        };
        assert_eq!(orphans_after_holding(ELEMENTS, &layout::element_key(&key, 1, b"0")), 1);
        assert_eq!(orphans_after_holding(cf, &key), 0);
    }
}
