//! Users and grants.

use super::Ddl;
use super::draft::check_name;
use crate::catalog::{Level, Name, Object, Privilege, User};
use crate::error::{Result, bail};
use crate::syntax::ast::Account;

impl Ddl<'_> {
    pub(crate) fn manage(&mut self, account: &Account) -> Result<()> {
        let own = &self.environment.user.name;
        if !matches!(account, Account::SetPassword(name, _) if name.as_ref().is_none_or(|it| it == own))
        {
            self.environment.user.require(Privilege::Super, &Level::Global)?;
        }
        match account {
            Account::Create { name, is_local, password, is_optional } => {
                self.change(*is_optional, |catalog, edit| {
                    check_name(name)?;
                    if catalog.users.contains_key(name) {
                        bail!(UserOperation, "User '{name}' already exists");
                    }
                    edit.add(&Object::User(User {
                        name: name.clone(),
                        is_local: *is_local,
                        password: password.clone(),
                        ..User::default()
                    }))
                })
            }
            Account::Drop { names, .. } if names.contains(own) => {
                bail!(UserOperation, "Users cannot drop themselves")
            }
            Account::Drop { names, is_optional } => self.change(false, |catalog, edit| {
                let mut users =
                    names.iter().map(|it| catalog.user(it)).filter(|it| it.is_ok() || !is_optional);
                users.try_for_each(|user| edit.remove(&Object::User(user?.clone())))
            }),
            Account::SetPassword(name, password) => self
                .update_user(name.as_ref().unwrap_or(own), |user| {
                    user.password.clone_from(password)
                }),
            Account::Grant { privileges, on, user, is_revoke } => {
                let level = match on.resolve(self.environment.database)? {
                    Name { database, table } if table == "*" && database == "*" => Level::Global,
                    Name { database, table } if table == "*" => Level::Database(database),
                    name => Level::Table(name),
                };
                if *is_revoke
                    && !self
                        .environment
                        .catalog
                        .user(user)?
                        .grants
                        .iter()
                        .any(|(on, _)| *on == level)
                {
                    bail!(UserOperation, "There is no such grant defined for user '{user}'");
                }
                self.update_user(user, |user| match is_revoke {
                    true => user
                        .grants
                        .retain(|(on, privilege)| *on != level || !privileges.contains(privilege)),
                    false => user.grants.extend(privileges.iter().map(|it| (level.clone(), *it))),
                })
            }
        }
    }

    fn update_user(&mut self, name: &str, update: impl Fn(&mut User)) -> Result<()> {
        self.change(false, |catalog, edit| {
            let mut user = catalog.user(name)?.clone();
            update(&mut user);
            edit.replace(&Object::User(user))
        })
    }
}
