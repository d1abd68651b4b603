//! Turns the work that a scan [pushes down](Scan::pushed) into a program for the stores.

use std::sync::Arc;

use bytes::Bytes;
use expr::program::{self, Program};

use super::{Evaluator, Executor};
use crate::codec::range::KeyRange;
use crate::error::Result;
use crate::plan::{Expr, Reduction, Scan};
use crate::store::Cursor;

impl Executor<'_> {
    /// Returns a program that passes all pairs unchanged. It makes the store take its faster way.
    pub(super) fn plain_program(&self) -> Option<Bytes> {
        self.keyed_program(None)
    }

    /// Returns a program that passes all keys, with the columns of these ids; `None` keeps the values whole.
    pub(super) fn keyed_program(&self, outputs: Option<Vec<u32>>) -> Option<Bytes> {
        let mut program = Program::default();
        (program.has_keys, program.outputs) = (true, outputs);
        self.resources.pushes_down.then(|| program.encode())
    }

    /// Returns a cursor over the pairs of some sorted ranges, which reads them in few requests.
    pub(super) fn plain_cursor(&mut self, ranges: Vec<KeyRange>) -> Result<Cursor> {
        self.cursor_with(self.plain_program(), ranges)
    }

    /// The same for the ranges of a scan, whose pairs may lack what nothing reads.
    pub(super) fn lookup_cursor(&mut self, scan: &Scan, ranges: Vec<KeyRange>) -> Result<Cursor> {
        // Entries are merged with those of the transaction by their values.
        match scan.index.is_some() && self.has_written_rows(&scan.source)? {
            true => self.plain_cursor(ranges),
            false => self.cursor_with(self.projecting_program(scan), ranges),
        }
    }

    /// Returns a program that passes all pairs of a scan, without the parts that nothing reads.
    pub(super) fn projecting_program(&self, scan: &Scan) -> Option<Bytes> {
        self.keyed_program(self.outputs(scan))
    }

    fn cursor_with(&mut self, program: Option<Bytes>, ranges: Vec<KeyRange>) -> Result<Cursor> {
        let is_merged = self.txn()?.has_written(&span_of(&ranges))?;
        let mut cursor = Cursor::over(ranges, false, None);
        program.into_iter().for_each(|it| cursor.push_down(it));
        cursor.share_requests(!is_merged);
        Ok(cursor)
    }

    /// Returns the program of a scan, or a plain one if the first is too large. If the pairs are merged with the transaction's own
    /// writes, the stores cannot tell which rows come first or belong together.
    pub(super) fn program(
        &mut self,
        scan: &Scan,
        is_merged: bool,
        rows_read: usize,
    ) -> Option<Bytes> {
        let (Scan { source, pushed, .. }, mut program) = (scan, Program::default());
        program.has_keys = is_merged || scan.index.is_some() || self.reads(source.key_slot());
        program.outputs = self.outputs(scan);
        let (mut inputs, (filters, is_complete)) =
            (Vec::new(), self.runtime_filters(scan, rows_read));
        let mut convert =
            |expr: &Expr| expr.rewrite(&mut |leaf| self.leaf(scan, leaf, &mut inputs));
        program.conditions =
            pushed.conditions.iter().chain(&filters).map(&mut convert).collect::<Option<_>>()?;
        program.reduction = match pushed.reduction.as_ref().filter(|_| is_complete && !is_merged) {
            None => program::Reduction::Rows,
            Some(Reduction::Top(keys, count)) => {
                let keys = keys.iter().map(|it| Some((convert(&it.expr)?, it.is_descending)));
                program::Reduction::Top(keys.collect::<Option<_>>()?, *count)
            }
            Some(Reduction::Groups(keys, folds)) => {
                let keys = keys.iter().map(&mut convert).collect::<Option<_>>()?;
                let folds = folds.iter().map(|(fold, argument)| Some((*fold, convert(argument)?)));
                program::Reduction::Groups(keys, folds.collect::<Option<_>>()?)
            }
        };
        let columns = inputs.into_iter().map(|at: usize| &source.table.columns[at]);
        program.inputs = columns.map(|it| (it.id, it.ty.clone(), it.initial_value())).collect();
        // Even an empty program makes the store take its faster way.
        Some(program.encode())
            .filter(|it| it.len() <= program::BYTES_MAX)
            .or_else(|| self.plain_program().filter(|_| rows_read == 0))
    }

    /// Returns the sorted ids of the columns that the stores have to send for a scan; `None` if its values stay whole.
    fn outputs(&self, scan @ Scan { source, .. }: &Scan) -> Option<Vec<u32>> {
        if scan.index.is_some() {
            return scan.has_handles_in_keys().then(Vec::new);
        }
        if source.columns().all(|slot| self.reads(slot)) {
            return None;
        }
        let columns = source.columns().zip(&source.table.columns);
        let read = columns.filter(|(slot, _)| self.reads(*slot));
        let mut ids: Vec<u32> = read.map(|(_, column)| column.id).collect();
        ids.sort_unstable();
        Some(ids)
    }

    /// Converts a column of the table to an input, whose positions are listed in `inputs`, and the rest to constants.
    fn leaf(&mut self, scan: &Scan, leaf: &Expr, inputs: &mut Vec<usize>) -> Option<program::Expr> {
        let Some(slot) = leaf.as_slot().filter(|it| scan.source.columns().contains(it)) else {
            return self.eval(leaf).ok().map(program::Expr::Constant);
        };
        let column = slot - scan.source.first;
        let at = inputs.iter().position(|it| *it == column).unwrap_or_else(|| {
            inputs.push(column);
            inputs.len() - 1
        });
        Some(program::Expr::Field(Arc::new(at.into())))
    }
}

/// Returns the keys from the first to the last of some sorted ranges.
pub(super) fn span_of(ranges: &[KeyRange]) -> KeyRange {
    let start = ranges.first().map(|it| it.start.clone()).unwrap_or_default();
    KeyRange { start, end: ranges.last().map(|it| it.end.clone()).unwrap_or_default() }
}
