//! Grammar of keys, indexes and foreign keys.

use super::ast::{Change, ForeignKeyClause, IndexClause, KeyPart, Reference};
use super::parser::Parser;
use crate::catalog::Action;
use crate::error::{Error, Result};

impl Parser<'_> {
    /// Parses what follows the name of an index.
    pub(super) fn index(&mut self, name: Option<String>, is_unique: bool) -> Result<IndexClause> {
        self.options()?;
        let parts = self.tuple(Self::key_part)?;
        let comment = self.options()?.into_iter().find_map(|it| match it {
            Change::Comment(comment) => Some(comment),
            _ => None,
        });
        Ok(IndexClause { name, parts, is_unique, comment: comment.unwrap_or_default() })
    }

    /// Parses the columns of a primary key.
    pub(super) fn primary_key(&mut self) -> Result<IndexClause> {
        let clause = self.index(None, true)?;
        if clause.parts.iter().any(|it| it.is_expression) {
            return Err(Error::unsupported("primary keys on an expression"));
        }
        Ok(clause)
    }

    fn key_part(&mut self) -> Result<KeyPart> {
        let is_expression = self.is_at("(");
        Ok(KeyPart {
            text: if is_expression {
                self.parenthesized(|it| it.text_of(Self::expr))?
            } else {
                self.name()?
            },
            is_expression,
            prefix: self.optional_tuple(Self::integer)?.pop(),
            is_descending: !self.eat("ASC") && self.eat("DESC"),
        })
    }

    /// Parses what follows `FOREIGN KEY`.
    pub(super) fn foreign_key(&mut self, name: Option<String>) -> Result<ForeignKeyClause> {
        Ok(ForeignKeyClause {
            name,
            index: self.optional_name()?,
            columns: self.tuple(Self::name)?,
            reference: self.reference()?,
        })
    }

    pub(super) fn reference(&mut self) -> Result<Reference> {
        let (table, columns) =
            (self.after("REFERENCES", Self::table_name)?, self.optional_tuple(Self::name)?);
        let mut reference =
            Reference { table, columns, on_delete: Action::None, on_update: Action::None };
        // InnoDB knows only the simple match.
        self.eat_any(&["MATCH SIMPLE", "MATCH FULL", "MATCH PARTIAL"]);
        while let Some(is_delete) = self.choose([("ON DELETE", true), ("ON UPDATE", false)]) {
            let action =
                self.choose(Action::ALL.map(|it| (it.name(), it))).ok_or_else(|| self.error())?;
            *(if is_delete { &mut reference.on_delete } else { &mut reference.on_update }) = action;
        }
        Ok(reference)
    }
}
