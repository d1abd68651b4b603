//! The types of configuration values, and their limits.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// Address of a listener: `HOST:PORT`, or off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// No listener.
    Off,
    /// Host and port.
    At(String),
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Address, String> {
        if text.eq_ignore_ascii_case("off") {
            return Ok(Address::Off);
        }
        let wrong = || format!("{text:?} is no address: write HOST:PORT, like 127.0.0.1:6380");
        let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let is_ipv6 = bare.is_some_and(|host| host.parse::<std::net::Ipv6Addr>().is_ok());
        let is_name = !host.is_empty()
            && host.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_'));
        if port.parse::<u16>().is_err() || !(is_ipv6 || is_name) {
            return Err(wrong());
        }
        Ok(Address::At(text.to_owned()))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Off => f.write_str("off"),
            Address::At(address) => f.write_str(address),
        }
    }
}

/// An optional address: `HOST:PORT`, or empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OptionalAddress(pub Option<String>);

impl FromStr for OptionalAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<OptionalAddress, String> {
        match text.parse::<Address>() {
            _ if text.is_empty() => Ok(OptionalAddress(None)),
            Ok(Address::At(address)) => Ok(OptionalAddress(Some(address))),
            Ok(Address::Off) => Err("leave it empty instead".to_owned()),
            Err(reason) => Err(reason),
        }
    }
}

impl fmt::Display for OptionalAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.as_deref().unwrap_or_default())
    }
}

/// Stores of a cluster with the addresses of their listeners: `1=HOST:PORT,2=HOST:PORT`. Empty for a
/// stand-alone store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members(pub BTreeMap<u64, String>);

/// Maximum number of configured stores.
const MEMBERS_MAX: usize = 64;

impl FromStr for Members {
    type Err = String;

    fn from_str(text: &str) -> Result<Members, String> {
        let mut members = BTreeMap::new();
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let wrong =
                || format!("{part:?} is no member: write ID=HOST:PORT, like 1=127.0.0.1:20161");
            let (id, address) = part.split_once('=').ok_or_else(wrong)?;
            let id = id.trim().parse().ok().filter(|id| *id > 0).ok_or_else(wrong)?;
            let Ok(Address::At(address)) = address.trim().parse() else { return Err(wrong()) };
            if members.insert(id, address).is_some() {
                return Err(format!("there are two members with id {id}"));
            }
        }
        if members.len() > MEMBERS_MAX {
            return Err(format!("a cluster has at most {MEMBERS_MAX} members here"));
        }
        Ok(Members(members))
    }
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<String> = self.0.iter().map(|(id, at)| format!("{id}={at}")).collect();
        f.write_str(&parts.join(","))
    }
}

/// Whether a new store joins an existing cluster: `false`, `true`, or the `HOST:PORT` of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Join {
    /// It founds one.
    No,
    /// It joins the other stores that the configuration names.
    Members,
    /// It joins the cluster of the store that listens for others at this address.
    At(String),
}

impl FromStr for Join {
    type Err = String;

    fn from_str(text: &str) -> Result<Join, String> {
        match text.parse::<Address>() {
            _ if text == "false" => Ok(Join::No),
            _ if text == "true" => Ok(Join::Members),
            Ok(Address::At(address)) => Ok(Join::At(address)),
            _ => Err(format!("{text:?} is neither true, false nor HOST:PORT")),
        }
    }
}

impl fmt::Display for Join {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Join::No => f.write_str("false"),
            Join::Members => f.write_str("true"),
            Join::At(address) => f.write_str(address),
        }
    }
}

/// Addresses of servers: `HOST:PORT,HOST:PORT`. Empty for none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Servers(pub Vec<String>);

impl FromStr for Servers {
    type Err = String;

    fn from_str(text: &str) -> Result<Servers, String> {
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        let address = |part: &str| match part
            .trim_start_matches("http://")
            .trim_start_matches("https://")
            .parse()?
        {
            Address::At(address) => Ok(address),
            Address::Off => Err("leave it empty instead".to_owned()),
        };
        parts.map(address).collect::<Result<_, _>>().map(Servers)
    }
}

impl fmt::Display for Servers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(","))
    }
}

/// Labels that say where a store stands: `zone=a,rack=7`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Labels(pub BTreeMap<String, String>);

impl FromStr for Labels {
    type Err = String;

    fn from_str(text: &str) -> Result<Labels, String> {
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        let label = |part: &str| {
            let wrong = || format!("{part:?} is no label: write NAME=VALUE, like zone=a");
            let (name, value) = part.split_once('=').ok_or_else(wrong)?;
            match name.trim().is_empty() || value.trim().is_empty() {
                true => Err(wrong()),
                false => Ok((name.trim().to_owned(), value.trim().to_owned())),
            }
        };
        parts.map(label).collect::<Result<_, _>>().map(Labels)
    }
}

impl fmt::Display for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<String> = self.0.iter().map(|(name, it)| format!("{name}={it}")).collect();
        f.write_str(&parts.join(","))
    }
}

/// Keys at which the first regions of a new cluster end: `KEY,KEY,KEY`, in order. Empty for one
/// region.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SplitKeys(pub Vec<String>);

/// Maximum number of first regions.
const SPLIT_KEYS_MAX: usize = 10_000;

impl FromStr for SplitKeys {
    type Err = String;

    fn from_str(text: &str) -> Result<SplitKeys, String> {
        let keys = text.split(',').map(str::trim).filter(|key| !key.is_empty());
        let keys: Vec<String> = keys.map(str::to_owned).collect();
        if keys.len() > SPLIT_KEYS_MAX {
            return Err(format!("at most {SPLIT_KEYS_MAX} keys may split a new cluster"));
        }
        if let Some(pair) = keys.windows(2).find(|pair| pair[0] >= pair[1]) {
            return Err(format!("{:?} does not come before {:?}: sort the keys", pair[0], pair[1]));
        }
        Ok(SplitKeys(keys))
    }
}

impl fmt::Display for SplitKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(","))
    }
}

/// Beginnings of keys: `PREFIX,PREFIX`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prefixes(pub Vec<String>);

impl FromStr for Prefixes {
    type Err = String;

    fn from_str(text: &str) -> Result<Prefixes, String> {
        let prefixes = text.split(',').map(str::trim).filter(|prefix| !prefix.is_empty());
        Ok(Prefixes(prefixes.map(str::to_owned).collect()))
    }
}

impl fmt::Display for Prefixes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(","))
    }
}

/// Parses the number of partitions of a ring.
pub(super) fn partitions(text: &str) -> Result<u16, String> {
    match text.parse::<u16>() {
        Ok(number) if number.is_power_of_two() && number <= 4096 => Ok(number),
        _ => Err(format!("{text:?} is no power of two from 1 to 4096")),
    }
}

/// An enum whose values have names in the configuration.
macro_rules! named {
    ($(#[$doc:meta])* $type:ident { $($(#[$variant_doc:meta])* $variant:ident = $name:literal),+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $type {
            $($(#[$variant_doc])* $variant,)+
        }

        impl $type {
            /// The name in the configuration.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $($type::$variant => $name,)+
                }
            }
        }

        impl FromStr for $type {
            type Err = String;

            fn from_str(text: &str) -> Result<$type, String> {
                match &*text.to_ascii_lowercase() {
                    $($name => Ok($type::$variant),)+
                    _ => Err(format!("{text:?} is none of: {}", [$($name),+].join(", "))),
                }
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}

named! {
    /// A storage engine.
    EngineKind {
        /// The log-structured hash table: data on disk, all keys in memory.
        Bitcask = "bitcask",
        /// The log-structured merge tree, for scans and for data whose keys do not fit in memory.
        Lsm = "lsm",
        /// The engine in memory.
        Memory = "memory",
        /// RocksDB, for data whose keys do not fit in memory; a feature of the build.
        RocksDb = "rocksdb"
    }
}

named! {
    /// How the stores of a cluster replicate.
    Replication {
        /// By raft: each region has a leader, and reads see every write.
        Raft = "raft",
        /// Without leaders: every store takes writes, and concurrent ones are merged.
        Leaderless = "leaderless"
    }
}

named! {
    /// Response to a Redis client that reads concurrent values of a leaderless cluster.
    Siblings {
        /// The value that was written last.
        Latest = "latest",
        /// An error.
        Refused = "refused"
    }
}

named! {
    /// Time at which writes are synced.
    Sync {
        /// Before their answer.
        Always = "always",
        /// At most a second later.
        Interval = "interval",
        /// At the system's discretion.
        Never = "never"
    }
}

named! {
    /// A kind of thread pool.
    PoolKind {
        /// A thread for each job.
        Naive = "naive",
        /// Threads that share a queue.
        Shared = "shared",
        /// Rayon.
        Rayon = "rayon"
    }
}

named! {
    /// Format of log records.
    LogFormat {
        /// Lines for people.
        Text = "text",
        /// JSON for programs.
        Json = "json"
    }
}

/// A number of bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Size(pub u64);

impl FromStr for Size {
    type Err = String;

    fn from_str(text: &str) -> Result<Size, String> {
        // MB and MiB are both powers of two here.
        let sizes = parse_size::Config::new().with_binary();
        sizes
            .parse_size(text)
            .map(Size)
            .map_err(|_| format!("{text:?} is no size: write a number and B, KiB, MiB, GiB or TiB"))
    }
}

impl Size {
    /// Returns it as a length in memory.
    #[must_use]
    pub fn bytes(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
        let whole = |shift: u32| self.0 > 0 && self.0.trailing_zeros() >= shift;
        match units.into_iter().find(|(shift, _)| whole(*shift)) {
            Some((shift, unit)) => write!(f, "{}{unit}", self.0 >> shift),
            None => write!(f, "{}B", self.0),
        }
    }
}

/// Maximum time.
const PERIOD_MAX: Duration = Duration::from_secs(1000 * 365 * 24 * 3600);

/// A length of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period(pub Duration);

impl FromStr for Period {
    type Err = String;

    fn from_str(text: &str) -> Result<Period, String> {
        let wrong = |reason: &dyn fmt::Display| {
            format!("{text:?} is no time: {reason}; a time is like 500ms, 10s or 1h 30m")
        };
        let period = humantime::parse_duration(text).map_err(|error| wrong(&error))?;
        // Timers have this resolution, and a time plus this maximum must not overflow.
        if period.subsec_nanos() % 1_000_000 > 0 || period > PERIOD_MAX {
            return Err(wrong(&"it must be whole milliseconds, at most 1000 years"));
        }
        Ok(Period(period))
    }
}

/// Parses a number within limits.
pub(super) fn count(
    min: usize,
    max: usize,
) -> impl Fn(&str) -> Result<usize, String> + Clone + Send + core::marker::Sync {
    move |text| match text.parse() {
        Ok(number) if (min..=max).contains(&number) => Ok(number),
        _ => Err(format!("{text:?} is no number from {min} to {max}")),
    }
}

/// Parses a size within limits.
pub(super) fn size(
    min: &'static str,
    max: &'static str,
) -> impl Fn(&str) -> Result<Size, String> + Clone + Send + core::marker::Sync {
    move |text| {
        let size: Size = text.parse()?;
        let limit = |text: &str| text.parse().expect("the limits are sizes");
        if (limit(min)..=limit(max)).contains(&size) {
            Ok(size)
        } else {
            Err(format!("{text:?} is not between {min} and {max}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses() {
        for good in ["127.0.0.1:0", "localhost:6380", "[::1]:7", "off", "a-b.c:65535"] {
            assert_eq!(good.parse::<Address>().unwrap().to_string(), good);
        }
        for bad in ["", "6380", ":6380", "a:", "a:65536", "a:-1", "::1:7", "[x]:1", "a b:1", "On"] {
            assert!(bad.parse::<Address>().is_err(), "{bad:?}");
        }
    }

    #[test]
    fn members() {
        let members: Members = "2=b:2, 1=127.0.0.1:1,".parse().unwrap();
        assert_eq!(members.to_string(), "1=127.0.0.1:1,2=b:2");
        assert_eq!("".parse::<Members>(), Ok(Members::default()));
        for bad in ["1", "0=a:1", "a=a:1", "1=off", "1=a", "1=a:1,1=b:1", "-1=a:1"] {
            assert!(bad.parse::<Members>().is_err(), "{bad:?}");
        }
        assert_eq!("".parse(), Ok(OptionalAddress(None)));
        assert_eq!("a:1".parse(), Ok(OptionalAddress(Some("a:1".to_owned()))));
        assert!("off".parse::<OptionalAddress>().is_err());
    }

    #[test]
    fn sizes() {
        for (text, bytes) in [
            ("64MiB", 64 << 20),
            ("64 m", 64 << 20),
            ("1.5GiB", 3 << 29),
            ("1kb", 1 << 10),
            ("2T", 2 << 40),
            ("7b", 7),
            ("1000", 1000),
        ] {
            assert_eq!(text.parse(), Ok(Size(bytes)), "{text}");
        }
        assert_eq!("1kb".parse::<Size>().unwrap().to_string(), "1KiB");
        assert_eq!("1000".parse::<Size>().unwrap().to_string(), "1000B");
        for bad in ["", "MiB", "-1", "1XB", "99999999999999999999", "17179869184GiB"] {
            let error = bad.parse::<Size>().unwrap_err();
            assert!(error.contains("is no size") && error.contains("MiB"), "{error}");
        }
    }

    #[test]
    fn times() {
        for (text, ms) in [
            ("10m", 600_000),
            ("1h 30m", 5_400_000),
            ("1.5s", 1500),
            ("5 min", 300_000),
            ("250ms", 250),
            ("2d", 172_800_000),
            ("0", 0),
            ("0s", 0),
        ] {
            assert_eq!(text.parse(), Ok(Period(Duration::from_millis(ms))), "{text}");
        }
        for bad in ["", "5", "s", "-1s", "1 fortnight", "5us", "1001y", "99999999999999999d"] {
            let error = bad.parse::<Period>().unwrap_err();
            assert!(error.contains("is no time") && error.contains("like 500ms"), "{error}");
        }
    }

    #[test]
    fn limits_hold() {
        assert!(count(1, 4)("0").is_err() && count(1, 4)("5").is_err());
        assert_eq!(count(1, 4)("4"), Ok(4));
        assert!(size("1KiB", "1MiB")("1B").is_err() && size("1KiB", "1MiB")("1GiB").is_err());
    }
}
