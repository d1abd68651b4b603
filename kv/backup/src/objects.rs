//! The objects of a leaderless cluster: [`Objects`].
//!
//! Such a cluster has no common moment. The views of all stores are joined as replicas are, with the hints that
//! stores keep for others, so each key is at least as new as a read at the level `quorum` would find it.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo::Object;
use engine::{Cf, Range};
use proto::peer::StoreId;

use crate::error::{Error, Result};
use crate::record::{Key, Records, Space, Value};
use crate::stream::{self, Stream, align};
use crate::views::{Source, scan};

/// Views of the stores of a leaderless cluster.
pub(crate) struct Objects<'a> {
    pub(crate) source: Box<dyn Source + 'a>,
    /// The stores that have a view.
    pub(crate) stores: Vec<usize>,
    /// Those that count towards a quorum: they have all their data, and have not failed since.
    pub(crate) complete: RefCell<BTreeMap<usize, StoreId>>,
    /// The stores of each partition.
    pub(crate) replicas: Vec<Vec<StoreId>>,
}

impl Objects<'_> {
    /// Checks that every write quorum of every partition has a store that is read.
    pub(crate) fn check_quorums(&self) -> Result<()> {
        let complete = self.complete.borrow();
        for stores in &self.replicas {
            let missing = stores.iter().filter(|store| !complete.values().any(|it| it == *store));
            let missing: Vec<String> = missing.map(ToString::to_string).collect();
            if 2 * missing.len() > stores.len() {
                return Err(Error::Unavailable(format!(
                    "a majority of a partition does not answer, or is still receiving its data: stores {}",
                    missing.join(", ")
                )));
            }
        }
        Ok(())
    }

    pub(crate) fn records(&self) -> Records<'_> {
        let mut joined: Stream<'_, Bytes, Object> = Box::new(std::iter::empty());
        for store in &self.stores {
            joined =
                stream::filter_map(align(joined, self.of_store(*store)), |place, (one, other)| {
                    let mut object = one.unwrap_or_default();
                    object.join(&other.unwrap_or_default());
                    Ok(Some((place, object)))
                });
        }
        stream::filter_map(joined, |bytes, object| {
            let (key, updates) = (Key { space: Space::Object, bytes }, object.updates());
            Ok((!updates.is_empty()).then_some((key, Value::Object(updates))))
        })
    }

    /// Reads the objects of a store. If it fails, they end early, as long as the others suffice.
    fn of_store(&self, store: usize) -> Stream<'_, Bytes, Object> {
        let mut pairs = scan(&*self.source, vec![store], Cf::Default, Range::all());
        stream::from_fn(move || match pairs.next() {
            None => Ok(None),
            Some(Ok((place, value))) => {
                let object =
                    dynamo::stored_object(&value).ok_or_else(|| Error::undecodable(&place))?;
                Ok(Some((place, object)))
            }
            Some(Err(_)) => {
                self.complete.borrow_mut().remove(&store);
                self.check_quorums().map(|()| None)
            }
        })
    }
}
