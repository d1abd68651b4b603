//! Strings in a row: their number as u32 BE, and each with its length as u32 BE.

use bytes::{Buf, BufMut, Bytes, BytesMut};

pub(crate) fn put_words(out: &mut BytesMut, words: &[Bytes]) {
    let length = |len: usize| u32::try_from(len).expect("a request is below 4 GiB");
    out.put_u32(length(words.len()));
    for word in words {
        out.put_u32(length(word.len()));
        out.put_slice(word);
    }
}

pub(crate) fn take_words(rest: &mut Bytes) -> Option<Vec<Bytes>> {
    collect_words(rest)
}

/// Takes the words into a container of the caller's choice.
pub(crate) fn collect_words<C: FromIterator<Bytes>>(rest: &mut Bytes) -> Option<C> {
    let word = |rest: &mut Bytes| {
        let len = rest.try_get_u32().ok()? as usize;
        (len <= rest.len()).then(|| rest.split_to(len))
    };
    (0..rest.try_get_u32().ok()?).map(|_| word(rest)).collect()
}
