//! Ordered reads of a range from a view: [`Scan`].

use std::collections::BTreeSet;

use bytes::Bytes;
use engine::{Cf, Direction, Range, View};
use proto::outcome::Time;
use proto::peer::Region;

use super::error::Result;
use super::format::{
    self, decode_expiry, decode_key, decode_value, encode_key, encode_range, expiry_range,
    holds_range,
};

/// Maximum number of due entries that a scan of keys looks up before it reads the values instead.
const DUE_MAX: usize = 4096;

/// Number of such entries that cost about as much as reading the value of one pair.
const DUE_PER_PAIR: usize = 4;

/// A range of keys to read, with limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scan {
    /// The column family.
    pub cf: Cf,
    /// The first key.
    pub start: Bytes,
    /// The key after the last one; `None` means no bound.
    pub end: Option<Bytes>,
    /// Order of the keys.
    pub direction: Direction,
    /// Whether values are left out.
    pub keys_only: bool,
    /// Maximum number of pairs.
    pub pairs_max: usize,
    /// Limit in bytes of keys and values; the pair that reaches it is the last.
    pub bytes_max: usize,
}

impl Scan {
    /// Returns the engine's range of the scan.
    #[must_use]
    pub fn range(&self) -> Range {
        encode_range(&self.start, self.end.as_deref())
    }

    /// Returns the scan from the beginning of this part to the end of the rest.
    pub(crate) fn joined(self, rest: Option<Scan>) -> Scan {
        match (rest, self.direction) {
            (None, _) => self,
            (Some(rest), Direction::Forward) => Scan { end: rest.end, ..self },
            (Some(rest), Direction::Backward) => Scan { start: rest.start, ..self },
        }
    }

    /// Splits the scan at the border of the region that contains its first keys. Returns the part in
    /// the region and the rest, if any.
    pub(crate) fn split(&self, region: &Region) -> (Scan, Option<Scan>) {
        let range = self.range();
        match self.direction {
            Direction::Forward => {
                let ends_here = region.end.is_empty()
                    || range.end.as_ref().is_some_and(|end| *end <= region.end);
                if ends_here {
                    return (self.clone(), None);
                }
                let border = decode_key(&region.end);
                let part = Scan { end: Some(border.clone()), ..self.clone() };
                (part, Some(Scan { start: border, ..self.clone() }))
            }
            Direction::Backward => {
                if region.start <= range.start {
                    return (self.clone(), None);
                }
                let border = decode_key(&region.start);
                let part = Scan { start: border.clone(), ..self.clone() };
                (part, Some(Scan { end: Some(border), ..self.clone() }))
            }
        }
    }
}

/// Result of a scan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Page {
    /// Keys with their values, which are empty if values are left out.
    pub(crate) pairs: Vec<(Bytes, Bytes)>,
    /// Whether a limit ended the page before the range ended.
    pub(crate) has_more: bool,
}

/// Reads one page of a range, in the scan's direction. A scan of keys reads no values if the expiry index says which
/// keys to skip.
///
/// # Errors
/// If the view cannot be read.
pub(crate) fn scan(view: &dyn View, scan: &Scan, now: Time) -> Result<Page> {
    if scan.keys_only
        && let Some(due) = due_keys(view, scan.cf, now, scan.pairs_max)?
    {
        let keys = view.keys(scan.cf, scan.range(), scan.direction);
        let if_alive = |key: Bytes| {
            let is_alive = !due.contains(&key) || is_alive(view, scan.cf, &key, now)?;
            Ok(is_alive.then(|| (decode_key(&key), Bytes::new())))
        };
        let alive = keys.filter_map(|key| key.map_err(Into::into).and_then(if_alive).transpose());
        return collect(alive, scan);
    }
    scan_pairs(view, scan, now)
}

/// Reads one page of a range with its values.
///
/// Iterate over `Scan::range`, decode with `decode_pair`, skip expired keys, and let `collect`
/// apply the limits. The page holds user keys; with `keys_only` its values are empty.
fn scan_pairs(view: &dyn View, scan: &Scan, now: Time) -> Result<Page> {
    // stage 1b
    let range = scan.range();
    let pairs = view.iter(scan.cf, range, scan.direction);
    let alive = pairs.filter_map(|pair| match pair.map_err(Into::into).and_then(decode_pair) {
        Ok((_, value)) if !value.is_alive(now) => None,
        Ok((key, _)) if scan.keys_only => Some(Ok((key, Bytes::new()))),
        Ok((key, value)) => Some(Ok((key, value.data))),
        Err(failure) => Some(Err(failure)),
    });
    collect(alive, scan)
}

/// Decodes a stored pair to the user's key and value.
fn decode_pair((key, value): (Bytes, Bytes)) -> Result<(Bytes, format::Value)> {
    Ok((decode_key(&key), decode_value(&value)?))
}

/// Collects pairs into a page until a limit is reached, and passes on the first error.
///
/// The page is full once it has `pairs_max` pairs, or once its keys and values exceed `bytes_max`;
/// the pair that crosses the byte limit is included. Set `has_more` only if another pair really
/// follows.
fn collect(pairs: impl Iterator<Item = Result<(Bytes, Bytes)>>, scan: &Scan) -> Result<Page> {
    // stage 1b
    let mut page = Page::default();
    let mut bytes = 0;
    for pair in pairs {
        let (key, value) = pair?;
        if page.pairs.len() >= scan.pairs_max || bytes > scan.bytes_max {
            page.has_more = true;
            break;
        }
        bytes += key.len() + value.len();
        page.pairs.push((key, value));
    }
    Ok(page)
}

/// Removes pairs whose keys have expired.
///
/// # Errors
/// If the view cannot be read.
pub(crate) fn drop_expired(
    view: &dyn View,
    cf: Cf,
    pairs: &mut Vec<(Bytes, Bytes)>,
    now: Time,
) -> Result<()> {
    let due = due_keys(view, cf, now, pairs.len())?;
    if due.as_ref().is_some_and(BTreeSet::is_empty) {
        return Ok(());
    }
    let mut alive = Vec::with_capacity(pairs.len());
    for (user_key, value) in pairs.drain(..) {
        let key = encode_key(&user_key);
        if due.as_ref().is_some_and(|due| !due.contains(&key)) || is_alive(view, cf, &key, now)? {
            alive.push((user_key, value));
        }
    }
    *pairs = alive;
    Ok(())
}

fn is_alive(view: &dyn View, cf: Cf, key: &[u8], now: Time) -> Result<bool> {
    view.get(cf, key)?.map_or(Ok(false), |stored| Ok(decode_value(&stored)?.is_alive(now)))
}

/// Returns the engine's keys that may have expired and are not removed yet, from the expiry index alone;
/// `None` if reading the values of a number of pairs costs less.
fn due_keys(view: &dyn View, cf: Cf, now: Time, pairs: usize) -> Result<Option<BTreeSet<Bytes>>> {
    let mut keys = BTreeSet::new();
    // A held key may be an absent one.
    let held = view.keys(Cf::Expiry, holds_range(cf), Direction::Forward);
    let due = view.keys(Cf::Expiry, expiry_range(cf, now), Direction::Forward);
    for (looked, entry) in held.chain(due).enumerate() {
        if looked == DUE_MAX.min(pairs.saturating_mul(DUE_PER_PAIR)) {
            return Ok(None);
        }
        keys.extend(decode_expiry(&entry?).map(|(_, key)| key));
    }
    Ok(Some(keys))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use engine::{Cf, Direction};
    use proto::peer::Region;

    use super::{Scan, encode_key};

    #[test]
    fn a_scan_is_split_at_the_border_it_comes_to() {
        let scan = |start: &'static str, end: &'static str, direction| Scan {
            cf: Cf::Default,
            start: start.into(),
            end: Some(end.into()),
            direction,
            keys_only: false,
            pairs_max: 10,
            bytes_max: 1000,
        };
        let region = |start: &str, end: &str| Region {
            start: encode_key(start.as_bytes()),
            end: encode_key(end.as_bytes()),
            ..Region::default()
        };
        let (forward, backward) = (Direction::Forward, Direction::Backward);
        let (part, rest) = scan("b", "y", forward).split(&region("a", "m"));
        assert_eq!((part, rest), (scan("b", "m", forward), Some(scan("m", "y", forward))));
        let (part, rest) = scan("b", "y", backward).split(&region("m", "z"));
        assert_eq!((part, rest), (scan("m", "y", backward), Some(scan("b", "m", backward))));
        for direction in [forward, backward] {
            let whole = scan("b", "m", direction);
            assert_eq!(whole.split(&region("a", "m")), (whole.clone(), None));
            let last = Region { start: Bytes::new(), end: Bytes::new(), ..Region::default() };
            assert_eq!(whole.split(&last), (whole.clone(), None));
        }
    }
}
