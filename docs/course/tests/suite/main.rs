//! The commands of learners and teachers, run on a miniature course.

#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]

mod learner;
mod miniature;
mod teacher;
