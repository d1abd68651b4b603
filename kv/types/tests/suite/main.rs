//! The commands on a view in memory, beside models. Their replies are compared with those of Redis in `kv/server`.

#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod dump;
mod numbers;
mod ranks;

use std::cell::Cell;
use std::collections::BTreeSet;

use bytes::Bytes;
use proto::outcome::Time;
use proto::resp::Version;
use types::layout::{self, Header, Key};
use types::{COMMANDS, Call, Changes, Element, Series, Span, Stored, Unavailable, View, rows};

/// A view without keys.
struct Nothing;

impl View for Nothing {
    fn now(&self) -> Time {
        Time(1000)
    }

    fn value(&self, _: &Key) -> Result<Option<Stored>, Unavailable> {
        Ok(None)
    }

    fn element(&self, _: &Key, _: u64, _: &[u8]) -> Result<Option<Bytes>, Unavailable> {
        Ok(None)
    }

    fn elements(&self, _: &Key, _: u64, _: &Span) -> Result<Vec<Element>, Unavailable> {
        Ok(Vec::new())
    }
}

/// Keys in memory, which count the elements that are read.
#[derive(Default)]
struct Keys {
    changes: Changes,
    reads: Cell<usize>,
    /// The reads of single elements.
    lookups: Cell<usize>,
    seed: u64,
}

impl View for Keys {
    fn now(&self) -> Time {
        Nothing.now()
    }

    fn value(&self, key: &Key) -> Result<Option<Stored>, Unavailable> {
        self.changes.over(&Nothing).value(key)
    }

    fn element(
        &self,
        key: &Key,
        generation: u64,
        subkey: &[u8],
    ) -> Result<Option<Bytes>, Unavailable> {
        self.reads.update(|it| it + 1);
        self.lookups.update(|it| it + 1);
        self.changes.over(&Nothing).element(key, generation, subkey)
    }

    fn elements(
        &self,
        key: &Key,
        generation: u64,
        span: &Span,
    ) -> Result<Vec<Element>, Unavailable> {
        self.changes
            .over(&Nothing)
            .elements(key, generation, span)
            .inspect(|found| self.reads.update(|it| it + found.len()))
    }
}

impl Keys {
    fn random(&mut self, below: usize) -> usize {
        self.seed = self.seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.seed >> 33) as usize % below
    }

    /// Returns the reply with spaces for line ends; `None` if the number of words is wrong.
    fn attempt(&mut self, command: &str) -> Option<String> {
        self.random(1);
        let words = command.split(' ').map(|it| Bytes::from(it.to_owned())).collect();
        let call = Call::new(0, Version::V2, self.seed, words)?;
        let executed = call.execute(self, 1 << 20).unwrap();
        let may_change =
            |key| !call.is_read() && !executed.reply.starts_with(b"-") && call.keys().contains(key);
        assert!(executed.changes.keys().all(may_change), "{command}");
        self.changes.extend(executed.changes);
        Some(String::from_utf8_lossy(&executed.reply).replace("\r\n", " ").trim_end().to_owned())
    }

    fn run(&mut self, command: &str) -> String {
        self.attempt(command).unwrap()
    }
}

#[test]
fn a_series_of_pops_scans_its_elements_and_no_others() {
    let mut keys = Keys::default();
    keys.run(&(100..1000).fold("rpush l".to_owned(), |command, it| format!("{command} {it}")));
    for (pop, first, step) in [("lpop", 100, 1), ("rpop", 999, -1)] {
        let call = Call::new(0, Version::V2, 0, vec![pop.into(), "l".into()]).unwrap();
        let series = Series::execute([&call; 50], &keys, 100).unwrap();
        let expected = (0..50).map(|it| (format!("$3\r\n{}\r\n", first + it * step).into(), true));
        assert_eq!(series.replies, expected.collect::<Vec<(Bytes, bool)>>());
        assert_eq!((keys.lookups.take(), keys.reads.take()), (1, 50), "{pop}");
    }
}

/// A pipeline or a script sees its earlier pops as changes on top of the stored set.
#[test]
fn a_pop_does_not_read_the_members_that_earlier_pops_have_hidden() {
    let (mut stored, mut changes) = (Keys::default(), Changes::default());
    let mut model: BTreeSet<usize> = (0..3000).map(|it| 2 * it).collect();
    model.iter().for_each(|number| drop(stored.run(&format!("zadd z {number} {number}"))));
    stored.reads.set(0);
    for step in 0..2000 {
        let (command, expected) = match step % 10 {
            0 => (format!("zadd z {0} {0}", step + 1), model.insert(step + 1).then_some(1)),
            1..6 => ("zpopmin z".to_owned(), model.pop_first()),
            _ => ("zpopmax z".to_owned(), model.pop_last()),
        };
        let words = command.split(' ').map(|it| Bytes::from(it.to_owned())).collect();
        let call = Call::new(0, Version::V2, step as u64, words).unwrap();
        let executed = call.execute(&changes.over(&stored), 1 << 20).unwrap();
        let reply = String::from_utf8_lossy(&executed.reply);
        let last = reply.trim_end().rsplit([':', '\n']).next();
        assert_eq!(last, Some(&*expected.unwrap().to_string()), "{command} at {step}");
        changes.extend(executed.changes);
    }
    assert!(stored.reads.get() < 2000 * 10, "{} reads", stored.reads.get());
}

/// The node routes and holds a call by its keys, and every replica executes it.
#[test]
fn no_words_make_a_command_panic_or_write_a_key_that_it_does_not_name() {
    const WORDS: &str = "h s l z x k 0 1 2 -1 9223372036854775807 -9223372036854775808 * $ > - + (1 [a 1-1 g count limit \
        store streams group block left min weights rev byscore bylex withscores create destroy maxlen ~ force get set \
        incrby i64 u8 #1 nan inf db replace";
    let (words, mut keys, mut changed): (Vec<&str>, _, _) =
        (WORDS.split(' ').collect(), Keys::default(), 0);
    assert!(COMMANDS.is_sorted_by_key(|it| it.name));
    for round in 0..60_000 {
        if round % 200 == 0 {
            changed += keys.changes.keys().count();
            keys.changes = Changes::default();
            for command in [
                "hset h 1 1",
                "sadd s 1 2",
                "rpush l 1 2 1",
                "zadd z 1 1 2 2",
                "xadd x 1-1 f v",
                "xgroup create x g 0",
            ] {
                keys.run(command);
            }
        }
        let mut command = vec![COMMANDS[keys.random(COMMANDS.len())].name, words[keys.random(9)]];
        (0..keys.random(7)).for_each(|_| command.push(words[keys.random(words.len())]));
        keys.attempt(&command.join(" "));
    }
    assert!(changed > 300 * 5, "{changed}");
}

#[test]
fn the_rows_of_a_collection_assemble_to_the_same() {
    let mut keys = Keys::default();
    let commands = [
        "hset h b 1 a 2",
        "sadd s 2 1",
        "rpush l b a b",
        "zadd z 0.1 b -inf a",
        "xadd x 1 f v",
        "xadd x 2 g w",
        "xadd x 3 h x",
        "xdel x 3",
        "xgroup create x g 0",
        "xreadgroup group g ann count 1 streams x >",
        "xgroup createconsumer x g bob",
    ];
    commands.into_iter().for_each(|it| drop(keys.run(it)));
    for (name, read) in [
        ("h", "hgetall h"),
        ("s", "smembers s"),
        ("l", "lrange l 0 -1"),
        ("z", "zrange z 0 -1 withscores"),
        ("x", "xinfo stream x full"),
    ] {
        let (key, before) = (layout::key(0, &name.into()), keys.run(read));
        let header = Header::decode(&keys.value(&key).unwrap().unwrap().data).unwrap();
        let describe = |elements| rows::of_elements(&header, elements).unwrap();
        let elements = keys.elements(&key, header.generation, &Span::all()).unwrap();
        let patch =
            rows::assemble((0, &key.1), header.kind, &describe(elements.clone()), 7).unwrap();
        let copied: Vec<Element> = patch
            .elements
            .into_iter()
            .filter_map(|(subkey, value)| Some((subkey, value?)))
            .collect();
        assert_eq!(copied, elements, "{before}");
        assert_eq!(Header::decode(&patch.value.unwrap().data).unwrap().len, header.len);
    }
}

/// The sizes and counts are those of Redis 7.0.
#[test]
fn a_hyperloglog_has_the_size_and_the_estimate_that_it_has_in_redis() {
    let (mut keys, mut added) = (Keys::default(), 0);
    let value = |keys: &Keys, name: &'static str| {
        keys.value(&layout::key(0, &name.into())).unwrap().unwrap().data
    };
    let add = |keys: &mut Keys, name: &str, elements: Vec<String>| {
        keys.run(&format!("pfadd {name} {}", elements.join(" ")))
    };
    for (elements, bytes, count) in [
        (1, 21, ":1"),
        (100, 285, ":99"),
        (1_000, 1_897, ":997"),
        (2_000, 12_304, ":2004"),
        (100_000, 12_304, ":100039"),
    ] {
        let new = (added..elements).map(|it| format!("element:{it}")).collect();
        assert_eq!(add(&mut keys, "a", new), ":1");
        assert_eq!((value(&keys, "a").len(), &*keys.run("pfcount a")), (bytes, count));
        added = elements;
    }
    assert_eq!(keys.run("pfadd a element:7"), ":0");
    add(&mut keys, "b", (0..500).map(|it| it.to_string()).collect());
    assert_eq!(keys.run("pfcount b absent"), ":503");
    assert_eq!(keys.run("pfcount a b"), ":100520");
    keys.run("pfmerge b a");
    assert_eq!(keys.run("pfcount b"), ":100520");
    keys.run("pfadd c a b c");
    assert_eq!(
        value(&keys, "c"),
        b"HYLL\x01\0\0\0\0\0\0\0\0\0\0\x80`\xf3\x80P\xb1\x84K\xfb\x80BZ"[..]
    );
    keys.run("bitfield text set u8 200 1");
    assert!(keys.run("pfadd text a").starts_with("-WRONGTYPE Key is not a valid HyperLogLog"));
}

/// Redis's own suite adds entries until there are more than 20.
#[test]
fn the_nodes_that_a_stream_reports_grow_with_it() {
    let mut keys = Keys::default();
    (0..201).for_each(|_| drop(keys.run("xadd s * f v")));
    let info = keys.run("xinfo stream s");
    let after = info.split_once("radix-tree-keys").unwrap().1;
    assert_eq!(after.chars().find(char::is_ascii_digit), Some('3'), "{info}");
}

#[test]
fn a_trim_removes_more_than_a_command_may_read() {
    let (mut keys, value) = (Keys::default(), Bytes::from(vec![0; 1 << 20]));
    for command in ["rpush l", "xadd s * f"].into_iter().cycle().take(2 * 520) {
        let words = command.split(' ').map(Bytes::from).chain([value.clone()]).collect();
        let executed =
            Call::new(0, Version::V2, 0, words).unwrap().execute(&keys, 2 << 20).unwrap();
        keys.changes.extend(executed.changes);
    }
    assert_eq!(["ltrim l -2 -2", "llen l"].map(|it| keys.run(it)), ["+OK", ":1"]);
    assert_eq!(["xtrim s maxlen 1", "xlen s"].map(|it| keys.run(it)), [":519", ":1"]);
}
