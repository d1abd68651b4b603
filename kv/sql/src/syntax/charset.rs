//! Grammar of character sets and collations. Those that are not implemented are refused.

use super::parser::Parser;
use crate::datum::{Charset, Collation};
use crate::error::{Error, Result, bail};

impl Parser<'_> {
    /// Parses the name of a character set.
    pub(super) fn charset(&mut self) -> Result<Charset> {
        let name = self.word()?;
        let charset = Charset::named(&name).or(self.is_stored.then_some(Charset::Utf8mb4));
        charset
            .ok_or_else(|| Error::unsupported(&format!("the character set '{name}'; use utf8mb4")))
    }

    /// Parses the name of a collation.
    pub(super) fn collation(&mut self) -> Result<Collation> {
        let name = self.word()?.to_ascii_lowercase();
        let collation = Collation::named(&name).or(self.is_stored.then(|| old_collation(&name)));
        collation.ok_or_else(|| {
            Error::unsupported(&format!("the collation '{name}'; see SHOW COLLATION"))
        })
    }

    /// Consumes the name of the character set `binary`, if it comes next.
    pub(super) fn eat_binary(&mut self) -> bool {
        let start = self.at;
        let is_binary = self.word().is_ok_and(|it| it.eq_ignore_ascii_case("binary"));
        if !is_binary {
            self.at = start;
        }
        is_binary
    }
}

/// Returns the collation that version 0.1.0 used for any name in lower case.
pub(crate) fn old_collation(name: &str) -> Collation {
    if name.ends_with("_ci") { Collation::Legacy } else { Collation::Binary }
}

/// Returns the collation that a `CHARACTER SET` and a `COLLATE` clause choose together.
pub(super) fn chosen(
    charset: Option<Charset>,
    collation: Option<Collation>,
) -> Result<Option<Collation>> {
    if let Some((charset, collation)) = charset.zip(collation)
        && collation.charset() != charset
    {
        bail!(
            CollationOfOtherCharset,
            "COLLATION '{}' is not valid for CHARACTER SET '{}'",
            collation.name(),
            charset.name()
        );
    }
    Ok(collation.or(charset.map(Collation::default_of)))
}
