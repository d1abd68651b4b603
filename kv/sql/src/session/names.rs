//! The names of the character sets and collations that a connection can have.

use crate::datum::{Charset, Collation};

pub(super) const LATIN1: &str = "latin1";

/// The collations of `latin1` that a connection can have, with their ids. Its literals are ASCII, which the collation
/// beside each orders alike.
pub(super) const LATIN1_COLLATIONS: [(Collation, &str, u16); 2] =
    [(Collation::Mb3General, "latin1_swedish_ci", 8), (Collation::Mb3Bin, "latin1_bin", 47)];

/// Returns the collation of literals for a value of `collation_connection`, and the normal form of that value.
pub(super) fn connection_collation(name: &str) -> Option<(Collation, &'static str)> {
    let latin1 = LATIN1_COLLATIONS.iter().find(|it| it.1.eq_ignore_ascii_case(name));
    latin1.map(|it| (it.0, it.1)).or_else(|| Collation::named(name).map(|it| (it, it.name())))
}

/// Returns the name of the default collation of a character set that a connection can have.
pub(super) fn default_collation(charset: &str) -> &'static str {
    Charset::named(charset).map_or(LATIN1_COLLATIONS[0].1, |it| Collation::default_of(it).name())
}

pub(super) fn charset_of(collation: &str) -> &str {
    collation.split('_').next().unwrap_or_default()
}
