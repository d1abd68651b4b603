//! Recent events of a process, for `tinykv admin events`: [`Events`]. They are kept in memory; the log output has
//! those from before the last start.

use std::collections::{BTreeMap, VecDeque};
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use proto::admin::{Event, EventKind};
use proto::peer::RegionId;

/// Maximum number of events of one kind; the oldest is dropped. A storm of elections thus cannot displace the
/// full disk that caused it.
const PER_KIND_MAX: usize = 256;

/// A bounded history of events.
#[derive(Debug, Default)]
pub(crate) struct Events(Mutex<History>);

#[derive(Debug, Default)]
struct History {
    /// Events with their sequence numbers.
    by_kind: BTreeMap<EventKind, VecDeque<(u64, Event)>>,
    recorded: u64,
}

impl Events {
    /// Records an event at the present time of the wall clock.
    pub(crate) fn record(
        &self,
        kind: EventKind,
        region: Option<RegionId>,
        message: impl Into<String>,
    ) {
        let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let time_ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let event = Event { time_ms, kind, region: region.map(|id| id.0), message: message.into() };
        let History { by_kind, recorded } = &mut *self.0.lock();
        let events = by_kind.entry(kind).or_default();
        if events.len() == PER_KIND_MAX {
            events.pop_front();
        }
        *recorded += 1;
        events.push_back((*recorded, event));
    }

    /// Returns all events, the oldest first.
    pub(crate) fn list(&self) -> Vec<Event> {
        let all: BTreeMap<u64, Event> = self.0.lock().by_kind.values().flatten().cloned().collect();
        all.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frequent_events_displace_only_their_own_kind() {
        let events = Events::default();
        events.record(EventKind::Disk, None, "full");
        (0..1000).for_each(|number| events.record(EventKind::Election, None, number.to_string()));
        let list = events.list();
        assert_eq!(list.len(), 1 + PER_KIND_MAX);
        assert_eq!([&list[0].message, &list[PER_KIND_MAX].message], ["full", "999"]);
    }
}
