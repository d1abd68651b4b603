//! `CHECK TABLE`, `ANALYZE TABLE` and `OPTIMIZE TABLE`.

use super::Session;
use crate::catalog::Privilege;
use crate::datum::{Collation, Value};
use crate::ddl::check_table;
use crate::error::Result;
use crate::result::Rows;
use crate::store::Txn;
use crate::syntax::ast;

pub(super) const COLUMNS: &[&str] = &["Table", "Op", "Msg_type", "Msg_text"];

const OLD_COLLATION_NOTE: &str = "It sorts text as version 0.1.0 did; \
    ALTER TABLE ... CONVERT TO CHARACTER SET utf8mb4 rebuilds it";

impl Session {
    pub(super) fn check_tables(&mut self, names: &[ast::TableName]) -> Result<Rows> {
        self.commit_unless_locked()?;
        let editor = self.instance.editor(self.settings().lock_wait, &self.process.interrupt);
        let mut txn = Txn::begin(editor.store, editor.options)?;
        let (catalog, mut rows) = (editor.store.catalog_at(txn.read_ts)?, Vec::new());
        for name in names {
            let name = name.resolve(self.database.as_deref())?;
            self.account(&catalog)?.require_on(Privilege::Select, &name)?;
            let table = catalog.table(&name)?;
            let problems = check_table(&mut txn, table)?;
            let is_old = table.columns.iter().any(|it| it.ty.collation() == Collation::Legacy);
            let note = is_old.then_some(("note", OLD_COLLATION_NOTE));
            let status = ("status", if problems.is_empty() { "OK" } else { "Corrupt" });
            let messages =
                problems.iter().map(|it| ("error", it.as_str())).chain(note).chain([status]);
            rows.extend(messages.map(|(kind, text)| {
                [&name.to_string(), "check", kind, text].map(Value::from).to_vec()
            }));
        }
        Ok(Rows::new(COLUMNS, rows))
    }

    /// As in MySQL, an open transaction is committed first, and a missing table is reported in a row.
    pub(super) fn analyze_tables(
        &mut self,
        names: &[ast::TableName],
        operation: &str,
    ) -> Result<Rows> {
        self.commit()?;
        let editor = self.instance.editor(self.settings().lock_wait, &self.process.interrupt);
        let (catalog, mut rows) = (editor.store.current_catalog()?, Vec::new());
        for name in names {
            let name = name.resolve(self.database.as_deref())?;
            self.account(&catalog)?.require_on(Privilege::Select, &name)?;
            self.account(&catalog)?.require_on(Privilege::Insert, &name)?;
            let mut report = |kind, text: &str| {
                rows.push([&name.to_string(), operation, kind, text].map(Value::from).to_vec())
            };
            match catalog.table(&name) {
                Ok(table) => {
                    editor.store.analyze(&editor.options, table).map(|()| report("status", "OK"))?
                }
                Err(error) => {
                    report("Error", &error.message);
                    report("status", "Operation failed");
                }
            }
        }
        Ok(Rows::new(COLUMNS, rows))
    }
}
