//! The seeds of a campaign, which its threads take in turn: [`Seeds`].

use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use tinykv_sim::corpus;
use tinykv_sim::fault::Fault;
use tinykv_sim::scenario::Scenario;
use tinykv_sim::store::Store;

use crate::Arguments;

/// Number of seeds of a campaign that names neither a number nor a time.
const SEEDS_DEFAULT: u64 = 1000;

/// Interval between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) struct Seeds<'a> {
    arguments: &'a Arguments,
    /// The seeds of the corpus that is being replaced. They run first, so that no time limit leaves them out.
    kept: Vec<u64>,
    /// The further seeds, with or without the wanted features.
    rest: Range<u64>,
    /// Number of seeds taken so far.
    pub(crate) taken: u64,
    started: Instant,
    /// The time since the start at which progress is printed next.
    next_progress: Duration,
}

impl Seeds<'_> {
    pub(crate) fn new(arguments: &Arguments) -> Result<Seeds<'_>, String> {
        let mut kept = Vec::new();
        if let Some(path) = arguments.corpus.as_ref().filter(|path| Path::new(path).exists()) {
            let text = std::fs::read_to_string(path).map_err(|error| format!("{path}: {error}"))?;
            kept.extend(corpus::parse(&text)?.iter().map(|kept| kept.seed));
        }
        let default = if arguments.time.is_some() { u64::MAX } else { SEEDS_DEFAULT };
        let end = arguments.first.saturating_add(arguments.seeds.unwrap_or(default));
        let (rest, started) = (arguments.first..end, Instant::now());
        Ok(Seeds { arguments, kept, rest, taken: 0, started, next_progress: PROGRESS_INTERVAL })
    }

    /// Returns the next seed to run; `None` once all are taken or the time is up.
    pub(crate) fn take(&mut self) -> Option<u64> {
        let seed = match self.kept.get(self.taken as usize) {
            Some(seed) => *seed,
            None => self.draw()?,
        };
        if self.started.elapsed() >= self.next_progress {
            self.next_progress += PROGRESS_INTERVAL;
            eprintln!("{} seeds so far, now at seed {seed}", self.taken);
        }
        self.taken += 1;
        Some(seed)
    }

    fn draw(&mut self) -> Option<u64> {
        let Arguments { only, time, .. } = self.arguments;
        let has_time = |_: &u64| time.is_none_or(|time| self.started.elapsed() < time);
        let mut new = self.rest.by_ref().take_while(has_time).filter(|it| !self.kept.contains(it));
        new.find(|seed| only.is_empty() || has_features(*seed, only))
    }
}

/// Whether the scenario of a seed has all these features. The numbers of `stores` and of disk `rots` count as features,
/// and so does `absence`: a minority stays away.
fn has_features(seed: u64, wanted: &[(String, Option<u64>)]) -> bool {
    let mut scenario = Scenario::draw::<Store>(seed);
    scenario.features.insert("stores".to_owned(), scenario.stores);
    let rots = scenario.faults.iter().filter(|it| matches!(it.fault, Fault::Rot { .. })).count();
    scenario.features.insert("rots".to_owned(), rots as u64);
    scenario.features.insert("absence".to_owned(), scenario.minority_stays_away.into());
    wanted.iter().all(|(name, value)| {
        let drawn = scenario.features.get(name).copied().unwrap_or(0);
        value.map_or(drawn != 0, |value| value == drawn)
    })
}
