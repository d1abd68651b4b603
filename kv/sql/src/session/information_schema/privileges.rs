//! The rows of `information_schema` that list grants: the user's own, or with `SUPER` those of all users.

use super::objects::Visible;
use super::{Rows, row};
use crate::catalog::{Level, Privilege, User};
use crate::datum::Value;

pub(super) fn global(visible: &Visible<'_>) -> Rows {
    let mut rows = grants(visible, |level| (*level == Level::Global).then(Vec::new));
    let others = users(visible).filter(|user| user.grants.iter().all(|it| it.0 != Level::Global));
    rows.extend(others.map(|user| grant(user, Vec::new(), "USAGE")));
    rows
}

pub(super) fn on_databases(visible: &Visible<'_>) -> Rows {
    grants(visible, |level| match level {
        Level::Database(name) => Some(row![name.as_str()]),
        _ => None,
    })
}

pub(super) fn on_tables(visible: &Visible<'_>) -> Rows {
    grants(visible, |level| match level {
        Level::Table(name) => Some(row![&*name.database, &*name.table]),
        _ => None,
    })
}

fn is_super(user: &User) -> bool {
    user.require(Privilege::Super, &Level::Global).is_ok()
}

fn users<'a>(visible: &Visible<'a>) -> impl Iterator<Item = &'a User> {
    let own = visible.user;
    visible.catalog.users.values().filter(move |it| it.name == own.name || is_super(own))
}

/// Returns a row for each grant on a level for which `object` returns names.
fn grants(visible: &Visible<'_>, object: fn(&Level) -> Option<Vec<Value>>) -> Rows {
    let all = users(visible).flat_map(|user| user.grants.iter().map(move |it| (user, it)));
    all.filter_map(|(user, (level, it))| Some(grant(user, object(level)?, it.name()))).collect()
}

fn grant(user: &User, object: Vec<Value>, privilege: &str) -> Vec<Value> {
    let is_grantable = if is_super(user) { "YES" } else { "NO" };
    [row![user.account_name().to_string(), "def"], object, row![privilege, is_grantable]].concat()
}
