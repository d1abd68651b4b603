//! The fields of a row, and their quotes.
//!
//! Libraries for CSV accept any input: after a stray quote they take the following rows for part of a field. An import
//! has to name that line instead.

use std::borrow::Cow;

use anyhow::{bail, ensure};

use crate::cli::transfer::lines::RECORD_BYTES_MAX;

/// The meaning of spaces around a field without quotes. People type them for looks, and programs write them as data.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Spaces {
    Keep,
    Trim,
}

/// Splits the row that begins with a line. `more` returns the next line while a quoted field goes on.
pub(super) fn split(
    mut line: String,
    delimiter: char,
    spaces: Option<Spaces>,
    mut more: impl FnMut() -> anyhow::Result<Option<String>>,
) -> anyhow::Result<Vec<String>> {
    let (mut fields, mut at) = (Vec::new(), 0);
    loop {
        let is_quoted = line[at..].starts_with('"');
        let mut field = String::new();
        while line[at..].starts_with('"') {
            at += 1;
            while !line[at..].contains('"') {
                field.push_str(&line[at..]);
                let next = more()?.filter(|_| field.len() <= RECORD_BYTES_MAX);
                let Some(next) = next else {
                    bail!("the quote that opens field {} is not closed", fields.len() + 1)
                };
                (line, at) = (next, 0);
            }
            let text = line[at..].split('"').next().unwrap_or_default();
            field.push_str(text);
            at += text.len() + 1;
            field.extend(line[at..].starts_with('"').then_some('"'));
        }
        let rest = line[at..].trim_end_matches(['\r', '\n']);
        let text = rest.split(delimiter).next().unwrap_or_default();
        let is_stray =
            if is_quoted { !text.is_empty() } else { text.trim_start().starts_with('"') };
        ensure!(
            !is_stray,
            "field {} has text outside of its quotes; write a quote within a field twice",
            fields.len() + 1
        );
        ensure!(
            spaces.is_some() || text.trim().is_empty() || text.trim() == text,
            "field {} has spaces around it; add --spaces trim or --spaces keep",
            fields.len() + 1
        );
        field.push_str(if spaces == Some(Spaces::Trim) { text.trim() } else { text });
        fields.push(field);
        if text.len() == rest.len() {
            return Ok(fields);
        }
        at += text.len() + delimiter.len_utf8();
    }
}

/// Puts a field in quotes if a reader could take it for several, or drop its spaces.
pub(super) fn quote(text: &str) -> Cow<'_, str> {
    match text.contains([',', ';', '\t', '"', '\n']) || text.trim() != text {
        true => format!("\"{}\"", text.replace('"', "\"\"")).into(),
        false => text.into(),
    }
}
