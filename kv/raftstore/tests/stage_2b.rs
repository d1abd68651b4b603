//! 2b: one replicated region of whole stores, and what clients saw of it
//!
//! The first tests run a single store, and play its peers, its disk and its clients by hand, so that each test shows
//! one rule. Those from `basic` on run clusters, with faults that a seed chooses.

#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Batch, Cf, Engine, Memory};
use peerproto::peer::{Epoch, Peer, PeerBody, PeerMessage, Region, RegionError, RegionId, StoreId};
use raft::{Body, Entries, Entry, EntryId, HardState, Index, Message, NodeId, Payload, Term, Vote};
use raftstore_testkit::{Cluster, Host, Net, Request, Scenario, open_store};
use tinykv_raftstore::format::{self, AppliedState, RegionState};
use tinykv_raftstore::{
    Applier, Config, Done, Executed, KeySpan, LogEntry, Proposal, StateMachine, Store, Task, Timed,
};
use wal::{Durability, Fs, LogBatch, MemFs, OpenMode, Wal};

const REGION: RegionId = RegionId(1);

/// Appends each command to one key, so that a command that is lost, repeated or misplaced shows. `|` begins an
/// entry, and `,` separates its commands. A response is `command local time`.
///
/// The command `large` ends a batch, `forget` raises the horizon, and `fail` and `rot` are read errors.
#[derive(Debug)]
struct Journal;

impl StateMachine for Journal {
    type Response = String;
    type Local = u64;
    const FAMILIES: &'static [Cf] = &[Cf::Default];

    fn execute(
        &mut self,
        engine: &dyn Engine,
        _: &Region,
        mut horizon: u64,
        mut commands: Vec<Timed<u64>>,
    ) -> engine::Result<Executed<String, u64>> {
        let end = commands.iter().position(|it| it.command == "large").map(|at| at + 1);
        let rest = commands.split_off(end.unwrap_or(commands.len()));
        let (mut text, mut responses) = (journal(engine), Vec::new());
        assert!(text.len() < 500, "applied entries must be skipped, but they repeat: {text:.60}");
        for Timed { time, command, local, begins_entry } in commands {
            let command = String::from_utf8_lossy(&command).into_owned();
            match &*command {
                "fail" => return Err(engine::Error::Invalid("the disk failed".into())),
                "rot" => {
                    return Err(engine::Error::Corrupt {
                        file: "f".into(),
                        offset: 0,
                        reason: command,
                    });
                }
                "forget" => horizon = time,
                _ => {}
            }
            text.extend([if begins_entry { "|" } else { "," }, &command]);
            responses.push(Ok(format!("{command} {} {time}", local.unwrap_or(0))));
        }
        let mut batch = Batch::new();
        batch.put(Cf::Default, "journal", text);
        Ok(Executed { batch, responses, rest, horizon })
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

fn journal(engine: &dyn Engine) -> String {
    let value = engine.get(Cf::Default, b"journal").unwrap().unwrap_or_default();
    String::from_utf8_lossy(&value).into_owned()
}

/// Store 1 with a driver, and all that it has put out.
struct Driver {
    fs: MemFs,
    config: Config,
    wal: Wal<LogEntry>,
    applier: Applier<Journal>,
    store: Store<Journal>,
    /// Whether tasks stay in `tasks` instead of being run.
    is_applier_paused: bool,
    tasks: Vec<Task<Journal>>,
    /// Raft's messages to peer 2.
    sent: Vec<Body>,
    answers: Vec<(u64, Result<String, RegionError>)>,
    reads: Vec<u64>,
}

impl Driver {
    fn open(fs: MemFs, engine: Arc<dyn Engine>, config: Config) -> Driver {
        let (wal, applier, store) = open_store(&fs, engine, config.clone(), Journal);
        let (tasks, sent, answers, reads) = Default::default();
        Driver {
            fs,
            config,
            wal,
            applier,
            store,
            is_applier_paused: false,
            tasks,
            sent,
            answers,
            reads,
        }
    }

    /// A new store in a region of `size` peers. Its log begins after the entry 5 of term 5.
    fn new(size: u64, configure: impl FnOnce(&mut Config)) -> Driver {
        let mut config = Config::new(StoreId(1));
        configure(&mut config);
        let mut driver = Driver::open(MemFs::new(), Arc::new(Memory::new()), config);
        let peers = (1..=size).map(|id| Peer::voter(id, id)).collect();
        let region = Region { id: REGION, epoch: Epoch::FIRST, peers, ..Region::default() };
        driver.store.bootstrap(region).unwrap();
        driver.store.set_time(100);
        driver.work();
        driver
    }

    fn follower() -> Driver {
        Driver::new(3, |_| {})
    }

    /// The leader of three in term 6, whose no-op at index 6 is applied.
    #[track_caller]
    fn leader(configure: impl FnOnce(&mut Config)) -> Driver {
        let mut driver = Driver::new(3, configure);
        driver.store.campaign(REGION);
        driver.work();
        driver.hear(6, Body::PreVoteResponse(Vote::GRANTED));
        driver.hear(6, Body::VoteResponse(Vote::GRANTED));
        assert!(
            driver.store.is_leader(REGION),
            "a candidate with a majority must lead; its own vote needs a `Portion`"
        );
        driver.acknowledge(6);
        assert_eq!(
            driver.store.readable_index(REGION),
            Index(6),
            "a no-op that a majority has must be applied"
        );
        driver
    }

    /// Stops the store, and starts it on its log and this engine.
    fn restart(self, engine: Arc<dyn Engine>) -> Driver {
        let mut driver = Driver::open(self.fs.fork(), engine, self.config);
        driver.work();
        driver
    }

    fn engine(&self) -> Arc<dyn Engine> {
        Arc::clone(self.applier.engine())
    }

    fn journal(&self) -> String {
        journal(&*self.engine())
    }

    fn write(&mut self, logs: impl IntoIterator<Item = LogBatch<LogEntry>>) {
        for batch in logs {
            self.wal.write(batch, Durability::Synced).unwrap();
        }
    }

    /// Hands entries straight to the applier.
    fn apply(&mut self, entries: Entries) -> tinykv_raftstore::Result<Vec<Done<String>>> {
        self.applier.run(vec![Task::Apply {
            region: REGION,
            entries: vec![entries],
            locals: vec![],
        }])
    }

    fn stored_hard_state(&self) -> HardState {
        let bytes = self.wal.get(format::group(REGION), format::HARD_STATE_KEY).unwrap();
        format::decode_hard_state(&bytes).unwrap()
    }

    /// Does the store's work until none is left.
    fn work(&mut self) {
        for _ in 0..1000 {
            if !self.is_applier_paused && !self.tasks.is_empty() {
                let done = self.applier.run(std::mem::take(&mut self.tasks)).unwrap();
                self.store.applied(done);
            }
            if !self.store.has_ready() {
                return self.store.assert_invariants();
            }
            let ready = self.store.ready();
            assert_eq!(ready.alarms, [], "nothing in this test is a reason for an alarm");
            self.sent.extend(to_peer_2(ready.messages));
            self.answers.extend(ready.answers.into_iter().map(|it| (it.tag, it.result)));
            self.reads.extend(ready.reads.iter().map(|it| it.tag));
            self.tasks.extend(ready.tasks);
            self.write(ready.logs);
            self.store.persisted(ready.number);
        }
        panic!("the store never runs out of work: a region stays `dirty`");
    }

    /// Takes a message of peer 2, and leaves the resulting work undone.
    fn step(&mut self, term: u64, body: Body) {
        let body =
            PeerBody::Raft(Message { from: NodeId(2), to: NodeId(1), term: Term(term), body });
        let (from, to) = (Peer::voter(2, 2), Peer::voter(1, 1));
        self.store.step(PeerMessage {
            region: REGION,
            from,
            to,
            epoch: Epoch::FIRST,
            time: 0,
            body,
        });
    }

    fn hear(&mut self, term: u64, body: Body) {
        self.step(term, body);
        self.work();
    }

    fn acknowledge(&mut self, index: u64) {
        self.hear(6, Body::AppendAccepted { index: Index(index) });
    }

    /// Queues a command whose local part is its tag.
    fn propose_within(&mut self, tag: u64, command: &'static str, deadline_ticks: u32) {
        let (epoch, keys, local) = (Epoch::FIRST, KeySpan::of("k".into()), Some(tag));
        self.store.propose(Proposal {
            tag,
            region: REGION,
            epoch,
            keys,
            command: command.into(),
            local,
            deadline_ticks,
        });
    }

    /// Queues commands, with tags that count up from `first`.
    fn propose(&mut self, first: u64, commands: &[&'static str]) {
        (first..).zip(commands).for_each(|(tag, command)| self.propose_within(tag, command, 100));
    }

    fn read(&mut self, tag: u64) {
        self.store.read(tag, REGION, Epoch::FIRST, &KeySpan::of("k".into()), 100);
    }

    /// Answers the leader's newest heartbeat.
    #[track_caller]
    fn confirm(&mut self) {
        let round = self.sent.iter().rev().find_map(|body| match body {
            Body::Heartbeat { round, .. } => Some(*round),
            _ => None,
        });
        let round = round.expect("a read must ask for a read index, which sends heartbeats");
        self.hear(6, Body::HeartbeatResponse { round });
    }

    /// Fails unless exactly these answers were given, as `tag: response` or `tag: ErrorName`, and nothing waits.
    #[track_caller]
    fn assert_answers(&self, expected: &[&str], rule: &str) {
        let describe = |(tag, result): &(u64, Result<String, RegionError>)| match result {
            Ok(response) => format!("{tag}: {response}"),
            Err(error) => format!("{tag}: {}", format!("{error:?}").split(' ').next().unwrap()),
        };
        let mut answers: Vec<String> = self.answers.iter().map(describe).collect();
        answers.sort();
        assert_eq!(answers, expected, "{rule}");
        let status = self.store.status(REGION).unwrap();
        assert_eq!(
            (status.proposals, status.reads),
            (0, 0),
            "each answer must decrease the `len` of its queue"
        );
    }
}

fn to_peer_2(messages: Vec<PeerMessage>) -> Vec<Body> {
    let body = |message: PeerMessage| match message.body {
        PeerBody::Raft(message) if message.to == NodeId(2) => Some(message.body),
        _ => None,
    };
    messages.into_iter().filter_map(body).collect()
}

/// Encodes an `Envelope` with one command, for an epoch that is `newer` versions ahead of the region's.
fn envelope(newer: u64, time: u64, command: &str) -> Bytes {
    let head =
        [Epoch::FIRST.conf_ver, Epoch::FIRST.version + newer, time].map(u64::to_be_bytes).concat();
    [&[1], &head[..], &(command.len() as u32).to_be_bytes(), command.as_bytes()].concat().into()
}

fn entries(term: u64, first: u64, data: impl IntoIterator<Item = Bytes>) -> Entries {
    let entry = |(index, data)| Entry {
        term: Term(term),
        index: Index(index),
        payload: Payload::Normal(data),
    };
    Entries::new((first..).zip(data).map(entry).collect())
}

/// Entries with one command each. An empty command is a no-op.
fn commands(term: u64, first: u64, commands: &[&str]) -> Entries {
    let data = |it: &&str| if it.is_empty() { Bytes::new() } else { envelope(0, 100, it) };
    entries(term, first, commands.iter().map(data))
}

/// An append of entries of one term, after the entry `prev` (term, index).
fn append(prev: (u64, u64), commit: u64, term: u64, new: &[&str]) -> Body {
    let entries = commands(term, prev.1 + 1, new);
    Body::Append { prev: EntryId::new(prev.0, prev.1), commit: Index(commit), entries }
}

fn heartbeat(commit: u64) -> Body {
    Body::Heartbeat { commit: Index(commit), round: 1 }
}

#[test]
fn a_single_store_elects_itself_and_answers() {
    let mut driver = Driver::new(1, |_| {});
    driver.store.campaign(REGION);
    driver.work();
    driver.propose(1, &["a"]);
    driver.work();
    driver.assert_answers(&["1: a 1 100"], "its own vote and acknowledgement are a majority");
}

#[test]
fn commands_share_an_entry_as_far_as_they_fit() {
    let mut driver = Driver::leader(|config| config.entry_bytes_max = 14);
    driver.propose(1, &["a", "b", "c", "fourteen bytes", "d"]);
    driver.work();
    assert_eq!(driver.answers, [], "nothing is answered before a majority has it");
    assert_eq!(
        driver.store.metrics().entries_proposed,
        4,
        "a command costs 4 bytes and its length"
    );
    driver.acknowledge(10);
    assert_eq!(driver.journal(), "|a,b|c|fourteen bytes|d", "the commands of each entry");
    let expected =
        ["1: a 1 100", "2: b 2 100", "3: c 3 100", "4: fourteen bytes 4 100", "5: d 5 100"];
    driver.assert_answers(
        &expected,
        "each tag gets its own outcome, with its local part and the leader's time",
    );
    assert_eq!(driver.store.metrics().entries_applied, 5, "the no-op counts as applied too");
}

#[test]
fn commands_over_the_quota_wait_in_order() {
    let mut driver = Driver::leader(|it| (it.entry_bytes_max, it.proposals_bytes_max) = (14, 40));
    driver.propose(1, &["a", "b", "c", "d"]);
    driver.work();
    assert_eq!(
        driver.store.status(REGION).unwrap().last.index,
        Index(7),
        "the quota has room for one entry"
    );
    driver.acknowledge(7);
    driver.acknowledge(8);
    driver.assert_answers(
        &["1: a 1 100", "2: b 2 100", "3: c 3 100", "4: d 4 100"],
        "`QuotaExceeded` only delays commands",
    );
    assert_eq!(driver.journal(), "|a,b|c,d", "commands that are put back keep their order");
}

#[test]
fn requests_that_raft_refuses_are_answered() {
    let mut driver = Driver::leader(|_| {});
    driver.propose(1, &["a"]);
    driver.read(2);
    driver.hear(7, heartbeat(6));
    driver.assert_answers(
        &["1: NotLeader", "2: NotLeader"],
        "the leader was deposed before it proposed them",
    );
}

#[test]
fn a_command_that_is_gone_from_the_log_is_undetermined() {
    let mut driver = Driver::leader(|config| config.entry_bytes_max = 8);
    driver.propose(1, &["kept", "gone"]);
    driver.work();
    driver.hear(7, append((6, 7), 7, 7, &[""]));
    let rule = "another store may still have entry 8 and commit it, so a retry is not safe";
    driver.assert_answers(&["1: kept 1 100", "2: Undetermined"], rule);
}

#[test]
fn a_command_is_stale_once_another_entry_is_applied_in_its_place() {
    for theirs in ["", "theirs"] {
        let mut driver = Driver::leader(|_| {});
        driver.propose(1, &["ours"]);
        driver.work();
        driver.hear(7, heartbeat(6));
        assert_eq!(driver.answers, [], "the new leader may still commit our entry");
        driver.hear(7, append((6, 6), 7, 7, &[theirs]));
        driver.assert_answers(&["1: StaleCommand"], "the entry at our index has another term");
    }
}

#[test]
fn a_command_that_timed_out_is_not_answered_again() {
    let mut driver = Driver::leader(|_| {});
    driver.propose_within(1, "a", 1);
    driver.propose(2, &["b"]);
    for _ in 0..3 {
        driver.work();
        driver.store.tick();
    }
    driver.acknowledge(7);
    driver.assert_answers(
        &["1: Undetermined", "2: b 2 100"],
        "outcomes must stay aligned with their tags",
    );
}

#[test]
fn a_vote_is_sent_once_it_is_durable() {
    let mut driver = Driver::follower();
    driver.step(6, Body::RequestVote { last: EntryId::new(5, 5), transfer: false });
    let ready = driver.store.ready();
    assert_eq!(to_peer_2(ready.messages), [], "a vote must wait for its write");
    assert!(ready.must_sync, "a vote must be synced");
    driver.write(ready.logs);
    let stored = driver.stored_hard_state();
    assert_eq!((stored.term, stored.vote), (Term(6), Some(NodeId(2))), "the hard state in the WAL");
    driver.store.persisted(ready.number);
    let ready = driver.store.ready();
    assert_eq!(ready.leader_changes, [REGION], "the router must hear of the `awaited_leader`");
    let sent = to_peer_2(ready.messages);
    assert!(
        matches!(sent[..], [Body::VoteResponse(Vote { granted: true, .. })]),
        "expected the vote, got {sent:?}"
    );
}

#[test]
fn an_acknowledgement_waits_for_its_own_write() {
    let mut driver = Driver::follower();
    let mut numbers = Vec::new();
    for (prev, command) in [((5, 5), "a"), ((6, 6), "b")] {
        driver.step(6, append(prev, 5, 6, &[command]));
        let ready = driver.store.ready();
        assert!(ready.must_sync, "entries must be synced");
        assert_eq!(to_peer_2(ready.messages), [], "an acknowledgement must wait for its write");
        driver.write(ready.logs);
        numbers.push(ready.number);
    }
    for (number, index) in numbers.into_iter().zip([6, 7]) {
        driver.store.persisted(number);
        let expected = [Body::AppendAccepted { index: Index(index) }];
        assert_eq!(
            to_peer_2(driver.store.ready().messages),
            expected,
            "later writes must keep waiting"
        );
    }
    driver.step(6, heartbeat(7));
    assert!(driver.store.ready().logs.is_empty(), "a commit index alone is not written");
}

#[test]
fn a_commit_index_is_never_written_ahead_of_its_entries() {
    let mut driver = Driver::new(3, |config| config.batch_bytes_max = 1);
    driver.step(6, append((5, 5), 8, 6, &["a", "b", "c"]));
    let logs = driver.store.ready().logs;
    assert!(
        logs.len() >= 3,
        "entries must be split into batches of `batch_bytes_max`, got {}",
        logs.len()
    );
    for batch in logs {
        driver.write([batch]);
        let (stored, last) =
            (driver.stored_hard_state(), driver.wal.last_index(format::group(REGION)));
        assert_eq!(stored.term, Term(6), "the term must be in the first batch");
        assert!(
            stored.commit.0 <= last.unwrap_or(5),
            "a crash here leaves {stored:?} with a log up to {last:?}"
        );
    }
}

#[test]
fn a_restart_applies_each_entry_once() {
    let mut driver = Driver::follower();
    driver.hear(6, append((5, 5), 7, 6, &["a", "b"]));
    driver.hear(6, append((6, 7), 7, 6, &["c"]));
    let engine = driver.engine();
    let mut driver = driver.restart(engine);
    driver.hear(6, heartbeat(8));
    assert_eq!(driver.journal(), "|a|b|c", "the applied index must be stored with the data");
    let mut driver = driver.restart(Arc::new(Memory::new()));
    driver.hear(6, heartbeat(8));
    assert_eq!(
        driver.journal(),
        "|a|b|c",
        "what the engine has lost must be replayed from the WAL"
    );
    driver.apply(commands(6, 7, &["b", "c", "d"])).unwrap();
    assert_eq!(
        driver.journal(),
        "|a|b|c|d",
        "entries at or below the applied index must be skipped"
    );
}

/// Starts a follower with three uncommitted entries of term 6, of which the disk has damaged one.
#[track_caller]
fn with_damaged(command: &str) -> Driver {
    let mut driver = Driver::follower();
    driver.hear(6, append((5, 5), 5, 6, &["first", "second", "third"]));
    // A later write proves that the damage is no torn tail.
    driver.hear(7, heartbeat(5));
    for name in driver.fs.list(Path::new("log")).unwrap() {
        let file = driver.fs.open(&Path::new("log").join(name), OpenMode::Write).unwrap();
        let mut bytes = vec![0; file.len().unwrap() as usize];
        file.read_exact_at(&mut bytes, 0).unwrap();
        if let Some(offset) = bytes.windows(command.len()).position(|it| it == command.as_bytes()) {
            file.write_all_at(b"?", offset as u64).unwrap();
        }
    }
    let engine = driver.engine();
    let driver = driver.restart(engine);
    assert_eq!(
        driver.store.status(REGION).unwrap().damaged.len(),
        1,
        "the WAL must report the damaged entry"
    );
    driver
}

#[test]
fn a_damaged_entry_is_repaired_in_place() {
    let copies: [(&str, &[&str]); 2] =
        [("second", &["first", "second"]), ("third", &["first", "second", "third"])];
    for (damaged, copy) in copies {
        let mut driver = with_damaged(damaged);
        driver.hear(7, append((5, 5), 5, 6, copy));
        assert_eq!(
            driver.store.status(REGION).unwrap().damaged,
            [],
            "tell the storage of the repair of `{damaged}`"
        );
        let mut driver = driver.restart(Arc::new(Memory::new()));
        assert_eq!(
            driver.store.status(REGION).unwrap().last.index,
            Index(8),
            "a repair must keep later entries"
        );
        driver.hear(7, heartbeat(8));
        assert_eq!(
            driver.journal(),
            "|first|second|third",
            "the repair of `{damaged}` must be in the WAL"
        );
    }
}

#[test]
fn a_damaged_entry_is_forgotten_when_it_is_replaced() {
    let mut driver = with_damaged("second");
    driver.hear(7, append((6, 6), 7, 7, &["new"]));
    assert_eq!(
        driver.store.status(REGION).unwrap().damaged,
        [],
        "tell the storage with `replaced_from`"
    );
    assert_eq!(driver.journal(), "|first|new");
}

#[test]
fn time_comes_from_the_entries_and_never_goes_back() {
    let mut driver = Driver::follower();
    let entries = entries(6, 6, [envelope(0, 700, "a"), envelope(0, 500, "forget")]);
    driver.hear(6, Body::Append { prev: EntryId::new(5, 5), commit: Index(7), entries });
    assert_eq!(
        driver.store.executed_time(REGION),
        700,
        "the region's time is the highest of its entries"
    );
    let horizon = format::horizon(&*driver.engine().view().unwrap()).unwrap();
    assert_eq!(
        horizon, 700,
        "a `horizon` that the machine raises must be stored with `put_region`"
    );
}

#[test]
fn an_entry_of_another_epoch_is_refused_when_it_is_applied() {
    let mut driver = Driver::leader(|_| {});
    // The applier has seen a split of which the store has not heard yet.
    let stored = driver.engine().get(Cf::Raft, &format::region_key(REGION, b'r')).unwrap();
    let mut state = RegionState::decode(&stored.unwrap()).unwrap();
    state.region.epoch.version += 1;
    let applied = AppliedState { id: EntryId::new(6, 6), time: 0 };
    driver.applier.run(vec![Task::Create { state, applied }]).unwrap();
    driver.propose(1, &["a", "b"]);
    driver.work();
    driver.acknowledge(7);
    driver.assert_answers(
        &["1: EpochNotMatch", "2: EpochNotMatch"],
        "the region changed after the proposal",
    );
    assert_eq!(driver.journal(), "", "a refused command must not be executed");
}

#[test]
fn entries_after_a_large_batch_follow_later() {
    let mut leader = Driver::leader(|config| config.entry_bytes_max = 8);
    leader.propose(1, &["large", "a"]);
    leader.work();
    leader.acknowledge(8);
    let expected = ["1: large 1 100", "2: a 2 100"];
    leader.assert_answers(&expected, "entries that are left over keep their local parts");
    assert_eq!(
        leader.journal(),
        "|large|a",
        "each batch must be written before the next is executed"
    );

    // On a follower, they all come as one run of entries.
    let sent = leader.sent.iter().flat_map(|body| match body {
        Body::Append { entries, .. } => entries.to_vec(),
        _ => Vec::new(),
    });
    let mut follower = Driver::follower();
    follower.apply(Entries::new(sent.collect())).unwrap();
    assert_eq!(follower.journal(), "|large|a", "the rest of a run must not be dropped");
}

#[test]
fn a_cut_batch_is_applied_up_to_its_last_outcome() {
    let mut driver = Driver::follower();
    let data = [(1, "refused"), (0, "large"), (0, "a"), (1, "refused"), (0, "b")]
        .map(|(newer, it)| envelope(newer, 100, it));
    let done = driver.apply(entries(6, 6, data)).unwrap();
    let reports = done.iter().filter_map(|done| match done {
        Done::Applied(applied) => Some((applied.last.index.0, applied.written().puts)),
        _ => None,
    });
    assert_eq!(
        reports.collect::<Vec<_>>(),
        [(7, 1), (10, 1)],
        "the last index and the puts of each batch"
    );
    assert_eq!(driver.journal(), "|large|a|b");
}

#[test]
fn a_disk_error_is_never_the_outcome_of_a_command() {
    let result = Driver::follower().apply(commands(6, 6, &["fail"]));
    assert!(
        result.is_err(),
        "other replicas had no such error, so this one must stop; got {result:?}"
    );
    let mut driver = Driver::follower();
    let done = driver.apply(commands(6, 6, &["rot"])).unwrap();
    assert!(
        matches!(done[..], [Done::Damaged(..)]),
        "`apply` must return the engine's error, got {done:?}"
    );
    driver.apply(commands(6, 7, &["later"])).unwrap();
    assert_eq!(driver.journal(), "", "nothing may be applied to a `damaged` region");
}

#[test]
fn a_read_waits_for_a_majority_and_for_its_index() {
    let mut driver = Driver::leader(|_| {});
    driver.read(1);
    driver.work();
    assert_eq!(driver.reads, [0; 0], "a leader may have been deposed, so it must ask a majority");
    driver.confirm();
    assert_eq!(driver.reads, [1], "the read index is confirmed and applied");
    driver.is_applier_paused = true;
    driver.propose(2, &["a"]);
    driver.work();
    driver.acknowledge(7);
    driver.read(3);
    driver.work();
    driver.confirm();
    assert_eq!(driver.reads, [1], "entry 7 is committed, so read 3 must wait until it is applied");
    driver.is_applier_paused = false;
    driver.work();
    assert_eq!(
        (&driver.reads[..], driver.store.metrics().reads),
        (&[1, 3][..], 2),
        "the reads and their counter"
    );
    driver.assert_answers(&["2: a 2 100"], "a permitted read gets no other answer");
}

#[test]
fn a_read_that_is_never_confirmed_fails() {
    let mut driver = Driver::leader(|_| {});
    driver.read(1);
    driver.work();
    driver.hear(7, heartbeat(6));
    driver.assert_answers(&["1: NotLeader"], "raft refuses the read when its leadership ends");
}

#[test]
fn commands_after_an_entry_of_the_whole_region_wait_for_it() {
    let mut driver = Driver::follower();
    // A step of a merge that cannot be read, and is refused.
    let data = [envelope(0, 100, "a"), Bytes::from_static(&[3]), envelope(0, 100, "b")];
    let done = driver.apply(entries(6, 6, data)).unwrap();
    let last = done.iter().filter_map(|done| match done {
        Done::Applied(applied) => Some(applied.last.index.0),
        _ => None,
    });
    assert_eq!(last.collect::<Vec<_>>(), [7, 8], "stop before an entry that `is_of_region`");
    assert_eq!(driver.journal(), "|a|b");
}

#[test]
fn a_kill_at_any_write_applies_no_command_twice() {
    let mut net = Net::new(1, |_| {});
    net.host(1).fs.record();
    net.propose(1, "k+once");
    for point in net.host(1).fs.recorded() {
        let mut host = Host::open(point.fs(), net.host(1).config.clone());
        host.work();
        host.store.campaign(REGION);
        host.work();
        let data = host.data();
        assert!(
            data.is_empty() || data == ["k=once"],
            "data and applied index must be in one batch, but a kill after `{}` leaves {data:?}",
            point.what
        );
    }
    assert_eq!(net.host(1).data(), ["k=once"]);
}

#[test]
fn basic() {
    Scenario { clients: 1, ..Scenario::default() }.run();
}

#[test]
fn concurrent() {
    Scenario { clients: 5, ..Scenario::default() }.run();
}

#[test]
fn unreliable() {
    Scenario { clients: 5, unreliable: true, ..Scenario::default() }.run();
}

#[test]
fn many_partitions_one_client() {
    Scenario { clients: 1, partitions: true, ..Scenario::default() }.run();
}

#[test]
fn many_partitions_many_clients() {
    Scenario { clients: 5, partitions: true, ..Scenario::default() }.run();
}

#[test]
fn persist_one_client() {
    Scenario { clients: 1, crashes: true, ..Scenario::default() }.run();
}

#[test]
fn persist_concurrent() {
    Scenario { clients: 5, crashes: true, ..Scenario::default() }.run();
}

#[test]
fn persist_concurrent_unreliable() {
    Scenario { clients: 5, unreliable: true, crashes: true, ..Scenario::default() }.run();
}

#[test]
fn persist_partition() {
    Scenario { clients: 5, crashes: true, partitions: true, ..Scenario::default() }.run();
}

#[test]
fn persist_partition_unreliable() {
    Scenario { clients: 5, unreliable: true, crashes: true, partitions: true }.run();
}

/// Returns the stores, with the leader first.
#[track_caller]
fn leader_first(cluster: &mut Cluster) -> Vec<u64> {
    let (leader, mut stores) = (cluster.elect(), cluster.stores());
    stores.sort_by_key(|store| *store != leader);
    stores
}

/// The leader is first in the majority, and then in the minority.
#[test]
fn one_partition() {
    for seed in testkit::seeds(1) {
        let mut cluster = Cluster::new(seed, 5);
        for (minority, majority) in [(3..5, 0..3), (0..2, 2..5)] {
            let stores = leader_first(&mut cluster);
            let (minority, majority) = (&stores[minority], &stores[majority]);
            cluster.partition(minority);
            let append = cluster.call(majority, Request::Append);
            cluster.send(minority[0], Request::Read);
            cluster.call(majority, Request::Read);
            cluster.heal();
            cluster.until("the minority must catch up", |cluster| {
                minority.iter().all(|store| cluster.has_applied(*store, append))
            });
        }
        cluster.finish();
    }
}

#[test]
fn an_entry_of_another_leader_answers_nothing() {
    for seed in testkit::seeds(1) {
        let mut cluster = Cluster::new(seed, 3);
        cluster.call(&[1, 2, 3], Request::Append);
        let stores = leader_first(&mut cluster);
        cluster.partition(&stores[..1]);
        let mut calls = Vec::new();
        for _ in 0..3 {
            calls.extend(cluster.send(stores[0], Request::Append));
            cluster.round();
        }
        for _ in 0..3 {
            cluster.call(&stores[1..], Request::Append);
        }
        cluster.heal();
        for call in calls {
            cluster.until("each call must be answered", |cluster| !cluster.is_open(call));
            assert!(!cluster.has_succeeded(call), "append {call} was replaced, so it must fail");
        }
        cluster.finish();
    }
}
