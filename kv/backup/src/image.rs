//! The keys of a store or cluster, ready to be read: [`Image`].

use engine::Cf;
use node::format::{decode_key, decode_value, encode_key};
use proto::keys::raw_end;
use proto::outcome::Time;

use crate::objects::Objects;
use crate::record::{Consistency, Key, Records, Space, Value};
use crate::views::Views;
use crate::{committed, stream};

/// The keys of a store or cluster. Later writes do not change it; dropping it releases the views of the stores.
pub struct Image<'a> {
    pub(crate) content: Content<'a>,
    pub(crate) consistency: Consistency,
}

pub(crate) enum Content<'a> {
    Keys(Views<'a>),
    Objects(Objects<'a>),
}

impl Image<'_> {
    /// Returns its guarantee.
    #[must_use]
    pub fn consistency(&self) -> Consistency {
        self.consistency
    }

    /// Reads all keys. Some may have expired.
    pub fn records(&self) -> Records<'_> {
        match &self.content {
            Content::Objects(objects) => objects.records(),
            Content::Keys(views) => {
                let spaces = [Space::Default, Space::Lock, Space::Write, Space::Txn];
                Box::new(spaces.into_iter().flat_map(|space| match space.cf() {
                    Some(cf) => raw_records(views, space, cf),
                    None => committed::records(views),
                }))
            }
        }
    }
}

/// Reads the raw keys of a column family. A command over several regions is there whole if it was decided, and
/// otherwise not at all.
fn raw_records<'a>(views: &'a Views<'_>, space: Space, cf: Cf) -> Records<'a> {
    stream::filter_map(views.scan(cf, encode_key(b""), raw_end()), move |key, stored| {
        let stored = node::settled_value((cf, &key), stored, |cf, key| views.get(cf, key))?;
        let stored = decode_value(&stored)?;
        let value = match stored.expiry {
            None => Value::Plain(stored.data),
            // A held key that is absent.
            Some(Time(0)) => return Ok(None),
            Some(Time(ms)) => {
                let ahead_ms = views.parts_from(&key).first().map_or(0, |part| part.ahead_ms);
                Value::Expiring(stored.data, ms.saturating_sub_signed(ahead_ms))
            }
        };
        Ok(Some((Key { space, bytes: decode_key(&key) }, value)))
    })
}
