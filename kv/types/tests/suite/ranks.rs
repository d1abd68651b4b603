//! The tree of counts of a sorted set.

use super::*;

#[test]
fn ranks_are_right_and_cost_few_reads_in_a_large_sorted_set() {
    let (mut keys, mut model) = (Keys::default(), BTreeSet::new());
    for _ in 0..14_000 {
        let number = keys.random(100_000);
        model.insert(number);
        keys.run(&format!("zadd z {number} m{number}"));
        if let Some(&gone) = model.range(keys.random(1_000_000)..).next() {
            model.remove(&gone);
            assert_eq!(keys.run(&format!("zrem z m{gone}")), ":1");
        }
    }
    let sorted = Vec::from_iter(model);
    keys.reads.set(0);
    for (rank, number) in sorted.iter().enumerate().step_by(sorted.len() / 100) {
        assert_eq!(keys.run(&format!("zrank z m{number}")), format!(":{rank}"));
        assert_eq!(
            keys.run(&format!("zcount z {number} inf")),
            format!(":{}", sorted.len() - rank)
        );
        assert!(keys.run(&format!("zrange z {rank} {rank}")).ends_with(&format!(" m{number}")));
    }
    assert!(sorted.len() > 10_000 && keys.reads.get() / 300 < 100, "{} reads", keys.reads.get());
}

/// Within one command, buckets are split while other changes are still unsaved.
#[test]
fn ranks_are_right_after_commands_with_many_members() {
    let (mut keys, mut scores) = (Keys::default(), std::collections::BTreeMap::new());
    for count in [9000, 3000, 5, 700, 60] {
        let mut command = "zadd z".to_owned();
        for _ in 0..count {
            let (member, score) = (keys.random(20_000), keys.random(1000));
            scores.insert(member.to_string(), score);
            command += &format!(" {score} {member}");
        }
        keys.run(&command);
        let sorted: BTreeSet<_> = scores.iter().map(|(member, score)| (score, member)).collect();
        for (rank, (_, member)) in sorted.iter().enumerate().step_by(97) {
            assert_eq!(keys.run(&format!("zrank z {member}")), format!(":{rank}"), "after {count}");
        }
    }
}

impl Keys {
    /// Returns the elements of the set `z` in a span.
    fn of_z(&self, span: &Span) -> Vec<Element> {
        let key = layout::key(0, &"z".into());
        let generation = layout::generation(&self.value(&key).unwrap().unwrap().data).unwrap();
        self.elements(&key, generation, span).unwrap()
    }

    fn nodes(&self) -> Vec<Element> {
        self.of_z(&Span::new("c\0", "d"))
    }

    /// Compares a sample of ranks and of members by rank.
    #[track_caller]
    fn assert_ranks(&mut self, model: &BTreeSet<String>) {
        for (rank, member) in model.iter().enumerate().step_by(model.len() / 40 + 1) {
            assert_eq!(self.run(&format!("zrank z {member}")), format!(":{rank}"));
            assert!(
                self.run(&format!("zrange z {rank} {rank}")).ends_with(&format!(" {member}")),
                "{rank}"
            );
        }
    }
}

/// Neighbours share a long prefix and others do not, so that nodes have few entries.
#[test]
fn a_deep_tree_grows_and_shrinks_to_nothing() {
    let (mut keys, mut model) = (Keys::default(), BTreeSet::new());
    for round in 0..6 {
        let member = |_| format!("{:02}{}{}", keys.random(50), "-".repeat(300), keys.random(9999));
        let added: Vec<String> = (0..if round % 3 == 0 { 3000 } else { 400 }).map(member).collect();
        keys.run(&format!("zadd z 0 {}", added.join(" 0 ")));
        model.extend(added);
        keys.assert_ranks(&model);
        assert!(round > 0 || keys.nodes()[0].1[0] >= 2, "the root is two levels above the leaves");
        let first = [0, model.len() / 3, model.len() - 900][round % 3];
        assert_eq!(keys.run(&format!("zremrangebyrank z {first} {}", first + 899)), ":900");
        model = model.iter().take(first).chain(model.iter().skip(first + 900)).cloned().collect();
        keys.assert_ranks(&model);
    }
    keys.run("zremrangebyrank z 1 -1");
    assert_eq!(keys.of_z(&Span::all()).len(), 2, "one member and its place in the order");
}

#[test]
fn a_series_reads_and_writes_each_node_once() {
    let mut keys = Keys::default();
    keys.run(
        &(0..20_000).fold("zadd z".to_owned(), |command, it| command + &format!(" {it} m{it}")),
    );
    let words = |it: usize| {
        ["zadd".into(), "z".into(), (it * 300).to_string().into(), it.to_string().into()]
    };
    let calls: Vec<_> =
        (0..64).map(|it| Call::new(0, Version::V2, 0, words(it).into()).unwrap()).collect();
    let nodes = keys.nodes().len();
    assert!((2..8).contains(&nodes), "{nodes}");
    keys.reads.set(0);
    let (_, patch) =
        Series::execute(&calls, &keys, 100).unwrap().changes.into_patches().next().unwrap();
    assert_eq!((keys.reads.get(), patch.elements.len()), (64 + nodes, 2 * 64 + nodes));
}

#[test]
fn a_large_set_without_a_tree_is_ranked_and_gets_one_at_its_first_write() {
    let (mut keys, key) = (Keys::default(), layout::key(0, &"z".into()));
    let mut model: BTreeSet<_> = (0..9000).map(|it| it.to_string()).collect();
    keys.run(&model.iter().fold("zadd z".to_owned(), |command, it| command + " 0 " + it));
    let set_counter = |keys: &mut Keys, counter| {
        let mut header = keys.value(&key).unwrap().unwrap().data.to_vec();
        let before = std::mem::replace(header.last_mut().unwrap(), counter);
        keys.changes.set(key.clone(), Some(Stored::new(header.into(), None)));
        before
    };
    set_counter(&mut keys, 2);
    keys.assert_ranks(&model);
    keys.run(&format!("zrem z {}", model.pop_first().unwrap()));
    keys.assert_ranks(&model);
    assert_eq!(set_counter(&mut keys, 0), 15);
}

/// A view in which one element has another value.
struct Damaged<'a>(&'a Keys, Element);

impl View for Damaged<'_> {
    fn now(&self) -> Time {
        self.0.now()
    }

    fn value(&self, key: &Key) -> Result<Option<Stored>, Unavailable> {
        self.0.value(key)
    }

    fn element(
        &self,
        key: &Key,
        generation: u64,
        subkey: &[u8],
    ) -> Result<Option<Bytes>, Unavailable> {
        let Damaged(keys, (damaged, value)) = self;
        if damaged == subkey {
            Ok(Some(value.clone()))
        } else {
            keys.element(key, generation, subkey)
        }
    }

    fn elements(
        &self,
        key: &Key,
        generation: u64,
        span: &Span,
    ) -> Result<Vec<Element>, Unavailable> {
        self.0.elements(key, generation, span)
    }
}

/// The native protocol can write any element, and a panic would stop every replica.
#[test]
fn no_bytes_in_a_node_make_a_command_panic() {
    let mut keys = Keys::default();
    let member = |it: usize| format!("{:02}{}{it:04}", it / 100, "-".repeat(300));
    keys.run(&(0..1024).fold("zadd z".to_owned(), |command, it| command + " 0 " + &member(it)));
    keys.run("zremrangebyrank z 0 126");
    let (nodes, mut refused) = (keys.nodes(), 0);
    for round in 0..600 {
        let (subkey, value) = nodes[keys.random(nodes.len())].clone();
        let (mut value, at) = (value.to_vec(), keys.random(30));
        match round % 8 {
            0 => value.truncate(at),
            _ => value[at] = [0, 1, 2, 255][keys.random(4)],
        }
        let view = Damaged(&keys, (subkey, value.into()));
        for command in ["zadd z 0 z", "zpopmin z", "zrange z 500 500", "zlexcount z [03 [09"] {
            let call = Call::new(0, Version::V2, 0, command.split(' ').map(Bytes::from).collect())
                .unwrap();
            refused += usize::from(call.execute(&view, 1 << 20).unwrap().reply.starts_with(b"-"));
        }
    }
    assert!(refused > 100, "{refused}");
}

/// Nodes are stored data, and every replica must write the same ones.
#[test]
fn the_encoding_of_nodes_is_fixed() {
    let nodes_of = |len: usize| {
        let mut keys = Keys::default();
        keys.run(
            &(0..len).fold("zadd z".to_owned(), |command, it| command + &format!(" 0 {it:05}")),
        );
        keys.nodes()
    };
    let score = &[0x80, 0, 0, 0, 0, 0, 0, 0][..];
    // Buckets of 128, 128 and 144 members.
    let leaf = [&[0, 3, 0, 10], &[8, 0, 0, 0, 8, 0, 0, 3, 9, 0, 0, 6][..], score, b"00", b"128256"];
    assert_eq!(nodes_of(400), [("c\0\0\0\0".into(), leaf.concat().into())]);
    // Leaves 1 and 2, of 33 buckets and of the rest.
    let slot = |count: u64, id: u32| [&(count << 20).to_be_bytes()[..], &id.to_be_bytes()].concat();
    let root = [&[1, 2, 0, 13][..], &slot(4224, 1), &slot(10_000 - 4224, 2), score, b"04224"];
    assert_eq!(nodes_of(10_000)[0].1, root.concat());
}
