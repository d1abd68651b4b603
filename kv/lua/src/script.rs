//! The source of a script, with its digest and the flags of its shebang line.

use bytes::Bytes;
use sha1::{Digest, Sha1};

/// The flags that a script or a function can have, in the order in which Redis lists them.
pub(crate) const FLAGS: [&str; 5] =
    ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

/// Source text as the compiler takes it.
#[derive(Clone, Copy)]
pub(crate) struct Chunk<'a> {
    /// The name by which error messages refer to it.
    pub(crate) name: &'static str,
    pub(crate) digest: &'a str,
    pub(crate) body: &'a [u8],
}

/// A script whose shebang line, if any, is valid. The body may still fail to compile.
#[derive(Clone, Debug)]
pub struct Script {
    source: Bytes,
    digest: String,
    /// Offset of the newline that ends the shebang line, so that line numbers count it; otherwise 0.
    body_start: usize,
    is_read_only: bool,
}

impl Script {
    /// Parses the optional shebang line (`#!lua flags=...`), but not the body.
    ///
    /// # Errors
    ///
    /// The whole text of the error reply, if the shebang line is invalid.
    pub fn new(source: Bytes) -> Result<Script, String> {
        let digest = sha1_hex(&source);
        Script::with_digest(source, digest)
    }

    /// The same for a source whose [digest](Script::digest) is known. Interpreters find compiled scripts by it.
    ///
    /// # Errors
    ///
    /// Those of [`Script::new`].
    pub fn with_digest(source: Bytes, digest: String) -> Result<Script, String> {
        let (mut body_start, mut is_read_only) = (0, false);
        if source.starts_with(b"#!") {
            body_start = memchr::memchr(b'\n', &source).ok_or("ERR Invalid script shebang")?;
            is_read_only = has_no_writes(&String::from_utf8_lossy(&source[..body_start]))?;
        }
        Ok(Script { digest, source, body_start, is_read_only })
    }

    /// Returns the source, including the shebang line.
    pub fn source(&self) -> &Bytes {
        &self.source
    }

    /// Returns the SHA-1 of the source as 40 lower-case hex digits.
    pub fn digest(&self) -> &str {
        &self.digest
    }

    /// Returns whether the script has the flag `no-writes`.
    pub fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    pub(crate) fn chunk(&self) -> Chunk<'_> {
        Chunk { name: "@user_script", digest: &self.digest, body: &self.source[self.body_start..] }
    }
}

pub(crate) fn sha1_hex(bytes: &[u8]) -> String {
    hex::encode(Sha1::digest(bytes))
}

/// Validates a shebang line and returns whether it has the flag `no-writes`.
fn has_no_writes(line: &str) -> Result<bool, String> {
    if line.contains(['"', '\'']) {
        return Err("ERR Invalid engine in script shebang".into());
    }
    let mut words = line.split_ascii_whitespace();
    let engine = words.next().unwrap_or_default();
    if engine != "#!lua" {
        return Err(format!("ERR Unexpected engine in script shebang: {engine}"));
    }
    let mut no_writes = false;
    for word in words {
        let flags = word
            .strip_prefix("flags=")
            .ok_or_else(|| format!("ERR Unknown lua shebang option: {word}"))?;
        for flag in flags.split(',').filter(|_| !flags.is_empty()) {
            if flag == "no-writes" {
                no_writes = true;
            } else if !FLAGS.contains(&flag) {
                return Err(format!("ERR Unexpected flag in script shebang: {flag}"));
            }
        }
    }
    Ok(no_writes)
}
