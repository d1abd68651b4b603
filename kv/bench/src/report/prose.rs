//! The report's explanations of the method and of each question.

use crate::backend::SPACE;
use crate::script::YCSB;

/// Paragraphs on the conditions that all backends share, the durability levels and the data structures.
pub(super) const METHOD: [&str; 3] = [
    "Every backend stands behind the same interface, runs in a process of its own, and gets the same keys, the same \
     values and the same memory for its cache. Every value that is read is checked. The backends take turns in every \
     round.",
    "A comparison never mixes levels of durability. At per-write, each write is on the disk before the call returns; at \
     per-batch, each batch of 100 writes; at interval, a write is on the disk within a second; at none, when the \
     operating system likes.",
    "A hash log (bitcask) appends values to a file and keeps all keys in memory: writes and point reads are short, and \
     memory grows with the number of keys. An LSM tree (lsm, rocksdb, fjall) sorts in memory and merges files in the \
     background: writes are short, reads look in several places, and keys need not fit in memory. A B-tree (redb) \
     writes the pages that change to a new place: reads are short, and each synced write writes whole pages. memory has \
     no disk at all: it is the bound, not a rival.",
];

/// Explains a question to readers of its chart.
pub(super) fn explain(question: &str) -> &'static str {
    match question {
        "fill" => {
            "Keys are set one by one (or a batch at a time): in the order of the keys, in a random \
             order, and then all of them again."
        }
        "peak memory" => "The largest resident size of the process, as the kernel tells it.",
        "write amplification" => {
            "Bytes that the process caused to be written to the disk, as the kernel counts them, \
             for each byte of keys and values. Below 1 where values are compressed, or are still \
             in memory."
        }
        SPACE => {
            "The size of the store's folder for each byte of keys and values that are live. What \
             is reserved ahead counts: with little data it is most of it."
        }
        "concurrent writes" => "Threads overwrite keys of a full store, one key a write.",
        "concurrent reads" => "Threads read keys of a full store.",
        "point reads" => {
            "One thread reads keys: each as likely as any other, or a few very often (Zipf), or \
             such as are not there. All data fits into the cache."
        }
        "point reads, cache an eighth of the data" => {
            "The same with a cache of an eighth of the data. The system's own cache of files is \
             not emptied: this is about what an engine keeps, not about the disk."
        }
        "scans" => "Neighbouring keys with their values; a figure counts keys, not scans.",
        "scans over versions" => {
            "The same as a transaction does it: of each key, one version counts."
        }
        "mixed load" => "One thread reads and overwrites keys of a full store.",
        "delete-heavy" => {
            "Nine keys of ten are removed, one by one; then what is left is read in order."
        }
        "stalls" => {
            "One thread reads and another overwrites: as it comes, and while the store merges or \
             compacts everything."
        }
        "tail latency (p99.9)" => {
            "Of a thousand calls of that load the slowest: what merging costs those who wait."
        }
        "reopen" => "From opening a store with all keys to its first answer.",
        "lost by a kill" => {
            "A process writes and is killed with SIGKILL at once. What the operating system has \
             is kept: this is no power loss. What is lost had stayed in the process."
        }
        YCSB => {
            "The core workloads of YCSB, one after the other on one store, from one thread. Keys are \
             drawn by Zipf's law; a figure counts operations, and a scan is one."
        }
        _ => "",
    }
}
