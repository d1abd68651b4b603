//! A state machine of plain keys and values.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use engine::{Batch, Cf, Engine};
use peerproto::peer::Region;
use raftstore::{Executed, StateMachine, Timed};

/// Executes `key+text`, which appends to a value, and `key`, which deletes it. Keys that end in `!` are in `Cf::Lock`.
#[derive(Clone, Debug, Default)]
pub struct Pairs {
    /// How often it was told that the engine has changed behind its back.
    pub resets: Arc<AtomicU64>,
}

impl StateMachine for Pairs {
    type Response = ();
    type Local = ();
    const FAMILIES: &'static [Cf] = &[Cf::Default, Cf::Lock];

    fn execute(
        &mut self,
        engine: &dyn Engine,
        _: &Region,
        horizon: u64,
        commands: Vec<Timed<()>>,
    ) -> engine::Result<Executed<(), ()>> {
        let (mut batch, mut written) = (Batch::new(), BTreeMap::<String, Vec<u8>>::new());
        for Timed { command, .. } in &commands {
            let command = std::str::from_utf8(command).unwrap();
            let (key, text) = command.split_once('+').unwrap_or((command, ""));
            let cf = if key.ends_with('!') { Cf::Lock } else { Cf::Default };
            let stored = engine.get(cf, key.as_bytes())?.unwrap_or_default();
            let value = written.entry(key.to_owned()).or_insert_with(|| stored.to_vec());
            if text.is_empty() {
                value.clear();
                batch.delete(cf, key.to_owned());
            } else {
                value.extend_from_slice(text.as_bytes());
                batch.put(cf, key.to_owned(), value.clone());
            }
        }
        let responses = commands.iter().map(|_| Ok(())).collect();
        Ok(Executed { batch, responses, rest: Vec::new(), horizon })
    }

    fn reset(&mut self, _: &dyn Engine) -> engine::Result<()> {
        self.resets.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn derive(_: Cf, _: &Bytes, _: &Bytes) -> Option<(Cf, Bytes, Bytes)> {
        None
    }

    fn collect(&mut self, _: &dyn Engine, _: &[Bytes]) -> engine::Result<Batch> {
        Ok(Batch::new())
    }
}
