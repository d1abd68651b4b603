//! The tables of `information_schema`. They are computed for each statement, and show what the user may see.

use super::Session;
use super::describe::constant_default;
use super::variables::Variables;
use crate::catalog::{Column, INFORMATION_SCHEMA, Level, Name, Privilege, Table, View};
use crate::datum::{Charset, Collation, Type, Value};
use crate::error::Result;
use crate::planner::SystemTable;

macro_rules! row {
    ($($cell:expr),*) => { vec![$(Value::from($cell)),*] };
}

/// Rows may be shorter than their table: the other columns are null.
type Rows = Vec<Vec<Value>>;

enum Source {
    /// It can be read while the cluster is down.
    Server(fn(&Session) -> Rows),
    Catalog(fn(&Visible<'_>) -> Rows),
    EachTable(fn(&Table) -> Rows),
    Empty,
}

/// The objects on which the user has a privilege.
struct Visible<'a> {
    databases: Vec<(&'a str, Collation)>,
    tables: Vec<&'a Table>,
    views: Vec<&'a View>,
}

const TABLES: &[(&str, &str, Source)] = &[
    (
        "SCHEMATA",
        "CATALOG_NAME SCHEMA_NAME DEFAULT_CHARACTER_SET_NAME DEFAULT_COLLATION_NAME SQL_PATH",
        Source::Catalog(|it| {
            it.databases
                .iter()
                .map(|(name, it)| row!["def", exact(name), it.charset().name(), it.name()])
                .collect()
        }),
    ),
    (
        "TABLES",
        "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME TABLE_TYPE TABLE_COMMENT ENGINE TABLE_COLLATION TABLE_ID VERSION \
         ROW_FORMAT TABLE_ROWS AVG_ROW_LENGTH DATA_LENGTH MAX_DATA_LENGTH INDEX_LENGTH DATA_FREE AUTO_INCREMENT \
         CREATE_TIME UPDATE_TIME CHECK_TIME CHECKSUM CREATE_OPTIONS",
        Source::Catalog(tables),
    ),
    (
        "VIEWS",
        "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME VIEW_DEFINITION CHECK_OPTION IS_UPDATABLE SECURITY_TYPE DEFINER",
        Source::Catalog(|it| {
            it.views
                .iter()
                .map(|it| about(&it.name, row![&*it.query, "NONE", "NO", "DEFINER", &*it.definer]))
                .collect()
        }),
    ),
    (
        "COLUMNS",
        "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME COLUMN_NAME ORDINAL_POSITION COLUMN_DEFAULT IS_NULLABLE DATA_TYPE \
         CHARACTER_MAXIMUM_LENGTH CHARACTER_OCTET_LENGTH NUMERIC_PRECISION NUMERIC_SCALE DATETIME_PRECISION \
         CHARACTER_SET_NAME COLLATION_NAME COLUMN_TYPE COLUMN_KEY EXTRA PRIVILEGES COLUMN_COMMENT \
         GENERATION_EXPRESSION",
        Source::Catalog(columns),
    ),
    (
        "STATISTICS",
        "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME INDEX_SCHEMA INDEX_NAME SEQ_IN_INDEX COLUMN_NAME NON_UNIQUE \
         COLLATION NULLABLE INDEX_TYPE COMMENT INDEX_COMMENT IS_VISIBLE CARDINALITY SUB_PART PACKED EXPRESSION",
        Source::EachTable(|table| {
            key_columns(table, |it, is_unique| {
                Some(row![
                    !is_unique,
                    "A",
                    if it.is_not_null { "" } else { "YES" },
                    "BTREE",
                    "",
                    "",
                    "YES"
                ])
            })
        }),
    ),
    (
        "KEY_COLUMN_USAGE",
        "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME CONSTRAINT_SCHEMA CONSTRAINT_NAME ORDINAL_POSITION COLUMN_NAME \
         CONSTRAINT_CATALOG POSITION_IN_UNIQUE_CONSTRAINT REFERENCED_TABLE_SCHEMA REFERENCED_TABLE_NAME \
         REFERENCED_COLUMN_NAME",
        Source::EachTable(|table| {
            key_columns(table, |_, is_unique| is_unique.then(|| row!["def"]))
        }),
    ),
    (
        "TABLE_CONSTRAINTS",
        "CONSTRAINT_CATALOG TABLE_SCHEMA TABLE_NAME CONSTRAINT_SCHEMA CONSTRAINT_NAME CONSTRAINT_TYPE ENFORCED",
        Source::EachTable(constraints),
    ),
    (
        "CHECK_CONSTRAINTS",
        "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA TABLE_NAME CONSTRAINT_NAME CHECK_CLAUSE",
        Source::EachTable(|table| {
            table
                .checks
                .iter()
                .map(|it| about(&table.name, row![&*it.name, &*it.condition]))
                .collect()
        }),
    ),
    (
        "REFERENTIAL_CONSTRAINTS",
        "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME UNIQUE_CONSTRAINT_SCHEMA UNIQUE_CONSTRAINT_NAME \
         UPDATE_RULE DELETE_RULE TABLE_NAME REFERENCED_TABLE_NAME",
        Source::Empty,
    ),
    (
        "TRIGGERS",
        "TRIGGER_SCHEMA TRIGGER_NAME EVENT_OBJECT_SCHEMA EVENT_OBJECT_TABLE",
        Source::Empty,
    ),
    ("ROUTINES", "ROUTINE_SCHEMA ROUTINE_NAME ROUTINE_TYPE ROUTINE_DEFINITION", Source::Empty),
    ("PROCESSLIST", "ID USER HOST DB COMMAND TIME STATE INFO", Source::Server(processes)),
    ("SESSION_VARIABLES", "VARIABLE_NAME VARIABLE_VALUE", Source::Server(variables)),
    ("SESSION_STATUS", "VARIABLE_NAME VARIABLE_VALUE", Source::Server(status)),
    (
        "ENGINES",
        "ENGINE SUPPORT COMMENT TRANSACTIONS XA SAVEPOINTS",
        Source::Server(|_| {
            vec![row!["InnoDB", "DEFAULT", "A name for tinykv", "YES", "NO", "YES"]]
        }),
    ),
    (
        "COLLATIONS",
        "COLLATION_NAME CHARACTER_SET_NAME ID IS_DEFAULT PAD_ATTRIBUTE",
        Source::Server(|_| {
            let describe = |(it, name, id): (Collation, &str, u16)| {
                let is_default = if it == Collation::default_of(it.charset()) { "Yes" } else { "" };
                row![
                    name,
                    it.charset().name(),
                    id,
                    is_default,
                    if it.is_padded() { "PAD SPACE" } else { "NO PAD" }
                ]
            };
            Collation::NAMED.map(describe).into()
        }),
    ),
    (
        "CHARACTER_SETS",
        "CHARACTER_SET_NAME DEFAULT_COLLATE_NAME DESCRIPTION MAXLEN",
        Source::Server(|_| {
            let describe = |it: Charset| {
                let description = if it == Charset::Ascii { "US ASCII" } else { "UTF-8 Unicode" };
                row![it.name(), Collation::default_of(it).name(), description, it.width()]
            };
            Charset::ALL.map(describe).into()
        }),
    ),
];

impl Session {
    pub(super) fn system_table(&self, name: &str) -> Result<Option<SystemTable>> {
        let Some((_, columns, source)) = TABLES.iter().find(|it| it.0.eq_ignore_ascii_case(name))
        else {
            return Ok(None);
        };
        let mut rows = match source {
            Source::Server(rows) => rows(self),
            Source::Catalog(rows) => self.with_visible(rows)?,
            Source::EachTable(rows) => {
                self.with_visible(|it| it.tables.iter().flat_map(|table| rows(table)).collect())?
            }
            Source::Empty => Vec::new(),
        };
        let columns: Vec<&str> = columns.split(' ').collect();
        rows.iter_mut().for_each(|row| row.resize(columns.len(), Value::Null));
        Ok(Some((columns, rows)))
    }

    fn with_visible(&self, rows: impl FnOnce(&Visible<'_>) -> Rows) -> Result<Rows> {
        let catalog = self.instance.store.current_catalog()?;
        let user = self.account(&catalog)?;
        let databases = catalog
            .databases
            .iter()
            .filter(|(name, _)| user.sees(&Level::Database((*name).clone())));
        let sees = |name: &Name| user.sees(&Level::Table(name.clone()));
        Ok(rows(&Visible {
            databases: databases
                .map(|(name, it)| (name.as_str(), *it))
                .chain([(INFORMATION_SCHEMA, Collation::default())])
                .collect(),
            tables: catalog.tables.values().map(|it| &**it).filter(|it| sees(&it.name)).collect(),
            views: catalog.views.values().filter(|it| sees(&it.name)).collect(),
        }))
    }
}

/// Returns a name whose case matters.
fn exact(name: &str) -> Value {
    Value::Text(name.into(), Collation::Binary)
}

/// Returns a row that begins with the catalog, the database and the name of a table.
fn about(name: &Name, rest: Vec<Value>) -> Vec<Value> {
    [row!["def", exact(&name.database), exact(&name.table)], rest].concat()
}

fn tables(visible: &Visible<'_>) -> Rows {
    let table = |it: &&Table| {
        about(&it.name, row!["BASE TABLE", &*it.comment, "InnoDB", it.collation.name(), it.id])
    };
    let views = visible.views.iter().map(|it| about(&it.name, row!["VIEW", "VIEW"]));
    let system = TABLES.iter().map(|it| row!["def", INFORMATION_SCHEMA, it.0, "SYSTEM VIEW", ""]);
    visible.tables.iter().map(table).chain(views).chain(system).collect()
}

fn columns(visible: &Visible<'_>) -> Rows {
    let mut rows = Vec::new();
    for table in &visible.tables {
        let key = |at: usize| match table
            .keys()
            .filter(|it| it.1[0] == at)
            .map(|(_, key, is_unique)| is_unique && key.len() == 1)
            .max()
        {
            _ if table.primary_key.contains(&at) => "PRI",
            Some(true) => "UNI",
            Some(false) => "MUL",
            None => "",
        };
        rows.extend(
            table
                .columns
                .iter()
                .enumerate()
                .map(|(at, it)| about(&table.name, column(it, at, key(at)))),
        );
    }
    for view in &visible.views {
        rows.extend(
            view.columns.iter().enumerate().map(|(at, it)| about(&view.name, column(it, at, ""))),
        );
    }
    rows
}

fn column(column: &Column, at: usize, key: &str) -> Vec<Value> {
    let (ty, full_type) = (&column.ty, column.type_name());
    let default = constant_default(column)
        .map_or_else(|| column.default.clone().into(), |it| Type::TEXT.cast(it));
    let (length, precision) = match ty {
        Type::Text(length, _) | Type::Bytes(length) => (Some(length.limit()), None),
        Type::Decimal(precision, _) => (None, Some(u32::from(*precision))),
        _ => (None, ty.range().map(|it| it.end().ilog10() + 1)),
    };
    let digits = matches!(ty.widened(), Type::DateTime(_) | Type::Time(_)).then(|| ty.scale());
    let collation = ty.is_text().then(|| ty.collation());
    let extra = match &column.on_update {
        Some(value) => &format!("on update {value}"),
        None if column.is_auto_increment => "auto_increment",
        None => "",
    };
    let (nullable, name) =
        (if column.is_not_null { "NO" } else { "YES" }, full_type.split(['(', ' ']).next());
    [
        row![&*column.name, at + 1, default, nullable, name, length, ty.bytes_max(), precision],
        row![
            precision.map(|_| ty.scale()),
            digits,
            collation.map(|it| it.charset().name()),
            collation.map(Collation::name)
        ],
        row![&*full_type, key, extra, "", &*column.comment, ""],
    ]
    .concat()
}

/// Returns a row for each column of each key for which `rest` has the remaining cells.
fn key_columns(table: &Table, rest: fn(&Column, bool) -> Option<Vec<Value>>) -> Rows {
    let mut rows = Vec::new();
    for (name, columns, is_unique) in table.keys() {
        for (column, number) in columns.iter().map(|at| &table.columns[*at]).zip(1..) {
            let first =
                about(&table.name, row![exact(&table.name.database), name, number, &*column.name]);
            rows.extend(rest(column, is_unique).map(|rest| [first, rest].concat()));
        }
    }
    rows
}

fn constraints(table: &Table) -> Rows {
    let keys = table
        .keys()
        .filter(|it| it.2)
        .map(|(name, ..)| (name, if name == "PRIMARY" { "PRIMARY KEY" } else { "UNIQUE" }));
    let all = keys.chain(table.checks.iter().map(|it| (it.name.as_str(), "CHECK")));
    all.map(|(name, kind)| about(&table.name, row![exact(&table.name.database), name, kind, "YES"]))
        .collect()
}

fn processes(session: &Session) -> Rows {
    let catalog = session.instance.store.cached_catalog();
    let sees_all = session
        .account(&catalog)
        .and_then(|it| it.require(Privilege::Super, &Level::Global))
        .is_ok();
    let mut rows = Vec::new();
    for process in session.instance.processes.all() {
        let it = process.activity.lock().clone();
        let (host, time) = (
            process.peer.map(|it| it.to_string()),
            it.since.map_or(0, |it| it.elapsed().as_secs()),
        );
        let command = if it.statement.is_some() { "Query" } else { "Sleep" };
        let state = if it.is_in_transaction { "in transaction" } else { "" };
        if sees_all || it.user == session.user {
            rows.push(row![
                process.id,
                it.user,
                host,
                it.database,
                command,
                time,
                state,
                it.statement
            ]);
        }
    }
    rows
}

fn variables(session: &Session) -> Rows {
    let row = |(name, is_switch)| match is_switch {
        true => row![name, if session.variables.is_on(name) { "ON" } else { "OFF" }],
        false => row![name, session.variable(name)],
    };
    Variables::system().map(row).collect()
}

fn status(session: &Session) -> Rows {
    session.instance.status().map(|(name, value)| row![name, value.to_string()]).into()
}
