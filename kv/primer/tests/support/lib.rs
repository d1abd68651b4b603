//! Shared code of the suites of Project 0. None of it knows the format of a record or the names of the files.

mod heap;
mod memory_disk;
mod model;
mod program;

pub use heap::{CountingAllocator, HeapUse, heap_use};
pub use memory_disk::{MemoryDisk, Tail};
pub use model::{Model, assert_value, awkward_bytes, show};
pub use program::{Program, Reply};
