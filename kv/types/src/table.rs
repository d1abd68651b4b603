//! The table of commands.

use std::sync::LazyLock;

use crate::names::Names;
use crate::set::Operation::{Difference, Intersection, Union};
use crate::spec::Keys::{Counted, Fixed, Radius, Sorted, Stored, Streams};
use crate::spec::{Group, Keys, Spec};
use crate::stream::{claim, groups, info, pending, read};
use crate::zset::algebra::{self, Output};
use crate::zset::geo::{self, search, search::Form};
use crate::zset::range::{self, By, Query};
use crate::{
    bits, dump, hash, hyperloglog, keys, lcs, list, memory, set, sort, stream, string, zset,
};

const R: &[&str] = &["readonly"];
const RF: &[&str] = &["readonly", "fast"];
const RB: &[&str] = &["readonly", "blocking"];
const W: &[&str] = &["write"];
const WF: &[&str] = &["write", "fast"];
const WB: &[&str] = &["write", "blocking"];
const WBN: &[&str] = &["write", "noscript", "blocking"];
const WFBN: &[&str] = &["write", "noscript", "blocking", "fast"];
const WM: &[&str] = &["write", "denyoom"];
const WMF: &[&str] = &["write", "denyoom", "fast"];
const WMBN: &[&str] = &["write", "denyoom", "noscript", "blocking"];

const ONE: Keys = Fixed(1, 1, 1);
const TWO: Keys = Fixed(1, 2, 1);
const ALL: Keys = Fixed(1, -1, 1);

macro_rules! commands {
    ($($name:literal, $arity:literal, $flags:expr, $keys:expr, $group:ident, $since:literal,
        $run:expr, $summary:literal;)+) => {
        /// All commands, sorted by name.
        pub const COMMANDS: &[Spec] = &[$(Spec {
            name: $name, arity: $arity, flags: $flags, keys: $keys, group: Group::$group,
            since: $since, run: $run, summary: $summary,
        }),+];
    };
}

commands! {
    "bitcount", -2, R, ONE, Bitmap, "2.6.0", bits::bitcount, "Counts the set bits of a string.";
    "bitfield", -2, WM, ONE, Bitmap, "3.2.0", |s, w| bits::bitfield(s, w, true), "Reads and writes integers within a string.";
    "bitfield_ro", -2, RF, ONE, Bitmap, "6.0.0", |s, w| bits::bitfield(s, w, false), "Reads integers within a string.";
    "bitop", -4, WM, Fixed(2, -1, 1), Bitmap, "2.6.0", bits::bitop, "Combines strings bit by bit.";
    "bitpos", -3, R, ONE, Bitmap, "2.8.7", bits::bitpos, "Finds the first set or clear bit.";
    "blmove", 6, WMBN, TWO, List, "6.2.0", list::lmove, "Moves an element between lists, and waits for one.";
    "blmpop", -5, WB, Counted(2), List, "7.0.0", list::blmpop, "Pops from the first of several lists, and waits for one.";
    "blpop", -3, WBN, Fixed(1, -2, 1), List, "2.0.0", |s, w| list::blocking_pop(s, w, false), "Pops the first element of a list, and waits for one.";
    "brpop", -3, WBN, Fixed(1, -2, 1), List, "2.0.0", |s, w| list::blocking_pop(s, w, true), "Pops the last element of a list, and waits for one.";
    "brpoplpush", 4, WMBN, TWO, List, "2.2.0", list::rpoplpush, "Moves the last element of a list to another, and waits for one.";
    "bzmpop", -5, WB, Counted(2), SortedSet, "7.0.0", zset::bzmpop, "Pops from the first of several sorted sets, and waits for one.";
    "bzpopmax", -3, WFBN, Fixed(1, -2, 1), SortedSet, "5.0.0", |s, w| zset::bzpop(s, w, true), "Pops the highest member, and waits for one.";
    "bzpopmin", -3, WFBN, Fixed(1, -2, 1), SortedSet, "5.0.0", |s, w| zset::bzpop(s, w, false), "Pops the lowest member, and waits for one.";
    "copy", -3, WM, TWO, Generic, "6.2.0", keys::copy, "Copies a key.";
    "dump", 2, R, ONE, Generic, "2.6.0", dump::dump, "Returns a value in the format of RESTORE.";
    "geoadd", -5, WM, ONE, Geo, "3.2.0", geo::geoadd, "Adds members with their longitudes and latitudes.";
    "geodist", -4, R, ONE, Geo, "3.2.0", geo::geodist, "Returns the distance between two members.";
    "geohash", -2, R, ONE, Geo, "3.2.0", geo::geohash, "Returns the geohashes of members.";
    "geopos", -2, R, ONE, Geo, "3.2.0", geo::geopos, "Returns the longitudes and latitudes of members.";
    "georadius", -6, WM, Radius(6), Geo, "3.2.0", |s, w| search::run(s, w, Form::Radius(true)), "Finds or stores the members around a point.";
    "georadius_ro", -6, R, ONE, Geo, "3.2.10", |s, w| search::run(s, w, Form::Radius(false)), "Finds the members around a point.";
    "georadiusbymember", -5, WM, Radius(5), Geo, "3.2.0", |s, w| search::run(s, w, Form::Member(true)), "Finds or stores the members around a member.";
    "georadiusbymember_ro", -5, R, ONE, Geo, "3.2.10", |s, w| search::run(s, w, Form::Member(false)), "Finds the members around a member.";
    "geosearch", -7, R, ONE, Geo, "6.2.0", |s, w| search::run(s, w, Form::Search), "Finds the members in a circle or a box.";
    "geosearchstore", -8, WM, TWO, Geo, "6.2.0", |s, w| search::run(s, w, Form::SearchStore), "Stores the members in a circle or a box.";
    "hdel", -3, WF, ONE, Hash, "2.0.0", hash::hdel, "Removes fields.";
    "hexists", 3, RF, ONE, Hash, "2.0.0", hash::hexists, "Tells whether a field exists.";
    "hget", 3, RF, ONE, Hash, "2.0.0", hash::hget, "Reads a field.";
    "hgetall", 2, R, ONE, Hash, "2.0.0", hash::hgetall, "Reads all fields with their values.";
    "hincrby", 4, WMF, ONE, Hash, "2.0.0", hash::hincrby, "Adds an integer to a field.";
    "hincrbyfloat", 4, WMF, ONE, Hash, "2.6.0", hash::hincrbyfloat, "Adds a decimal fraction to a field.";
    "hkeys", 2, R, ONE, Hash, "2.0.0", hash::hkeys, "Lists the fields.";
    "hlen", 2, RF, ONE, Hash, "2.0.0", hash::hlen, "Counts the fields.";
    "hmget", -3, RF, ONE, Hash, "2.0.0", hash::hmget, "Reads several fields.";
    "hmset", -4, WMF, ONE, Hash, "2.0.0", hash::hmset, "Sets fields.";
    "hrandfield", -2, R, ONE, Hash, "6.2.0", hash::hrandfield, "Picks random fields.";
    "hscan", -3, R, ONE, Hash, "2.8.0", hash::hscan, "Reads the fields page by page.";
    "hset", -4, WMF, ONE, Hash, "2.0.0", hash::hset, "Sets fields, and counts the new ones.";
    "hsetnx", 4, WMF, ONE, Hash, "2.0.0", hash::hsetnx, "Sets a field if it does not exist.";
    "hstrlen", 3, RF, ONE, Hash, "3.2.0", hash::hstrlen, "Returns the length of a field's value.";
    "hvals", 2, R, ONE, Hash, "2.0.0", hash::hvals, "Lists the values.";
    "incrbyfloat", 3, WMF, ONE, String, "2.6.0", string::incrbyfloat, "Adds to a decimal fraction.";
    "lcs", -3, R, TWO, String, "7.0.0", lcs::lcs, "Finds the longest common subsequence of two strings.";
    "lindex", 3, R, ONE, List, "1.0.0", list::lindex, "Reads the element at an index.";
    "linsert", 5, WM, ONE, List, "2.2.0", list::linsert, "Inserts an element beside another.";
    "llen", 2, RF, ONE, List, "1.0.0", list::llen, "Counts the elements.";
    "lmove", 5, WM, TWO, List, "6.2.0", list::lmove, "Moves an element between lists.";
    "lmpop", -4, W, Counted(1), List, "7.0.0", list::lmpop, "Pops from the first of several lists.";
    "lpop", -2, WF, ONE, List, "1.0.0", |s, w| list::pop_some(s, w, false), "Pops the first elements.";
    "lpos", -3, R, ONE, List, "6.0.6", list::lpos, "Finds the indexes of a value.";
    "lpush", -3, WMF, ONE, List, "1.0.0", |s, w| list::push_all(s, w, false), "Adds elements at the beginning.";
    "lpushx", -3, WMF, ONE, List, "2.2.0", |s, w| list::push_existing(s, w, false), "Adds elements at the beginning of a list that exists.";
    "lrange", 4, R, ONE, List, "1.0.0", list::lrange, "Reads a range of elements.";
    "lrem", 4, W, ONE, List, "1.0.0", list::lrem, "Removes the elements with a value.";
    "lset", 4, WM, ONE, List, "1.0.0", list::lset, "Sets the element at an index.";
    "ltrim", 4, W, ONE, List, "1.0.0", list::ltrim, "Keeps only a range of elements.";
    "memory", -2, R, Fixed(2, 2, 1), Server, "4.0.0", memory::usage, "Estimates the bytes in which a key is stored.";
    "move", 3, WF, ONE, Generic, "1.0.0", keys::move_key, "Moves a key to another database.";
    "pfadd", -2, WMF, ONE, HyperLogLog, "2.8.9", hyperloglog::pfadd, "Adds elements to a HyperLogLog.";
    "pfcount", -2, R, ALL, HyperLogLog, "2.8.9", hyperloglog::pfcount, "Estimates the number of different elements.";
    "pfmerge", -2, WM, ALL, HyperLogLog, "2.8.9", hyperloglog::pfmerge, "Stores the union of HyperLogLogs.";
    "rename", 3, W, TWO, Generic, "1.0.0", |s, w| keys::rename(s, w, true), "Renames a key.";
    "renamenx", 3, WF, TWO, Generic, "1.0.0", |s, w| keys::rename(s, w, false), "Renames a key if the new name is free.";
    "restore", -4, WM, ONE, Generic, "2.6.0", dump::restore, "Creates a key from the result of DUMP.";
    "rpop", -2, WF, ONE, List, "1.0.0", |s, w| list::pop_some(s, w, true), "Pops the last elements.";
    "rpoplpush", 3, WM, TWO, List, "1.2.0", list::rpoplpush, "Moves the last element of a list to the beginning of another.";
    "rpush", -3, WMF, ONE, List, "1.0.0", |s, w| list::push_all(s, w, true), "Adds elements at the end.";
    "rpushx", -3, WMF, ONE, List, "2.2.0", |s, w| list::push_existing(s, w, true), "Adds elements at the end of a list that exists.";
    "sadd", -3, WMF, ONE, Set, "1.0.0", set::sadd, "Adds members.";
    "scard", 2, RF, ONE, Set, "1.0.0", set::scard, "Counts the members.";
    "sdiff", -2, R, ALL, Set, "1.0.0", |s, w| set::combined(s, w, Difference), "Returns the difference of sets.";
    "sdiffstore", -3, WM, ALL, Set, "1.0.0", |s, w| set::store(s, w, Difference), "Stores the difference of sets.";
    "sinter", -2, R, ALL, Set, "1.0.0", |s, w| set::combined(s, w, Intersection), "Returns the intersection of sets.";
    "sintercard", -3, R, Counted(1), Set, "7.0.0", set::sintercard, "Counts the intersection of sets.";
    "sinterstore", -3, WM, ALL, Set, "1.0.0", |s, w| set::store(s, w, Intersection), "Stores the intersection of sets.";
    "sismember", 3, RF, ONE, Set, "1.0.0", set::sismember, "Tells whether a member is in a set.";
    "smembers", 2, R, ONE, Set, "1.0.0", set::smembers, "Lists the members.";
    "smismember", -3, RF, ONE, Set, "6.2.0", set::smismember, "Tells which members are in a set.";
    "smove", 4, WF, TWO, Set, "1.0.0", set::smove, "Moves a member between sets.";
    "sort", -2, WM, Sorted, Generic, "1.0.0", |s, w| sort::sort(s, w, true), "Sorts the elements of a list, a set or a sorted set.";
    "sort_ro", -2, R, ONE, Generic, "7.0.0", |s, w| sort::sort(s, w, false), "Sorts elements without storing them.";
    "spop", -2, WF, ONE, Set, "1.0.0", set::spop, "Pops random members.";
    "srandmember", -2, R, ONE, Set, "1.0.0", set::srandmember, "Picks random members.";
    "srem", -3, WF, ONE, Set, "1.0.0", set::srem, "Removes members.";
    "sscan", -3, R, ONE, Set, "2.8.0", set::sscan, "Reads the members page by page.";
    "sunion", -2, R, ALL, Set, "1.0.0", |s, w| set::combined(s, w, Union), "Returns the union of sets.";
    "sunionstore", -3, WM, ALL, Set, "1.0.0", |s, w| set::store(s, w, Union), "Stores the union of sets.";
    "xack", -4, WF, ONE, Stream, "5.0.0", pending::xack, "Acknowledges entries for a group.";
    "xadd", -5, WMF, ONE, Stream, "5.0.0", stream::xadd, "Appends an entry.";
    "xautoclaim", -6, WF, ONE, Stream, "6.2.0", claim::xautoclaim, "Takes over the entries that have been pending for long.";
    "xclaim", -6, WF, ONE, Stream, "5.0.0", claim::xclaim, "Takes over pending entries.";
    "xdel", -3, WF, ONE, Stream, "5.0.0", stream::xdel, "Removes entries.";
    "xgroup", -2, WM, Fixed(2, 2, 1), Stream, "5.0.0", groups::xgroup, "Manages groups and their consumers.";
    "xinfo", -2, R, Fixed(2, 2, 1), Stream, "5.0.0", info::xinfo, "Describes a stream, its groups or their consumers.";
    "xlen", 2, RF, ONE, Stream, "5.0.0", stream::xlen, "Counts the entries.";
    "xpending", -3, R, ONE, Stream, "5.0.0", pending::xpending, "Lists the entries that a group has not acknowledged.";
    "xrange", -4, R, ONE, Stream, "5.0.0", |s, w| stream::xrange(s, w, false), "Reads a range of entries.";
    "xread", -4, RB, Streams, Stream, "5.0.0", |s, w| read::xread(s, w, false), "Reads the entries after an id, and may wait for some.";
    "xreadgroup", -7, WB, Streams, Stream, "5.0.0", |s, w| read::xread(s, w, true), "Reads entries for a group, and may wait for some.";
    "xrevrange", -4, R, ONE, Stream, "5.0.0", |s, w| stream::xrange(s, w, true), "Reads a range of entries, the newest first.";
    "xsetid", -3, WMF, ONE, Stream, "5.0.0", stream::xsetid, "Sets the last id.";
    "xtrim", -4, W, ONE, Stream, "5.0.0", stream::xtrim, "Removes the oldest entries.";
    "zadd", -4, WMF, ONE, SortedSet, "1.2.0", |s, w| zset::zadd(s, w, false), "Adds members, or changes their scores.";
    "zcard", 2, RF, ONE, SortedSet, "1.2.0", zset::zcard, "Counts the members.";
    "zcount", 4, RF, ONE, SortedSet, "2.0.0", |s, w| range::count(s, w, By::Score), "Counts the members in a range of scores.";
    "zdiff", -3, R, Counted(1), SortedSet, "6.2.0", |s, w| algebra::run(s, w, Difference, Output::Members), "Returns the difference of sorted sets.";
    "zdiffstore", -4, WM, Stored, SortedSet, "6.2.0", |s, w| algebra::run(s, w, Difference, Output::Stored), "Stores the difference of sorted sets.";
    "zincrby", 4, WMF, ONE, SortedSet, "1.2.0", |s, w| zset::zadd(s, w, true), "Adds to the score of a member.";
    "zinter", -3, R, Counted(1), SortedSet, "6.2.0", |s, w| algebra::run(s, w, Intersection, Output::Members), "Returns the intersection of sorted sets.";
    "zintercard", -3, R, Counted(1), SortedSet, "7.0.0", |s, w| algebra::run(s, w, Intersection, Output::Count), "Counts the intersection of sorted sets.";
    "zinterstore", -4, WM, Stored, SortedSet, "2.0.0", |s, w| algebra::run(s, w, Intersection, Output::Stored), "Stores the intersection of sorted sets.";
    "zlexcount", 4, RF, ONE, SortedSet, "2.8.9", |s, w| range::count(s, w, By::Member), "Counts the members in an alphabetical range.";
    "zmpop", -4, W, Counted(1), SortedSet, "7.0.0", zset::zmpop, "Pops from the first of several sorted sets.";
    "zmscore", -3, RF, ONE, SortedSet, "6.2.0", zset::zmscore, "Returns the scores of several members.";
    "zpopmax", -2, WF, ONE, SortedSet, "5.0.0", |s, w| zset::zpop(s, w, true), "Pops the highest members.";
    "zpopmin", -2, WF, ONE, SortedSet, "5.0.0", |s, w| zset::zpop(s, w, false), "Pops the lowest members.";
    "zrandmember", -2, R, ONE, SortedSet, "6.2.0", zset::zrandmember, "Picks random members.";
    "zrange", -4, R, ONE, SortedSet, "1.2.0", |s, w| Query::default().run(s, w), "Reads a range of members.";
    "zrangebylex", -4, R, ONE, SortedSet, "2.8.9", |s, w| Query::fixed(By::Member, false).run(s, w), "Reads an alphabetical range.";
    "zrangebyscore", -4, R, ONE, SortedSet, "1.0.5", |s, w| Query::fixed(By::Score, false).run(s, w), "Reads a range of scores.";
    "zrangestore", -5, WM, TWO, SortedSet, "6.2.0", |s, w| Query::STORED.run(s, w), "Stores a range of members.";
    "zrank", 3, RF, ONE, SortedSet, "2.0.0", |s, w| zset::zrank(s, w, false), "Returns the rank of a member.";
    "zrem", -3, WF, ONE, SortedSet, "1.2.0", zset::zrem, "Removes members.";
    "zremrangebylex", 4, W, ONE, SortedSet, "2.8.9", |s, w| range::remove(s, w, By::Member), "Removes an alphabetical range.";
    "zremrangebyrank", 4, W, ONE, SortedSet, "2.0.0", |s, w| range::remove(s, w, By::Rank), "Removes a range of ranks.";
    "zremrangebyscore", 4, W, ONE, SortedSet, "1.2.0", |s, w| range::remove(s, w, By::Score), "Removes a range of scores.";
    "zrevrange", -4, R, ONE, SortedSet, "1.2.0", |s, w| Query::fixed(By::Rank, true).run(s, w), "Reads a range of ranks, descending.";
    "zrevrangebylex", -4, R, ONE, SortedSet, "2.8.9", |s, w| Query::fixed(By::Member, true).run(s, w), "Reads an alphabetical range, descending.";
    "zrevrangebyscore", -4, R, ONE, SortedSet, "2.2.0", |s, w| Query::fixed(By::Score, true).run(s, w), "Reads a range of scores, descending.";
    "zrevrank", 3, RF, ONE, SortedSet, "2.0.0", |s, w| zset::zrank(s, w, true), "Returns the rank of a member, from the highest.";
    "zscan", -3, R, ONE, SortedSet, "2.8.0", zset::zscan, "Reads the members page by page.";
    "zscore", 3, RF, ONE, SortedSet, "1.2.0", zset::zscore, "Returns the score of a member.";
    "zunion", -3, R, Counted(1), SortedSet, "6.2.0", |s, w| algebra::run(s, w, Union, Output::Members), "Returns the union of sorted sets.";
    "zunionstore", -4, WM, Stored, SortedSet, "2.0.0", |s, w| algebra::run(s, w, Union, Output::Stored), "Stores the union of sorted sets.";
}

/// Returns the command with a name, in any case.
pub(crate) fn by_name(name: &[u8]) -> Option<&'static Spec> {
    static NAMES: LazyLock<Names> = LazyLock::new(|| Names::new(COMMANDS.iter().map(|it| it.name)));
    NAMES.position(name).map(|at| &COMMANDS[at])
}
