//! The tables of `information_schema`. They are computed for each statement, and show what the user may see.

mod objects;
mod privileges;
mod sizes;

use std::collections::BTreeMap;

use super::Session;
use super::variables::Variables;
use crate::catalog::{INFORMATION_SCHEMA, Level, Name, Privilege, Table};
use crate::datum::{Charset, Collation, Value};
use crate::error::Result;
use crate::planner::{Subjects, SystemTable};
use objects::Visible;

macro_rules! row {
    ($($cell:expr),* $(,)?) => { vec![$($crate::datum::Value::from($cell)),*] };
}
use row;

/// Rows may be shorter than their table: the other columns are null.
type Rows = Vec<Vec<Value>>;

enum Source {
    /// It can be read while the cluster is down.
    Server(fn(&Session) -> Rows),
    Catalog(fn(&Visible<'_>) -> Rows),
    /// The catalog, and the counters of `AUTO_INCREMENT` if the statement reads a figure.
    Tables,
    Empty,
}

/// The prefix by which `SHOW` asks for a table's rows about the temporary tables, which it otherwise lacks.
const TEMPORARY: &str = "TEMPORARY_";

const TABLES: &[(&str, &str, Source)] = &[
    (
        "SCHEMATA",
        "CATALOG_NAME SCHEMA_NAME DEFAULT_CHARACTER_SET_NAME DEFAULT_COLLATION_NAME SQL_PATH DEFAULT_ENCRYPTION",
        Source::Catalog(objects::schemata),
    ),
    (
        "TABLES",
        "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME TABLE_TYPE ENGINE VERSION ROW_FORMAT TABLE_ROWS AVG_ROW_LENGTH \
         DATA_LENGTH MAX_DATA_LENGTH INDEX_LENGTH DATA_FREE AUTO_INCREMENT CREATE_TIME UPDATE_TIME CHECK_TIME \
         TABLE_COLLATION CHECKSUM CREATE_OPTIONS TABLE_COMMENT TABLE_ID",
        Source::Tables,
    ),
    (
        "VIEWS",
        "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME VIEW_DEFINITION CHECK_OPTION IS_UPDATABLE DEFINER SECURITY_TYPE \
         CHARACTER_SET_CLIENT COLLATION_CONNECTION",
        Source::Catalog(objects::views),
    ),
    (
        "COLUMNS",
        "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME COLUMN_NAME ORDINAL_POSITION COLUMN_DEFAULT IS_NULLABLE DATA_TYPE \
         CHARACTER_MAXIMUM_LENGTH CHARACTER_OCTET_LENGTH NUMERIC_PRECISION NUMERIC_SCALE DATETIME_PRECISION \
         CHARACTER_SET_NAME COLLATION_NAME COLUMN_TYPE COLUMN_KEY EXTRA PRIVILEGES COLUMN_COMMENT \
         GENERATION_EXPRESSION SRS_ID",
        Source::Catalog(objects::columns),
    ),
    (
        "STATISTICS",
        "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME NON_UNIQUE INDEX_SCHEMA INDEX_NAME SEQ_IN_INDEX COLUMN_NAME \
         COLLATION CARDINALITY SUB_PART PACKED NULLABLE INDEX_TYPE COMMENT INDEX_COMMENT IS_VISIBLE EXPRESSION",
        Source::Catalog(objects::statistics),
    ),
    (
        "KEY_COLUMN_USAGE",
        "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME TABLE_CATALOG TABLE_SCHEMA TABLE_NAME COLUMN_NAME \
         ORDINAL_POSITION POSITION_IN_UNIQUE_CONSTRAINT REFERENCED_TABLE_SCHEMA REFERENCED_TABLE_NAME \
         REFERENCED_COLUMN_NAME",
        Source::Catalog(objects::key_columns),
    ),
    (
        "TABLE_CONSTRAINTS",
        "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME TABLE_SCHEMA TABLE_NAME CONSTRAINT_TYPE ENFORCED",
        Source::Catalog(objects::constraints),
    ),
    (
        "CHECK_CONSTRAINTS",
        "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME CHECK_CLAUSE TABLE_NAME",
        Source::Catalog(objects::checks),
    ),
    (
        "REFERENTIAL_CONSTRAINTS",
        "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME UNIQUE_CONSTRAINT_CATALOG UNIQUE_CONSTRAINT_SCHEMA \
         UNIQUE_CONSTRAINT_NAME MATCH_OPTION UPDATE_RULE DELETE_RULE TABLE_NAME REFERENCED_TABLE_NAME",
        Source::Catalog(objects::foreign_keys),
    ),
    (
        "TRIGGERS",
        "TRIGGER_CATALOG TRIGGER_SCHEMA TRIGGER_NAME EVENT_MANIPULATION EVENT_OBJECT_CATALOG EVENT_OBJECT_SCHEMA \
         EVENT_OBJECT_TABLE ACTION_ORDER ACTION_CONDITION ACTION_STATEMENT ACTION_ORIENTATION ACTION_TIMING \
         ACTION_REFERENCE_OLD_TABLE ACTION_REFERENCE_NEW_TABLE ACTION_REFERENCE_OLD_ROW ACTION_REFERENCE_NEW_ROW \
         CREATED SQL_MODE DEFINER CHARACTER_SET_CLIENT COLLATION_CONNECTION DATABASE_COLLATION",
        Source::Empty,
    ),
    (
        "ROUTINES",
        "SPECIFIC_NAME ROUTINE_CATALOG ROUTINE_SCHEMA ROUTINE_NAME ROUTINE_TYPE DATA_TYPE CHARACTER_MAXIMUM_LENGTH \
         CHARACTER_OCTET_LENGTH NUMERIC_PRECISION NUMERIC_SCALE DATETIME_PRECISION CHARACTER_SET_NAME \
         COLLATION_NAME DTD_IDENTIFIER ROUTINE_BODY ROUTINE_DEFINITION EXTERNAL_NAME EXTERNAL_LANGUAGE \
         PARAMETER_STYLE IS_DETERMINISTIC SQL_DATA_ACCESS SQL_PATH SECURITY_TYPE CREATED LAST_ALTERED SQL_MODE \
         ROUTINE_COMMENT DEFINER CHARACTER_SET_CLIENT COLLATION_CONNECTION DATABASE_COLLATION",
        Source::Empty,
    ),
    (
        "PARAMETERS",
        "SPECIFIC_CATALOG SPECIFIC_SCHEMA SPECIFIC_NAME ORDINAL_POSITION PARAMETER_MODE PARAMETER_NAME DATA_TYPE \
         CHARACTER_MAXIMUM_LENGTH CHARACTER_OCTET_LENGTH NUMERIC_PRECISION NUMERIC_SCALE DATETIME_PRECISION \
         CHARACTER_SET_NAME COLLATION_NAME DTD_IDENTIFIER ROUTINE_TYPE",
        Source::Empty,
    ),
    (
        "EVENTS",
        "EVENT_CATALOG EVENT_SCHEMA EVENT_NAME DEFINER TIME_ZONE EVENT_BODY EVENT_DEFINITION EVENT_TYPE EXECUTE_AT \
         INTERVAL_VALUE INTERVAL_FIELD SQL_MODE STARTS ENDS STATUS ON_COMPLETION CREATED LAST_ALTERED \
         LAST_EXECUTED EVENT_COMMENT ORIGINATOR CHARACTER_SET_CLIENT COLLATION_CONNECTION DATABASE_COLLATION",
        Source::Empty,
    ),
    (
        "PARTITIONS",
        "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME PARTITION_NAME SUBPARTITION_NAME PARTITION_ORDINAL_POSITION \
         SUBPARTITION_ORDINAL_POSITION PARTITION_METHOD SUBPARTITION_METHOD PARTITION_EXPRESSION \
         SUBPARTITION_EXPRESSION PARTITION_DESCRIPTION TABLE_ROWS AVG_ROW_LENGTH DATA_LENGTH MAX_DATA_LENGTH \
         INDEX_LENGTH DATA_FREE CREATE_TIME UPDATE_TIME CHECK_TIME CHECKSUM PARTITION_COMMENT NODEGROUP \
         TABLESPACE_NAME",
        Source::Catalog(objects::partitions),
    ),
    (
        "FILES",
        "FILE_NAME FILE_TYPE TABLESPACE_NAME LOGFILE_GROUP_NAME ENGINE TOTAL_EXTENTS EXTENT_SIZE INITIAL_SIZE \
         EXTRA",
        Source::Empty,
    ),
    (
        "USER_PRIVILEGES",
        "GRANTEE TABLE_CATALOG PRIVILEGE_TYPE IS_GRANTABLE",
        Source::Catalog(privileges::global),
    ),
    (
        "SCHEMA_PRIVILEGES",
        "GRANTEE TABLE_CATALOG TABLE_SCHEMA PRIVILEGE_TYPE IS_GRANTABLE",
        Source::Catalog(privileges::on_databases),
    ),
    (
        "TABLE_PRIVILEGES",
        "GRANTEE TABLE_CATALOG TABLE_SCHEMA TABLE_NAME PRIVILEGE_TYPE IS_GRANTABLE",
        Source::Catalog(privileges::on_tables),
    ),
    (
        "COLUMN_PRIVILEGES",
        "GRANTEE TABLE_CATALOG TABLE_SCHEMA TABLE_NAME COLUMN_NAME PRIVILEGE_TYPE IS_GRANTABLE",
        Source::Empty,
    ),
    (
        "PLUGINS",
        "PLUGIN_NAME PLUGIN_VERSION PLUGIN_STATUS PLUGIN_TYPE PLUGIN_TYPE_VERSION PLUGIN_LIBRARY \
         PLUGIN_LIBRARY_VERSION PLUGIN_AUTHOR PLUGIN_DESCRIPTION PLUGIN_LICENSE LOAD_OPTION",
        Source::Empty,
    ),
    ("COLUMN_STATISTICS", "SCHEMA_NAME TABLE_NAME COLUMN_NAME HISTOGRAM", Source::Empty),
    (
        "COLLATION_CHARACTER_SET_APPLICABILITY",
        "COLLATION_NAME CHARACTER_SET_NAME",
        Source::Server(|_| {
            Collation::NAMED.map(|(it, name, _)| row![name, it.charset().name()]).into()
        }),
    ),
    ("PROCESSLIST", "ID USER HOST DB COMMAND TIME STATE INFO", Source::Server(processes)),
    (
        "SESSION_VARIABLES",
        "VARIABLE_NAME VARIABLE_VALUE",
        Source::Server(|session| variables(|name| session.variable(name))),
    ),
    (
        "GLOBAL_VARIABLES",
        "VARIABLE_NAME VARIABLE_VALUE",
        Source::Server(|session| variables(|name| session.global_variable(name))),
    ),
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
        "COLLATION_NAME CHARACTER_SET_NAME ID IS_DEFAULT IS_COMPILED SORTLEN PAD_ATTRIBUTE",
        Source::Server(|_| {
            let describe = |(it, name, id): (Collation, &str, u16)| {
                let is_default = if it == Collation::default_of(it.charset()) { "Yes" } else { "" };
                row![
                    name,
                    it.charset().name(),
                    id,
                    is_default,
                    "Yes",
                    0,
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
                let description = match it {
                    Charset::Ascii => "US ASCII",
                    Charset::Latin1 => "cp1252 West European",
                    Charset::Utf8mb3 | Charset::Utf8mb4 => "UTF-8 Unicode",
                };
                row![it.name(), Collation::default_of(it).name(), description, it.width()]
            };
            Charset::ALL.map(describe).into()
        }),
    ),
];

impl Session {
    pub(super) fn system_table(
        &self,
        name: &str,
        subjects: &Subjects,
    ) -> Result<Option<SystemTable>> {
        let (name, is_temporary) =
            name.strip_prefix(TEMPORARY).map_or((name, false), |it| (it, true));
        let Some((_, columns, source)) = TABLES.iter().find(|it| it.0.eq_ignore_ascii_case(name))
        else {
            return Ok(None);
        };
        let columns: Vec<&str> = columns.split(' ').collect();
        let admits =
            |column, text: &str| !columns.contains(&column) || subjects.admit(column, text);
        let is_wanted = |name: &Name| {
            admits("TABLE_SCHEMA", &name.database)
                && admits("CONSTRAINT_SCHEMA", &name.database)
                && admits("TABLE_NAME", &name.table)
        };
        let mut rows = match source {
            Source::Server(rows) => rows(self),
            Source::Catalog(rows) => self.with_visible(is_temporary, is_wanted, rows)?,
            Source::Tables => {
                self.with_visible(is_temporary, is_wanted, |it| self.table_rows(it, subjects))??
            }
            Source::Empty => Vec::new(),
        };
        rows.iter_mut().for_each(|row| row.resize(columns.len(), Value::Null));
        Ok(Some((columns, rows)))
    }

    fn with_visible<T>(
        &self,
        is_temporary: bool,
        is_wanted: impl Fn(&Name) -> bool,
        rows: impl FnOnce(&Visible<'_>) -> T,
    ) -> Result<T> {
        let catalog = self.instance.store.current_catalog()?;
        let user = self.account(&catalog)?;
        let databases = catalog
            .databases
            .iter()
            .filter(|(name, _)| user.sees(&Level::Database((*name).clone())));
        let sees = |name: &Name| is_wanted(name) && user.sees(&Level::Table(name.clone()));
        let tables = if is_temporary { &self.temporary } else { &*catalog.tables };
        Ok(rows(&Visible {
            catalog: &catalog,
            statistics: &self.instance.store.statistics.all(),
            user,
            zone: self.settings().zone,
            databases: databases
                .map(|(name, it)| (name.as_str(), *it))
                .chain([(INFORMATION_SCHEMA, Collation::default())])
                .collect(),
            tables: tables.values().map(|it| &**it).filter(|it| sees(&it.name)).collect(),
            views: catalog.views.values().filter(|it| !is_temporary && sees(&it.name)).collect(),
        }))
    }

    /// Returns the next values of the tables' `AUTO_INCREMENT` columns that are above 1, by the ids of their counters.
    pub(super) fn next_ids<'t>(
        &self,
        tables: impl IntoIterator<Item = &'t Table>,
    ) -> Result<BTreeMap<u64, u64>> {
        let counted = tables.into_iter().filter(|it| it.auto_increment().is_some());
        let counters: Vec<u64> = counted.map(|it| it.counter_id).collect();
        let editor = self.instance.editor(self.settings().lock_wait, &self.process.interrupt);
        editor.store.next_values(editor.options, &counters)
    }

    fn table_rows(&self, visible: &Visible<'_>, subjects: &Subjects) -> Result<Rows> {
        let figured = visible.tables.iter().copied().filter(|_| subjects.has_figures);
        figured.clone().for_each(|it| self.instance.store.statistics.show(it.id));
        let next_ids = self.next_ids(figured)?;
        let own = TABLES.iter().map(|it| row!["def", INFORMATION_SCHEMA, it.0, "SYSTEM VIEW"]);
        Ok(objects::tables(visible, &next_ids).into_iter().chain(own).collect())
    }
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

fn variables(value_of: impl Fn(&str) -> Option<Value>) -> Rows {
    let row = |(name, is_switch)| match value_of(name) {
        Some(value) if is_switch => row![name, if value.to_int() == 0 { "OFF" } else { "ON" }],
        value => row![name, value],
    };
    Variables::system().map(row).collect()
}

fn status(session: &Session) -> Rows {
    // Clients expect the figures of MySQL's cache of open tables, which does not exist here.
    let all =
        session.instance.status().into_iter().chain([("Open_tables", 0), ("Opened_tables", 0)]);
    all.map(|(name, value)| row![name, value.to_string()]).collect()
}
