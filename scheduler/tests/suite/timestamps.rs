//! Timestamps only grow: over leaders, restarts, and clocks that jump.

use std::collections::BTreeMap;

use proto::outcome::Time;
use proto::scheduler::{Request, Response, Timestamp};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tinykv_scheduler::{Error, Options, Ready, Save, Scheduler};

use crate::shell::{START, Shell, Stored};

fn timestamps(shell: &mut Shell, count: u32) -> Timestamp {
    match shell.ask(Request::Timestamps { count }).unwrap() {
        Response::Timestamps { first, count: given } if given == count => first,
        other => panic!("{other:?}"),
    }
}

#[test]
fn timestamps_follow_the_clock() {
    let mut shell = Shell::new(Options::default(), 1);
    assert_eq!(timestamps(&mut shell, 3), Timestamp::of_ms(START.0));
    assert_eq!(timestamps(&mut shell, 1).logical(), 3);
    shell.scheduler.set_time(START.after_ms(7));
    assert_eq!(timestamps(&mut shell, 1), Timestamp::of_ms(START.0 + 7));
}

#[test]
fn a_clock_that_jumps_back_changes_nothing() {
    let mut shell = Shell::new(Options::default(), 1);
    let before = timestamps(&mut shell, 5);
    shell.scheduler.set_time(Time(0));
    assert_eq!(timestamps(&mut shell, 1), Timestamp(before.0 + 5));
}

#[test]
fn ahead_of_the_clock_they_do_not_stand_still() {
    let mut shell = Shell::new(Options::default(), 1);
    let first = timestamps(&mut shell, 1);
    for ms in 0..=100 {
        shell.scheduler.set_time(Time(START.0 - 10_000 + 10 * ms));
    }
    let later = timestamps(&mut shell, 1);
    assert_eq!(first.ms_until(later), 500, "half of the second that has passed");
}

#[test]
fn a_clock_that_jumps_ahead_waits_for_the_reserve() {
    let mut shell = Shell::new(Options::default(), 1);
    for time in [START.after_ms(86_400_000), Time(u64::MAX), Time(u64::MAX)] {
        let before = timestamps(&mut shell, 1);
        shell.scheduler.set_time(time);
        assert!(timestamps(&mut shell, 1) > before);
    }
}

#[test]
fn more_than_fit_a_millisecond_carry_into_the_next() {
    let mut shell = Shell::new(Options::default(), 1);
    let all = 1 << Timestamp::LOGICAL_BITS;
    timestamps(&mut shell, 1);
    timestamps(&mut shell, all);
    assert_eq!(timestamps(&mut shell, 1), Timestamp(Timestamp::of_ms(START.0 + 1).0 + 1));
    for wrong in [0, all + 1] {
        let refused = shell.ask(Request::Timestamps { count: wrong });
        assert!(matches!(refused, Err(Error::Invalid { .. })));
    }
}

#[test]
fn alone_it_gives_out_only_what_a_successor_will_skip() {
    for step_ms in [0, 100, 10_000] {
        let mut shell = Shell::new(Options::default(), 1);
        assert_eq!(shell.scheduler.timestamps_alone(0), None);
        let mut given = vec![timestamps(&mut shell, 5)];
        for step in 0..100 {
            shell.scheduler.set_time(START.after_ms(step * step_ms));
            given.extend(shell.scheduler.timestamps_alone(5));
        }
        assert!(given.len() > 1 && !shell.scheduler.has_ready());
        shell.scheduler.set_time(START);
        shell.scheduler.lead(shell.stored.0.clone()).unwrap();
        assert_eq!(shell.scheduler.timestamps_alone(5), None, "nothing is reserved yet");
        given.push(timestamps(&mut shell, 5));
        assert!(given.is_sorted_by(|one, next| one.0 + 5 <= next.0), "{given:?}");
    }
}

#[test]
fn a_question_serves_all_requests_before_it() {
    let mut shell = Shell::new(Options::default(), 1);
    (1..=3).for_each(|tag| shell.scheduler.request(tag, Request::Timestamps { count: 1 }));
    let first = shell.scheduler.ready().confirm.unwrap();
    (4..=5).for_each(|tag| shell.scheduler.request(tag, Request::Timestamps { count: 1 }));
    assert!(!shell.scheduler.has_ready(), "one question is in flight at a time");
    shell.scheduler.confirmed(first, true);
    let Ready { answers, confirm, .. } = shell.scheduler.ready();
    assert_eq!(answers.iter().map(|(tag, _)| *tag).collect::<Vec<_>>(), [1, 2, 3]);
    // Requests 4 and 5 came after the question: another leader may have answered in between.
    shell.scheduler.confirmed(confirm.unwrap(), false);
    let refused = shell.scheduler.ready().answers;
    assert_eq!(refused, [(4, Err(Error::NotLeading)), (5, Err(Error::NotLeading))]);
    assert!(!shell.scheduler.is_leading());
}

#[test]
fn one_save_serves_seconds() {
    let mut shell = Shell::new(Options::default(), 1);
    let mut saves = 0;
    for ms in 0..10_000 {
        shell.scheduler.set_time(START.after_ms(ms));
        let before = shell.stored.0.clone();
        timestamps(&mut shell, 100);
        saves += u32::from(shell.stored.0 != before);
    }
    assert!((3..=7).contains(&saves), "{saves} saves in 10 seconds");
    let before = shell.stored.0.clone();
    for ms in 10_000..60_000 {
        shell.scheduler.set_time(START.after_ms(ms));
        shell.scheduler.tick(1);
        shell.work();
    }
    assert_eq!(shell.stored.0, before, "nothing is saved while nobody asks");
}

/// Several schedulers that all may believe to lead, on one stored value. Saves and questions take their time, and are
/// answered by what is true at some moment in between.
struct Race {
    rng: SmallRng,
    stored: Stored,
    schedulers: Vec<Scheduler>,
    /// Saves and questions in flight, by scheduler.
    saves: Vec<(usize, Save)>,
    questions: Vec<(usize, u64)>,
    /// The scheduler whose save is the stored one.
    leader: usize,
    /// For each request the greatest timestamp that had been answered when it was sent.
    sent: Vec<Timestamp>,
    greatest: Timestamp,
    timestamps: Given,
    ids: Given,
}

/// A scheduler that is not there any more.
const GONE: usize = usize::MAX;

impl Race {
    fn new(seed: u64) -> Race {
        let scheduler = |at| Scheduler::new(Options::default(), seed * 10 + at);
        Race {
            rng: SmallRng::seed_from_u64(seed),
            stored: Stored::default(),
            schedulers: (0..3).map(scheduler).collect(),
            saves: Vec::new(),
            questions: Vec::new(),
            leader: GONE,
            sent: Vec::new(),
            greatest: Timestamp(0),
            timestamps: Given::new(),
            ids: Given::new(),
        }
    }

    fn step(&mut self) {
        let at = self.rng.random_range(0..self.schedulers.len());
        match self.rng.random_range(0..100) {
            0 => self.schedulers[at].lead(self.stored.0.clone()).unwrap(),
            1 => self.schedulers[at].resign(),
            // A crash: nothing that it had in mind is left, but what it had sent may still arrive.
            2 => {
                self.schedulers[at] = Scheduler::new(Options::default(), self.rng.random());
                self.questions.retain(|(of, _)| *of != at);
                self.saves.iter_mut().filter(|(of, _)| *of == at).for_each(|(of, _)| *of = GONE);
            }
            3..10 => {
                let time = START.0 + self.rng.random_range(0..20_000);
                self.schedulers[at].set_time(Time(time));
            }
            10..50 => {
                let count = self.rng.random_range(1..1 << Timestamp::LOGICAL_BITS);
                self.schedulers[at].request(self.sent.len() as u64, Request::Timestamps { count });
                self.sent.push(self.greatest);
            }
            50..70 if !self.saves.is_empty() => {
                let (at, save) = self.saves.swap_remove(self.rng.random_range(0..self.saves.len()));
                let is_ours = self.stored.save(&save);
                if is_ours {
                    self.leader = at;
                }
                if at != GONE {
                    self.schedulers[at].saved(save.number, is_ours);
                }
            }
            _ if !self.questions.is_empty() => {
                let at = self.rng.random_range(0..self.questions.len());
                let (at, number) = self.questions.swap_remove(at);
                self.schedulers[at].confirmed(number, self.leader == at);
            }
            _ => {}
        }
        self.collect(at);
    }

    /// Takes the work of a scheduler, and judges its timestamps.
    fn collect(&mut self, at: usize) {
        let Ready { save, confirm, answers, .. } = self.schedulers[at].ready();
        self.saves.extend(save.map(|save| (at, save)));
        self.questions.extend(confirm.map(|number| (at, number)));
        for (tag, answer) in answers {
            match answer {
                Ok(Response::Timestamps { first, count }) => {
                    assert!(first > self.sent[tag as usize], "smaller than one before");
                    let end = give(&mut self.timestamps, first.0, count);
                    self.greatest = self.greatest.max(Timestamp(end - 1));
                }
                Ok(Response::Ids { first, count }) => _ = give(&mut self.ids, first, count),
                Ok(other) => panic!("{other:?}"),
                Err(_) => {}
            }
        }
    }
}

/// Numbers that were given out: the first one of each answer, and the one after its last.
type Given = BTreeMap<u64, u64>;

/// Adds numbers that were given out now, and returns the one after the last.
fn give(given: &mut Given, first: u64, count: u32) -> u64 {
    let end = first + u64::from(count);
    let last = given.range(..end).next_back();
    assert!(last.is_none_or(|(_, end)| *end <= first), "given out twice");
    given.insert(first, end);
    end
}

#[test]
fn timestamps_grow_and_ids_are_new_whoever_leads() {
    let mut answered = 0;
    for seed in 0..50 {
        let mut race = Race::new(seed);
        (0..4000).for_each(|_| race.step());
        answered += race.timestamps.len() + race.ids.len();
    }
    assert!(answered > 10_000, "only {answered} requests were answered");
}
