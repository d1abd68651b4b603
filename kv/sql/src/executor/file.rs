//! The lines of the file of `LOAD DATA`.

use super::{Consumer, Evaluator, Executor};
use crate::datum::Value;
use crate::error::{Error, Result, error};
use crate::plan::{Expr, Slot};
use crate::syntax::ast::FileFormat;

/// The rest of a file.
struct Lines<'a> {
    format: &'a FileFormat,
    rest: &'a [u8],
}

impl<'a> Executor<'a> {
    pub(super) fn read_file(
        &mut self,
        format: &FileFormat,
        slots: &[Slot],
        defaults: &[Expr],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let file = self.parameters[0].to_bytes();
        if file.starts_with(b"\xff\xfe") || file.starts_with(b"\xfe\xff") {
            return Err(Error::unsupported("files in UTF-16; save it as UTF-8"));
        }
        let lines =
            Lines { format, rest: file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&file) };
        self.each(lines.skip(format.skipped_lines).zip(1..), |executor, (mut fields, number)| {
            if fields.len() < slots.len() {
                executor.warn(error!(TooFewFields, "Row {number} doesn't contain data for all columns"))?;
            } else if fields.len() > slots.len() {
                executor.warn(error!(TooManyFields, "Row {number} was truncated; it contained more data than there were input columns"))?;
            }
            for default in defaults.iter().skip(fields.len()) {
                fields.push(executor.eval(default)?);
            }
            executor.restore(slots, &fields);
            consume(executor)
        })
    }
}

impl Iterator for Lines<'_> {
    type Item = Vec<Value>;

    fn next(&mut self) -> Option<Vec<Value>> {
        let format = self.format;
        while !self.rest.is_empty() && !self.eat(&format.line_start) {
            self.rest = &self.rest[1..];
        }
        let mut fields = Vec::new();
        while !self.rest.is_empty() {
            fields.push(self.field());
            if self.eat(&format.line_end) {
                break;
            }
            self.eat(&format.field_end);
        }
        (!fields.is_empty()).then_some(fields)
    }
}

impl Lines<'_> {
    fn eat(&mut self, bytes: &[u8]) -> bool {
        self.rest.strip_prefix(bytes).map(|rest| self.rest = rest).is_some()
    }

    fn is_at_end(&self) -> bool {
        self.rest.is_empty()
            || self.rest.starts_with(&self.format.field_end)
            || self.rest.starts_with(&self.format.line_end)
    }

    /// Reads a field up to its separator.
    fn field(&mut self) -> Value {
        let FileFormat { quote, escape, .. } = *self.format;
        let (start, mut bytes) = (self.rest, Vec::new());
        let is_quoted = quote.is_some_and(|it| self.eat(&[it]));
        while (is_quoted || !self.is_at_end())
            && let Some(&byte) = self.rest.split_off_first()
        {
            if is_quoted && Some(byte) == quote {
                // A doubled quote is one, and a single one ends the field only before a separator.
                if !self.eat(&[byte]) && self.is_at_end() {
                    break;
                }
                bytes.push(byte);
            } else if Some(byte) == escape
                && escape != quote
                && let Some(&next) = self.rest.split_off_first()
            {
                let special = b"0bnrtZ".iter().position(|it| *it == next);
                bytes.push(special.map_or(next, |at| b"\0\x08\n\r\t\x1a"[at]));
            } else {
                bytes.push(byte);
            }
        }
        match &start[..start.len() - self.rest.len()] {
            [first, b'N'] if Some(*first) == escape => Value::Null,
            b"NULL" if quote.is_some() => Value::Null,
            _ => Value::of_string(&bytes),
        }
    }
}
