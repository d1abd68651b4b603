//! The applier alone, on an engine in memory: what stages reach only with splits, and its batches.

use engine::{Memory, bitcask};
use proto::peer::{Epoch, Peer, Region};
use raft::{EntryId, Index, Membership, Term};
use wal::MemFs;

use super::*;
use crate::collections::Few;
use crate::envelope::Envelope;
use crate::machine::{Executed, Timed};
use crate::sharding::{ShardJob, Threads};

/// Puts each command as a key.
#[derive(Debug)]
struct Keys;

impl StateMachine for Keys {
    type Response = u64;
    type Local = ();
    const FAMILIES: &'static [Cf] = &[Cf::Default];

    fn execute(
        &mut self,
        _: &dyn Engine,
        _: &Region,
        horizon: u64,
        commands: Vec<Timed<()>>,
    ) -> engine::Result<Executed<u64, ()>> {
        let mut batch = Batch::new();
        // A batch ends after a command whose name is that.
        let is_end = |command: &Timed<()>| command.command == "large";
        let end = commands.iter().position(is_end).map_or(commands.len(), |at| at + 1);
        let mut commands = commands;
        let rest = commands.split_off(end);
        for command in &commands {
            batch.put(Cf::Default, command.command.clone(), Bytes::new());
        }
        let responses = commands.iter().map(|it| Ok(it.time)).collect();
        let forgets = commands.iter().filter(|it| it.command == "forget").map(|it| it.time);
        let horizon = forgets.fold(horizon, u64::max);
        Ok(Executed { batch, responses, rest, horizon })
    }

    fn reports(key: &[u8]) -> bool {
        key != b"quiet"
    }

    fn fork(&self) -> Option<Keys> {
        Some(Keys)
    }

    fn reset(&mut self, _: &dyn Engine) -> engine::Result<()> {
        Ok(())
    }

    fn derive(_: Cf, _: &Bytes, _: &Bytes) -> Option<(Cf, Bytes, Bytes)> {
        None
    }

    fn collect(&mut self, _: &dyn Engine, _: &[Bytes]) -> engine::Result<Batch> {
        Ok(Batch::new())
    }
}

const REGION: RegionId = RegionId(7);

fn applier(engine: &Arc<dyn Engine>) -> Applier<Keys> {
    Applier::open(Arc::clone(engine), Keys).expect("a memory engine opens")
}

fn create() -> Task<Keys> {
    let region = Region {
        id: REGION,
        epoch: Epoch { conf_ver: 1, version: 4 },
        peers: vec![Peer::voter(1, 1)],
        ..Region::default()
    };
    let state = RegionState { membership: Membership::of_voters([1]), ..RegionState::new(region) };
    Task::Create { state, applied: AppliedState::default() }
}

fn apply(index: u64, version: u64, time: u64, command: &'static str) -> Task<Keys> {
    let commands = [Bytes::from_static(command.as_bytes())].into();
    let envelope = Envelope { epoch: Epoch { conf_ver: 1, version }, time, commands };
    let payload = Payload::Normal(envelope.encode());
    let entry = Entry { term: Term(1), index: Index(index), payload };
    Task::Apply { region: REGION, entries: vec![Entries::new(vec![entry])], locals: Vec::new() }
}

fn outcomes(done: Vec<Done<u64>>) -> Vec<CommandResult<u64>> {
    let outcomes = done.into_iter().flat_map(|done| match done {
        Done::Applied(applied) => applied.outcomes,
        _ => Few::new(),
    });
    outcomes.flat_map(|(_, outcome)| outcome).collect()
}

#[test]
fn what_was_checked_against_an_older_range_is_not_carried_out() {
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    let mut applier = applier(&engine);
    let tasks = vec![create(), apply(1, 3, 10, "old"), apply(2, 4, 10, "new")];
    let outcomes = outcomes(applier.run(tasks).expect("it runs"));
    assert!(matches!(&outcomes[0], Err(RegionError::EpochNotMatch { current })
        if current[0].epoch.version == 4));
    assert_eq!(outcomes[1], Ok(10));
    let has = |key: &[u8]| engine.get(Cf::Default, key).expect("it is in memory").is_some();
    assert!(!has(b"old") && has(b"new"));
}

#[test]
fn only_the_keys_that_the_machine_reports_have_hashes() {
    let mut applier = applier(&(Arc::new(Memory::new()) as Arc<dyn Engine>));
    let tasks = vec![create(), apply(1, 4, 10, "quiet"), apply(2, 4, 10, "loud")];
    let done = applier.run(tasks).expect("it runs");
    let [Done::Applied(applied)] = &done[..] else { panic!("{done:?}") };
    assert_eq!(applied.key_hashes(), [crate::key_hash(b"loud")]);
}

/// Returns the addition of a learner, meant for a region with `conf_ver`.
fn add_learner(index: u64, conf_ver: u64, id: u64) -> Task<Keys> {
    let peer = Peer { learner: true, ..Peer::voter(id, id) };
    let change =
        PeerChange { epoch: Epoch { conf_ver, version: 4 }, peer, ..PeerChange::default() };
    let payload = Payload::Change(change.to_raft().into());
    let entry = Entry { term: Term(1), index: Index(index), payload };
    Task::Apply { region: REGION, entries: vec![Entries::new(vec![entry])], locals: Vec::new() }
}

#[test]
fn a_change_that_was_meant_for_other_members_is_not_carried_out() {
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    let tasks = vec![create(), add_learner(1, 1, 2), add_learner(2, 1, 3)];
    let done = applier(&engine).run(tasks).expect("it runs");
    let changes: Vec<_> = done
        .into_iter()
        .flat_map(|done| match done {
            Done::Applied(applied) => applied.changes,
            _ => Vec::new(),
        })
        .collect();
    assert_eq!(changes[0].refused, None);
    assert!(matches!(&changes[1].refused, Some(RegionError::EpochNotMatch { current })
        if current[0].epoch.conf_ver == 2 && current[0].peers.len() == 2));
}

/// A removed peer deletes itself once this store tells it so.
#[test]
fn a_change_that_is_reported_survives_a_power_loss() {
    let open = |fs: MemFs| -> Arc<dyn Engine> {
        let options = bitcask::Options { background: false, ..bitcask::Options::default() };
        Arc::new(bitcask::open(Arc::new(fs), "data", options).expect("it opens"))
    };
    let fs = MemFs::new();
    let engine = open(fs.clone());
    applier(&engine).run(vec![create(), add_learner(1, 1, 2)]).expect("it runs");
    for state in fs.crash_states(20, 1).states {
        let found = load(open(state).as_ref(), REGION).expect("it can be read");
        assert_eq!(found.map(|(_, state)| state.region.peers.len()), Some(2));
    }
}

#[test]
fn time_does_not_go_back_even_over_a_restart() {
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    let tasks = vec![create(), apply(1, 4, 100, "one"), apply(2, 4, 90, "two")];
    let first = outcomes(applier(&engine).run(tasks).expect("it runs"));
    assert_eq!(first, [Ok(100), Ok(100)]);
    let mut again = applier(&engine);
    let tasks = vec![apply(2, 4, 90, "two"), apply(3, 4, 80, "three"), apply(4, 4, 110, "four")];
    let then = outcomes(again.run(tasks).expect("it runs"));
    assert_eq!(then, [Ok(100), Ok(110)], "entry 2 is applied already");
}

#[test]
fn who_gets_the_data_of_a_region_knows_its_horizon() {
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    let horizon_in = |engine: &Arc<dyn Engine>| {
        format::horizon(engine.view().expect("it is in memory").as_ref()).expect("it can be read")
    };
    let tasks = vec![create(), apply(1, 4, 100, "one"), apply(2, 4, 200, "forget")];
    applier(&engine).run(tasks).expect("it runs");
    assert_eq!(horizon_in(&engine), 200);
    let (applied, state) = load(&*engine, REGION).expect("it is whole").expect("it is there");
    let meta = SnapshotMeta { snapshot: 1, last: applied.id, time: applied.time, state };
    let other: Arc<dyn Engine> = Arc::new(Memory::new());
    let mut receiver = applier(&other);
    receiver.run(vec![Task::Install { meta: meta.clone() }]).expect("it runs");
    assert_eq!(horizon_in(&other), 200);
    let state = RegionState { horizon: 150, ..meta.state };
    let last = EntryId::new(1, 9);
    receiver
        .run(vec![Task::Install { meta: SnapshotMeta { last, state, ..meta } }])
        .expect("it runs");
    assert_eq!(horizon_in(&other), 200, "it never falls");
}

#[test]
fn entries_of_a_region_become_one_batch() {
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    let mut applier = applier(&engine);
    applier.run(vec![create()]).expect("it runs");
    let before = engine.stats().batches;
    let tasks = (1..=5).map(|index| apply(index, 4, index, "key")).collect();
    let done = applier.run(tasks).expect("it runs");
    assert_eq!(done.len(), 1);
    assert!(engine.stats().batches <= before + 1);
    let (state, _) = load(engine.as_ref(), REGION).expect("it is whole").expect("it is there");
    assert_eq!(state, AppliedState { id: EntryId::new(1, 5), time: 5 });
}

#[test]
fn a_large_batch_is_written_before_the_next_entries() {
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    let mut applier = applier(&engine);
    applier.run(vec![create()]).expect("it runs");
    let before = engine.stats().batches;
    let names = ["one", "large", "two", "large", "three"];
    let tasks = (1..).zip(names).map(|(index, name)| apply(index, 4, index, name)).collect();
    let done = applier.run(tasks).expect("it runs");
    assert_eq!(engine.stats().batches, before + 3);
    assert_eq!(outcomes(done), (1..=5).map(Ok).collect::<Vec<_>>());
    let (state, _) = load(engine.as_ref(), REGION).expect("it is whole").expect("it is there");
    assert_eq!(state, AppliedState { id: EntryId::new(1, 5), time: 5 });
}

/// Entry after which peers are compared.
fn compare(index: u64, version: u64) -> Task<Keys> {
    let entry = CompareEntry { epoch: Epoch { conf_ver: 1, version } };
    let entry =
        Entry { term: Term(1), index: Index(index), payload: Payload::Normal(entry.encode()) };
    Task::Apply { region: REGION, entries: vec![Entries::new(vec![entry])], locals: Vec::new() }
}

/// Runs tasks on an engine with other data of its own, and returns the pairs that are compared.
fn compared(own: &'static str, tasks: Vec<Task<Keys>>) -> Vec<(u64, Bytes)> {
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    let mut batch = Batch::new();
    for cf in [Cf::Raft, Cf::Expiry] {
        batch.put(cf, own, own);
    }
    engine.write(batch, Durability::Never).expect("memory is written");
    let done = applier(&engine).run(tasks).expect("it runs");
    let sources = done.into_iter().filter_map(|done| match done {
        Done::Checksum(REGION, source) => Some(source),
        _ => None,
    });
    let read = |source: Source| {
        let index = source.meta.last.index.0;
        let cursor = crate::snapshot::Cursor::new(Arc::new(source), 1 << 20);
        let task = crate::ChunkTask { region: REGION, to: None, attempt: 0, cursor };
        (index, task.run().chunk.expect("memory is read").data)
    };
    sources.map(read).collect()
}

#[test]
fn peers_are_compared_right_after_their_entry() {
    let (one, two, three) = (apply(1, 4, 1, "one"), apply(3, 4, 1, "two"), apply(5, 4, 1, "three"));
    let together = compared("a", vec![create(), one, compare(2, 4), two, compare(4, 4), three]);
    assert_eq!(together.iter().map(|(index, _)| *index).collect::<Vec<_>>(), [2, 4]);
    let one_by_one = compared("b", vec![create(), apply(1, 4, 1, "one"), compare(2, 4)]);
    assert_eq!(together[0], one_by_one[0]);
    let has = |at: usize, key: &[u8]| together[at].1.windows(key.len()).any(|it| it == key);
    assert!(has(0, b"one") && !has(0, b"two") && has(1, b"two") && !has(1, b"three"));
}

#[test]
fn a_region_whose_range_has_changed_is_not_compared() {
    assert_eq!(compared("a", vec![create(), compare(1, 3)]), []);
}

#[test]
fn entries_of_a_region_that_is_gone_mean_nothing() {
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    let mut applier = applier(&engine);
    applier.run(vec![create(), apply(1, 4, 1, "key")]).expect("it runs");
    let done = applier.run(vec![Task::Destroy { region: REGION }, apply(2, 4, 2, "late")]);
    assert!(matches!(done.expect("it runs")[..], [Done::Destroyed(REGION)]));
    assert!(engine.get(Cf::Default, b"late").expect("it is in memory").is_none());
    assert!(engine.get(Cf::Default, b"key").expect("it is in memory").is_none());
}

/// An engine whose disk may be full.
#[derive(Debug, Default)]
struct Full {
    memory: Memory,
    is_full: std::sync::atomic::AtomicBool,
    /// The durability of each write so far.
    written: std::sync::Mutex<Vec<Durability>>,
}

impl Engine for Full {
    fn write(&self, batch: Batch, durability: Durability) -> engine::Result<()> {
        if self.is_full.load(std::sync::atomic::Ordering::SeqCst) {
            let source = std::io::ErrorKind::StorageFull.into();
            return Err(engine::Error::DiskFull { file: "f".into(), source });
        }
        self.written.lock().expect("no writer panics").push(durability);
        self.memory.write(batch, durability)
    }

    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        self.memory.get(cf, key)
    }

    fn view(&self) -> engine::Result<Arc<dyn engine::View>> {
        self.memory.view()
    }

    fn flush(&self) -> engine::Result<()> {
        Ok(())
    }

    fn merge(&self) -> engine::Result<()> {
        Ok(())
    }

    fn stats(&self) -> engine::Stats {
        self.memory.stats()
    }
}

#[test]
fn on_a_full_disk_nothing_is_lost_and_nothing_is_told_before_it_is_there() {
    let full = Arc::new(Full::default());
    let shared: Arc<dyn Engine> = Arc::clone(&full) as Arc<dyn Engine>;
    let mut applier = applier(&shared);
    applier.run(vec![create()]).expect("there is room");
    let set = |is_full| full.is_full.store(is_full, std::sync::atomic::Ordering::SeqCst);
    set(true);
    let first = applier.run(vec![apply(1, 4, 7, "a"), Task::Flush]);
    assert!(first.expect_err("the disk is full").is_disk_full());
    let second = applier.run(vec![apply(2, 4, 8, "b")]);
    assert!(second.expect_err("the disk is full").is_disk_full());
    assert_eq!(shared.get(Cf::Default, b"a").expect("memory is read"), None);
    set(false);
    let done = applier.run(Vec::new()).expect("there is room");
    assert_eq!(outcomes(done), [Ok(7), Ok(8)]);
    for key in [b"a", b"b"] {
        assert!(shared.get(Cf::Default, key).expect("memory is read").is_some());
    }
}

#[derive(Debug)]
struct Backwards;

impl Threads for Backwards {
    fn run(&self, jobs: Vec<ShardJob<'_>>) {
        jobs.into_iter().rev().for_each(|job| job());
    }
}

/// Returns a task for another region.
fn of_region(id: u64, mut task: Task<Keys>) -> Task<Keys> {
    match &mut task {
        Task::Create { state, .. } => state.region.id = RegionId(id),
        Task::Apply { region, .. } => *region = RegionId(id),
        _ => unreachable!("the tests move no others"),
    }
    task
}

#[test]
fn commands_are_synced_in_the_background_on_request_and_a_change_of_members_at_once() {
    let engine = Arc::new(Full::default());
    let mut applier = applier(&(Arc::clone(&engine) as Arc<dyn Engine>));
    applier.set_sharding(Sharding::new(4, Arc::new(Backwards), 2));
    applier.run((1..=8).map(|id| of_region(id, create())).collect()).expect("there is room");
    let durabilities = |applier: &mut Applier<Keys>, tasks| {
        engine.written.lock().expect("no writer panics").clear();
        applier.run(tasks).expect("there is room");
        let mut written = engine.written.lock().expect("no writer panics").clone();
        written.dedup();
        written
    };
    let round = |index| (1..=8).map(|id| of_region(id, apply(index, 4, 10, "a"))).collect();
    assert_eq!(durabilities(&mut applier, round(1)), [Durability::Never]);
    applier.sync_in_background();
    assert_eq!(durabilities(&mut applier, round(2)), [Durability::Interval]);
    assert_eq!(durabilities(&mut applier, vec![apply(3, 4, 10, "b")]), [Durability::Interval]);
    assert_eq!(durabilities(&mut applier, vec![add_learner(4, 1, 2)]), [Durability::Always]);
}

#[test]
fn shards_that_meet_a_full_disk_apply_each_entry_once_and_in_order() {
    let full = Arc::new(Full::default());
    let mut applier = applier(&(Arc::clone(&full) as Arc<dyn Engine>));
    applier.set_sharding(Sharding::new(4, Arc::new(Backwards), 2));
    applier.run((1..=8).map(|id| of_region(id, create())).collect()).expect("there is room");
    let round = |index: u64, command| {
        (1..=8).map(move |id| of_region(id, apply(index, 4, 10 * id + index, command)))
    };
    full.is_full.store(true, std::sync::atomic::Ordering::SeqCst);
    for tasks in [round(1, "large").chain(round(2, "a")).collect(), round(3, "b").collect()] {
        assert!(applier.run(tasks).expect_err("the disk is full").is_disk_full());
    }
    full.is_full.store(false, std::sync::atomic::Ordering::SeqCst);
    let done = applier.run(Vec::new()).expect("there is room");
    let mut times: Vec<u64> = outcomes(done).into_iter().flatten().collect();
    times.sort_by_key(|time| time / 10);
    let expected: Vec<u64> =
        (1..=8).flat_map(|id| [1, 2, 3].map(|index| 10 * id + index)).collect();
    assert_eq!(times, expected);
    for id in 1..=8 {
        let stored =
            load(&*(Arc::clone(&full) as Arc<dyn Engine>), RegionId(id)).expect("it is in memory");
        assert_eq!(stored.map(|(applied, _)| applied.id.index), Some(Index(3)));
    }
}

/// Returns an applier that defers jobs, with the regions 1 to 3, each of which has the keys that begin with its digit.
fn deferring(engine: &Arc<dyn Engine>) -> Applier<Keys> {
    let mut applier = applier(engine);
    applier.defer_bulk_jobs();
    let create = |id| Task::Create { state: state_of(id), applied: AppliedState::default() };
    applier.run((1..=3).map(create).collect()).expect("there is room");
    applier
}

fn state_of(id: u64) -> RegionState {
    let Task::Create { mut state, .. } = of_region(id, create()) else { unreachable!() };
    (state.region.start, state.region.end) = (id.to_string().into(), (id + 1).to_string().into());
    state
}

/// Runs the job that is due, and the tasks that have waited for it.
fn finish_job(applier: &mut Applier<Keys>) -> Result<Vec<Done<u64>>> {
    let result = applier.bulk_job().expect("a job is due").run();
    applier.bulk_job_done(result).and_then(|()| applier.run(Vec::new()))
}

#[test]
fn only_the_commands_of_unconcerned_regions_pass_an_installation() {
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    let (mut applier, last) = (deferring(&engine), EntryId::new(1, 1));
    let tasks = vec![
        of_region(1, apply(1, 4, 1, "1 old")),
        Task::Install { meta: SnapshotMeta { snapshot: 1, last, time: 1, state: state_of(1) } },
        of_region(1, apply(2, 4, 2, "1 new")),
        of_region(2, apply(1, 4, 3, "2")),
        Task::Destroy { region: RegionId(2) },
    ];
    assert_eq!(outcomes(applier.run(tasks).unwrap()), [Ok(1), Ok(3)]);
    let tasks = vec![of_region(2, apply(2, 4, 4, "2 late")), of_region(3, apply(1, 4, 5, "3"))];
    assert_eq!(outcomes(applier.run(tasks).unwrap()), [Ok(5)]);
    assert!(applier.waiting_bytes() > 0);
    assert!(matches!(
        finish_job(&mut applier).unwrap()[..],
        [Done::Installed(_), Done::Applied(_)]
    ));
    assert!(matches!(finish_job(&mut applier).unwrap()[..], [Done::Destroyed(RegionId(2))]));
    let view = engine.view().unwrap();
    let keys: Vec<_> =
        view.keys(Cf::Default, engine::Range::all(), Direction::Forward).flatten().collect();
    assert_eq!(keys, ["1 new", "3"]);
    assert_eq!(applier.waiting_bytes(), 0);
}

#[test]
fn a_job_that_finds_the_disk_full_stalls_the_applier_until_there_is_room() {
    let full = Arc::new(Full::default());
    let mut applier = deferring(&(Arc::clone(&full) as Arc<dyn Engine>));
    let set = |is_full| full.is_full.store(is_full, std::sync::atomic::Ordering::SeqCst);
    applier.run(vec![Task::Destroy { region: RegionId(1) }, Task::Flush]).unwrap();
    set(true);
    assert!(finish_job(&mut applier).unwrap_err().is_disk_full());
    assert!(applier.run(Vec::new()).unwrap_err().is_disk_full());
    set(false);
    assert!(matches!(applier.run(Vec::new()).unwrap()[..], [Done::Destroyed(_), Done::Flushed(_)]));
}

#[test]
fn a_large_region_is_removed_in_pieces() {
    let (full, mut batch) = (Arc::new(Full::default()), Batch::new());
    let mut applier = deferring(&(Arc::clone(&full) as Arc<dyn Engine>));
    (0..20_000).for_each(|number| _ = batch.put(Cf::Default, format!("2{number:05}"), ""));
    batch.put(Cf::Default, "1", "").put(Cf::Default, "3", "");
    full.memory.write(batch, Durability::Never).unwrap();
    applier.run(vec![Task::Destroy { region: RegionId(2) }]).unwrap();
    full.written.lock().unwrap().clear();
    finish_job(&mut applier).unwrap();
    assert_eq!(
        *full.written.lock().unwrap(),
        [Durability::Never, Durability::Never, Durability::Always]
    );
    assert_eq!(full.stats().cfs[Cf::Default.index()].keys, 2);
}
