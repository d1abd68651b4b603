//! What `--version` prints, in every program.
//!
//! The commit is that of the checkout in a release build. A build without git names it in the variable
//! `TINYKV_COMMIT`.

/// The release, the commit and the data format, as in `0.1.1 (commit 0123456789, data format 3)`.
///
/// The format is that of `node::format::VERSION`, which the client library and the SQL server do not depend on. A test
/// of the server compares the two.
pub const LINE: &str =
    concat!(env!("CARGO_PKG_VERSION"), " (", env!("TINYKV_SOURCE"), ", data format 3)");
