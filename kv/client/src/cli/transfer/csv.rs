//! CSV (RFC 4180) as spreadsheets save it: [`Reader`].
//!
//! ```text
//!  key,value,expires_at_ms,encoding      `encoding` is empty, or `base64` for both the key and the value
//! ```
//!
//! The header tells the delimiter and the order of the columns. Title rows before it and empty rows are skipped.

mod fields;

use std::io::{self, Write};

use anyhow::{Context, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;

use super::lines::Lines;
use super::record::{EXPIRY_FIELDS, Expiry, Record};
use fields::{Spaces, quote, split};

pub(super) const HEADER: &str = "key,value,expires_at_ms,encoding\n";

const DELIMITERS: [char; 4] = [',', ';', '\t', '|'];

/// Number of lines among which the header must be.
const TITLE_LINES_MAX: u64 = 20;

/// The name of a column that is not imported.
const IGNORED: &str = "-";

/// The layout of a file that has no header, or one with other names.
#[derive(Clone, Default, clap::Args)]
#[command(next_help_heading = "CSV")]
pub(super) struct Layout {
    /// The columns of a file without our header, in order; `-` ignores one: key,value,-,ttl
    #[arg(long, value_name = "NAMES", value_delimiter = ',', allow_hyphen_values = true)]
    columns: Vec<String>,
    /// The character between fields [default: the one in the header, or a comma with --columns]
    #[arg(long, value_name = "CHAR")]
    delimiter: Option<char>,
    /// Whether spaces around a field without quotes belong to it [default: such a field is an error]
    #[arg(long, value_name = "HOW")]
    spaces: Option<Spaces>,
    /// Number of lines to ignore at the start, such as a header with other names
    #[arg(long, value_name = "N", default_value_t = 0)]
    skip_lines: u64,
}

pub(super) struct Reader {
    lines: Lines,
    delimiter: char,
    spaces: Option<Spaces>,
    columns: Vec<String>,
    /// Number of lines with text that were skipped before the header.
    pub(super) titles: u64,
}

impl Reader {
    /// Reads up to the first row of data.
    pub(super) fn open(mut lines: Lines, layout: &Layout) -> anyhow::Result<Reader> {
        while lines.number < layout.skip_lines && lines.next()?.is_some() {}
        let mut reader = Reader {
            lines,
            delimiter: layout.delimiter.unwrap_or(','),
            spaces: layout.spaces,
            columns: Vec::new(),
            titles: 0,
        };
        match layout.columns.is_empty() {
            true => reader.find_header(layout)?,
            false => reader.columns = names(&layout.columns),
        }
        for (at, name) in
            reader.columns.iter().enumerate().filter(|it| !matches!(&**it.1, "" | IGNORED))
        {
            let is_known =
                matches!(&**name, "key" | "value" | "encoding") || EXPIRY_FIELDS.contains(&&**name);
            ensure!(
                is_known,
                "the column {name:?} is none of key, value, ttl, ttl_ms, expires_at_ms and encoding. To ignore it, name \
                 the columns yourself, such as --columns key,value,- --skip-lines {}",
                reader.lines.number
            );
            ensure!(!reader.columns[..at].contains(name), "there are two columns named {name:?}");
        }
        ensure!(is_header(&reader.columns), "--columns must name `key` and `value`");
        Ok(reader)
    }

    /// Returns the next record; `None` at the end of the file.
    pub(super) fn read(&mut self) -> anyhow::Result<Option<Record>> {
        while let Some(line) = self.lines.next()? {
            let place = format!("line {}", self.lines.number);
            let fields = split(line, self.delimiter, self.spaces, || self.lines.next())
                .with_context(|| place.clone())?;
            if fields.iter().any(|it| !it.trim().is_empty()) {
                return self.record(&fields).map(Some).context(place);
            }
        }
        Ok(None)
    }

    fn find_header(&mut self, layout: &Layout) -> anyhow::Result<()> {
        let delimiters = layout.delimiter.as_ref().map_or(&DELIMITERS[..], std::slice::from_ref);
        while self.lines.number < layout.skip_lines + TITLE_LINES_MAX
            && let Some(line) = self.lines.next()?
        {
            ensure!(
                !line.trim_end().contains('\r'),
                "its lines end with CR alone; save it with LF or CRLF"
            );
            for &delimiter in delimiters {
                let columns = names(
                    &split(line.clone(), delimiter, Some(Spaces::Trim), || Ok(None))
                        .unwrap_or_default(),
                );
                if is_header(&columns) {
                    (self.delimiter, self.columns) = (delimiter, columns);
                    return Ok(());
                }
            }
            self.titles += u64::from(
                line.contains(|it: char| !it.is_whitespace() && !DELIMITERS.contains(&it)),
            );
        }
        bail!(
            "there is no header with the columns `key` and `value` in the first {TITLE_LINES_MAX} lines. Add one, or name \
             the columns: --columns key,value, with --delimiter and --skip-lines as needed"
        )
    }

    fn record(&self, fields: &[String]) -> anyhow::Result<Record> {
        let field = |name: &str| {
            fields.get(self.columns.iter().position(|it| it == name)?).map(String::as_str)
        };
        let is_stray = |(at, text): (usize, &String)| {
            !text.is_empty() && self.columns.get(at).is_none_or(String::is_empty)
        };
        if let Some(at) = fields.iter().enumerate().position(is_stray) {
            bail!(
                "field {} has no column; a value that contains {:?} needs quotes",
                at + 1,
                self.delimiter
            );
        }
        let (Some(key), Some(value)) = (field("key"), field("value")) else {
            bail!(
                "it has {} of {} fields, separated by {:?}",
                fields.len(),
                self.columns.len(),
                self.delimiter
            );
        };
        let is_repeated =
            key.trim().eq_ignore_ascii_case("key") && value.trim().eq_ignore_ascii_case("value");
        ensure!(!is_repeated, "it repeats the header; remove it");
        let expiry =
            Expiry::parse(EXPIRY_FIELDS.into_iter().filter_map(|name| Some((name, field(name)?))))?;
        match field("encoding").unwrap_or_default().trim() {
            "" => {
                ensure!(!key.is_empty(), "its key is empty");
                Record::new(
                    Bytes::copy_from_slice(key.as_bytes()),
                    Bytes::copy_from_slice(value.as_bytes()),
                    expiry,
                )
            }
            "base64" => {
                let decode =
                    |text| BASE64.decode(text).map(Bytes::from).context("a field is not base64");
                Record::new(decode(key)?, decode(value)?, expiry)
            }
            other => bail!("the encoding {other:?} is unknown; leave it empty, or write base64"),
        }
    }
}

/// Writes a row. It is in base64 unless its text is read back exactly, and is no formula to a spreadsheet.
pub(super) fn write(record: &Record, out: &mut impl Write) -> io::Result<()> {
    let expiry = record.expiry.ttl_ms(0).map(|it| it.to_string()).unwrap_or_default();
    match (plain(&record.key), plain(&record.value)) {
        (Some(key), Some(value)) if !key.trim().is_empty() && !is_header(&names(&[key, value])) => {
            writeln!(out, "{},{},{expiry},", quote(key), quote(value))
        }
        _ => writeln!(
            out,
            "{},{},{expiry},base64",
            BASE64.encode(&record.key),
            BASE64.encode(&record.value)
        ),
    }
}

fn plain(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok()?;
    let is_formula =
        text.trim_start().starts_with(['=', '@', '+', '-']) && text.parse::<f64>().is_err();
    (!is_formula && !text.contains(|it: char| it.is_control() && !matches!(it, '\n' | '\t')))
        .then_some(text)
}

fn names(fields: &[impl AsRef<str>]) -> Vec<String> {
    fields.iter().map(|it| it.as_ref().trim().to_lowercase()).collect()
}

fn is_header(columns: &[String]) -> bool {
    ["key", "value"].iter().all(|name| columns.iter().any(|it| it == name))
}
