//! The rows of `information_schema` that describe databases, tables and views.

use std::collections::BTreeMap;

use super::{Rows, row, sizes};
use crate::catalog::{AllStatistics, Catalog, Column, Name, Table, User, View};
use crate::datum::{Collation, Length, Type, Value, Zone};
use crate::session::describe::{Preset, definer, expression, security};

const NULL: Value = Value::Null;

/// The objects that a query asks about, and on which the user has a privilege.
pub(super) struct Visible<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) statistics: &'a AllStatistics,
    pub(super) user: &'a User,
    pub(super) zone: Zone,
    pub(super) databases: Vec<(&'a str, Collation)>,
    pub(super) tables: Vec<&'a Table>,
    pub(super) views: Vec<&'a View>,
}

/// Returns a name whose case matters.
fn exact(name: &str) -> Value {
    Value::Text(name.into(), Collation::Binary)
}

/// Returns a row that begins with the catalog, the database and the name of a table.
fn about(name: &Name, rest: Vec<Value>) -> Vec<Value> {
    [row!["def", exact(&name.database), exact(&name.table)], rest].concat()
}

/// Returns a row that begins with the catalog, the database and the name of a constraint.
fn constraint(table: &Table, name: &str, rest: Vec<Value>) -> Vec<Value> {
    [row!["def", exact(&table.name.database), name], rest].concat()
}

pub(super) fn schemata(visible: &Visible<'_>) -> Rows {
    visible
        .databases
        .iter()
        .map(|(name, it)| row!["def", exact(name), it.charset().name(), it.name(), NULL, "NO"])
        .collect()
}

/// Times are unknown. `next_ids` has the next values of `AUTO_INCREMENT`, by counter.
pub(super) fn tables(visible: &Visible<'_>, next_ids: &BTreeMap<u64, u64>) -> Rows {
    let tables = visible.tables.iter().map(|it| {
        let next_id = next_ids.get(&it.counter_id).copied();
        let rest =
            row![next_id, NULL, NULL, NULL, it.collation.name(), NULL, "", &*it.comment, it.id];
        let kind = row!["BASE TABLE", "InnoDB", 10, "Dynamic"];
        about(&it.name, [kind, sizes::of_table(visible.statistics, it), rest].concat())
    });
    let view =
        [row!["VIEW", NULL, NULL, NULL], vec![NULL; 10], row![NULL, NULL, NULL, "VIEW"]].concat();
    tables.chain(visible.views.iter().map(|it| about(&it.name, view.clone()))).collect()
}

/// A table without partitions has one row, which names none.
pub(super) fn partitions(visible: &Visible<'_>) -> Rows {
    let partition = |it: &&Table| {
        about(&it.name, [vec![NULL; 9], sizes::of_table(visible.statistics, it)].concat())
    };
    visible.tables.iter().map(partition).collect()
}

pub(super) fn views(visible: &Visible<'_>) -> Rows {
    let view = |it: &&View| {
        let ((user, host), collation) = (definer(it, visible.catalog), it.collation);
        let definer = format!("{user}@{host}");
        about(
            &it.name,
            row![
                &*it.query,
                "NONE",
                "NO",
                definer,
                security(it),
                collation.charset().name(),
                collation.name()
            ],
        )
    };
    visible.views.iter().map(view).collect()
}

pub(super) fn columns(visible: &Visible<'_>) -> Rows {
    let mut rows = Vec::new();
    for table in &visible.tables {
        // Without a primary key, MySQL takes the first unique key that has no nulls for it.
        let is_primary =
            |columns: &[usize]| columns.iter().all(|at| table.columns[*at].is_not_null);
        let primary =
            table.keys().next().filter(|it| it.2 && is_primary(it.1)).map_or(&[][..], |it| it.1);
        for (number, at) in table.visible().enumerate() {
            let led = table.keys().filter(|it| it.1[0] == at).min_by_key(|it| !it.2);
            let key = match led.map(|(_, key, is_unique)| is_unique && key.len() == 1) {
                _ if primary.contains(&at) => "PRI",
                Some(true) => "UNI",
                Some(false) => "MUL",
                None => "",
            };
            let own = &table.columns[at];
            let source = own
                .generated
                .as_ref()
                .map(|it| expression(table, &it.expression))
                .unwrap_or_default();
            rows.push(about(&table.name, column(own, number, key, &source, visible.zone)));
        }
    }
    for view in &visible.views {
        rows.extend(
            view.columns
                .iter()
                .enumerate()
                .map(|(at, it)| about(&view.name, column(it, at, "", "", visible.zone))),
        );
    }
    rows
}

fn column(column: &Column, at: usize, key: &str, source: &str, zone: Zone) -> Vec<Value> {
    let (ty, full_type) = (&column.ty, column.type_name());
    let default = Preset::of(column, column.default.as_deref(), zone);
    let on_update = Preset::of(column, column.on_update.as_deref(), zone).text(ty);
    let extra = [
        (!matches!(default, Preset::Constant(_))).then(|| "DEFAULT_GENERATED".to_owned()),
        column.is_auto_increment.then(|| "auto_increment".to_owned()),
        column
            .generated
            .as_ref()
            .map(|it| format!("{} GENERATED", if it.is_stored { "STORED" } else { "VIRTUAL" })),
        on_update.map(|it| format!("on update {it}")),
    ];
    let collation = ty.is_text().then(|| ty.collation());
    let (chars, bytes) = lengths(ty).unzip();
    let (precision, scale) = digits(column);
    let fraction = matches!(ty.widened(), Type::DateTime(_) | Type::Time(_)).then(|| ty.scale());
    row![
        &*column.name,
        at + 1,
        default.text(ty),
        if column.is_not_null { "NO" } else { "YES" },
        full_type.split(['(', ' ']).next(),
        chars,
        bytes,
        precision,
        scale,
        fraction,
        collation.map(|it| it.charset().name()),
        collation.map(Collation::name),
        &*full_type,
        key,
        extra.into_iter().flatten().collect::<Vec<_>>().join(" "),
        "select,insert,update,references",
        &*column.comment,
        source,
    ]
}

/// Returns the greatest length of a string in characters and in bytes.
fn lengths(ty: &Type) -> Option<(u64, u64)> {
    let width = |word: &String| word.chars().count() as u64;
    let chars = match ty {
        Type::Text(length @ (Length::Large(_) | Length::ANY), _) | Type::Bytes(length) => {
            return Some((length.limit().into(), length.limit().into()));
        }
        Type::Text(length, _) => length.limit().into(),
        Type::Enum(words) => words.iter().map(width).max()?,
        Type::Set(words) => words.iter().map(|it| width(it) + 1).sum::<u64>() - 1,
        _ => return None,
    };
    Some((chars, chars * ty.collation().charset().width() as u64))
}

/// Returns the precision and the scale of a number.
fn digits(column: &Column) -> (Option<u8>, Option<u8>) {
    match column.ty {
        _ if column.limits.digits.is_some() => column.limits.digits.unzip(),
        Type::Decimal(precision, scale) => (Some(precision), Some(scale)),
        Type::Float => (Some(12), None),
        Type::Double => (Some(22), None),
        Type::Bit(bits) => (Some(bits), None),
        Type::Unsigned(24) => (Some(7), Some(0)),
        Type::Year => (None, None),
        ref other => other.range().map(|it| (it.end().ilog10() as u8 + 1, 0)).unzip(),
    }
}

pub(super) fn statistics(visible: &Visible<'_>) -> Rows {
    let mut rows = Vec::new();
    for table in &visible.tables {
        for (name, columns, is_unique) in table.keys() {
            let index = table.declaration(name);
            for (column, number) in columns.iter().map(|at| &table.columns[*at]).zip(1..) {
                let style = index.map(|it| it.style(column)).unwrap_or_default();
                let source = column
                    .generated
                    .as_ref()
                    .filter(|it| it.is_hidden)
                    .map(|it| expression(table, &it.expression));
                let (first, is_whole) = (&columns[..number], number == columns.len());
                let rest = row![
                    !is_unique,
                    exact(&table.name.database),
                    name,
                    number,
                    source.is_none().then_some(&*column.name),
                    if style.is_descending { "D" } else { "A" },
                    sizes::cardinality(visible.statistics, table, first, is_unique && is_whole),
                    style.prefix,
                    NULL,
                    if column.is_not_null { "" } else { "YES" },
                    "BTREE",
                    "",
                    index.map_or("", |it| &it.comment),
                    "YES",
                    source,
                ];
                rows.push(about(&table.name, rest));
            }
        }
    }
    rows
}

pub(super) fn key_columns(visible: &Visible<'_>) -> Rows {
    let mut rows = Vec::new();
    for table in &visible.tables {
        let own =
            |at: usize, number: usize| about(&table.name, row![&*table.columns[at].name, number]);
        for (name, columns, _) in table.keys().filter(|it| it.2) {
            let declared =
                columns.iter().zip(1..).filter(|(at, _)| !table.columns[**at].is_hidden());
            rows.extend(declared.map(|(at, number)| constraint(table, name, own(*at, number))));
        }
        for key in &table.foreign_keys {
            let parent = key.parent(&table.name);
            for ((at, theirs), number) in
                table.positions(&key.columns).into_iter().zip(&key.parent_columns).zip(1..)
            {
                let rest = row![number, exact(&parent.database), exact(&parent.table), &**theirs];
                rows.push(constraint(table, &key.name, [own(at, number), rest].concat()));
            }
        }
    }
    rows
}

pub(super) fn constraints(visible: &Visible<'_>) -> Rows {
    let mut rows = Vec::new();
    for table in &visible.tables {
        let keys = table
            .keys()
            .filter(|it| it.2)
            .map(|(name, ..)| (name, if name == "PRIMARY" { "PRIMARY KEY" } else { "UNIQUE" }));
        let foreign = table.foreign_keys.iter().map(|it| (it.name.as_str(), "FOREIGN KEY"));
        for (name, kind) in
            keys.chain(foreign).chain(table.checks.iter().map(|it| (it.name.as_str(), "CHECK")))
        {
            rows.push(constraint(
                table,
                name,
                row![exact(&table.name.database), exact(&table.name.table), kind, "YES"],
            ));
        }
    }
    rows
}

pub(super) fn checks(visible: &Visible<'_>) -> Rows {
    let all =
        visible.tables.iter().flat_map(|table| table.checks.iter().map(move |it| (table, it)));
    all.map(|(table, it)| {
        constraint(
            table,
            &it.name,
            row![expression(table, &it.condition), exact(&table.name.table)],
        )
    })
    .collect()
}

pub(super) fn foreign_keys(visible: &Visible<'_>) -> Rows {
    let links = visible.tables.iter().flat_map(|it| visible.catalog.references().from(it));
    let mut rows = Vec::new();
    for link in links {
        let (table, key, parent) = (&link.child, &link.key, link.key.parent(&link.child.name));
        let unique = link
            .parent
            .as_ref()
            .map(|it| it.index.map_or("PRIMARY", |at| &it.table.indexes[at].name));
        let rules = row![
            "def",
            exact(&parent.database),
            unique,
            "NONE",
            key.on_update.name(),
            key.on_delete.name()
        ];
        rows.push(constraint(
            table,
            &key.name,
            [rules, row![exact(&table.name.table), exact(&parent.table)]].concat(),
        ));
    }
    rows
}
