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

    /// Returns the values that have come, each with its place.
    pub(super) fn known(&self) -> impl Iterator<Item = (usize, &T)> {
        self.values.iter().enumerate().filter_map(|(place, value)| Some((place, value.as_ref()?)))
    }

    /// Records a value. Returns all of them after the last.
    pub(super) fn set(&mut self, place: usize, value: T) -> Option<Vec<T>> {
        self.values[place] = Some(value);
        self.missing -= 1;
        (self.missing == 0).then(|| self.values.drain(..).flatten().collect())
    }
}
