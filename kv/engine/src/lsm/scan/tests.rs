//! Scans take few steps over old versions and deleted keys, and return what a model does.

use std::collections::BTreeMap;

use wal::MemFs;

use super::*;
use crate::lsm::salt::mix;
use crate::lsm::{Lsm, Options, open};
use crate::{Batch, Durability, Engine, View};

type Model = BTreeMap<Bytes, Bytes>;

/// An engine beside its model.
struct Keys {
    engine: Lsm,
    model: Model,
    seq: u64,
}

/// The keys at a sequence number, with the view that keeps them.
type Moment = (u64, Model, Arc<dyn View>);

impl Keys {
    fn new() -> Keys {
        let options = Options { background: false, ..Options::default() };
        let engine = open(Arc::new(MemFs::new()), "data", options).unwrap();
        Keys { engine, model: Model::new(), seq: 0 }
    }

    fn write(&mut self, keys: std::ops::Range<u64>, is_put: bool) {
        let (mut batch, value) = (Batch::new(), Bytes::from(self.seq.to_string()));
        for key in keys.map(|key| Bytes::from(key.to_be_bytes().to_vec())) {
            match is_put {
                true => (
                    batch.put(Cf::Lock, key.clone(), value.clone()),
                    self.model.insert(key, value.clone()),
                ),
                false => (batch.delete(Cf::Lock, key.clone()), self.model.remove(&key)),
            };
        }
        self.engine.write(batch, Durability::Never).unwrap();
        self.seq = self.engine.shared.version.load().mems[0].last_seq();
    }

    fn moment(&self) -> Moment {
        (self.seq, self.model.clone(), self.engine.view().unwrap())
    }

    /// Checks the first pairs of a scan, and returns its steps over deleted keys.
    fn scan(&self, seq: u64, model: &Model, direction: Direction, count: usize) -> u64 {
        let mut scan = Scan::new(
            &self.engine.shared,
            crate::Walk::new(Cf::Lock, Range::all(), direction),
            seq,
        )
        .unwrap();
        let pairs = std::iter::from_fn(|| scan.next(|merger| merger.value().unwrap()));
        let found: Vec<_> = pairs.take(count).map(Result::unwrap).collect();
        let all = model.iter().map(|(key, value)| (key.clone(), value.clone()));
        let expected: Vec<_> = match direction {
            Direction::Forward => all.take(count).collect(),
            Direction::Backward => all.rev().take(count).collect(),
        };
        assert_eq!(found, expected, "at {seq}, {direction:?}");
        scan.dead
    }
}

const DIRECTIONS: [Direction; 2] = [Direction::Forward, Direction::Backward];

#[test]
fn a_scan_leaps_over_the_versions_of_hot_keys() {
    let (mut keys, mut moments) = (Keys::new(), Vec::new());
    for number in 0..3000 {
        let key = number % 7 % (1 + number / 400);
        keys.write(key..key + 1, number % 3 != 0);
        moments.extend((number % 5 == 0).then(|| keys.moment()));
        if number == 1500 {
            keys.engine.rotate().unwrap();
        }
    }
    assert_eq!(keys.engine.shared.version.load().mems.len(), 2);
    for ((seq, model, _), direction) in moments.iter().flat_map(|it| DIRECTIONS.map(|to| (it, to)))
    {
        let steps = keys.scan(*seq, model, direction, usize::MAX);
        assert!(steps <= 7 * 4 * STEPS_MAX, "{steps} steps at {seq}");
    }
}

#[test]
fn a_queue_is_read_in_few_steps_at_either_end() {
    for direction in DIRECTIONS {
        let (mut keys, mut steps) = (Keys::new(), 0);
        keys.write(0..3000, true);
        for number in 0..2999 {
            let key = if direction == Direction::Forward { number } else { 2999 - number };
            keys.write(key..key + 1, false);
            steps += keys.scan(keys.seq, &keys.model, direction, 1);
        }
        assert!(steps < 3000 * 2 * GAP_STEPS_MIN, "{steps} steps, {direction:?}");
    }
}

/// Old views note gaps that later puts have overtaken, also across memtables, and new views note gaps that old ones lack.
#[test]
fn gaps_change_no_scan() {
    for seed in 0..8 {
        let (mut keys, mut state) = (Keys::new(), seed);
        let mut random = |limit: u64| {
            state = mix(state + 1);
            state % limit
        };
        keys.write(0..200, true);
        let mut moments = vec![keys.moment()];
        for _ in 0..150 {
            let start = random(200);
            match random(20) {
                0 => keys.engine.rotate().unwrap(),
                1 => while keys.engine.step().unwrap() {},
                2..8 => keys.write(start..start + 1 + random(60), false),
                8..15 => keys.write(start..start + 1, true),
                _ => moments.push(keys.moment()),
            }
            let (seq, model, _) = &moments[moments.len().saturating_sub(1 + random(4) as usize)];
            keys.scan(*seq, model, DIRECTIONS[random(2) as usize], usize::MAX);
            keys.scan(keys.seq, &keys.model, DIRECTIONS[random(2) as usize], usize::MAX);
        }
    }
}

#[test]
fn a_scan_that_many_puts_have_overtaken_notes_no_gap() {
    let mut keys = Keys::new();
    keys.write(0..100, false);
    let (seq, model, _view) = keys.moment();
    keys.write(50..51, true);
    keys.write(1000..6000, true);
    keys.scan(seq, &model, Direction::Forward, 1);
    keys.scan(keys.seq, &keys.model, Direction::Forward, 1);
}
