//! The raw API: single keys and ranges, with times to live, without transactions.
//!
//! Everything here is a function of an engine and a [`Time`](proto::outcome::Time); all modes of
//! a store share it. See [`mod@format`] for how it lies in the engine.
//!
//! - [`command`]: what can be asked, as data; [`codec`]: the same as bytes, of [`fields`].
//! - [`read`], [`scan`], [`walk`]: reading. [`write`](mod@write), [`edit`]: writing, through an [`overlay`].
//!   [`read_ahead`]: loading the keys of many commands at once.
//! - [`hold`]: atomic chunks whose keys are in several regions. [`watch`]: keys that must not be written meanwhile.
//! - [`typed`]: the commands on the collections of Redis. [`elements`]: removing what a collection leaves behind.
//!   [`draft`]: commands that run away from their keys, and commit if these are unchanged.
//! - [`ticket`], [`receipts`]: the outcome of a forwarded write whose leader is lost.
//! - [`span`]: which keys a command touches. [`sweep`]: removing what has expired.
//! - [`machine`]: the commands as the state machine of regions. [`measure`]: how large a region is.

pub(crate) mod codec;
pub(crate) mod command;
pub(crate) mod draft;
mod edit;
pub(crate) mod elements;
pub(crate) mod error;
pub(crate) mod fields;
pub mod format;
pub(crate) mod hold;
mod integer;
pub(crate) mod machine;
pub(crate) mod measure;
pub(crate) mod need;
pub(crate) mod overlay;
pub(crate) mod read;
pub(crate) mod read_ahead;
mod receipts;
pub(crate) mod scan;
pub(crate) mod span;
pub(crate) mod sweep;
pub(crate) mod ticket;
pub(crate) mod typed;
pub(crate) mod walk;
pub(crate) mod watch;
pub(crate) mod write;
