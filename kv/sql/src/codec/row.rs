//! The value of a row's key: its cells, each with the id of its column. [`expr::row`] has the format.

pub use expr::row::{Cell, decode_cell, encode, split};
pub(crate) use expr::row::{decode_datum, encode_data, has_column, visit};
