//! `SHOW`. Most of its forms are queries on `information_schema`.

use super::data::Request;
use super::{Session, describe};
use crate::catalog::{Catalog, Level, Name, Privilege, quote_name};
use crate::datum::{Value, quote};
use crate::error::{Kind, Result, error};
use crate::result::Rows;
use crate::syntax::{
    self,
    ast::{ServerSubject, Show, Subject, TableName},
};

const TABLE_COLUMNS: &str = "TABLE_NAME Name, Engine, Version, Row_format, TABLE_ROWS `Rows`, Avg_row_length, Data_length, \
    Max_data_length, Index_length, Data_free, Auto_increment, Create_time, Update_time, Check_time, \
    TABLE_COLLATION Collation, Checksum, Create_options, TABLE_COMMENT Comment";

const TRIGGER_COLUMNS: &str = "TRIGGER_NAME `Trigger`, EVENT_MANIPULATION Event, EVENT_OBJECT_TABLE `Table`, \
    ACTION_STATEMENT Statement, ACTION_TIMING Timing, Created, sql_mode, Definer, character_set_client, \
    collation_connection, DATABASE_COLLATION `Database Collation`";

const EVENT_COLUMNS: &str = "EVENT_SCHEMA Db, EVENT_NAME Name, Definer, TIME_ZONE `Time zone`, EVENT_TYPE Type, \
    EXECUTE_AT `Execute at`, INTERVAL_VALUE `Interval value`, INTERVAL_FIELD `Interval field`, Starts, Ends, Status, \
    Originator, character_set_client, collation_connection, DATABASE_COLLATION `Database Collation`";

impl Session {
    pub(super) fn show(&mut self, show: &Show) -> Result<Rows> {
        let one_row = |names: &[&str], row: &[&str]| {
            Rows::new(names, vec![row.iter().copied().map(Value::from).collect()])
        };
        let catalog = || self.instance.store.current_catalog();
        Ok(match show {
            Show::List { subject, is_full, like, filter } => {
                let (columns, source) = self.listing(subject, *is_full, like.as_deref())?;
                // The pattern applies to the first column.
                let like = like
                    .as_ref()
                    .zip(columns.split([' ', ',']).next())
                    .map(|(like, it)| format!("{it} LIKE {}", quote(like)));
                let [like, filter] = [&like, filter].map(|it| it.as_deref().unwrap_or("TRUE"));
                let order = if matches!(subject, Subject::Columns(_) | Subject::Indexes(_)) {
                    ""
                } else {
                    "ORDER BY 1"
                };
                let query = format!(
                    "SELECT {columns} FROM information_schema.{source} HAVING {like} AND ({filter}) {order}"
                );
                self.query(syntax::query(&query)?, Request::default())?
            }
            Show::CreateTable(name) => {
                let catalog = catalog()?;
                let shown = |text| syntax::requoted(text, self.settings().dialect);
                let name = self.visible(&catalog, name)?;
                match catalog.views.get(&name).filter(|_| !self.temporary.contains_key(&name)) {
                    Some(view) => one_row(
                        &["View", "Create View", "character_set_client", "collation_connection"],
                        &[
                            &name.table,
                            &shown(describe::create_view(view, &catalog)),
                            view.collation.charset().name(),
                            view.collation.name(),
                        ],
                    ),
                    None => {
                        let table =
                            self.temporary.get(&name).map_or_else(|| catalog.table(&name), Ok)?;
                        let next_id = self.next_ids([&**table])?.into_values().next();
                        let text = describe::create_table(table, self.settings().zone, next_id);
                        one_row(&["Table", "Create Table"], &[&name.table, &shown(text)])
                    }
                }
            }
            Show::CreateDatabase { name, is_optional } => {
                self.check_database(name)?;
                let collation = catalog()?.database(name).unwrap_or_default();
                let text = describe::create_database(name, collation, *is_optional);
                let text = syntax::requoted(text, self.settings().dialect);
                one_row(&["Database", "Create Database"], &[name, &text])
            }
            Show::Grants(name) => {
                let catalog = catalog()?;
                let mut user = self.account(&catalog)?;
                if let Some(other) = name.as_ref().filter(|it| **it != user.account_name()) {
                    user.require(Privilege::Super, &Level::Global)?;
                    user = catalog.user(other)?;
                }
                let rows = describe::grants(user).into_iter().map(|it| vec![it.into()]).collect();
                Rows::new(&[&format!("Grants for {}@{}", user.name, user.host())], rows)
            }
            Show::Warnings { is_errors_only, limit } => self.show_warnings(*is_errors_only, *limit),
        })
    }

    fn show_warnings(&self, is_errors_only: bool, limit: Option<usize>) -> Rows {
        use Kind::{BadTable, DatabaseExists, DropUnknownDatabase, TableExists};
        // These come from `IF EXISTS` and `IF NOT EXISTS`.
        let is_note =
            |kind| matches!(kind, BadTable | DatabaseExists | DropUnknownDatabase | TableExists);
        let warnings =
            self.warnings.iter().map(|it| (if is_note(it.kind) { "Note" } else { "Warning" }, it));
        let all =
            warnings.filter(|_| !is_errors_only).chain(self.failure.iter().map(|it| ("Error", it)));
        let rows = all
            .take(limit.unwrap_or(usize::MAX))
            .map(|(level, it)| vec![level.into(), it.cause.code().0.into(), it.to_string().into()]);
        Rows::new(&["Level", "Code", "Message"], rows.collect())
    }

    /// Returns the select list of a subject, and its table with a condition.
    fn listing(
        &self,
        subject: &Subject,
        is_full: bool,
        like: Option<&str>,
    ) -> Result<(String, String)> {
        let database = |name: &Option<String>| {
            let name = name
                .clone()
                .or(self.database.clone())
                .ok_or_else(|| error!(NoDatabase, "No database selected"))?;
            self.check_database(&name).map(|()| name)
        };
        // Here the pattern keeps the rows of other tables from being computed.
        let tables = |name: &str| {
            let (name, like) = (quote(name), quote(like.unwrap_or("%")));
            format!("TABLES WHERE TABLE_SCHEMA = {name} AND TABLE_NAME LIKE {like}")
        };
        let of_table = |source: &str, name| -> Result<String> {
            let own = self.visible(&*self.instance.store.current_catalog()?, name)?;
            let source = if self.temporary.contains_key(&own) {
                &format!("TEMPORARY_{source}")
            } else {
                source
            };
            let Name { database, table } = own;
            Ok(format!(
                "{source} WHERE TABLE_SCHEMA = {} AND TABLE_NAME = {}",
                quote(&database),
                quote(&table)
            ))
        };
        let (columns, source): (&str, &str) = match subject {
            Subject::Databases => {
                return Ok((
                    format!("SCHEMA_NAME {}", heading("Database", like)),
                    "SCHEMATA".to_owned(),
                ));
            }
            Subject::Tables(name) => {
                let (name, kind) =
                    (database(name)?, if is_full { ", TABLE_TYPE Table_type" } else { "" });
                return Ok((
                    format!("TABLE_NAME {}{kind}", heading(&format!("Tables_in_{name}"), like)),
                    tables(&name),
                ));
            }
            Subject::TableStatus(name) => (TABLE_COLUMNS, &tables(&database(name)?)),
            Subject::Triggers(name) => database(name).map(|_| (TRIGGER_COLUMNS, "TRIGGERS"))?,
            Subject::Events(name) => database(name).map(|_| (EVENT_COLUMNS, "EVENTS"))?,
            Subject::Columns(name) if is_full => (
                "COLUMN_NAME Field, COLUMN_TYPE Type, COLLATION_NAME Collation, IS_NULLABLE `Null`, COLUMN_KEY `Key`, \
                 COLUMN_DEFAULT `Default`, Extra, Privileges, COLUMN_COMMENT Comment",
                &of_table("COLUMNS", name)?,
            ),
            Subject::Columns(name) => (
                "COLUMN_NAME Field, COLUMN_TYPE Type, IS_NULLABLE `Null`, COLUMN_KEY `Key`, \
                 COLUMN_DEFAULT `Default`, Extra",
                &of_table("COLUMNS", name)?,
            ),
            Subject::Indexes(name) => (
                "TABLE_NAME `Table`, Non_unique, INDEX_NAME Key_name, Seq_in_index, Column_name, Collation, \
                 Cardinality, Sub_part, Packed, NULLABLE `Null`, Index_type, Comment, Index_comment, \
                 IS_VISIBLE Visible, Expression",
                &of_table("STATISTICS", name)?,
            ),
            Subject::Server(subject) => of_server(*subject),
        };
        Ok((with_aliases(columns), source.to_owned()))
    }

    /// Resolves the name of an existing table or view on which the user has a privilege.
    pub(super) fn visible(&self, catalog: &Catalog, name: &TableName) -> Result<Name> {
        let name = name.resolve(self.database.as_deref())?;
        self.account(catalog)?.require_any(&Level::Table(name.clone()))?;
        if catalog.contains(&name) || self.temporary.contains_key(&name) {
            Ok(name)
        } else {
            catalog.table(&name).map(|_| name)
        }
    }
}

/// Returns the quoted name of the column that lists databases or tables. It repeats the pattern.
fn heading(name: &str, like: Option<&str>) -> String {
    quote_name(&like.map_or_else(|| name.to_owned(), |it| format!("{name} ({it})")))
}

/// Gives each bare column of a select list an alias, which keeps its spelling in the result.
fn with_aliases(columns: &str) -> String {
    let items = columns
        .split(", ")
        .map(|it| if it.contains([' ', '`']) { it.to_owned() } else { format!("{it} {it}") });
    items.collect::<Vec<_>>().join(", ")
}

/// Returns the select list and the table of a subject that names no database.
fn of_server(subject: ServerSubject) -> (&'static str, &'static str) {
    match subject {
        ServerSubject::Variables => ("Variable_name, VARIABLE_VALUE Value", "SESSION_VARIABLES"),
        ServerSubject::GlobalVariables => {
            ("Variable_name, VARIABLE_VALUE Value", "GLOBAL_VARIABLES")
        }
        ServerSubject::Plugins => (
            "PLUGIN_NAME Name, PLUGIN_STATUS Status, PLUGIN_TYPE Type, PLUGIN_LIBRARY Library, PLUGIN_LICENSE License",
            "PLUGINS",
        ),
        ServerSubject::Status => ("Variable_name, VARIABLE_VALUE Value", "SESSION_STATUS"),
        ServerSubject::Processes => {
            ("Id, User, Host, db, Command, Time, State, Info", "PROCESSLIST")
        }
        ServerSubject::Engines => {
            ("Engine, Support, Comment, Transactions, XA, Savepoints", "ENGINES")
        }
        ServerSubject::Collations => (
            "COLLATION_NAME Collation, CHARACTER_SET_NAME Charset, Id, IS_DEFAULT `Default`, IS_COMPILED Compiled, Sortlen, Pad_attribute",
            "COLLATIONS",
        ),
        ServerSubject::CharacterSets => (
            "CHARACTER_SET_NAME Charset, Description, DEFAULT_COLLATE_NAME `Default collation`, Maxlen",
            "CHARACTER_SETS",
        ),
        ServerSubject::Routines => (
            "ROUTINE_SCHEMA Db, ROUTINE_NAME Name, ROUTINE_TYPE Type, ROUTINE_BODY Language, Definer, \
             LAST_ALTERED Modified, Created, Security_type, ROUTINE_COMMENT Comment, character_set_client, \
             collation_connection, DATABASE_COLLATION `Database Collation`",
            "ROUTINES",
        ),
    }
}
