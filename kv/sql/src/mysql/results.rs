//! Sends the rows of a statement as they are found: [`ResultWriter`].

use super::packet::Packets;
use super::response::{self, Status};
use super::wire::put_length;
use crate::datum::{Charset, Type, Value};
use crate::error::Result;
use crate::output::{Heading, Output};
use crate::result::ResultColumn;

/// Bytes that are reserved for a row.
const ROW_BYTES: usize = 512;

/// Writes a row into an empty buffer.
pub(super) type RowEncoder = fn(&[Type], &[Value], &mut Vec<u8>);

pub(super) struct ResultWriter<'c, 'a> {
    packets: &'c mut Packets<'a>,
    status: Status,
    charset: Charset,
    encode: RowEncoder,
    buffer: Vec<u8>,
    has_begun: bool,
}

impl<'c, 'a> ResultWriter<'c, 'a> {
    pub(super) fn new(
        packets: &'c mut Packets<'a>,
        status: Status,
        charset: Charset,
        encode: RowEncoder,
    ) -> Self {
        ResultWriter { packets, status, charset, encode, buffer: Vec::new(), has_begun: false }
    }

    /// Whether columns were sent, so that the result must end with an EOF packet.
    pub(super) fn has_begun(&self) -> bool {
        self.has_begun
    }
}

impl Output for ResultWriter<'_, '_> {
    fn heading(&mut self, Heading { columns, encoded, .. }: &Heading) -> Result<()> {
        (self.buffer, self.has_begun) = (Vec::with_capacity(ROW_BYTES), !columns.is_empty());
        put_length(&mut self.buffer, columns.len() as u64);
        self.packets.send(&self.buffer)?;
        // Only latin1 changes the column definitions, so it bypasses the cached ones.
        if self.charset == Charset::Latin1 {
            return send_columns(self.packets, columns, self.status, self.charset);
        }
        let encode = || columns.iter().map(|it| response::column(it, self.charset)).collect();
        send_encoded(self.packets, encoded.get_or_init(encode), self.status)
    }

    fn row(&mut self, heading: &Heading, row: &[Value]) -> Result<()> {
        self.buffer.clear();
        (self.encode)(&heading.types, row, &mut self.buffer);
        self.packets.send(&self.buffer)
    }
}

/// Describes the columns or the parameters of a statement.
pub(super) fn send_columns(
    packets: &mut Packets<'_>,
    columns: &[ResultColumn],
    status: Status,
    charset: Charset,
) -> Result<()> {
    let encoded: Vec<_> = columns.iter().map(|it| response::column(it, charset)).collect();
    send_encoded(packets, &encoded, status)
}

fn send_encoded(packets: &mut Packets<'_>, columns: &[Vec<u8>], status: Status) -> Result<()> {
    columns.iter().try_for_each(|it| packets.send(it))?;
    if columns.is_empty() { Ok(()) } else { packets.send(&response::eof(status)) }
}
