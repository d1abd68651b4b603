//! Writes that change a part of a value, or copy a key.

use bytes::{Bytes, BytesMut};
use engine::Cf;

use proto::outcome::{Failure, Response};
use types::decimal;

use super::command::Expiry;
use super::error::Result;
use super::write::Writer;

impl Writer<'_> {
    /// Adds to a decimal fraction.
    pub(crate) fn add_float(&mut self, cf: Cf, user_key: &[u8], delta: &[u8]) -> Result<Response> {
        let (key, before) = self.look(cf, user_key)?;
        let number = before.as_ref().map_or(&b"0"[..], |before| &before.data);
        let sum = decimal::add(number, delta)?;
        self.replace_data(cf, key, before.as_ref(), &sum);
        Ok(Response::Value(Some(sum)))
    }

    /// Overwrites a part of a value; zeros fill the gap behind a shorter one.
    pub(crate) fn set_range(
        &mut self,
        cf: Cf,
        user_key: &[u8],
        offset: u64,
        part: &[u8],
    ) -> Result<Response> {
        let (key, before) = self.look(cf, user_key)?;
        let data = before.as_ref().map(|before| before.data.clone()).unwrap_or_default();
        if part.is_empty() {
            return Ok(Response::Count(data.len() as u64));
        }
        let data = self.stretched(&data, offset, part.len())?;
        let data = overwritten(data, offset, part);
        self.replace_data(cf, key, before.as_ref(), &data);
        Ok(Response::Count(data.len() as u64))
    }

    /// Sets a bit of a value, counted from the highest bit of the first byte. Answered by the previous
    /// bit.
    pub(crate) fn set_bit(
        &mut self,
        cf: Cf,
        user_key: &[u8],
        offset: u64,
        bit: bool,
    ) -> Result<Response> {
        let (key, before) = self.look(cf, user_key)?;
        let data = before.as_ref().map(|before| before.data.clone()).unwrap_or_default();
        let data = self.stretched(&data, offset / 8, 1)?;
        let mask = 0x80 >> (offset % 8);
        let byte = data[(offset / 8) as usize];
        let changed = if bit { byte | mask } else { byte & !mask };
        let data = overwritten(data, offset / 8, &[changed]);
        self.replace_data(cf, key, before.as_ref(), &data);
        Ok(Response::Integer(i64::from(byte & mask != 0)))
    }

    /// Copies a key and its expiry to another key; with `moves`, removes the first.
    pub(crate) fn copy_key(
        &mut self,
        cf: Cf,
        (from, to): (&[u8], &[u8]),
        replaces: bool,
        moves: bool,
    ) -> Result<Response> {
        let (source, value) = self.look(cf, from)?;
        let Some(value) = value else {
            return if moves {
                Err(Failure::NoSuchKey.into())
            } else {
                Ok(Response::Changed(false))
            };
        };
        let (target, before) = self.look(cf, to)?;
        if before.is_some() && !replaces {
            return Ok(Response::Changed(false));
        }
        if source == target {
            return Ok(Response::Changed(true));
        }
        let stored = self.stored(cf, &target)?;
        let expiry = value.expiry.map_or(Expiry::Never, Expiry::At);
        self.replace(cf, target, stored.as_ref(), &value.data, expiry);
        if moves {
            self.remove(cf, source, &value);
        }
        Ok(Response::Changed(true))
    }

    /// Returns a copy of a value, extended to hold `len` bytes from `offset` on.
    fn stretched(&self, data: &Bytes, offset: u64, len: usize) -> Result<BytesMut> {
        let end = usize::try_from(offset).unwrap_or(usize::MAX).saturating_add(len);
        self.check_value(end)?;
        let mut out = BytesMut::zeroed(end.max(data.len()));
        out[..data.len()].copy_from_slice(data);
        Ok(out)
    }
}

/// Returns a value with `part` written at `offset`, within its length.
fn overwritten(mut data: BytesMut, offset: u64, part: &[u8]) -> BytesMut {
    data[offset as usize..][..part.len()].copy_from_slice(part);
    data
}
