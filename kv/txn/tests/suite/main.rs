//! Tests of what the course leaves to the reader, and of the whole against a model.

mod async_commit;
mod bulk;
mod changes;
mod encodings;
mod gaps;
mod garbage;
mod model;
mod pessimistic;
mod reduce;
mod scan;
mod unlocked;
mod vacancies;
mod versions;
mod written;

use txn_testkit::store;
