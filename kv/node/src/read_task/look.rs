//! Copies the keys of a [`Look`](crate::raw::hold::look::Look) from a view: [`LookTask`].

use std::sync::Arc;

use bytes::Bytes;
use engine::{NoWait, View};
use proto::outcome::{Failure, Response, Time};

use crate::raw::error::{Error, Result};
use crate::raw::format::split_held;
use crate::raw::hold::look::Seen;
use crate::raw::hold::{Key, Stamp};
use crate::raw::read::{ANSWER_BYTES_MAX, key_of};
use crate::raw::read_ahead;

/// The read of a look.
#[derive(Debug)]
pub(crate) struct LookTask {
    pub(crate) keys: Vec<Key>,
    /// It has all writes up to the stamp.
    pub(crate) view: Arc<dyn View>,
    pub(crate) stamp: Stamp,
    pub(crate) time: Time,
}

impl LookTask {
    pub(crate) fn run(&self) -> Response {
        let may_help = self.keys.len() > 1 && self.view.starts_reads();
        let read = may_help.then(|| NoWait::run(&self.view, |view| self.read(view))).flatten();
        let read = read.unwrap_or_else(|| {
            if may_help {
                read_ahead::load_keys(&self.view, &self.keys);
            }
            self.read(&*self.view)
        });
        read.unwrap_or_else(Error::into_response)
    }

    fn read(&self, view: &dyn View) -> Result<Response> {
        let (mut values, mut bytes) = (Vec::with_capacity(self.keys.len()), 0);
        for (cf, key) in &self.keys {
            let value = view.get(*cf, &key_of(key)?)?;
            if value.as_ref().and_then(split_held).is_some() {
                return Err(Failure::Conflict.into());
            }
            bytes += value.as_ref().map_or(0, Bytes::len);
            if bytes > ANSWER_BYTES_MAX {
                return Err(Failure::TooMuch { limit: ANSWER_BYTES_MAX }.into());
            }
            values.push(value);
        }
        Ok(Seen { time: self.time, copy: Some((self.stamp, values)) }.encode())
    }
}
