//! The results of a request's parts, which arrive in any order: [`Places`].

/// One place for the result of each part.
#[derive(Debug)]
pub(super) struct Places<T> {
    values: Vec<Option<T>>,
    missing: usize,
}

impl<T> Places<T> {
    pub(super) fn new(count: usize) -> Places<T> {
        Places { values: (0..count).map(|_| None).collect(), missing: count }
    }

    /// Records a value. Returns all of them after the last.
    pub(super) fn set(&mut self, place: usize, value: T) -> Option<Vec<T>> {
        self.values[place] = Some(value);
        self.missing -= 1;
        (self.missing == 0).then(|| self.values.drain(..).flatten().collect())
    }
}
