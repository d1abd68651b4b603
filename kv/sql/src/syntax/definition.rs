//! Grammar of schema changes.

use super::ast::{Change, ColumnCollation, Definition, Position};
use super::charset::chosen;
use super::parser::Parser;
use crate::catalog::{Check, Column};
use crate::datum::{Charset, Collation, Type};
use crate::error::{Error, Result};

/// Options that have no meaning here. Each is followed by a word.
const IGNORED_OPTIONS: &[&str] = &["ENGINE", "ROW_FORMAT", "ALGORITHM", "LOCK", "USING"];

/// The clauses of a column that choose its collation.
#[derive(Default)]
struct TextClauses {
    charset: Option<Charset>,
    collation: Option<Collation>,
    is_binary: bool,
}

impl TextClauses {
    fn collation(self) -> Result<ColumnCollation> {
        let binary = self.charset.filter(|_| self.is_binary).map(Collation::bin_of);
        Ok(match chosen(self.charset, self.collation.or(binary))? {
            Some(collation) => ColumnCollation::Own(collation),
            None if self.is_binary => ColumnCollation::InheritedBinary,
            None => ColumnCollation::Inherited,
        })
    }
}

impl Parser<'_> {
    pub(super) fn definition(&mut self) -> Result<Definition> {
        Ok(if self.eat("CREATE") {
            self.create()?
        } else if self.eat_any(&["DROP DATABASE", "DROP SCHEMA"]) {
            Definition::DropDatabase { is_optional: self.eat("IF EXISTS"), name: self.name()? }
        } else if let Some(is_view) = self.choose([("DROP TABLE", false), ("DROP VIEW", true)]) {
            let (is_optional, names) = (self.eat("IF EXISTS"), self.list(Self::table_name)?);
            self.eat_any(&["CASCADE", "RESTRICT"]);
            Definition::Drop { names, is_view, is_optional }
        } else if self.eat("DROP INDEX") {
            let changes = vec![Change::DropIndex(self.name()?)];
            Definition::AlterTable(self.after("ON", Self::table_name)?, changes)
        } else if self.eat_any(&["TRUNCATE TABLE", "TRUNCATE"]) {
            Definition::Truncate(self.table_name()?)
        } else if self.eat("RENAME TABLE") {
            Definition::Rename(
                self.list(|it| Ok((it.table_name()?, it.after("TO", Self::table_name)?)))?,
            )
        } else {
            let name = self.after("ALTER TABLE", Self::table_name)?;
            Definition::AlterTable(
                name,
                self.list(Self::alteration)?.into_iter().flatten().collect(),
            )
        })
    }

    fn create(&mut self) -> Result<Definition> {
        self.refuse(&[
            "TEMPORARY TABLE",
            "TRIGGER",
            "PROCEDURE",
            "FUNCTION",
            "EVENT",
            "FULLTEXT",
            "SPATIAL",
            "ROLE",
        ])?;
        if self.eat_any(&["DATABASE", "SCHEMA"]) {
            let (is_optional, name) = (self.eat("IF NOT EXISTS"), self.name()?);
            let collation = match self.options()?.pop() {
                Some(Change::Collation(collation)) => collation,
                _ => Collation::default(),
            };
            return Ok(Definition::CreateDatabase { name, collation, is_optional });
        }
        if let Some(is_unique) = self.choose([("INDEX", false), ("UNIQUE INDEX", true)]) {
            let name = Some(self.name()?);
            self.options()?;
            let (table, columns) =
                (self.after("ON", Self::table_name)?, self.key_columns(is_unique)?);
            return Ok(Definition::AlterTable(
                table,
                vec![Change::Index { name, columns, is_unique }],
            ));
        }
        if let Some(or_replace) = self.choose([("VIEW", false), ("OR REPLACE VIEW", true)]) {
            let (name, columns) = (self.table_name()?, self.optional_tuple(Self::name)?);
            let query = self.after("AS", |parser| parser.text_of(Self::query))?;
            return Ok(Definition::CreateView { name, columns, query, or_replace });
        }
        self.expect("TABLE")?;
        let (is_optional, name) = (self.eat("IF NOT EXISTS"), self.table_name()?);
        let like = self.clause("LIKE", Self::table_name)?;
        let elements = self.optional_tuple(Self::element)?;
        let changes = self.options()?.into_iter().chain(elements.into_iter().flatten()).collect();
        self.refuse(&["PARTITION BY"])?;
        if self.eat_any(&["AS", "SELECT"]) {
            return Err(Error::unsupported(
                "CREATE TABLE ... SELECT; create the table, then INSERT ... SELECT",
            ));
        }
        Ok(Definition::CreateTable { name, like, changes, is_optional })
    }

    /// Parses the options of a database, a table or an index.
    fn options(&mut self) -> Result<Vec<Change>> {
        let (mut changes, mut charset, mut collation) = (Vec::new(), None, None);
        loop {
            self.eat("DEFAULT");
            if self.eat_any(&["AUTO_INCREMENT =", "AUTO_INCREMENT"]) {
                changes.push(Change::AutoIncrement(self.integer()?));
            } else if self.eat_any(&["COLLATE =", "COLLATE"]) {
                collation = Some(self.collation()?);
            } else if self.eat_any(&["CHARACTER SET =", "CHARACTER SET", "CHARSET =", "CHARSET"]) {
                charset = Some(self.charset()?);
            } else if self.eat_any(&["COMMENT =", "COMMENT"]) {
                changes.push(Change::Comment(self.string()?));
            } else if self.eat_any(IGNORED_OPTIONS) {
                self.eat("=");
                self.word()?;
            } else if self.eat_any(&["KEY_BLOCK_SIZE =", "STATS_PERSISTENT =", "MAX_ROWS ="]) {
                self.primary()?;
            } else if !self.eat_any(&["DISABLE KEYS", "ENABLE KEYS"]) {
                changes.extend(chosen(charset, collation)?.map(Change::Collation));
                return Ok(changes);
            }
        }
    }

    fn alteration(&mut self) -> Result<Vec<Change>> {
        let change = if self.eat_any(&["ADD COLUMN", "ADD"]) {
            if self.is_at("(") {
                return Ok(self.tuple(Self::element)?.into_iter().flatten().collect());
            }
            return self.element();
        } else if self.eat_any(&["MODIFY COLUMN", "MODIFY"]) {
            let name = self.name()?;
            return self.column(Some(name.clone()), name);
        } else if self.eat_any(&["CHANGE COLUMN", "CHANGE"]) {
            let (old, new) = (self.name()?, self.name()?);
            return self.column(Some(old), new);
        } else if self.eat("DROP PRIMARY KEY") {
            Change::DropPrimaryKey
        } else if self.eat_any(&["DROP INDEX", "DROP KEY"]) {
            Change::DropIndex(self.name()?)
        } else if self.eat("DROP CHECK") {
            Change::DropCheck(self.name()?)
        } else if self.eat("DROP FOREIGN KEY") {
            Change::DropForeignKey(self.name()?)
        } else if self.eat("DROP CONSTRAINT") {
            Change::DropConstraint(self.name()?)
        } else if self.eat_any(&["DROP COLUMN", "DROP"]) {
            Change::DropColumn(self.name()?)
        } else if self.eat_any(&["CONVERT TO CHARACTER SET", "CONVERT TO CHARSET"]) {
            Change::Convert(
                chosen(Some(self.charset()?), self.clause("COLLATE", Self::collation)?)?
                    .unwrap_or_default(),
            )
        } else if self.eat("RENAME COLUMN") {
            Change::RenameColumn(self.name()?, self.after("TO", Self::name)?)
        } else if self.eat_any(&["RENAME INDEX", "RENAME KEY"]) {
            Change::RenameIndex(self.name()?, self.after("TO", Self::name)?)
        } else if self.eat_any(&["RENAME TO", "RENAME AS", "RENAME"]) {
            Change::Rename(self.table_name()?)
        } else if self.eat_any(&["ALTER COLUMN", "ALTER"]) {
            let (name, is_set) = (self.name()?, !self.eat("DROP DEFAULT"));
            Change::Default(
                name,
                is_set.then(|| self.after("SET DEFAULT", Self::default_value)).transpose()?,
            )
        } else {
            return self.options();
        };
        Ok(vec![change])
    }

    /// Parses a column, a key or a constraint.
    fn element(&mut self) -> Result<Vec<Change>> {
        self.refuse(&["FULLTEXT", "SPATIAL"])?;
        let name = if self.eat("CONSTRAINT") { self.optional_name()? } else { None };
        let keys = [
            ("UNIQUE KEY", true),
            ("UNIQUE INDEX", true),
            ("UNIQUE", true),
            ("KEY", false),
            ("INDEX", false),
        ];
        let change = if self.eat("PRIMARY KEY") {
            self.optional_name()?;
            Change::PrimaryKey(self.key_columns(true)?)
        } else if let Some(is_unique) = self.choose(keys) {
            Change::Index {
                name: self.optional_name()?.or(name),
                columns: self.key_columns(is_unique)?,
                is_unique,
            }
        } else if self.is_at("CHECK") {
            self.check(name)?
        } else if self.eat("FOREIGN KEY") {
            return Err(foreign_key());
        } else {
            let name = self.name()?;
            return self.column(None, name);
        };
        Ok(vec![change])
    }

    fn column(&mut self, replaces: Option<String>, name: String) -> Result<Vec<Change>> {
        let unique = || Change::Index { name: None, columns: vec![name.clone()], is_unique: true };
        let is_auto_increment = self.is_at("SERIAL");
        let (ty, limits) = self.data_type()?;
        let mut column =
            Column { name: name.clone(), ty, limits, is_auto_increment, ..Column::default() };
        let (mut changes, mut text) =
            (Vec::from_iter(is_auto_increment.then(unique)), TextClauses::default());
        loop {
            if let Some(is_not_null) = self.choose([("NOT NULL", true), ("NULL", false)]) {
                column.is_not_null = is_not_null;
            } else if self.eat("DEFAULT") {
                column.default = Some(self.default_value()?);
            } else if self.eat("ON UPDATE") {
                column.on_update = Some(self.default_value()?);
            } else if self.eat("AUTO_INCREMENT") {
                column.is_auto_increment = true;
            } else if self.eat("COMMENT") {
                column.comment = self.string()?;
            } else if self.eat_any(&["PRIMARY KEY", "KEY"]) {
                changes.push(Change::PrimaryKey(vec![name.clone()]));
            } else if self.eat_any(&["UNIQUE KEY", "UNIQUE"]) {
                changes.push(unique());
            } else if self.eat("CONSTRAINT") || self.is_at("CHECK") {
                let name = self.optional_name()?;
                changes.push(self.check(name)?);
            } else if self.eat("REFERENCES") {
                return Err(foreign_key());
            } else if self.eat_any(&["GENERATED", "AS"]) {
                return Err(Error::unsupported("generated columns"));
            } else if !self.text_clause(&mut text, &mut column.ty)? {
                break;
            }
        }
        let position = if self.eat("FIRST") {
            Some(Position::First)
        } else {
            self.clause("AFTER", Self::name)?.map(Position::After)
        };
        changes
            .insert(0, Change::Column { replaces, column, collation: text.collation()?, position });
        Ok(changes)
    }

    /// Parses a clause of a column that concerns its collation, and returns whether there was one.
    fn text_clause(&mut self, clauses: &mut TextClauses, ty: &mut Type) -> Result<bool> {
        let is_charset = self.eat_any(&["CHARACTER SET", "CHARSET"]);
        if !is_charset && !self.eat("COLLATE") {
            let is_binary = self.eat("BINARY");
            clauses.is_binary |= is_binary;
            return Ok(is_binary);
        }
        match *ty {
            Type::Text(length, _) | Type::Bytes(length) if self.eat_binary() => {
                *ty = Type::Bytes(length)
            }
            _ if is_charset => clauses.charset = Some(self.charset()?),
            _ => clauses.collation = Some(self.collation()?),
        }
        Ok(true)
    }

    fn default_value(&mut self) -> Result<String> {
        self.text_of(|parser| {
            parser.eat_any(&["-", "+"]);
            parser.primary()
        })
    }

    fn check(&mut self, name: Option<String>) -> Result<Change> {
        self.expect("CHECK")?;
        let condition = self.parenthesized(|parser| parser.text_of(Self::expr))?;
        Ok(Change::Check(Check { name: name.unwrap_or_default(), condition }))
    }

    /// Parses the columns of a key. Keys hold whole values, and are read in either direction.
    fn key_columns(&mut self, is_unique: bool) -> Result<Vec<String>> {
        self.options()?;
        let columns = self.tuple(|parser| {
            let name = parser.name()?;
            if !parser.optional_tuple(Self::integer::<u32>)?.is_empty() && is_unique {
                return Err(Error::unsupported("unique keys on the prefix of a column"));
            }
            parser.eat_any(&["ASC", "DESC"]);
            Ok(name)
        })?;
        self.options()?;
        Ok(columns)
    }

    fn optional_name(&mut self) -> Result<Option<String>> {
        self.is_at_name().then(|| self.name()).transpose()
    }
}

/// Returns the refusal of a foreign key. It also applies under `foreign_key_checks = 0`, which only postpones them.
fn foreign_key() -> Error {
    Error::unsupported("FOREIGN KEY; remove the constraint from the statement")
}
