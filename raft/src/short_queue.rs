//! A queue whose first item takes no allocation: [`ShortQueue`].
//!
//! A store may have many groups, most of which have one entry on its way, or none. With a `VecDeque` for each step of that
//! way, every entry would allocate buffers that the next tick frees.

use std::collections::VecDeque;

/// A double-ended queue. Invariant: `rest` has items only if there is a `front`.
#[derive(Clone, Debug)]
pub(crate) struct ShortQueue<T> {
    front: Option<T>,
    #[expect(clippy::box_collection, reason = "most queues have no rest, and there are many")]
    rest: Option<Box<VecDeque<T>>>,
}

impl<T> Default for ShortQueue<T> {
    fn default() -> ShortQueue<T> {
        ShortQueue { front: None, rest: None }
    }
}

impl<T> ShortQueue<T> {
    pub(crate) fn len(&self) -> usize {
        usize::from(self.front.is_some()) + self.rest.as_ref().map_or(0, |rest| rest.len())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.front.is_none()
    }

    pub(crate) fn front(&self) -> Option<&T> {
        self.front.as_ref()
    }

    pub(crate) fn back(&self) -> Option<&T> {
        self.rest.as_ref().and_then(|rest| rest.back()).or(self.front.as_ref())
    }

    pub(crate) fn back_mut(&mut self) -> Option<&mut T> {
        self.rest.as_mut().and_then(|rest| rest.back_mut()).or(self.front.as_mut())
    }

    pub(crate) fn push_back(&mut self, item: T) {
        match self.front {
            None => self.front = Some(item),
            Some(_) => self.rest.get_or_insert_default().push_back(item),
        }
    }

    pub(crate) fn pop_front(&mut self) -> Option<T> {
        let next = self.rest.as_mut().and_then(|rest| rest.pop_front());
        std::mem::replace(&mut self.front, next)
    }

    pub(crate) fn pop_back(&mut self) -> Option<T> {
        self.rest.as_mut().and_then(|rest| rest.pop_back()).or_else(|| self.front.take())
    }

    pub(crate) fn clear(&mut self) {
        self.front = None;
        self.rest.iter_mut().for_each(|rest| rest.clear());
    }

    /// Returns the first item that is not `is_before`, by binary search.
    pub(crate) fn search(&self, is_before: impl Fn(&T) -> bool) -> Option<&T> {
        self.front.as_ref().filter(|front| !is_before(front)).or_else(|| {
            let rest = self.rest.as_ref()?;
            rest.get(rest.partition_point(&is_before))
        })
    }

    /// Frees the buffer if it holds nothing.
    pub(crate) fn release_buffer(&mut self) {
        self.rest.take_if(|rest| rest.is_empty());
    }

    fn iter(&self) -> impl Iterator<Item = &T> {
        self.front.iter().chain(self.rest.iter().flat_map(|rest| rest.iter()))
    }
}

impl<T: PartialEq> PartialEq for ShortQueue<T> {
    fn eq(&self, other: &ShortQueue<T>) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<T: Eq> Eq for ShortQueue<T> {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_does_what_a_deque_does_after_any_seven_operations() {
        for script in 0..5_u32.pow(7) {
            let (mut queue, mut model) = (ShortQueue::default(), VecDeque::new());
            for step in 0..7 {
                match script / 5_u32.pow(step) % 5 {
                    0 => _ = (queue.push_back(step), model.push_back(step)),
                    1 => assert_eq!(queue.pop_front(), model.pop_front()),
                    2 => assert_eq!(queue.pop_back(), model.pop_back()),
                    3 => _ = (queue.clear(), model.clear()),
                    _ => queue.release_buffer(),
                }
            }
            assert!(queue.iter().eq(&model), "script {script}");
            assert_eq!((queue.len(), queue.is_empty()), (model.len(), model.is_empty()));
            assert_eq!((queue.front(), queue.back()), (model.front(), model.back()));
            assert_eq!(queue.back_mut(), model.back_mut());
            for least in 0..8 {
                assert_eq!(queue.search(|it| *it < least), model.iter().find(|it| **it >= least));
            }
            assert_eq!(queue == ShortQueue::default(), model.is_empty());
        }
    }
}
