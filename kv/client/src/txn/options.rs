//! Options of a transaction.

/// Options of a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TxnOptions {
    /// Isolation from other transactions.
    pub isolation: Isolation,
    /// Protocol of the commit.
    pub commit: CommitProtocol,
}

/// Isolation of a transaction from others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// It reads the keys as they were when it began, and fails if another one has changed a key that it changes. Two
    /// transactions that each read what the other one writes may both be committed: write skew.
    #[default]
    Snapshot,
    /// Like [`Isolation::Snapshot`], but also fails if another transaction has changed what it read, so such
    /// transactions appear to run serially. The commit repeats all reads, and has two phases.
    Serializable,
}

/// Protocol of a commit. They differ in latency alone, and a cluster may always use a slower one than requested: for a
/// transaction with many keys or large values, or while a region has a new leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CommitProtocol {
    /// One step, if all keys are in one region; otherwise asynchronous.
    #[default]
    OnePhase,
    /// The transaction is committed as soon as all its keys are locked. The locks are removed afterwards, in the
    /// background. If the program ends before that, others wait for up to three seconds.
    Async,
    /// The keys are locked, and then the transaction is committed at its primary key.
    TwoPhase,
}
