//! The raw API as the state machine of regions: [`RawMachine`].
//!
//! It runs on every replica with the same commands at the same times, so what it writes depends on
//! nothing else: neither on how commands are grouped into batches, nor on state that differs between
//! replicas. Reads of a chunk are not in the log. The store that proposed the chunk
//! keeps it, and answers its reads between its writes; the other replicas execute the writes alone.

use std::sync::Arc;

use bytes::Bytes;
use engine::{Batch, Cf, Engine};
use mark::mark;
use proto::keys::is_raw;
use proto::outcome::{Response, Time};
use proto::peer::{Region, RegionError};
use proto::txn::Timestamp;
use raftstore::{Executed, StateMachine, Timed};
use types::layout::generation;

use super::codec::{Logged, begins_with_step, decode, decode_chunk};
use super::command::{Chunk, Command};
use super::error::Error;
use super::format::{
    CLUSTER_VALUE_BYTES_MAX, RAW_CFS, decode_expiry, decode_key, decode_value, index_entry,
    split_held,
};
use super::hold::steps::count_held;
use super::need::Need;
use super::read::Source;
use super::read_ahead::ReadAhead;
use super::receipts::Receipts;
use super::span::key_outside;
use super::sweep::{expiring, is_stale};
use super::ticket::{NoReceipt, Ticket};
use super::write::{GROUP_BYTES, Writer};

/// Encoded bytes from which a step of a transaction counts as large.
const LARGE_STEP_BYTES: usize = 16 << 10;

/// Executes replicated commands of the raw API.
#[derive(Debug, Default)]
pub struct RawMachine {
    /// Which column families may hold a key that expires, by [`Cf::index`].
    may_expire: [bool; Cf::ALL.len()],
    /// Number of held keys, or a few more: see [`super::hold`].
    held: usize,
    receipts: Receipts,
    read_ahead: ReadAhead,
}

impl RawMachine {
    /// Executes a command, as far as its ticket allows.
    fn execute_timed(
        &self,
        writer: &mut Writer<'_>,
        region: &Region,
        Timed { time, mut command, local, .. }: Timed<Arc<Chunk>>,
    ) -> engine::Result<Result<Vec<Response>, RegionError>> {
        let (now, ticket) = (Time(time), Ticket::detach(&mut command));
        writer.now = now;
        let result = match (&ticket, local) {
            (Some(ticket), _) if ticket.is_inquiry => {
                return Ok(Ok(self.receipts.find(ticket, now).unwrap_or_else(NoReceipt::encode)));
            }
            (Some(ticket), _) if !ticket.window.contains(&now) => {
                return Ok(Ok(NoReceipt::Unexecuted(now).encode()));
            }
            (_, Some(chunk)) => {
                if chunk.commands.iter().any(Command::is_read) {
                    mark!("reads between writes are answered by the store that proposed them");
                }
                execute(writer, region, &chunk)?
            }
            (_, None) => execute_logged(writer, region, &command)?,
        };
        if let (Some(ticket), Ok(responses @ [_, ..])) = (ticket, result.as_deref()) {
            self.receipts.record(ticket.id, now, responses);
        }
        Ok(result)
    }
}

impl StateMachine for RawMachine {
    type Response = Vec<Response>;
    type Local = Arc<Chunk>;

    const FAMILIES: &'static [Cf] = &RAW_CFS;

    fn execute(
        &mut self,
        engine: &dyn Engine,
        region: &Region,
        horizon: u64,
        commands: Vec<Timed<Arc<Chunk>>>,
    ) -> engine::Result<Executed<Vec<Response>, Arc<Chunk>>> {
        let (now, limit) = (Time::default(), CLUSTER_VALUE_BYTES_MAX);
        let mut writer = Writer::new(engine, now, self.may_expire, limit);
        writer.safe_point = Timestamp(horizon);
        writer.held = self.held;
        writer.end = region.end.clone();
        let mut responses = Vec::with_capacity(commands.len());
        let mut commands = commands.into_iter();
        let (mut rest, mut batch_bytes) = (Vec::new(), 0);
        while let Some(mut timed) = commands.next() {
            if timed.begins_entry {
                // The write limit of an entry does not depend on earlier entries.
                batch_bytes += std::mem::take(&mut writer.bytes);
                if batch_bytes >= GROUP_BYTES {
                    rest.push(timed);
                    rest.extend(commands);
                    break;
                }
            }
            if is_large_step(&timed.command) {
                timed.local = timed.local.or_else(|| decode_chunk(&timed.command).map(Arc::new));
                let (bytes, chunk) = (timed.command.len(), timed.local.as_deref().into_iter());
                self.read_ahead.prepare((engine, self.may_expire), bytes, chunk);
            }
            responses.push(self.execute_timed(&mut writer, region, timed)?);
        }
        (self.may_expire, self.held) = (writer.may_expire, writer.held);
        let horizon = writer.safe_point.0;
        Ok(Executed { batch: writer.overlay.into_region_batch(), responses, rest, horizon })
    }

    fn read_ahead(
        &mut self,
        engine: &dyn Engine,
        bytes: usize,
        commands: impl Iterator<Item = Bytes> + Clone,
    ) {
        let chunks = commands.filter(|it| !is_large_step(it)).filter_map(|mut command| {
            Ticket::detach(&mut command);
            decode_chunk(&command)
        });
        self.read_ahead.prepare((engine, self.may_expire), bytes, chunks);
    }

    fn adds_data(command: &Bytes) -> bool {
        let mut command = command.clone();
        Ticket::detach(&mut command);
        decode_chunk(&command).is_some_and(|chunk| Need::of(&chunk) == Need::Lasting)
    }

    /// Only raw keys are looked at. The keys of a large transaction would displace them.
    fn reports(key: &[u8]) -> bool {
        is_raw(key)
    }

    fn fork(&self) -> Option<RawMachine> {
        Some(RawMachine { receipts: self.receipts.clone(), ..*self })
    }

    fn join(&mut self, forks: Vec<RawMachine>) {
        let before = self.held * forks.len();
        for fork in forks {
            self.held += fork.held;
            self.may_expire.iter_mut().zip(fork.may_expire).for_each(|(own, it)| *own |= it);
        }
        self.held = self.held.saturating_sub(before);
    }

    fn reset(&mut self, engine: &dyn Engine) -> engine::Result<()> {
        let view = engine.view()?;
        (self.may_expire, self.held) = (expiring(&*view)?, count_held(&*view)?);
        Ok(())
    }

    fn skipped(&mut self, time: u64) {
        self.receipts.missed(Time(time));
    }

    fn derive(cf: Cf, key: &Bytes, value: &Bytes) -> Option<(Cf, Bytes, Bytes)> {
        // Versions of transactions have another form, and no expiry.
        let entry = is_raw(key).then(|| index_entry(cf, key, value)).flatten()?;
        Some((Cf::Expiry, entry, Bytes::new()))
    }

    fn collect(&mut self, engine: &dyn Engine, derived: &[Bytes]) -> engine::Result<Batch> {
        let mut batch = Batch::new();
        for entry in derived {
            // Of a value that cannot be read, the entry may be needed.
            let is_stale = match is_stale(engine, entry) {
                Err(error) if error.is_unreadable() => false,
                found => found?,
            };
            if is_stale {
                batch.delete(Cf::Expiry, entry.clone());
            }
        }
        Ok(batch)
    }
}

/// Whether a command is read ahead only when its turn comes. It usually has many keys, and is too dear to be decoded twice.
fn is_large_step(command: &[u8]) -> bool {
    command.len() >= LARGE_STEP_BYTES && begins_with_step(command)
}

/// Executes a command of the raft log.
fn execute_logged(
    writer: &mut Writer<'_>,
    region: &Region,
    command: &Bytes,
) -> engine::Result<Result<Vec<Response>, RegionError>> {
    match decode(command) {
        // Not a valid command, on every replica alike.
        None => Ok(Ok(Vec::new())),
        Some(Logged::Sweep(entries)) => Ok(Ok(vec![sweep(writer, region, entries)?])),
        Some(Logged::Chunk(chunk)) => execute(writer, region, &chunk),
    }
}

/// Executes a chunk. Its writes alone, which every replica has, decide whether it is refused.
fn execute(
    writer: &mut Writer<'_>,
    region: &Region,
    chunk: &Chunk,
) -> engine::Result<Result<Vec<Response>, RegionError>> {
    let writes = chunk.commands.iter().filter(|it| !it.is_read());
    if let Some(key) = key_outside(writes, region) {
        return Ok(Err(RegionError::KeyNotInRegion { key, region: Box::new(region.clone()) }));
    }
    // It is executed again when the hold has ended.
    if writer.meets_hold(chunk)? {
        mark!("commands wait for keys that are held");
        return Ok(Ok(Vec::new()));
    }
    let is_only = region.peers.len() == 1;
    let run = |writer: &mut Writer<'_>, command: &Command| match (writer.execute(command), command)
    {
        (Ok(response), _) => Ok(response),
        // A sole replica has no peer to fetch the data from, or to diverge from.
        (Err(Error::Engine(error)), _) if error.is_unreadable() && is_only => {
            Ok(Error::Engine(error).into_response())
        }
        // A failure of this replica's engine: as an outcome it would make replicas differ.
        (Err(Error::Engine(error)), _) if !command.is_read() => Err(error),
        (Err(error), _) => Ok(error.into_response()),
    };
    writer.execute_chunk(chunk, run).map(Ok)
}

/// Removes the keys named by the entries, where they have expired. Returns those entries as `Values`.
fn sweep(
    writer: &mut Writer<'_>,
    region: &Region,
    entries: Vec<Bytes>,
) -> engine::Result<Response> {
    let mut removed = Vec::new();
    for entry in entries {
        let cf = entry.first().and_then(|cf| Cf::from_number(*cf));
        let (Some(cf), Some((expiry, key))) = (cf, decode_expiry(&entry)) else { continue };
        // The search only estimates the region's time. An entry that is not due must stay for a later one.
        if !RAW_CFS.contains(&cf) || !region.contains(&key) || expiry > writer.now {
            continue;
        }
        // The entry may be stale: the key's own value decides.
        let stored = writer.overlay.get(cf, &key)?;
        let stored = stored.filter(|stored| split_held(stored).is_none());
        let value = stored.and_then(|stored| decode_value(&stored).ok());
        if let Some(value) = value.filter(|value| !value.is_alive(writer.now)) {
            if let Some(generation) = generation(&value.data) {
                writer.drop_elements(&decode_key(&key), generation)?;
            }
            writer.overlay.batch.delete(cf, key);
            removed.push(Some(entry.clone()));
        }
        writer.overlay.batch.delete(Cf::Expiry, entry);
    }
    Ok(Response::Values(removed))
}

#[cfg(test)]
mod tests {
    use engine::Memory;

    use super::*;
    use crate::raw::format::{encode_expiry, encode_key};

    /// A machine that forgot a hold or an expiry of one shard would ignore it after a split or a merge.
    #[test]
    fn a_machine_learns_what_its_forks_have_seen() {
        let mut machine = RawMachine { held: 3, ..RawMachine::default() };
        let mut forks: Vec<RawMachine> = (0..3).filter_map(|_| machine.fork()).collect();
        forks[0].held += 2;
        forks[1].held -= 1;
        forks[2].may_expire[Cf::Default.index()] = true;
        machine.join(forks);
        assert_eq!((machine.held, machine.may_expire[Cf::Default.index()]), (4, true));
    }

    /// Without its entry, the key would never be removed.
    #[test]
    fn a_sweep_that_comes_early_leaves_the_entry() {
        let entry = encode_expiry(Cf::Default, Time(100), &encode_key(b"k"));
        let removes_at = |now: u64| {
            let (engine, may_expire) = (Memory::new(), [true; Cf::ALL.len()]);
            let mut writer = Writer::new(&engine, Time(now), may_expire, CLUSTER_VALUE_BYTES_MAX);
            sweep(&mut writer, &Region::default(), vec![entry.clone()]).expect("it is in memory");
            !writer.overlay.batch.is_empty()
        };
        assert_eq!((removes_at(99), removes_at(100)), (false, true));
    }
}
