//! The commands and categories that rules can name: [`Operation`].

use std::fmt;

/// The categories of Redis, in its order. Some have no commands here.
#[rustfmt::skip]
pub(crate) const CATEGORIES: [&str; 21] = [
    "keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap", "hyperloglog",
    "geo", "stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous", "connection",
    "transaction", "scripting",
];

/// Commands of Redis 7.0 that this server lacks. Rules may name them, so that an ACL file of Redis loads;
/// any other unknown name is refused, since a misspelled `-flushall` would forbid nothing.
const ABSENT: &str = "\
    asking bgrewriteaof bgsave client|pause client|unpause command|getkeysandflags debug dump failover \
    lastsave latency lcs lolwut memory migrate module monitor object \
    pfdebug pfselftest psync readonly readwrite replconf replicaof restore restore-asking role save \
    script|debug slaveof sync wait";

/// A command or subcommand.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Operation {
    /// Name of the command in lower case.
    pub(crate) command: &'static str,
    pub(crate) subcommand: Option<&'static str>,
    /// Its categories, from [`CATEGORIES`].
    pub(crate) categories: Vec<&'static str>,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.command)?;
        self.subcommand.map_or(Ok(()), |subcommand| write!(f, "|{subcommand}"))
    }
}

/// Whether `name`, such as `debug` or `client|pause`, exists in Redis but not here.
pub(super) fn is_absent(name: &str) -> bool {
    ABSENT.split(' ').any(|absent| absent == name)
}
