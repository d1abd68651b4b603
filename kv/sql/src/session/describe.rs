//! Objects of the catalog as statements, in the exact layout of MySQL, which tools parse.

use crate::catalog::{Catalog, Column, Level, Privilege, Table, User, View, quote_name};
use crate::datum::{Collation, Length, Type, Value, Zone, number, quote};
use crate::syntax::{self, ast};

pub(super) fn create_database(name: &str, collation: Collation, is_optional: bool) -> String {
    let condition = if is_optional { "/*!32312 IF NOT EXISTS*/ " } else { "" };
    let clause = if is_implied(collation) {
        String::new()
    } else {
        format!(" COLLATE {}", collation.name())
    };
    format!(
        "CREATE DATABASE {condition}{} /*!40100 DEFAULT CHARACTER SET {}{clause} */ /*!80016 DEFAULT ENCRYPTION='N' */",
        quote_name(name),
        collation.charset().name()
    )
}

/// Whether MySQL shows only the character set of a database or a table with this collation.
fn is_implied(collation: Collation) -> bool {
    [Collation::AsciiGeneral, Collation::Latin1Swedish, Collation::Mb3General].contains(&collation)
}

/// `next_id` is the next value of its `AUTO_INCREMENT` column, if that is above 1.
pub(super) fn create_table(table: &Table, zone: Zone, next_id: Option<u64>) -> String {
    let mut lines: Vec<String> =
        table.visible().map(|at| column(table, &table.columns[at], zone)).collect();
    lines.extend(table.keys().map(|(name, columns, _)| key(table, name, columns)));
    lines.extend(table.foreign_keys.iter().map(|it| table.foreign_key_clause(it)));
    let mut checks: Vec<_> = table.checks.iter().collect();
    checks.sort_by_key(|it| it.name.to_lowercase());
    lines.extend(checks.iter().map(|it| {
        format!("CONSTRAINT {} CHECK ({})", quote_name(&it.name), expression(table, &it.condition))
    }));
    let (name, lines, collation) =
        (quote_name(&table.name.table), lines.join(",\n  "), table.collation);
    let kind = if table.is_temporary() { "TEMPORARY TABLE" } else { "TABLE" };
    let counter = next_id.map(|it| format!(" AUTO_INCREMENT={it}")).unwrap_or_default();
    let mut text = format!(
        "CREATE {kind} {name} (\n  {lines}\n) ENGINE=InnoDB{counter} DEFAULT CHARSET={}",
        collation.charset().name()
    );
    if !is_implied(collation) {
        text += &format!(" COLLATE={}", collation.name());
    }
    if !table.comment.is_empty() {
        text += &format!(" COMMENT={}", quote(&table.comment));
    }
    text
}

pub(super) fn create_view(view: &View, catalog: &Catalog) -> String {
    let (user, host) = definer(view, catalog);
    let columns = view.columns.iter().map(|it| quote_name(&it.name)).collect::<Vec<_>>().join(",");
    format!(
        "CREATE ALGORITHM=UNDEFINED DEFINER={}@`{host}` SQL SECURITY {} VIEW {} ({columns}) AS {}",
        quote_name(user),
        security(view),
        quote_name(&view.name.table),
        view.query
    )
}

/// Returns the name and the host of a view's definer.
pub(super) fn definer<'a>(view: &'a View, catalog: &Catalog) -> (&'a str, &'static str) {
    let host = catalog.users.get(&view.definer).map_or("%", User::host);
    (&view.definer, if view.has_local_definer { "localhost" } else { host })
}

pub(super) fn security(view: &View) -> &'static str {
    if view.is_invoker { "INVOKER" } else { "DEFINER" }
}

/// Returns a check or the expression of a generated column. One with an operator is in parentheses.
pub(super) fn expression(table: &Table, text: &str) -> String {
    enclosed(text, |word| table.column(word).is_ok())
}

fn enclosed(text: &str, is_column: impl Fn(&str) -> bool) -> String {
    let normal = syntax::normal_form(text, is_column);
    let is_call = |it: &ast::Call| normal.starts_with(&format!("{}(", it.name));
    match syntax::expression(text) {
        Ok(
            ast::Expr::Column(_)
            | ast::Expr::Literal(_)
            | ast::Expr::Cast(..)
            | ast::Expr::CastText(..),
        ) => normal,
        Ok(ast::Expr::Call(call)) if is_call(&call) => normal,
        _ if syntax::is_enclosed(&normal) => normal,
        _ => format!("({normal})"),
    }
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

/// The default of a column, or its value on an update.
pub(super) enum Preset {
    /// Null if there is none.
    Constant(Value),
    /// `CURRENT_TIMESTAMP`, with its digits.
    Now(String),
    Expression(String),
}

impl Preset {
    pub(super) fn of(column: &Column, text: Option<&str>, zone: Zone) -> Preset {
        const NOW: [&str; 4] = ["now", "current_timestamp", "localtime", "localtimestamp"];
        let Some(text) = text else { return Preset::Constant(Value::Null) };
        if syntax::is_enclosed(text) {
            return Preset::Expression(enclosed(&text[1..text.len() - 1], |_| false));
        }
        let value = match syntax::expression(text.trim_start_matches('-')) {
            Ok(ast::Expr::Literal(value)) if text.starts_with('-') => format!("-{value}").into(),
            Ok(ast::Expr::Boolean(truth)) if !text.starts_with('-') => truth.into(),
            Ok(ast::Expr::Literal(bytes @ Value::Bytes(_))) if column.ty.is_number() => {
                Type::Bit(64).cast(bytes)
            }
            Ok(ast::Expr::Literal(value) | ast::Expr::Introduced(value)) => value,
            Ok(ast::Expr::Call(call)) if NOW.contains(&call.name.as_str()) => {
                return Preset::Now(match &call.arguments[..] {
                    [ast::Expr::Literal(Value::Int(digits @ 1..))] => {
                        format!("CURRENT_TIMESTAMP({digits})")
                    }
                    _ => "CURRENT_TIMESTAMP".to_owned(),
                });
            }
            _ => return Preset::Expression(syntax::normal_form(text, |_| false)),
        };
        Preset::Constant(match (&column.ty, column.ty.cast(value.clone())) {
            (ty, _) if ty.is_moment() && value.means_zero_date() => ty.zero(),
            (Type::Timestamp(digits), Value::DateTime(utc, _)) => {
                Value::DateTime(zone.local(utc).unwrap_or(utc), *digits)
            }
            (_, Value::Double(double)) if let Some((_, scale)) = column.limits.digits => {
                format!("{double:.*}", scale.into()).into()
            }
            (Type::Float, Value::Double(float)) => number::printed_float(float).into(),
            (_, value) => value,
        })
    }

    /// Returns it as `information_schema` shows it.
    pub(super) fn text(self, ty: &Type) -> Option<String> {
        match self {
            Preset::Constant(Value::Null) => None,
            Preset::Constant(Value::Int(bits)) if matches!(ty, Type::Bit(_)) => {
                Some(format!("b'{bits:b}'"))
            }
            Preset::Constant(Value::Bytes(bytes)) if !bytes.is_empty() => {
                Some(format!("0x{}", hex::encode_upper(bytes)))
            }
            Preset::Constant(Value::Int(0)) if *ty == Type::Year => Some("0000".to_owned()),
            Preset::Constant(value) => Some(value.to_string()),
            Preset::Now(text) | Preset::Expression(text) => Some(text),
        }
    }

    /// Returns it as it is written in a statement.
    fn clause(self, ty: &Type) -> Option<String> {
        match self {
            Preset::Expression(text) => Some(format!("({text})")),
            Preset::Constant(Value::Bytes(bytes)) if bytes.is_ascii() => {
                Some(quote(&String::from_utf8_lossy(&bytes)))
            }
            Preset::Constant(Value::Bytes(_)) => self.text(ty),
            Preset::Constant(_) if !matches!(ty, Type::Bit(_)) => {
                self.text(ty).map(|it| quote(&it))
            }
            _ => self.text(ty),
        }
    }
}

fn column(table: &Table, column: &Column, zone: Zone) -> String {
    let (ty, collation) = (&column.ty, column.ty.collation());
    let clause = |text: &Option<String>| Preset::of(column, text.as_deref(), zone).clause(ty);
    let is_large = matches!(ty, Type::Text(Length::Large(_), _) | Type::Bytes(Length::Large(_)));
    let shows_null =
        !column.is_not_null && !column.needs_value && !is_large && column.generated.is_none();
    let is_other = ty.is_text() && collation.name() != table.collation.name();
    let is_usual = collation.name() == Collation::default_of(collation.charset()).name();
    let parts = [
        Some(format!("{} {}", quote_name(&column.name), column.type_name())),
        is_other.then(|| format!("CHARACTER SET {}", collation.charset().name())),
        (is_other || (ty.is_text() && !is_usual)).then(|| format!("COLLATE {}", collation.name())),
        column.generated.as_ref().map(|it| {
            let kind = if it.is_stored { "STORED" } else { "VIRTUAL" };
            format!("GENERATED ALWAYS AS ({}) {kind}", expression(table, &it.expression))
        }),
        if column.is_not_null {
            Some("NOT NULL")
        } else {
            matches!(ty, Type::Timestamp(_)).then_some("NULL")
        }
        .map(str::to_owned),
        clause(&column.default)
            .or(shows_null.then(|| "NULL".to_owned()))
            .map(|it| format!("DEFAULT {it}")),
        clause(&column.on_update).map(|it| format!("ON UPDATE {it}")),
        column.is_auto_increment.then(|| "AUTO_INCREMENT".to_owned()),
        (!column.comment.is_empty()).then(|| format!("COMMENT {}", quote(&column.comment))),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

fn key(table: &Table, name: &str, columns: &[usize]) -> String {
    let index = table.declaration(name);
    let part = |column: &Column| {
        let style = index.map(|it| it.style(column)).unwrap_or_default();
        let text = match column.generated.as_ref().filter(|it| it.is_hidden) {
            Some(it) => format!("({})", expression(table, &it.expression)),
            None => quote_name(&column.name),
        };
        let prefix = style.prefix.map(|it| format!("({it})")).unwrap_or_default();
        format!("{text}{prefix}{}", if style.is_descending { " DESC" } else { "" })
    };
    let parts = columns.iter().map(|at| part(&table.columns[*at])).collect::<Vec<_>>().join(",");
    let Some(index) = index.filter(|it| !it.is_cut) else {
        return format!("PRIMARY KEY ({parts})");
    };
    let comment = if index.comment.is_empty() {
        String::new()
    } else {
        format!(" COMMENT {}", quote(&index.comment))
    };
    format!(
        "{}KEY {} ({parts}){comment}",
        if index.is_unique { "UNIQUE " } else { "" },
        quote_name(name)
    )
}
