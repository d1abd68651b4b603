//! Time zones: [`Zone`].

use std::fmt;

use chrono::{MappedLocalTime, NaiveDateTime, Offset, TimeZone};
use chrono_tz::{TZ_VARIANTS, Tz};

use super::notation::zone_offset;
use super::time::{HOUR, MINUTE, SECOND, from_micros, to_micros};

/// A rule that relates local time to UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Zone {
    /// Microseconds east of UTC.
    Offset(i64),
    /// A zone of the IANA database.
    Named(Tz),
}

impl Zone {
    pub const UTC: Zone = Zone::Offset(0);

    /// Finds a zone by its name or its offset. That of the system is UTC on every server.
    pub fn named(name: &str) -> Option<Zone> {
        if ["UTC", "SYSTEM"].iter().any(|it| it.eq_ignore_ascii_case(name)) {
            return Some(Zone::UTC);
        }
        let in_any_case =
            || TZ_VARIANTS.iter().copied().find(|it| it.name().eq_ignore_ascii_case(name));
        zone_offset(name)
            .map(Zone::Offset)
            .or_else(|| name.parse().ok().or_else(in_any_case).map(Zone::Named))
    }

    /// Returns the local time of a moment; `None` outside of the years 0 to 9999.
    pub fn local(self, utc: NaiveDateTime) -> Option<NaiveDateTime> {
        let offset = match self {
            Zone::Offset(micros) => micros,
            Zone::Named(zone) => micros_of(&zone.offset_from_utc_datetime(&utc)),
        };
        from_micros(to_micros(utc) + offset)
    }

    /// Returns the first moment with a local time. One that the clocks skip is the end of its gap, as in MySQL.
    pub fn utc(self, local: NaiveDateTime) -> Option<NaiveDateTime> {
        let start = to_micros(local);
        let later = (1..=24 * 60).map(|minutes| (start.div_euclid(MINUTE) + minutes) * MINUTE);
        let mut candidates = [start].into_iter().chain(later).map_while(from_micros);
        candidates.find_map(|it| self.moments(it).earliest())
    }

    /// Returns the moments that have a local time: none in a gap, and two when the clocks go back.
    pub fn moments(self, local: NaiveDateTime) -> MappedLocalTime<NaiveDateTime> {
        let offsets = match self {
            Zone::Offset(micros) => MappedLocalTime::Single(micros),
            Zone::Named(zone) => zone.offset_from_local_datetime(&local).map(|it| micros_of(&it)),
        };
        match offsets.map(|offset| from_micros(to_micros(local) - offset)) {
            MappedLocalTime::Single(Some(only)) => MappedLocalTime::Single(only),
            MappedLocalTime::Ambiguous(Some(first), Some(second)) => {
                MappedLocalTime::Ambiguous(first, second)
            }
            _ => MappedLocalTime::None,
        }
    }
}

fn micros_of(offset: &impl Offset) -> i64 {
    i64::from(offset.fix().local_minus_utc()) * SECOND
}

impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Zone::Named(zone) => f.write_str(zone.name()),
            Zone::Offset(micros) => {
                let (sign, micros) = (if micros < 0 { '-' } else { '+' }, micros.abs());
                write!(f, "{sign}{:02}:{:02}", micros / HOUR, micros / MINUTE % 60)
            }
        }
    }
}
