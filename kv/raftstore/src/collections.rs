//! The collections of the code that every entry passes through.

use std::collections::{HashMap, HashSet};

use foldhash::fast::FixedState;
use proto::peer::RegionId;
use smallvec::SmallVec;

/// A list like `Vec` that takes no allocation for one item. With many regions, most entries have one command, and most
/// tasks one entry.
pub(crate) type Few<T> = SmallVec<T, 1>;

/// A map by region. Nothing may depend on its order.
pub(crate) type ByRegion<T> = HashMap<RegionId, T, FixedState>;

/// A set of regions. Nothing may depend on its order.
pub(crate) type RegionIds = HashSet<RegionId, FixedState>;
