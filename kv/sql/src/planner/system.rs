//! Tables of `information_schema` in a query. Tools ask about one table at a time, so only its rows are computed.

use std::sync::Arc;

use super::Planner;
use crate::datum::Value;
use crate::error::Result;
use crate::plan::{Expr, Query};
use crate::syntax::ast::{self, Comparison};

/// The columns and rows of a table of `information_schema`.
pub(crate) type SystemTable = (Vec<&'static str>, Vec<Vec<Value>>);

/// Columns and the text that each must equal.
pub(super) type Equalities = Vec<(Vec<String>, String)>;

/// The values that a query demands of columns of a system table. Rows with others may be left out.
#[derive(Debug, Default)]
pub(crate) struct Subjects(Vec<(String, String)>);

impl Subjects {
    /// Whether a row with this text in a column can matter, in whatever collation it is compared.
    pub(crate) fn admit(&self, column: &str, text: &str) -> bool {
        let differs = |wanted: &str| {
            text.is_ascii() && wanted.is_ascii() && !text.trim().eq_ignore_ascii_case(wanted.trim())
        };
        !self.0.iter().any(|(name, wanted)| name.eq_ignore_ascii_case(column) && differs(wanted))
    }
}

impl Planner<'_> {
    /// Finds the equalities that follow from a condition.
    pub(super) fn equalities_of(&self, condition: &ast::Expr) -> Equalities {
        let text = |expr: &ast::Expr| match expr {
            ast::Expr::Literal(Value::Text(text, _)) => Some(text.to_string()),
            ast::Expr::Parameter(at)
                if let Some(Value::Text(text, _)) = self.environment.parameters.get(*at) =>
            {
                Some(text.to_string())
            }
            ast::Expr::Call(call) if call.name == "database" => {
                (self.environment.variable)("database()").map(|it| it.to_string())
            }
            _ => None,
        };
        match condition {
            ast::Expr::And(parts) => parts.iter().flat_map(|it| self.equalities_of(it)).collect(),
            ast::Expr::Compare(Comparison::Eq, pair)
                if let [ast::Expr::Column(path), value] = &**pair
                    && is_subject(path) =>
            {
                text(value).map(|it| (path.clone(), it)).into_iter().collect()
            }
            _ => Vec::new(),
        }
    }

    /// Plans a table of `information_schema`; `None` if there is no such table.
    pub(super) fn system_table(&mut self, name: &str, alias: &str) -> Result<Option<Query>> {
        let own = self.equalities.iter().filter_map(|(path, text)| match &path[..] {
            [column] => Some((column.clone(), text.clone())),
            [.., table, column] if table == alias => Some((column.clone(), text.clone())),
            _ => None,
        });
        let Some((columns, rows)) =
            (self.environment.system_table)(name, &Subjects(own.collect()))?
        else {
            return Ok(None);
        };
        self.environment.dependencies.note_transient();
        let rows =
            rows.into_iter().map(|row| row.into_iter().map(Expr::Constant).collect()).collect();
        let mut query = self.values(&columns, rows)?;
        for field in query.fields.iter_mut().map(Arc::make_mut) {
            (field.strength, field.keeps_name) = (ast::Strength::System, true);
        }
        Ok(Some(query))
    }
}

fn is_subject(path: &[String]) -> bool {
    path.last().is_some_and(|name| {
        ["TABLE_NAME", "TABLE_SCHEMA"].iter().any(|it| it.eq_ignore_ascii_case(name))
    })
}
