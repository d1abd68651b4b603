//! The disk space that a write takes: [`Need`].

use proto::txn::{Op, Write as Step};

use super::command::{Chunk, Command, Write};

/// The kind of a write, from the least demanding to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// It only removes.
    Nothing,
    /// It ends a transaction, whose locks would otherwise stop reads and garbage collection.
    Ending,
    /// It takes space until garbage collection frees at least as much.
    Passing,
    /// It adds data.
    Lasting,
}

impl Need {
    pub(crate) fn of(chunk: &Chunk) -> Need {
        chunk.commands.iter().map(Need::of_command).max().unwrap_or(Need::Nothing)
    }

    fn of_command(command: &Command) -> Need {
        match command {
            Command::Read(_)
            | Command::Write(
                Write::Delete { .. }
                | Write::GetDelete { .. }
                | Write::DeleteRange { .. }
                | Write::Expect { .. },
            ) => Need::Nothing,
            // Reads and removals over several regions take these steps.
            Command::Write(Write::Hold(step)) if !step.adds_data() => Need::Nothing,
            Command::Write(Write::Txn(command)) => Need::of_step(&command.write),
            Command::Write(_) => Need::Lasting,
        }
    }

    fn of_step(step: &Step) -> Need {
        match step {
            Step::CollectGarbage { .. }
            | Step::DestroyRange { .. }
            | Step::PessimisticRollback { .. } => Need::Nothing,
            // Removals come with some bookkeeping, as that of a dropped table in the SQL catalog.
            Step::Prewrite(prewrite) => {
                let count =
                    |is: fn(&Op) -> bool| prewrite.mutations.iter().filter(|it| is(&it.op)).count();
                let puts = count(|op| matches!(op, Op::Put(_) | Op::Insert(_)));
                if puts <= count(|op| *op == Op::Delete) { Need::Passing } else { Need::Lasting }
            }
            Step::PessimisticLock(_) => Need::Passing,
            Step::Commit { .. }
            | Step::Rollback { .. }
            | Step::Cleanup { .. }
            | Step::CheckTxnStatus(_)
            | Step::CheckSecondaryLocks { .. }
            | Step::ResolveLocks { .. }
            | Step::Heartbeat { .. } => Need::Ending,
        }
    }
}
