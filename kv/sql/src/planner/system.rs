//! Tables of `information_schema` in a query. Tools ask about one table at a time, so only its rows are computed.
//!
//! The rows are constants of the plan, so they are needed before it is known which columns are read. The *figures* of
//! tables have a price: their counters take a transaction, and their sizes must be gathered. So a statement is planned without them,
//! and once more if it turns out to read one.

use std::sync::Arc;

use super::{Environment, Planner};
use crate::datum::{Collation, Type, Value};
use crate::error::Result;
use crate::function::like;
use crate::plan::{Expr, Query, Statement};
use crate::syntax::ast::{self, Comparison};

/// The columns that show figures.
const FIGURES: [&str; 5] =
    ["AUTO_INCREMENT", "TABLE_ROWS", "AVG_ROW_LENGTH", "DATA_LENGTH", "INDEX_LENGTH"];

/// A further column of numbers that may all be null.
const CARDINALITY: &str = "CARDINALITY";

/// Maximum length of a pattern that is matched during planning, which nothing interrupts.
const PATTERN_BYTES_MAX: usize = 256;

/// The columns and rows of a table of `information_schema`.
pub(crate) type SystemTable = (Vec<&'static str>, Vec<Vec<Value>>);

/// The paths of columns, each with a demand on its values.
pub(super) type Demands = Vec<(Vec<String>, Demand)>;

#[derive(Clone, Debug)]
pub(super) enum Demand {
    OneOf(Vec<String>),
    /// A pattern with the default escape character.
    Like(String),
}

/// The values that a query demands of columns of a system table. Rows with others may be left out.
#[derive(Debug, Default)]
pub(crate) struct Subjects {
    demands: Vec<(String, Demand)>,
    /// Whether the figures of tables must be fetched.
    pub(crate) has_figures: bool,
}

impl Subjects {
    /// Whether a row with this text in a column can matter, in whatever collation it is compared.
    pub(crate) fn admit(&self, column: &str, text: &str) -> bool {
        let mut own = self.demands.iter().filter(|(name, _)| name.eq_ignore_ascii_case(column));
        !text.is_ascii() || own.all(|(_, demand)| demand.admits(text))
    }
}

impl Demand {
    /// Whether an ASCII text may satisfy it.
    fn admits(&self, text: &str) -> bool {
        match self {
            Demand::OneOf(texts) => {
                texts.iter().any(|it| !it.is_ascii() || it.trim().eq_ignore_ascii_case(text.trim()))
            }
            Demand::Like(pattern) if pattern.len() > PATTERN_BYTES_MAX || !pattern.is_ascii() => {
                true
            }
            Demand::Like(pattern) => like(text, pattern, Some('\\'), Collation::default()),
        }
    }
}

impl<'a> Planner<'a> {
    /// Creates a planner that asks for no figures. Its plan is valid unless [`Planner::lacks_figures`].
    pub(crate) fn without_figures(environment: Environment<'a>) -> Planner<'a> {
        Planner { omitted_figures: Some(Vec::new()), ..Planner::new(environment) }
    }

    /// Whether the planned statement reads a figure that it has not asked for.
    pub(crate) fn lacks_figures(&self, statement: &Statement) -> bool {
        self.omitted_figures.as_ref().filter(|it| !it.is_empty()).is_some_and(|omitted| {
            let is_read = statement.read_slots(self.slots);
            omitted.iter().any(|slot| is_read[*slot])
        })
    }

    /// Finds the demands that follow from a condition.
    pub(super) fn demands_of(&self, condition: &ast::Expr) -> Demands {
        let text = |expr: &ast::Expr| match expr {
            ast::Expr::Literal(Value::Text(text, _)) => Some(text.to_string()),
            ast::Expr::Parameter(at, _)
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
            ast::Expr::And(parts) => parts.iter().flat_map(|it| self.demands_of(it)).collect(),
            ast::Expr::Compare(Comparison::Eq, pair)
                if let [ast::Expr::Column(path), value] | [value, ast::Expr::Column(path)] =
                    &**pair
                    && is_subject(path) =>
            {
                text(value).map(|it| (path.clone(), Demand::OneOf(vec![it]))).into_iter().collect()
            }
            ast::Expr::In(operand, list)
                if let ast::Expr::Column(path) = &**operand
                    && is_subject(path) =>
            {
                let texts: Option<Vec<String>> = list.iter().map(text).collect();
                texts.map(|it| (path.clone(), Demand::OneOf(it))).into_iter().collect()
            }
            ast::Expr::Call(call)
                if let [ast::Expr::Column(path), pattern] = &call.arguments[..]
                    && call.name == "like"
                    && is_subject(path) =>
            {
                text(pattern).map(|it| (path.clone(), Demand::Like(it))).into_iter().collect()
            }
            _ => Vec::new(),
        }
    }

    /// Plans a table of `information_schema`; `None` if there is no such table.
    pub(super) fn system_table(&mut self, name: &str, alias: &str) -> Result<Option<Query>> {
        let own = self.demands.iter().filter_map(|(path, demand)| match &path[..] {
            [column] => Some((column.clone(), demand.clone())),
            [.., table, column] if table == alias => Some((column.clone(), demand.clone())),
            _ => None,
        });
        let subjects =
            Subjects { demands: own.collect(), has_figures: self.omitted_figures.is_none() };
        let Some((columns, rows)) = (self.environment.system_table)(name, &subjects)? else {
            return Ok(None);
        };
        self.environment.dependencies.note_transient();
        let rows =
            rows.into_iter().map(|row| row.into_iter().map(Expr::Constant).collect()).collect();
        let mut query = self.values(&columns, rows)?;
        for field in query.fields.iter_mut().map(Arc::make_mut) {
            (field.strength, field.keeps_name) = (ast::Strength::System, true);
            // The types must not depend on whether the values are there.
            if FIGURES.contains(&&*field.name) {
                field.ty = Type::UNSIGNED;
                self.omitted_figures.iter_mut().for_each(|it| it.push(field.slot));
            } else if field.name == CARDINALITY {
                field.ty = Type::UNSIGNED;
            }
        }
        Ok(Some(query))
    }
}

fn is_subject(path: &[String]) -> bool {
    path.last().is_some_and(|name| {
        ["TABLE_NAME", "TABLE_SCHEMA", "CONSTRAINT_SCHEMA"]
            .iter()
            .any(|it| it.eq_ignore_ascii_case(name))
    })
}
