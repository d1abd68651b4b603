//! Objects of the catalog as statements, in the exact layout of MySQL, which tools parse.

use crate::catalog::{Column, Level, Privilege, Table, User, View, quote_name};
use crate::datum::{Type, Value, quote};
use crate::syntax::{self, ast};

pub(super) fn create_table(table: &Table) -> String {
    let mut lines: Vec<String> = table.columns.iter().map(|it| column(table, it)).collect();
    for (name, columns, is_unique) in table.keys() {
        let columns = names(columns.iter().map(|at| &table.columns[*at]));
        lines.push(match name {
            "PRIMARY" => format!("PRIMARY KEY ({columns})"),
            _ => format!(
                "{}KEY {} ({columns})",
                if is_unique { "UNIQUE " } else { "" },
                quote_name(name)
            ),
        });
    }
    lines.extend(
        table
            .checks
            .iter()
            .map(|it| format!("CONSTRAINT {} CHECK ({})", quote_name(&it.name), it.condition)),
    );
    let comment = if table.comment.is_empty() {
        String::new()
    } else {
        format!(" COMMENT={}", quote(&table.comment))
    };
    let charset = table.collation.charset().name();
    let (name, lines, collation) =
        (quote_name(&table.name.table), lines.join(",\n  "), table.collation.name());
    format!(
        "CREATE TABLE {name} (\n  {lines}\n) ENGINE=InnoDB DEFAULT CHARSET={charset} COLLATE={collation}{comment}"
    )
}

pub(super) fn create_view(view: &View) -> String {
    format!(
        "CREATE VIEW {} ({}) AS {}",
        quote_name(&view.name.table),
        names(view.columns.iter()),
        view.query
    )
}

pub(super) fn grants(user: &User) -> Vec<String> {
    let grant = |privileges: &str, level: &str| {
        format!("GRANT {privileges} ON {level} TO {}@`{}`", quote_name(&user.name), user.host())
    };
    let grants: Vec<_> = user.grants.iter().collect();
    let lines = grants.chunk_by(|a, b| a.0 == b.0).map(|same| {
        let level = match &same[0].0 {
            Level::Global => "*.*".to_owned(),
            Level::Database(name) => {
                format!("{}.*", quote_name(&name.replace('\\', "\\\\").replace('%', "\\%")))
            }
            Level::Table(name) => {
                format!("{}.{}", quote_name(&name.database), quote_name(&name.table))
            }
        };
        let listed = same.iter().map(|it| it.1.name()).collect::<Vec<_>>().join(", ");
        grant(if same.len() == Privilege::ALL.len() { "ALL PRIVILEGES" } else { &listed }, &level)
    });
    let usage = grants.iter().all(|it| it.0 != Level::Global).then(|| grant("USAGE", "*.*"));
    usage.into_iter().chain(lines).collect()
}

/// Returns the default of a column if it is a constant; null if there is none.
pub(super) fn constant_default(column: &Column) -> Option<Value> {
    let Some(text) = &column.default else { return Some(Value::Null) };
    match syntax::expression(text.trim_start_matches('-')) {
        Ok(ast::Expr::Literal(value)) if text.starts_with('-') => {
            Some(column.ty.cast(format!("-{value}").into()))
        }
        Ok(ast::Expr::Boolean(truth)) if !text.starts_with('-') => {
            Some(column.ty.cast(truth.into()))
        }
        Ok(ast::Expr::Literal(value) | ast::Expr::Introduced(value)) => Some(column.ty.cast(value)),
        _ => None,
    }
}

fn column(table: &Table, column: &Column) -> String {
    let default = match constant_default(column) {
        None => column.default.clone(),
        Some(Value::Null) => (!column.is_not_null).then(|| "NULL".to_owned()),
        Some(Value::Int(bits)) if matches!(column.ty, Type::Bit(_)) => Some(format!("b'{bits:b}'")),
        Some(value) => {
            Some(if column.ty.is_number() { quote(&value.to_text()) } else { value.to_literal() })
        }
    };
    let has_collation =
        column.ty.is_text() && column.ty.collation().name() != table.collation.name();
    let parts = [
        Some(format!("{} {}", quote_name(&column.name), column.type_name())),
        has_collation.then(|| format!("COLLATE {}", column.ty.collation().name())),
        column.is_not_null.then(|| "NOT NULL".to_owned()),
        default.map(|it| format!("DEFAULT {it}")),
        column.on_update.as_ref().map(|it| format!("ON UPDATE {it}")),
        column.is_auto_increment.then(|| "AUTO_INCREMENT".to_owned()),
        (!column.comment.is_empty()).then(|| format!("COMMENT {}", quote(&column.comment))),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

fn names<'a>(columns: impl Iterator<Item = &'a Column>) -> String {
    columns.map(|it| quote_name(&it.name)).collect::<Vec<_>>().join(",")
}
