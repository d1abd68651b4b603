//! The tree of a statement. Names are not resolved yet.

mod query;

use std::sync::Arc;

use crate::catalog::{AccountName, Action, Check, Column, Name, Password, Privilege};
use crate::datum::Collation;
use crate::error::{Result, bail};

pub(crate) use query::{
    Arithmetic, Body, Call, Comparison, Cte, Expr, Frame, FrameBound, Item, Join, JoinCondition,
    Limit, Lock, Locking, Order, Origin, Query, Select, SetLink, SetOperator, Source, Strength,
    Window,
};

#[derive(Debug)]
pub(crate) enum Statement {
    Data(Box<Data>),
    Explain(Box<Data>),
    ExplainAnalyze(Box<Data>),
    /// `SELECT ... INTO`, with the names of its user variables.
    SelectInto(Box<Query>, Vec<String>),
    Define(Box<Definition>),
    Account(Account),
    Control(Control),
    Set(Vec<Setting>),
    Show(Show),
    Use(String),
    Kill {
        id: Expr,
        is_query_only: bool,
    },
    CheckTables(Vec<TableName>),
    /// With the name of the operation: `analyze`, or `optimize`, which does the same.
    AnalyzeTables(Vec<TableName>, &'static str),
    LockTables {
        names: Vec<TableName>,
        is_read_only: bool,
    },
    UnlockTables,
    /// Evaluates expressions for their effects.
    Do(Vec<Expr>),
    /// Names are in lower case. Without a text, the statement of this name is forgotten.
    Prepare(String, Option<Expr>),
    Execute(String, Vec<Expr>),
    /// `FLUSH TABLES` or `FLUSH PRIVILEGES`, which only commit.
    Flush,
    /// A comment, or a statement without an effect here.
    Nothing,
}

impl Statement {
    pub(crate) fn returns_rows(&self) -> bool {
        match self {
            Statement::Data(data) => matches!(**data, Data::Query(_)),
            Statement::Explain(_)
            | Statement::ExplainAnalyze(_)
            | Statement::Show(_)
            | Statement::CheckTables(_)
            | Statement::AnalyzeTables(..) => true,
            _ => false,
        }
    }
}

/// A statement that reads or writes rows.
#[derive(Debug)]
pub(crate) enum Data {
    Query(Query),
    Insert(Insert),
    Load(Load),
    Update {
        rows: Selection,
        assignments: Vec<Assignment>,
        ignore: bool,
    },
    /// Without `targets`, it deletes from the only table.
    Delete {
        rows: Selection,
        targets: Vec<TableName>,
        ignore: bool,
    },
}

#[derive(Debug)]
pub(crate) struct Insert {
    pub(crate) table: TableName,
    /// Empty means all.
    pub(crate) columns: Vec<String>,
    pub(crate) rows: Query,
    /// Name of the new row in `ON DUPLICATE KEY UPDATE`.
    pub(crate) alias: Option<String>,
    /// Other names for the given columns of that row.
    pub(crate) column_aliases: Vec<String>,
    pub(crate) on_duplicate: Vec<Assignment>,
    pub(crate) ignore: bool,
    pub(crate) replace: bool,
}

/// `LOAD DATA LOCAL`. The content of the file is the statement's only parameter.
#[derive(Debug)]
pub(crate) struct Load {
    pub(crate) file: String,
    pub(crate) table: TableName,
    pub(crate) format: FileFormat,
    /// The column or the `@variable` for each field; empty means all columns.
    pub(crate) fields: Vec<String>,
    pub(crate) assignments: Vec<Assignment>,
    pub(crate) replace: bool,
}

/// The separators of a file of rows.
#[derive(Clone, Debug)]
pub(crate) struct FileFormat {
    /// Neither end is empty.
    pub(crate) field_end: Vec<u8>,
    pub(crate) line_end: Vec<u8>,
    pub(crate) line_start: Vec<u8>,
    pub(crate) quote: Option<u8>,
    pub(crate) escape: Option<u8>,
    pub(crate) skipped_lines: usize,
}

/// The rows of an `UPDATE` or a `DELETE`.
#[derive(Debug)]
pub(crate) struct Selection {
    pub(crate) with: Vec<Arc<Cte>>,
    pub(crate) from: Source,
    pub(crate) filter: Option<Expr>,
    pub(crate) order: Vec<Order>,
    pub(crate) limit: Option<Limit>,
}

/// The path of a column, and its new value.
pub(crate) type Assignment = (Vec<String>, Expr);

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TableName {
    pub(crate) database: Option<String>,
    pub(crate) table: String,
}

impl TableName {
    /// Completes the name with the current database.
    pub(crate) fn resolve(&self, current: Option<&str>) -> Result<Name> {
        match self.database.as_deref().or(current) {
            Some(database) => Ok(Name { database: database.to_owned(), table: self.table.clone() }),
            None => bail!(NoDatabase, "No database selected"),
        }
    }
}

/// A change of the schema. `is_optional` stands for `IF EXISTS` and `IF NOT EXISTS`.
#[derive(Debug)]
pub(crate) enum Definition {
    CreateDatabase {
        name: String,
        collation: Collation,
        is_optional: bool,
    },
    DropDatabase {
        name: String,
        is_optional: bool,
    },
    /// The changes are applied to an empty table, or to a copy of the definition of `like`.
    CreateTable {
        name: TableName,
        like: Option<TableName>,
        changes: Vec<Change>,
        /// The query that adds columns and fills it.
        filling: Option<Box<Filling>>,
        is_optional: bool,
        is_temporary: bool,
    },
    /// Without a name, of the current database.
    AlterDatabase(Option<String>, Option<Collation>),
    AlterTable(TableName, Vec<Change>),
    Rename(Vec<(TableName, TableName)>),
    Truncate(TableName),
    CreateView(ViewClauses),
    Drop {
        names: Vec<TableName>,
        is_view: bool,
        is_temporary: bool,
        is_optional: bool,
    },
}

/// The query of `CREATE TABLE ... SELECT`, and its treatment of duplicates.
#[derive(Debug)]
pub(crate) struct Filling {
    pub(crate) query: Query,
    pub(crate) ignore: bool,
    pub(crate) replace: bool,
}

/// `CREATE VIEW` or `ALTER VIEW`.
#[derive(Debug)]
pub(crate) struct ViewClauses {
    pub(crate) name: TableName,
    pub(crate) columns: Vec<String>,
    pub(crate) query: String,
    /// `None` means the current user.
    pub(crate) definer: Option<AccountName>,
    /// `None` if it is not stated. `ALTER VIEW` then leaves it as it is.
    pub(crate) is_invoker: Option<bool>,
    pub(crate) may_create: bool,
    pub(crate) may_replace: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct IndexClause {
    pub(crate) name: Option<String>,
    pub(crate) parts: Vec<KeyPart>,
    pub(crate) is_unique: bool,
    pub(crate) comment: String,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct KeyPart {
    /// The name of a column, or an expression.
    pub(crate) text: String,
    pub(crate) is_expression: bool,
    pub(crate) prefix: Option<u32>,
    pub(crate) is_descending: bool,
}

impl IndexClause {
    /// Returns an index on whole columns.
    pub(crate) fn of(name: Option<String>, columns: &[String], is_unique: bool) -> IndexClause {
        let parts =
            columns.iter().map(|it| KeyPart { text: it.clone(), ..KeyPart::default() }).collect();
        IndexClause { name, parts, is_unique, comment: String::new() }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ForeignKeyClause {
    pub(crate) name: Option<String>,
    /// The name for its index, if it needs one and has no name itself.
    pub(crate) index: Option<String>,
    pub(crate) columns: Vec<String>,
    pub(crate) reference: Reference,
}

/// `REFERENCES`.
#[derive(Clone, Debug)]
pub(crate) struct Reference {
    pub(crate) table: TableName,
    pub(crate) columns: Vec<String>,
    pub(crate) on_delete: Action,
    pub(crate) on_update: Action,
}

/// A clause of `CREATE TABLE` or `ALTER TABLE`.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    Column {
        replaces: Option<String>,
        column: Column,
        collation: ColumnCollation,
        position: Option<Position>,
    },
    DropColumn(String),
    RenameColumn(String, String),
    Default(String, Option<String>),
    PrimaryKey(IndexClause),
    DropPrimaryKey,
    Index(IndexClause),
    ForeignKey(ForeignKeyClause),
    DropIndex(String),
    RenameIndex(String, String),
    /// An empty name is generated.
    Check(Check),
    DropCheck(String),
    /// A check, a foreign key or a unique key.
    DropConstraint(String),
    DropForeignKey(String),
    Rename(TableName),
    AutoIncrement(u64),
    /// The default for new columns.
    Collation(Collation),
    /// `CONVERT TO CHARACTER SET`: the collation of all columns.
    Convert(Collation),
    Comment(String),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum ColumnCollation {
    /// That of the table.
    Inherited,
    /// The binary one of the table's character set.
    InheritedBinary,
    Own(Collation),
}

#[derive(Clone, Debug)]
pub(crate) enum Position {
    First,
    After(String),
}

/// A change of users.
#[derive(Debug)]
pub(crate) enum Account {
    Create {
        name: AccountName,
        password: Option<Password>,
        is_optional: bool,
    },
    Drop {
        names: Vec<AccountName>,
        is_optional: bool,
    },
    /// Without a name, of the current user.
    SetPassword(Option<AccountName>, Option<Password>),
    Grant {
        privileges: Vec<Privilege>,
        /// The names of MySQL's privileges that are a part of another one here, each with that one.
        parts: Vec<(&'static str, Privilege)>,
        on: Granted,
        user: AccountName,
        is_revoke: bool,
    },
}

/// The objects of a `GRANT`.
#[derive(Debug)]
pub(crate) enum Granted {
    All,
    /// Without a name, the current database.
    Database(Option<String>),
    Table(TableName),
}

/// A statement that begins or ends a transaction, or a part of one.
#[derive(Debug)]
pub(crate) enum Control {
    Begin { is_optimistic: Option<bool>, is_read_only: Option<bool>, has_snapshot: bool },
    Commit,
    Rollback,
    Savepoint(String),
    RollbackTo(String),
    Release(String),
}

#[derive(Debug)]
pub(crate) struct Setting {
    /// In lower case. That of a user variable begins with `@`.
    pub(crate) name: String,
    pub(crate) value: Expr,
    /// Whether it applies to the next transaction only.
    pub(crate) is_once: bool,
}

#[derive(Debug)]
pub(crate) enum Show {
    List { subject: Subject, is_full: bool, like: Option<String>, filter: Option<String> },
    CreateTable(TableName),
    CreateDatabase { name: String, is_optional: bool },
    Grants(Option<AccountName>),
    Warnings { is_errors_only: bool, limit: Option<usize> },
}

/// The objects that `SHOW` lists from `information_schema`.
#[derive(Debug)]
pub(crate) enum Subject {
    Databases,
    Tables(Option<String>),
    TableStatus(Option<String>),
    Triggers(Option<String>),
    Events(Option<String>),
    Columns(TableName),
    Indexes(TableName),
    Server(ServerSubject),
}

/// The subjects of `SHOW` that name no database or table.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ServerSubject {
    Routines,
    Variables,
    GlobalVariables,
    Plugins,
    Status,
    Processes,
    Engines,
    Collations,
    CharacterSets,
}
