//! The result of one run of one question.

use serde::{Deserialize, Serialize};

pub use benchkit::latency::{Latency, Recorder};
pub use benchkit::unit::Unit;

use crate::level::Level;

/// One figure of one backend.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Measurement {
    /// Which question it answers: the name of a table.
    pub question: String,
    /// Which column of the table: a mix, a number of threads.
    pub variant: String,
    /// Of which backend.
    pub backend: String,
    /// At which level of durability; none where the question is of reads only.
    pub level: Option<Level>,
    /// Bytes of a value.
    pub value_bytes: usize,
    /// In which round, from 0.
    pub round: u32,
    /// The figure.
    pub figure: f64,
    /// Its unit.
    pub unit: Unit,
    /// Latency of single operations, if measured.
    pub latency: Option<Latency>,
}
