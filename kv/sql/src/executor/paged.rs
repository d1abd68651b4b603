//! A list of rows that continues in a temporary file: [`Paged`].

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use super::memory::Reservation;
use super::sorter::{Keyed, account};
use super::spilled_row::{decode, encode};
use crate::error::Result;
use crate::spill::{Run, TempFile, TempSpace};
use crate::store::Interrupt;

/// The first rows take this part of a statement's memory, and each page of further ones that part.
const HEAD_SHARE: usize = 8;
const PAGE_SHARE: usize = 512;

/// Pages that stay in memory: enough for the row of a window, its peers and both ends of its frame.
const CACHED_PAGES: usize = 8;

/// Reads between two checks of the interrupt. One frame may have all rows.
const READS_PER_CHECK: usize = 256;

type Page = Vec<Rc<Keyed>>;

/// Rows by their positions. Reading is fast at a few places that move slowly.
pub(super) struct Paged<'a> {
    /// The rows before those in the file, and the rows after them.
    head: (Page, Reservation),
    tail: (Page, Reservation),
    len: usize,
    space: Arc<TempSpace>,
    file: Option<(TempFile, Run)>,
    /// The position of the first row of each page in the file.
    starts: Vec<usize>,
    /// Pages with their numbers, the last used one first.
    cache: RefCell<Vec<(usize, Page)>>,
    interrupt: &'a Interrupt,
    reads: Cell<usize>,
}

impl<'a> Paged<'a> {
    pub(super) fn new(
        space: &Arc<TempSpace>,
        memory: &Reservation,
        interrupt: &'a Interrupt,
    ) -> Paged<'a> {
        Paged {
            head: (Vec::new(), memory.sibling()),
            tail: (Vec::new(), memory.sibling()),
            len: 0,
            space: space.clone(),
            file: None,
            starts: Vec::new(),
            cache: RefCell::default(),
            interrupt,
            reads: Cell::new(0),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn push(&mut self, row: Keyed) -> Result<()> {
        if self.tail.1.is_beyond(PAGE_SHARE) {
            self.write_tail()?;
        }
        let fits = self.head.0.len() == self.len && !self.head.1.is_beyond(HEAD_SHARE);
        let (rows, memory) = if fits { &mut self.head } else { &mut self.tail };
        account(memory, &row)?;
        rows.push(Rc::new(row));
        self.len += 1;
        Ok(())
    }

    /// Returns the row at a position below its length.
    pub(super) fn get(&self, at: usize) -> Result<Rc<Keyed>> {
        self.reads.set(self.reads.get() + 1);
        if self.reads.get().is_multiple_of(READS_PER_CHECK) {
            self.interrupt.check()?;
        }
        let in_tail = || self.tail.0.get((at + self.tail.0.len()).checked_sub(self.len)?);
        if let Some(row) = self.head.0.get(at).or_else(in_tail) {
            return Ok(row.clone());
        }
        let number = self.starts.partition_point(|it| *it <= at) - 1;
        let mut cache = self.cache.borrow_mut();
        match cache.iter().position(|it| it.0 == number) {
            Some(place) => cache[..=place].rotate_right(1),
            None => cache.insert(0, (number, self.read_page(number)?)),
        }
        cache.truncate(CACHED_PAGES);
        Ok(cache[0].1[at - self.starts[number]].clone())
    }

    /// Returns the number of rows that satisfy a condition, which holds for the first rows only. The search walks from a guess.
    pub(super) fn count_from(
        &self,
        mut guess: usize,
        holds: impl Fn(&Keyed) -> bool,
    ) -> Result<usize> {
        while guess > 0 && !holds(&*self.get(guess - 1)?) {
            guess -= 1;
        }
        while guess < self.len && holds(&*self.get(guess)?) {
            guess += 1;
        }
        Ok(guess)
    }

    fn write_tail(&mut self) -> Result<()> {
        let (file, run) = match &mut self.file {
            Some(file) => file,
            none => none.insert((self.space.create()?, Run::default())),
        };
        self.starts.push(self.len - self.tail.0.len());
        self.tail.1 = self.tail.1.sibling();
        file.add_block(run, self.tail.0.drain(..).map(|it| (it.0.clone(), encode(&it.1))))
    }

    fn read_page(&self, number: usize) -> Result<Page> {
        let (file, run) = self.file.as_ref().expect("it has written the page");
        let pairs = file.read_block(run, number)?.into_iter();
        pairs.map(|(key, row)| Ok(Rc::new((key.into(), decode(&row)?)))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Kind;

    #[test]
    fn an_interrupt_ends_a_walk_over_many_rows() {
        let interrupt = Interrupt::default();
        let mut rows =
            Paged::new(&Arc::default(), &Reservation::new(&Arc::default(), 1 << 30), &interrupt);
        (0..1000).for_each(|_| rows.push(Keyed::default()).unwrap());
        assert_eq!(rows.count_from(0, |_| true), Ok(1000));
        interrupt.raise(false);
        assert_eq!(rows.count_from(0, |_| true).unwrap_err().kind, Kind::Interrupted);
    }
}
