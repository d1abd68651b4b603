//! The statements that assign variables: `SET` and `SELECT ... INTO`.

use super::Session;
use super::data::Request;
use super::variables::Variables;
use crate::datum::Value;
use crate::error::{Result, bail, error};
use crate::result::Done;
use crate::syntax::ast;

impl Session {
    /// Assigns all variables or none. Each value is computed from the variables as they were before.
    pub(super) fn set(&mut self, settings: &[ast::Setting], request: Request<'_>) -> Result<()> {
        let mut variables = self.variables.clone();
        for ast::Setting { name, value, is_once } in settings {
            let value = (*value != ast::Expr::Default)
                .then(|| self.evaluate(value, request))
                .transpose()?;
            let value = value.or_else(|| {
                Variables::with_idle_seconds(self.instance.idle_seconds()).assigned(name)
            });
            match is_once {
                true if self.txn.is_some() => bail!(
                    TransactionInProgress,
                    "Transaction characteristics can't be changed while a transaction is in progress"
                ),
                true => self
                    .next_transaction
                    .get_or_insert_with(|| Box::new(self.variables.clone()))
                    .set(name, value)?,
                false => variables.set(name, value)?,
            }
        }
        let old = std::mem::replace(&mut self.variables, variables);
        if !old.settings().is_autocommit && self.settings().is_autocommit {
            self.commit()?;
        }
        Ok(())
    }

    /// Assigns the only row of a query. Without a row, the variables keep their values.
    pub(super) fn select_into(
        &mut self,
        query: &ast::Query,
        names: &[String],
        request: Request<'_>,
    ) -> Result<Done> {
        // A second row is an error, so no more are read.
        let limit = Some(ast::Limit { count: ast::Expr::literal(2), offset: None });
        let whole: ast::Query = ast::Body::Nested(Box::new(query.clone())).into();
        let result = self.query(ast::Query { limit, ..whole }, request)?;
        if result.columns.len() != names.len() {
            bail!(ColumnCount, "The used SELECT statements have a different number of columns");
        }
        match &result.rows[..] {
            [] => self
                .warnings
                .push(error!(NoData, "No data - zero rows fetched, selected, or processed")),
            [row] => {
                for (name, value) in names.iter().zip(row) {
                    self.variables.set(name, Some(Value::from(value)))?;
                }
            }
            _ => bail!(TooManyRows, "Result consisted of more than one row"),
        }
        Ok(Done { affected_rows: result.rows.len() as u64, ..Done::default() })
    }
}
