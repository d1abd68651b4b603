//! What all benchmarks share.
//!
//! ```text
//!   make bench WHAT=redis -> runner -> the suite's harness -> samples -> section -> report
//! ```
//!
//! A [`suite`] names a harness and its quick form. A harness draws its load from [`keys`] or [`ycsb`], times it with a
//! [`latency::Recorder`], and records each result as a [`sample::Sample`]. The [`runner`] gathers them in a
//! [`section::Section`], and the [`report`] shows the newest section of every suite on one page.

pub mod keys;
pub mod latency;
pub mod report;
pub mod runner;
pub mod sample;
pub mod section;
pub mod suite;
pub mod unit;
pub mod ycsb;
