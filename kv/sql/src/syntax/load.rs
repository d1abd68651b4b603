//! Grammar of `LOAD DATA`.

use super::ast::{FileFormat, Load};
use super::parser::Parser;
use crate::datum::Charset;
use crate::error::{Error, Result};

impl Parser<'_> {
    /// Parses what follows `LOAD DATA`.
    pub(super) fn load(&mut self) -> Result<Load> {
        self.eat_any(&["LOW_PRIORITY", "CONCURRENT"]);
        if !self.eat("LOCAL") {
            return Err(Error::unsupported("LOAD DATA from a file of the server; add LOCAL"));
        }
        let file = self.after("INFILE", Self::string)?;
        // A client cannot be stopped halfway, so without REPLACE duplicates are always ignored.
        let replace = !self.eat("IGNORE") && self.eat("REPLACE");
        let table = self.after("INTO TABLE", Self::table_name)?;
        if self.eat_any(&["CHARACTER SET", "CHARSET"])
            && !self.eat_binary()
            && self.charset()? == Charset::Latin1
        {
            return Err(Error::unsupported("LOAD DATA from a file in latin1; convert it to UTF-8"));
        }
        let format = self.file_format()?;
        let fields =
            self.optional_tuple(|it| if it.is_at("@") { it.variable() } else { it.name() })?;
        let assignments = self.list_clause("SET", Self::assignment)?;
        if self.parameters > 0 {
            return Err(Error::unsupported("parameters in this statement"));
        }
        self.parameters = 1;
        Ok(Load { file, table, format, fields, assignments, replace })
    }

    fn file_format(&mut self) -> Result<FileFormat> {
        let mut format = FileFormat {
            field_end: b"\t".into(),
            line_end: b"\n".into(),
            line_start: Vec::new(),
            quote: None,
            escape: Some(b'\\'),
            skipped_lines: 0,
        };
        let has_fields = self.eat_any(&["FIELDS", "COLUMNS"]);
        loop {
            if has_fields && self.eat("TERMINATED BY") {
                format.field_end = self.bytes()?;
            } else if has_fields && self.eat_any(&["OPTIONALLY ENCLOSED BY", "ENCLOSED BY"]) {
                format.quote = self.byte()?;
            } else if has_fields && self.eat("ESCAPED BY") {
                format.escape = self.byte()?;
            } else {
                break;
            }
        }
        let has_lines = self.eat("LINES");
        while let Some(is_start) = has_lines
            .then(|| self.choose([("STARTING BY", true), ("TERMINATED BY", false)]))
            .flatten()
        {
            *(if is_start { &mut format.line_start } else { &mut format.line_end }) =
                self.bytes()?;
        }
        if self.eat("IGNORE") {
            format.skipped_lines = self.integer()?;
            self.choose([("LINES", ()), ("ROWS", ())]).ok_or_else(|| self.error())?;
        }
        if format.field_end.is_empty() || format.line_end.is_empty() {
            return Err(Error::unsupported("LOAD DATA with an empty separator"));
        }
        Ok(format)
    }

    fn bytes(&mut self) -> Result<Vec<u8>> {
        Ok(self.literal()?.to_bytes().into_owned())
    }

    fn byte(&mut self) -> Result<Option<u8>> {
        match self.bytes()?[..] {
            [] => Ok(None),
            [byte] => Ok(Some(byte)),
            _ => Err(Error::unsupported("ENCLOSED BY or ESCAPED BY with more than one byte")),
        }
    }
}
