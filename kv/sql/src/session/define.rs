//! Statements that change the catalog, or the session's temporary tables.

use super::Session;
use super::data::Request;
use super::plans::Snapshot;
use crate::ddl::Ddl;
use crate::error::Result;
use crate::output::ToSink;
use crate::planner::Dependencies;
use crate::result::{Done, Rows};
use crate::syntax::ast::{self, Account, Data, Definition, Filling, TableName};

impl Session {
    pub(super) fn define(&mut self, definition: &Definition, request: Request<'_>) -> Result<Done> {
        let is_temporary = matches!(
            definition,
            Definition::CreateTable { is_temporary: true, .. }
                | Definition::Drop { is_temporary: true, .. }
        );
        let filled = self.ddl(is_temporary, request, |ddl| ddl.define(definition))?;
        match (definition, filled) {
            (Definition::DropDatabase { name, .. }, _) => {
                drop(self.database.take_if(|it| it == name))
            }
            (Definition::CreateTable { name, filling: Some(filling), .. }, Some(columns)) => {
                return self.fill(name, columns, filling, is_temporary, request);
            }
            _ => {}
        }
        Ok(Done::default())
    }

    pub(super) fn manage(&mut self, account: &Account) -> Result<()> {
        self.ddl(false, Request::default(), |ddl| ddl.manage(account)).map(drop)
    }

    pub(super) fn drop_temporary_tables(&mut self) {
        for table in std::mem::take(&mut self.temporary).values() {
            self.instance.store.forget_counter(table.counter_id, table.id);
        }
        (self.local_rows, self.plans) = Default::default();
    }

    /// Inserts the rows of `CREATE TABLE ... SELECT`. If that fails, the table is dropped again.
    fn fill(
        &mut self,
        table: &TableName,
        columns: Vec<String>,
        filling: &Filling,
        is_temporary: bool,
        request: Request<'_>,
    ) -> Result<Done> {
        let Filling { query, ignore, replace } = filling;
        let insert = ast::Insert {
            table: table.clone(),
            columns,
            // Bare rows would be taken for those of `INSERT ... VALUES`.
            rows: ast::Body::Nested(Box::new(query.clone())).into(),
            alias: None,
            column_aliases: Vec::new(),
            on_duplicate: Vec::new(),
            ignore: *ignore,
            replace: *replace,
        };
        let done =
            self.data(&Data::Insert(insert), request, &mut ToSink::new(&mut Rows::default()));
        let done = done
            .and_then(|done| if is_temporary { Ok(done) } else { self.commit().map(|()| done) });
        if done.is_err() {
            self.process.interrupt.reset(None);
            let removal = Definition::Drop {
                names: vec![table.clone()],
                is_view: false,
                is_temporary,
                is_optional: true,
            };
            let failure = self.define(&removal, Request::default()).err();
            self.warnings.extend(failure);
        }
        done
    }

    /// Runs a change, and returns the columns that are left to fill. As in MySQL, an open transaction is committed first,
    /// unless the statement says `TEMPORARY`.
    fn ddl(
        &mut self,
        is_temporary: bool,
        request: Request<'_>,
        change: impl FnOnce(&mut Ddl<'_>) -> Result<()>,
    ) -> Result<Option<Vec<String>>> {
        self.check_writable()?;
        if is_temporary {
            self.local_rows.get_or_insert_default();
        } else {
            self.commit()?;
        }
        let catalog = self.instance.store.current_catalog()?;
        let mut editor = self.instance.editor(self.settings().table_wait, &self.process.interrupt);
        editor.options.local.clone_from(&self.local_rows);
        let dependencies = Dependencies::new(false);
        let (result, temporary, warnings) = self.with_environment(
            &catalog,
            request.parameters,
            Snapshot::ANY,
            &dependencies,
            |environment| {
                let mut ddl = Ddl {
                    editor,
                    environment,
                    resources: self.resources(),
                    checks_foreign_keys: self.settings().checks_foreign_keys,
                    temporary: self.temporary.clone(),
                    filled: None,
                    warnings: Vec::new(),
                };
                Ok((change(&mut ddl).map(|()| ddl.filled.take()), ddl.temporary, ddl.warnings))
            },
        )?;
        if self.local_rows.is_some() {
            self.plans = Default::default();
        }
        (self.temporary, self.warnings) = (temporary, warnings);
        result
    }
}
