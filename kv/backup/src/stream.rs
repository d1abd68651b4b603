//! Sorted streams of pairs, and their merge.

use std::cmp::Ordering;

use crate::error::Result;

/// Pairs in strictly ascending order of their keys. It must not be read beyond an error.
pub(crate) type Stream<'a, K, V> = Box<dyn Iterator<Item = Result<(K, V)>> + 'a>;

/// The values of a key in two streams, of which at least one is present.
type Both<A, B> = (Option<A>, Option<B>);

/// Joins two sorted streams: yields every key once, with its value in each of them.
pub fn align<'a, K: Ord + 'a, A: 'a, B: 'a>(
    left: Stream<'a, K, A>,
    right: Stream<'a, K, B>,
) -> Stream<'a, K, Both<A, B>> {
    let (mut left, mut right) = (left.peekable(), right.peekable());
    from_fn(move || {
        let order = match (left.peek(), right.peek()) {
            (Some(Ok((one, _))), Some(Ok((other, _)))) => one.cmp(other),
            // An error comes first: its stream may have had the other one's key.
            (Some(Err(_)), _) | (_, None) => Ordering::Less,
            (_, Some(Err(_))) | (None, _) => Ordering::Greater,
        };
        let (left_key, one) = left.next_if(|_| order.is_le()).transpose()?.unzip();
        let (right_key, other) = right.next_if(|_| order.is_ge()).transpose()?.unzip();
        Ok(left_key.or(right_key).map(|key| (key, (one, other))))
    })
}

/// Creates a stream from a function that returns its next pair.
pub(crate) fn from_fn<'a, K, V>(
    mut next: impl FnMut() -> Result<Option<(K, V)>> + 'a,
) -> Stream<'a, K, V> {
    Box::new(std::iter::from_fn(move || next().transpose()))
}

/// Converts the pairs of a stream in a way that keeps their order, and drops those that become `None`.
pub(crate) fn filter_map<'a, K: 'a, V: 'a, L, W>(
    stream: Stream<'a, K, V>,
    mut convert: impl FnMut(K, V) -> Result<Option<(L, W)>> + 'a,
) -> Stream<'a, L, W> {
    Box::new(
        stream
            .filter_map(move |pair| pair.and_then(|(key, value)| convert(key, value)).transpose()),
    )
}
