//! The replies of `FUNCTION LIST` and `FUNCTION STATS`.

use bytes::Bytes;
use proto::resp::{Command, Writer};
use types::glob;

use super::catalog::{Catalog, Entry};
use crate::doors::hub::Run;
use crate::doors::resp::args::{is, text};
use crate::doors::resp::problem::Problem;

/// The options of `FUNCTION LIST`.
#[derive(Debug, Default)]
pub(in crate::doors::resp) struct Listing {
    /// In lower case.
    pattern: Option<Vec<u8>>,
    pub(super) has_code: bool,
}

impl Listing {
    /// Parses `FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]`.
    pub(super) fn parse(command: &Command) -> Result<Listing, Problem> {
        let (mut listing, mut places) = (Listing::default(), 2..command.len());
        while let Some(at) = places.next() {
            if is(command, at, "withcode") && !listing.has_code {
                listing.has_code = true;
            } else if is(command, at, "libraryname") && listing.pattern.is_none() {
                let missing = Problem::Text("ERR library name argument was not given");
                listing.pattern = Some(command[places.next().ok_or(missing)?].to_ascii_lowercase());
            } else {
                return Err(Problem::of(format_args!("Unknown argument {}", text(command, at))));
            }
        }
        Ok(listing)
    }

    pub(super) fn has(&self, library: &str) -> bool {
        let name = library.as_bytes().to_ascii_lowercase();
        self.pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, &name))
    }
}

/// Writes an element of the reply to `FUNCTION LIST`.
pub(super) fn write_library(name: &str, entry: &Entry, code: Option<Bytes>, out: &mut Writer<'_>) {
    out.map(3 + usize::from(code.is_some()));
    for word in ["library_name", name, "engine", "LUA", "functions"] {
        out.bulk(word.as_bytes());
    }
    out.array(entry.functions.len());
    for function in &entry.functions {
        out.map(3);
        for word in ["name", &function.name, "description"] {
            out.bulk(word.as_bytes());
        }
        out.bulk_or_null(function.description.as_deref());
        out.bulk(b"flags");
        out.set(function.flags.len());
        function.flags.iter().for_each(|flag| out.simple(flag));
    }
    if let Some(code) = code {
        out.bulk(b"library_code");
        out.bulk(&code);
    }
}

/// Writes the reply to `FUNCTION STATS`.
pub(super) fn write_stats(catalog: &Catalog, running: Option<&Run>, out: &mut Writer<'_>) {
    let number = |count: u128| i64::try_from(count).unwrap_or(i64::MAX);
    out.map(2);
    out.bulk(b"running_script");
    if let Some(Run { call: Some(words), begun, .. }) = running {
        out.map(3);
        [&b"name"[..], &words[1], b"command"].into_iter().for_each(|word| out.bulk(word));
        out.array(words.len());
        words.iter().for_each(|word| out.bulk(word));
        out.bulk(b"duration_ms");
        out.integer(number(begun.elapsed().as_millis()));
    } else {
        out.null();
    }
    out.bulk(b"engines");
    out.map(1);
    out.bulk(b"LUA");
    out.map(2);
    let functions = catalog.libraries.values().map(|it| it.functions.len()).sum();
    for (name, count) in
        [("libraries_count", catalog.libraries.len()), ("functions_count", functions)]
    {
        out.bulk(name.as_bytes());
        out.integer(number(count as u128));
    }
}
