//! Grammar of schema changes.

use super::ast::{
    Change, ColumnCollation, Definition, Filling, IndexClause, Position, ViewClauses,
};
use super::charset::chosen;
use super::parser::Parser;
use crate::catalog::{Check, Column, Generated};
use crate::datum::{Charset, Collation, Type};
use crate::error::{Error, Result};

/// Options that have no meaning here. Each is followed by a word.
const IGNORED_OPTIONS: &[&str] =
    &["ENGINE", "ROW_FORMAT", "ALGORITHM", "LOCK", "USING", "TABLESPACE"];

/// The same for options that are followed by a value.
const IGNORED_SETTINGS: &[&str] = &[
    "KEY_BLOCK_SIZE",
    "STATS_PERSISTENT",
    "STATS_AUTO_RECALC",
    "STATS_SAMPLE_PAGES",
    "MAX_ROWS",
    "MIN_ROWS",
    "AVG_ROW_LENGTH",
    "PACK_KEYS",
    "CHECKSUM",
    "DELAY_KEY_WRITE",
];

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
        } else if self.eat_any(&["ALTER DATABASE", "ALTER SCHEMA"]) {
            let is_unnamed = ["CHARACTER SET", "CHARSET"].iter().any(|it| self.is_at(it));
            Definition::AlterDatabase(
                if is_unnamed { None } else { self.optional_name()? },
                self.default_collation()?,
            )
        } else if let Some((is_view, is_temporary)) = self.choose([
            ("DROP TABLE", (false, false)),
            ("DROP TABLES", (false, false)),
            ("DROP TEMPORARY TABLE", (false, true)),
            ("DROP VIEW", (true, false)),
        ]) {
            let (is_optional, names) = (self.eat("IF EXISTS"), self.list(Self::table_name)?);
            self.eat_any(&["CASCADE", "RESTRICT"]);
            Definition::Drop { names, is_view, is_temporary, is_optional }
        } else if self.eat("DROP INDEX") {
            let changes = vec![Change::DropIndex(self.name()?)];
            let table = self.after("ON", Self::table_name)?;
            self.options()?;
            Definition::AlterTable(table, changes)
        } else if self.eat_any(&["TRUNCATE TABLE", "TRUNCATE"]) {
            Definition::Truncate(self.table_name()?)
        } else if self.eat_any(&["RENAME TABLE", "RENAME TABLES"]) {
            Definition::Rename(
                self.list(|it| Ok((it.table_name()?, it.after("TO", Self::table_name)?)))?,
            )
        } else if !self.is_at("ALTER TABLE") {
            self.after("ALTER", |parser| parser.view(false, true))?
        } else {
            let name = self.after("ALTER TABLE", Self::table_name)?;
            Definition::AlterTable(
                name,
                self.list(Self::alteration)?.into_iter().flatten().collect(),
            )
        })
    }

    fn create(&mut self) -> Result<Definition> {
        self.refuse(&["FULLTEXT", "SPATIAL", "ROLE"])?;
        if self.eat_any(&["DATABASE", "SCHEMA"]) {
            let (is_optional, name) = (self.eat("IF NOT EXISTS"), self.name()?);
            let collation = self.default_collation()?.unwrap_or_default();
            return Ok(Definition::CreateDatabase { name, collation, is_optional });
        }
        if let Some(is_unique) = self.choose([("INDEX", false), ("UNIQUE INDEX", true)]) {
            let name = Some(self.name()?);
            self.options()?;
            let table = self.after("ON", Self::table_name)?;
            return Ok(Definition::AlterTable(
                table,
                vec![Change::Index(self.index(name, is_unique)?)],
            ));
        }
        match self.choose([("TABLE", false), ("TEMPORARY TABLE", true)]) {
            Some(is_temporary) => self.table(is_temporary),
            None => {
                let may_replace = self.eat("OR REPLACE");
                self.view(true, may_replace)
            }
        }
    }

    fn table(&mut self, is_temporary: bool) -> Result<Definition> {
        let (is_optional, name) = (self.eat("IF NOT EXISTS"), self.table_name()?);
        let like = |parser: &mut Self| parser.clause("LIKE", Self::table_name);
        let like = if self.is_at("( LIKE") { self.parenthesized(like)? } else { like(self)? };
        let elements =
            if self.is_at_subquery() { Vec::new() } else { self.optional_tuple(Self::element)? };
        let changes = self.list(Self::options)?.into_iter().chain(elements).flatten().collect();
        self.refuse(&["PARTITION BY"])?;
        let (ignore, replace) = (self.eat("IGNORE"), self.eat("REPLACE"));
        let has_query = self.eat("AS") || ["SELECT", "WITH", "("].iter().any(|it| self.is_at(it));
        let filling = has_query.then(|| self.query()).transpose()?;
        let filling = filling.map(|query| Box::new(Filling { query, ignore, replace }));
        Ok(Definition::CreateTable { name, like, changes, filling, is_optional, is_temporary })
    }

    /// Parses a view after `CREATE` or `ALTER`. Its algorithm is a hint, and its check option concerns only writes.
    fn view(&mut self, may_create: bool, may_replace: bool) -> Result<Definition> {
        self.clause("ALGORITHM =", Self::word)?;
        let definer = self.clause("DEFINER =", Self::other_user)?.flatten();
        self.refuse(&["TRIGGER", "PROCEDURE", "FUNCTION", "EVENT"])?;
        let is_invoker =
            self.choose([("SQL SECURITY DEFINER", false), ("SQL SECURITY INVOKER", true)]);
        let (name, columns) =
            (self.after("VIEW", Self::table_name)?, self.optional_tuple(Self::name)?);
        let query = self.after("AS", |parser| parser.text_of(Self::query))?;
        self.eat_any(&[
            "WITH CHECK OPTION",
            "WITH CASCADED CHECK OPTION",
            "WITH LOCAL CHECK OPTION",
        ]);
        Ok(Definition::CreateView(ViewClauses {
            name,
            columns,
            query,
            definer,
            is_invoker,
            may_create,
            may_replace,
        }))
    }

    /// Parses the options of a database.
    fn default_collation(&mut self) -> Result<Option<Collation>> {
        Ok(match self.options()?.pop() {
            Some(Change::Collation(collation)) => Some(collation),
            _ => None,
        })
    }

    /// Parses the options of a database, a table or an index.
    pub(super) fn options(&mut self) -> Result<Vec<Change>> {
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
            } else if self.eat_any(IGNORED_SETTINGS) {
                self.eat("=");
                self.primary()?;
            } else if self.eat_any(&["ENCRYPTION =", "ENCRYPTION"]) {
                if !self.string()?.eq_ignore_ascii_case("N") {
                    return Err(Error::unsupported("ENCRYPTION"));
                }
            } else if !self.eat_any(&["DISABLE KEYS", "ENABLE KEYS", "VISIBLE"]) {
                self.refuse(&["INVISIBLE"])?;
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
            let name = self.name()?;
            // MySQL ignores both.
            self.eat_any(&["CASCADE", "RESTRICT"]);
            Change::DropColumn(name)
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
            self.refuse(&["INDEX", "CHECK"])?;
            let (name, is_set) = (self.name()?, !self.eat("DROP DEFAULT"));
            Change::Default(
                name,
                is_set.then(|| self.after("SET DEFAULT", Self::default_value)).transpose()?,
            )
        } else {
            self.eat("FORCE");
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
            Change::PrimaryKey(self.primary_key()?)
        } else if let Some(is_unique) = self.choose(keys) {
            let name = self.optional_name()?.or(name);
            Change::Index(self.index(name, is_unique)?)
        } else if self.is_at("CHECK") {
            self.check(name)?
        } else if self.eat("FOREIGN KEY") {
            Change::ForeignKey(self.foreign_key(name)?)
        } else {
            let name = self.name()?;
            return self.column(None, name);
        };
        Ok(vec![change])
    }

    fn column(&mut self, replaces: Option<String>, name: String) -> Result<Vec<Change>> {
        let whole = || IndexClause::of(None, std::slice::from_ref(&name), true);
        let unique = || Change::Index(whole());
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
                changes.push(Change::PrimaryKey(whole()));
            } else if self.eat_any(&["UNIQUE KEY", "UNIQUE"]) {
                changes.push(unique());
            } else if self.eat("CONSTRAINT") || self.is_at("CHECK") {
                let name = self.optional_name()?;
                changes.push(self.check(name)?);
            } else if self.is_at("REFERENCES") {
                // MySQL 8.4 makes no foreign key of it either.
                self.reference()?;
            } else if self.eat_any(&["GENERATED ALWAYS AS", "AS"]) {
                let expression = self.parenthesized(|parser| parser.text_of(Self::expr))?;
                let is_stored = !self.eat("VIRTUAL") && self.eat("STORED");
                column.generated = Some(Generated { expression, is_stored, is_hidden: false });
            } else if !self.eat("VISIBLE") && !self.text_clause(&mut text, &mut column.ty)? {
                self.refuse(&["INVISIBLE"])?;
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
        self.refuse(&["NOT ENFORCED"])?;
        self.eat("ENFORCED");
        Ok(Change::Check(Check { name: name.unwrap_or_default(), condition }))
    }

    pub(super) fn optional_name(&mut self) -> Result<Option<String>> {
        self.is_at_name().then(|| self.name()).transpose()
    }
}
