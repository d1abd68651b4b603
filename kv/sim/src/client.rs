//! Clients: each makes one call at a time on keys that all share, and writes down what it is told.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::rngs::SmallRng;

use crate::ask::{Ask, Command, Part, Scan, TOGETHER};
use crate::history::Op;
use crate::network::{FIRST_CLIENT, Place};
use crate::queue::{MILLI, Micros};
use crate::random::stream;
use crate::scenario::Clients;

/// Keys whose values expire.
const EXPIRING: [&str; 2] = ["k1t", "t0"];

/// No other key is behind it.
const BEFORE_TOGETHER: &str = "m";

impl Clients {
    /// All keys that there can be, in order.
    #[must_use]
    pub fn all_keys(&self) -> Vec<String> {
        let mut keys: Vec<String> = (0..self.keys).map(|key| format!("k{key}")).collect();
        keys.extend(EXPIRING.iter().chain(&TOGETHER).map(|key| (*key).to_owned()));
        keys.sort_unstable();
        keys
    }
}

/// A client.
#[derive(Debug)]
pub struct Client {
    /// Where it is.
    pub place: Place,
    /// The call it waits for.
    pub waits: Option<Asked>,
    /// The client's source of randomness.
    pub rng: SmallRng,
    /// The group whose key it asks for.
    group: u64,
    /// The store that it asks first, by group.
    favourites: BTreeMap<u64, Place>,
    /// The store to try when a group has no favourite yet.
    first: Place,
    /// Keys still to read in the final phase.
    pub left: Vec<String>,
    /// The store to query in the final phase.
    pub pinned: Option<Place>,
    /// Number of values generated.
    values: u64,
}

/// A call that a client waits for.
#[derive(Clone, Debug)]
pub struct Asked {
    /// The call id.
    pub call: u64,
    /// The request.
    pub ask: Ask,
    /// Its calls in the history.
    pub parts: Vec<Part>,
    /// The id of the first of them.
    pub first: u64,
}

impl Client {
    /// The client of a number from 0 on.
    #[must_use]
    pub fn new(seed: u64, number: u64, stores: u64) -> Client {
        let mut rng = stream(seed, "client", number);
        let first = rng.random_range(1..=stores);
        let (place, favourites) = (FIRST_CLIENT + number, BTreeMap::new());
        Client {
            place,
            waits: None,
            rng,
            group: 1,
            favourites,
            first,
            left: Vec::new(),
            pinned: None,
            values: 0,
        }
    }

    /// Its next call.
    pub fn draw(&mut self, clients: &Clients, now: Micros) -> Ask {
        if clients.asks > 0 && self.rng.random_range(0..100) < clients.asks {
            return self.draw_ask(clients, now);
        }
        if clients.many > 0 && self.rng.random_range(0..100) < clients.many {
            // Alone it is atomic, whether the client asks for that or not.
            let commands = vec![Command::One(self.draw_many())];
            return Ask::Commands { commands, is_atomic: self.values.is_multiple_of(2) };
        }
        Ask::one(self.draw_op(clients, now))
    }

    /// An operation on a key.
    fn draw_op(&mut self, clients: &Clients, now: Micros) -> Op {
        if clients.expiring > 0 && self.rng.random_range(0..100) < clients.expiring {
            return self.draw_expiring(now);
        }
        let key = format!("k{}", self.rng.random_range(0..clients.keys));
        self.draw_op_on(key, clients)
    }

    fn draw_op_on(&mut self, key: String, clients: &Clients) -> Op {
        let mut at = self.rng.random_range(0..clients.mix.iter().sum::<u32>());
        let kind = clients.mix.iter().position(|share| match at.checked_sub(*share) {
            Some(rest) => {
                at = rest;
                false
            }
            None => true,
        });
        match kind.unwrap_or(0) {
            0 => Op::Get { key },
            1 => Op::Put { key, value: self.value() },
            2 => Op::Append { key, value: format!("{};", self.value()) },
            3 => Op::Delete { key },
            _ => {
                let expected = match self.rng.random_range(0..3) {
                    0 => None,
                    // Now and then it is right.
                    _ => {
                        let writer = self.rng.random_range(0..clients.count);
                        let number = self.values.saturating_sub(self.rng.random_range(0..3));
                        Some(format!("c{writer}.{number}"))
                    }
                };
                Op::Cas { key, expected, value: self.value() }
            }
        }
    }

    /// Draws an operation on an expiring key.
    fn draw_expiring(&mut self, now: Micros) -> Op {
        let key = EXPIRING[self.rng.random_range(0..EXPIRING.len())].to_owned();
        match self.rng.random_range(0..8) {
            0..3 => Op::Get { key },
            3 => Op::Exists { key },
            4 => Op::Put { key, value: self.value() },
            5 => Op::Delete { key },
            _ => {
                let longest = [20, 200, 1_500][self.rng.random_range(0..3)];
                let until = now / MILLI + self.rng.random_range(1..=longest);
                Op::PutUntil { key, value: self.value(), until }
            }
        }
    }

    /// Several things at once.
    fn draw_ask(&mut self, clients: &Clients, now: Micros) -> Ask {
        match self.rng.random_range(0..10) {
            // On one key: the reads see the writes before them, and those alone.
            0..3 => {
                let key = format!("k{}", self.rng.random_range(0..clients.keys));
                let mut ops = vec![Op::Get { key: key.clone() }];
                for _ in 0..self.rng.random_range(1..4) {
                    ops.push(self.draw_op_on(key.clone(), clients));
                }
                ops.push(Op::Get { key });
                let commands = ops.into_iter().map(Command::One).collect();
                Ask::Commands { commands, is_atomic: self.rng.random_bool(0.5) }
            }
            // On any keys.
            3..7 => {
                let count = self.rng.random_range(1..5);
                let commands: Vec<Command> =
                    (0..count).map(|_| self.draw_command(clients, now)).collect();
                // A command on keys of several regions would end any other chunk, whose rest a door sends again.
                let is_together = commands.iter().any(Command::is_together);
                let has_many = commands.iter().any(|it| {
                    matches!(
                        it,
                        Command::One(Op::GetMany { .. })
                            | Command::ExistsMany { .. }
                            | Command::DeleteMany { .. }
                    )
                });
                let is_atomic =
                    self.rng.random_range(0..8) == 0 || is_together || has_many && count > 1;
                Ask::Commands { commands, is_atomic }
            }
            7 | 8 => Ask::Scan(self.draw_scan(clients)),
            _ => match self.rng.random_range(0..4) {
                0 => Ask::Count,
                1 => {
                    // Too large for any leader to accept.
                    let (key, value) = ("k0".to_owned(), format!("{:x>3000}", self.value()));
                    Ask::one(Op::Put { key, value })
                }
                _ => {
                    let value = self.value();
                    let pair = |key: String| (key, value.clone());
                    let pairs = self.draw_keys(clients).into_iter().map(pair).collect();
                    Ask::one(Op::PutMany { pairs })
                }
            },
        }
    }

    fn draw_command(&mut self, clients: &Clients, now: Micros) -> Command {
        match self.rng.random_range(0..16) {
            7 | 8 if clients.many > 0 => Command::One(self.draw_many()),
            0..9 => Command::One(self.draw_op(clients, now)),
            9..12 => Command::One(Op::GetMany { keys: self.draw_keys(clients) }),
            12 | 13 => Command::ExistsMany { keys: self.draw_keys(clients) },
            // Deletes with unknown outcomes have many interleavings with appends.
            14 => Command::DeleteMany { keys: self.draw_keys(clients) },
            _ => {
                let (start, end) = self.draw_range(clients);
                Command::DeleteRange { start, end }
            }
        }
    }

    /// Some keys in any order, each once.
    fn draw_keys(&mut self, clients: &Clients) -> Vec<String> {
        let mut keys = clients.all_keys();
        keys.retain(|key| !key.starts_with('m'));
        let count = self.rng.random_range(1..=keys.len());
        let mut drawn = Vec::new();
        for _ in 0..count {
            drawn.push(keys.swap_remove(self.rng.random_range(0..keys.len())));
        }
        drawn
    }

    fn draw_range(&mut self, clients: &Clients) -> (String, Option<String>) {
        let mut ends = clients.all_keys();
        ends.extend(["a".to_owned(), "k00".to_owned()]);
        let mut pick = || ends[self.rng.random_range(0..ends.len())].clone();
        let (one, other) = (pick(), pick());
        match self.rng.random_bool(0.3) {
            // Each region executes its part of a range independently.
            _ if clients.many > 0 => {
                let end = || BEFORE_TOGETHER.to_owned();
                (one.clone().min(other.clone()).min(end()), Some(one.max(other).min(end())))
            }
            true => (one, None),
            false => (one.clone().min(other.clone()), Some(one.max(other))),
        }
    }

    fn draw_scan(&mut self, clients: &Clients) -> Scan {
        let (start, end) = self.draw_range(clients);
        Scan {
            start,
            end,
            is_backward: self.rng.random_bool(0.5),
            keys_only: self.rng.random_bool(0.3),
            limit: [1, 2, 4, 100][self.rng.random_range(0..4)],
        }
    }

    /// Keys of their own, so that the others can still be judged one by one.
    fn draw_many(&mut self) -> Op {
        let keys = || TOGETHER.map(str::to_owned);
        match self.rng.random_bool(0.5) {
            true => Op::GetMany { keys: keys().to_vec() },
            false => {
                let value = self.value();
                // Writes of single keys take no holds, so they test that a read of both keys respects real-time order.
                match TOGETHER.get(self.values as usize % 4) {
                    Some(key) => Op::Put { key: (*key).to_owned(), value },
                    None => Op::PutMany { pairs: keys().map(|key| (key, value.clone())).to_vec() },
                }
            }
        }
    }

    /// Returns a unique value.
    fn value(&mut self) -> String {
        self.values += 1;
        format!("c{}.{}", self.place - FIRST_CLIENT, self.values)
    }

    /// Chooses the store to contact for a key in `group`.
    pub fn choose(&mut self, group: u64, clients: &Clients, stores: u64) -> Place {
        self.group = group;
        if let Some(pinned) = self.pinned {
            return pinned;
        }
        match self.rng.random_range(0..100) < clients.anywhere {
            true => self.rng.random_range(1..=stores),
            false => self.favourite(),
        }
    }

    fn favourite(&self) -> Place {
        self.favourites.get(&self.group).copied().unwrap_or(self.first)
    }

    /// Asks this store first from now on.
    pub fn prefers(&mut self, store: Place) {
        self.favourites.insert(self.group, store);
    }

    /// Learns that its favourite does not lead.
    pub fn turn_to(&mut self, leader: Option<Place>, stores: u64) {
        let next = match leader {
            Some(leader) if leader != self.favourite() => leader,
            _ => self.rng.random_range(1..=stores),
        };
        self.prefers(next);
    }
}
