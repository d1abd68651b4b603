//! How rows become keys and values. The keys have the layout of TiDB.
//!
//! ```text
//!  row           't' table id "_r" handle                      -> the columns
//!  index entry   't' table id "_i" index id  values handle     -> handle
//!  unique entry  't' table id "_i" index id  values            -> handle
//!  guard         't' table id "_g" rest of either  stripe         never has a value: foreign keys lock it
//! ```
//!
//! The handle of a row is its primary key, or a generated number if the table has none. Values in keys are
//! memcomparable: their bytes have the order of the values. So the rows of a table are neighbours, and a condition on
//! the first columns of a key is a range.

pub(crate) mod entry;
pub mod key;
pub mod range;
pub mod row;
