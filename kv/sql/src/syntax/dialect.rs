//! The modes of `sql_mode` that change how a statement is read: [`Dialect`].
//!
//! The catalog keeps all text in the default dialect, so that it means the same to every session.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Dialect {
    /// `ANSI_QUOTES`: double quotes enclose a name instead of a string.
    pub(super) has_ansi_quotes: bool,
    /// `PIPES_AS_CONCAT`: `||` is `CONCAT` instead of `OR`.
    pub(super) pipes_concatenate: bool,
    /// `REAL_AS_FLOAT`: `REAL` is `FLOAT` instead of `DOUBLE`.
    pub(super) real_is_float: bool,
}

impl Dialect {
    /// Reads a value of `sql_mode` in its normal form.
    pub(crate) fn new(modes: &str) -> Dialect {
        Dialect {
            has_ansi_quotes: modes.contains("ANSI_QUOTES"),
            pipes_concatenate: modes.contains("PIPES_AS_CONCAT"),
            real_is_float: modes.contains("REAL_AS_FLOAT"),
        }
    }
}
