//! The state machine of the replicated log: how commands are grouped must not show, nor what one
//! replica keeps beside them.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Batch, Cf, Direction, Durability, Engine, Memory, Range, lsm};
use proto::peer::Region;
use proto::txn::{self, PessimisticLock, Timestamp};
use raftstore::{StateMachine, Timed};
use tinykv_node::format::{CLUSTER_VALUE_BYTES_MAX, encode_key};
use tinykv_node::{
    Chunk, Command, Expiry, Failure, RawMachine, Read, Response, Time, Write, encode_chunk,
};
use types::layout::{ELEMENTS, element_key};
use wal::{Damage, Fs, MemFs};

type Local = Arc<Chunk>;

/// Maximum bytes of a batch: a full entry, the command that fills it, and the next entry.
const BATCH_BYTES_MAX: usize = 50 << 20;

fn commands() -> Vec<Timed<Local>> {
    let key = |at: u64| Bytes::from(format!("k{}", at % 3));
    (0..40u64)
        .map(|at| {
            let cf = Cf::Default;
            let write = match at % 5 {
                0 => {
                    let expiry = Expiry::At(Time(at + 7));
                    Write::Put { cf, key: key(at), value: Bytes::from_static(b"5"), expiry }
                }
                1 => Write::Add { cf, key: key(at + 1), delta: 3 },
                2 => Write::Append { cf, key: key(at), tail: Bytes::from_static(b"1") },
                3 => Write::GetDelete { cf, key: key(at + 2) },
                _ => Write::Add { cf, key: key(at), delta: 1 },
            };
            let command = encode_chunk(&Chunk::from(vec![write.into()]));
            Timed { time: at, command, local: None, begins_entry: true }
        })
        .collect()
}

/// Executes commands in groups of a size; returns the responses and what the engine holds.
fn run(commands: &[Timed<Local>], group: usize) -> (Vec<Vec<Response>>, Vec<(Bytes, Bytes)>) {
    let engine = Memory::new();
    let (mut machine, region) = (RawMachine::default(), Region::default());
    let mut responses = Vec::new();
    for commands in commands.chunks(group) {
        let mut commands = commands.to_vec();
        while !commands.is_empty() {
            let executed =
                machine.execute(&engine, &region, 0, commands).expect("memory can be read");
            assert!(executed.batch.bytes() <= BATCH_BYTES_MAX, "{}", executed.batch.bytes());
            engine.write(executed.batch, Durability::Never).expect("memory can be written");
            let each = executed.responses.into_iter().map(|it| it.expect("all keys are inside"));
            responses.extend(each);
            commands = executed.rest;
            // Differences in the in-memory state of replicas must not be observable either.
            machine.reset(&engine).expect("memory can be read");
        }
    }
    let view = engine.view().expect("memory can be read");
    let all = [Cf::Default, Cf::Expiry]
        .into_iter()
        .flat_map(|cf| view.iter(cf, Range::all(), Direction::Forward).collect::<Vec<_>>());
    let pairs = all.map(|pair| pair.expect("memory can be read")).collect();
    (responses, pairs)
}

#[test]
fn the_same_commands_give_the_same_however_they_are_grouped() {
    let commands = commands();
    let alone = run(&commands, 1);
    assert_eq!(alone.0.len(), 40);
    for group in [2, 3, 7, 40] {
        assert_eq!(run(&commands, group), alone, "groups of {group}");
    }
}

/// A command of a few bytes may write a whole value. However many of them an entry has, it writes a
/// bounded amount; the others are not executed, on any replica.
#[test]
fn short_commands_write_a_bounded_amount() {
    let key = |at: usize| Bytes::from(format!("k{at}"));
    let put = Write::Put {
        cf: Cf::Default,
        key: key(0),
        value: Bytes::from(vec![b'x'; 8 << 20]),
        expiry: Expiry::Never,
    };
    let copy = |at: usize| {
        let (from, to) = (key(0), key(at));
        Write::CopyKey { cf: Cf::Default, from, to, replaces: true, moves: false }.into()
    };
    let chunk = |commands: Vec<Command>| encode_chunk(&Chunk::from(commands));
    let timed = |command, begins_entry| Timed { time: 1, command, local: None, begins_entry };
    let mut commands =
        vec![timed(chunk(vec![put.into()]), true), timed(chunk(vec![copy(999)]), false)];
    for entry in 0..3 {
        // Each has two clients' chunks.
        commands.push(timed(chunk((1..100).map(|at| copy(100 * entry + at)).collect()), true));
        commands.push(timed(chunk(vec![copy(1000 + entry)]), false));
    }
    let alone = run(&commands, 2);
    let lens: Vec<usize> = alone.0.iter().map(Vec::len).collect();
    assert_eq!(lens, [1, 1, 2, 0, 2, 0, 2, 0]);
    assert_eq!(run(&commands, 8), alone);
}

/// The limit is the same on every way in which a value grows.
#[test]
fn a_value_has_one_limit() {
    let (cf, key, limit) = (Cf::Default, Bytes::from_static(b"k"), CLUSTER_VALUE_BYTES_MAX);
    let bytes = |len: usize| Bytes::from(vec![b'1'; len]);
    let put = |value| Write::Put { cf, key: key.clone(), value, expiry: Expiry::Never };
    let set_range = |offset: usize, part| {
        let offset = offset as u64;
        Write::SetRange { cf, key: key.clone(), offset, part }
    };
    let set_bit =
        |offset: usize| Write::SetBit { cf, key: key.clone(), offset: offset as u64, bit: true };
    let append = |tail| Write::Append { cf, key: key.clone(), tail };
    let pairs = |value| vec![(key.clone(), value)];
    let too_long = [
        put(bytes(limit + 1)),
        Write::PutMany { cf, pairs: pairs(bytes(limit + 1)), expiry: Expiry::Never },
        Write::PutManyIfAbsent { cf, pairs: pairs(bytes(limit + 1)) },
        set_range(limit, bytes(1)),
        set_range(535_822_336, bytes(1)),
        set_range(usize::MAX, bytes(1)),
        set_bit(8 * limit),
        append(bytes(limit + 1)),
    ];
    let fits = [
        put(bytes(limit - 1)),
        set_range(limit - 1, bytes(1)),
        set_bit(8 * limit - 1),
        append(Bytes::new()),
    ];
    let execute = |write: Write| {
        let engine = Memory::new();
        let command = encode_chunk(&Chunk::from(vec![write.into()]));
        let timed = Timed { time: 1, command, local: None, begins_entry: true };
        let executed = RawMachine::default().execute(&engine, &Region::default(), 0, vec![timed]);
        let executed = executed.expect("memory can be read");
        (executed.responses[0].clone().expect("it is inside").remove(0), executed.batch.bytes())
    };
    for write in too_long {
        let (response, written) = execute(write);
        let is_refused = matches!(response, Response::Failed(Failure::ValueTooLong { .. }));
        assert!(is_refused && written == 0, "{response:?}, {written} bytes are written");
    }
    for write in fits {
        let (response, _) = execute(write);
        assert!(!matches!(response, Response::Failed(_)), "{response:?}");
    }
}

/// It could not find all that was committed since, and lose an update.
#[test]
fn a_transaction_from_before_the_safe_point_changes_nothing() {
    let engine = Memory::new();
    let key = Bytes::from_static(b"k");
    let lock = |ts| {
        let (keys, primary) = (vec![key.clone()], key.clone());
        let (start_ts, for_update_ts) = (Timestamp(ts), Timestamp(ts));
        let lock = PessimisticLock { keys, primary, start_ts, for_update_ts, ..Default::default() };
        Command::from(txn::Write::from(lock))
    };
    let collect = |safe_point| {
        let (start, end, limit, safe_point) = (Bytes::new(), None, 10, Timestamp(safe_point));
        Command::from(txn::Write::CollectGarbage { start, end, limit, safe_point })
    };
    let run = |horizon: u64, commands: Vec<Command>| {
        let command = encode_chunk(&Chunk::from(commands));
        let timed = Timed { time: 1, command, local: None, begins_entry: true };
        let run = RawMachine::default().execute(&engine, &Region::default(), horizon, vec![timed]);
        let executed = run.expect("memory can be read");
        let responses = executed.responses[0].clone().expect("it is inside");
        let is_refused = |it: &Response| match it {
            Response::Txn(it) => matches!(**it, txn::Response::Failed(_)),
            _ => false,
        };
        (responses.iter().map(is_refused).collect::<Vec<_>>(), executed.horizon)
    };
    let commands = vec![lock(70), collect(80), lock(70)];
    assert_eq!(run(60, commands), (vec![false, false, true], 80));
    assert_eq!(run(80, vec![lock(79), lock(80)]), (vec![true, false], 80));
}

#[test]
fn a_chunk_with_a_key_outside_changes_nothing() {
    let engine = Memory::new();
    let region = Region { end: Bytes::from_static(b"rk1"), ..Region::default() };
    let executed = RawMachine::default().execute(&engine, &region, 0, commands());
    let responses = executed.expect("memory can be read").responses;
    assert!(responses.iter().any(Result::is_ok) && responses.iter().any(Result::is_err));
}

/// The log has the writes of a chunk alone; the store that proposed it has the reads between them.
#[test]
fn reads_that_stay_on_one_replica_change_nothing() {
    let read = |at: u64| {
        Command::from(Read::Get { cf: Cf::Default, key: Bytes::from(format!("k{}", at % 3)) })
    };
    let chunk = |at: usize, timed: &Timed<Local>| {
        let write = tinykv_node::decode_chunk(&timed.command).expect("it was encoded");
        let mut commands = vec![read(at as u64)];
        commands.extend(write.commands);
        commands.push(read(at as u64));
        Arc::new(Chunk::from(commands))
    };
    let logged = commands();
    let proposed: Vec<Timed<Local>> = logged
        .iter()
        .enumerate()
        .map(|(at, timed)| Timed { local: Some(chunk(at, timed)), ..timed.clone() })
        .collect();
    for group in [1, 7, 40] {
        let (replicas, proposer) = (run(&logged, group), run(&proposed, group));
        assert_eq!(proposer.1, replicas.1, "all replicas hold the same");
        for (all, write) in proposer.0.iter().zip(&replicas.0) {
            assert_eq!((all.len(), &all[1]), (3, &write[0]));
        }
    }
    let (responses, _) = run(&proposed, 40);
    let value = |at: usize, place: usize| responses[at][place].clone();
    assert_eq!(value(0, 0), Response::Value(None), "it does not see the write behind it");
    assert_eq!(value(0, 2), Response::Value(Some(Bytes::from_static(b"5"))));
}

#[test]
fn entries_are_collected_only_while_they_are_stale() {
    use tinykv_node::format::{encode_expiry, encode_key, encode_value};
    let engine = Memory::new();
    let (cf, until) = (Cf::Default, Time(7));
    let (live, stale) = (encode_key(b"live"), encode_key(b"stale"));
    let entries = [live.clone(), stale.clone()].map(|key| encode_expiry(cf, until, &key));
    let mut batch = engine::Batch::new();
    batch.put(cf, live, encode_value(b"v", Some(until)));
    batch.put(cf, stale, encode_value(b"v", Some(Time(8))));
    for entry in &entries {
        batch.put(Cf::Expiry, entry.clone(), Bytes::new());
    }
    engine.write(batch, Durability::Never).expect("memory can be written");
    let batch = RawMachine::default().collect(&engine, &entries).expect("memory can be read");
    engine.write(batch, Durability::Never).expect("memory can be written");
    let view = engine.view().expect("memory can be read");
    let left = view.keys(Cf::Expiry, Range::all(), Direction::Forward);
    let left: Vec<Bytes> = left.map(|it| it.expect("memory can be read")).collect();
    assert_eq!(left, entries[..1]);
}

/// The machine is reset when a store starts, and after each snapshot. Failing there would rule out the repair.
#[test]
fn damaged_elements_do_not_keep_a_machine_from_starting() {
    let (fs, folder) = (MemFs::new(), Path::new("data"));
    let options = lsm::Options { background: false, cache_bytes: 0, ..lsm::Options::default() };
    let engine = lsm::open(Arc::new(fs.clone()), folder, options).unwrap();
    let mut batch = Batch::new();
    batch.put(ELEMENTS, encode_key(&element_key(b"hash", 1, b"field")), "value");
    engine.write(batch, Durability::Always).unwrap();
    engine.merge().unwrap();
    let is_table = |name: &_| Path::extension(name).is_some_and(|it| it == "tab");
    let table = fs.list(folder).unwrap().into_iter().find(|it| is_table(it)).unwrap();
    assert!(Damage::FlipBit { offset: 8, bit: 3 }.apply(&fs, &folder.join(table)).unwrap());
    let first = engine.view().unwrap().keys(ELEMENTS, Range::all(), Direction::Forward).next();
    assert!(first.unwrap().unwrap_err().is_unreadable());
    RawMachine::default().reset(&engine).unwrap();
}
