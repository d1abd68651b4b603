//! The libraries of `FUNCTION LOAD`: [`Library`], and the [`Function`]s that it registers.

use bytes::Bytes;

use crate::script::{Chunk, sha1_hex};

pub(crate) const INVALID_NAME: &str = "ERR Library names can only contain letters, numbers, or \
    underscores(_) and must be at least one character long";

/// The source of a library whose first line is valid. The rest may still fail to compile.
#[derive(Clone, Debug)]
pub struct Library {
    name: String,
    source: Bytes,
    digest: String,
    /// Offset of the newline that ends the first line, so that line numbers count it.
    body_start: usize,
}

/// A function that a library registers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Function {
    /// Its name, as the library spells it.
    pub name: String,
    /// Its description, if it has one.
    pub description: Option<Bytes>,
    /// Its flags, such as `no-writes`.
    pub flags: Vec<&'static str>,
}

impl Library {
    /// Parses the first line (`#!lua name=...`), but not the body.
    ///
    /// # Errors
    ///
    /// The whole text of the error reply, if that line is missing or invalid.
    pub fn new(source: Bytes) -> Result<Library, String> {
        const INVALID: &str = "ERR Invalid library metadata";
        if !source.starts_with(b"#!") {
            return Err("ERR Missing library metadata".into());
        }
        let body_start = memchr::memchr(b'\n', &source).ok_or(INVALID)?;
        let line = String::from_utf8_lossy(&source[..body_start]);
        let words = line.split_ascii_whitespace().map(unquote).collect::<Option<Vec<_>>>();
        let (words, mut name) = (words.ok_or(INVALID)?, None);
        for word in &words[1..] {
            let value = word.split_once('=').filter(|(key, _)| key.eq_ignore_ascii_case("name"));
            let (_, value) =
                value.ok_or_else(|| format!("ERR Invalid metadata value given: {word}"))?;
            if name.replace(value).is_some() {
                return Err(
                    "ERR Invalid metadata value, name argument was given multiple times".into()
                );
            }
        }
        let name = name.ok_or("ERR Library name was not given")?;
        let name = valid_name(name.as_bytes()).ok_or(INVALID_NAME)?.to_owned();
        match &words[0][2..] {
            engine if engine.eq_ignore_ascii_case("lua") => {}
            engine => return Err(format!("ERR Engine '{engine}' not found")),
        }
        Ok(Library { name, digest: sha1_hex(&source), source, body_start })
    }

    /// Returns its name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the SHA-1 of the source as 40 lower-case hex digits.
    pub fn digest(&self) -> &str {
        &self.digest
    }

    pub(crate) fn chunk(&self) -> Chunk<'_> {
        Chunk {
            name: "@user_function",
            digest: &self.digest,
            body: &self.source[self.body_start..],
        }
    }
}

/// Returns the name of a library or a function, if it is valid.
pub(crate) fn valid_name(name: &[u8]) -> Option<&str> {
    let is_valid = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    str::from_utf8(name).ok().filter(|_| !name.is_empty() && name.iter().all(is_valid))
}

/// Removes the quotes around the end of a word; `None` if they are not closed there.
fn unquote(word: &str) -> Option<String> {
    let Some(at) = word.find(['"', '\'']) else { return Some(word.to_owned()) };
    let (quote, rest) = word[at..].split_at(1);
    Some([&word[..at], rest.strip_suffix(quote)?].concat())
}
