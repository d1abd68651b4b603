//! The program that a SQL server sends with a scan: [`ScanProgram`].

use bytes::Bytes;
use node::{Outcome, ReadTask};
use proto::frame::Frame;
use proto::txn::changes::Query;
use proto::txn::{Read, pushdown};
use proto::{Message, Request};

use super::turn::Turn;

/// A program, with the limit of its scan.
#[derive(Debug)]
#[cfg_attr(not(feature = "pushdown"), expect(dead_code, reason = "programs are ignored"))]
pub(crate) struct ScanProgram {
    program: Bytes,
    rows_max: usize,
}

impl ScanProgram {
    /// Returns the program in the frame of a message, if that is a scan with one.
    pub(crate) fn of(message: &Message, frame: &Frame) -> Option<Box<ScanProgram>> {
        let Message::Request(Request::TxnRead(Read::Scan { limit, .. })) = message else {
            return None;
        };
        Some(Box::new(ScanProgram {
            program: pushdown::program_of(frame)?,
            rows_max: *limit as usize,
        }))
    }

    /// Returns it as a query for changes, if it is one.
    pub(crate) fn query(&self) -> Option<Box<Query>> {
        Query::of_program(&self.program).map(Box::new)
    }

    /// Runs a scan through it, in a turn of the read pool or else without blocking. `None` means that this may block, or
    /// that the scan has to return plain pairs.
    #[cfg(feature = "pushdown")]
    pub(super) fn run<R>(&self, task: &ReadTask<R>, turn: Option<Turn>) -> Option<Outcome> {
        expr::reduce(&self.program, self.rows_max, turn.is_none(), |reducer| match turn {
            Some(turn) => task.reduce(&mut turn.limit(reducer)),
            None => task.reduce_nowait(&mut Turn::quick().limit(reducer)),
        })
    }

    #[cfg(not(feature = "pushdown"))]
    pub(super) fn run<R>(&self, _: &ReadTask<R>, _: Option<Turn>) -> Option<Outcome> {
        None
    }
}
