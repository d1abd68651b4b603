//! Users and grants.

use super::Ddl;
use super::draft::check_name;
use crate::catalog::{AccountName, Level, Object, Password, Privilege, User};
use crate::error::{Error, Result, bail};
use crate::syntax::ast::{Account, Granted};

impl Ddl<'_> {
    pub(crate) fn manage(&mut self, account: &Account) -> Result<()> {
        let own = &self.environment.user.account_name();
        if !matches!(account, Account::SetPassword(name, _) if name.as_ref().is_none_or(|it| it == own))
        {
            self.environment.user.require(Privilege::Super, &Level::Global)?;
        }
        match account {
            Account::Create { name, password, is_optional } => {
                self.create_user(name, password.as_ref(), *is_optional)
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
            Account::Grant { privileges, parts, on, user, is_revoke } => {
                for (name, whole) in parts {
                    let feature = format!("{name} by itself; it is a part of {}", whole.name());
                    // Granting too little is safe, and revoking too little is not.
                    match is_revoke {
                        true => return Err(Error::unsupported(&feature)),
                        false => self.warnings.push(Error::unsupported(&feature)),
                    }
                }
                let level = self.level(on)?;
                if *is_revoke
                    && !self
                        .environment
                        .catalog
                        .user(user)?
                        .grants
                        .iter()
                        .any(|(on, _)| *on == level)
                {
                    bail!(UserOperation, "There is no such grant defined for user {user}");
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

    fn create_user(
        &mut self,
        name: &AccountName,
        password: Option<&Password>,
        is_optional: bool,
    ) -> Result<()> {
        self.change(is_optional, |catalog, edit| {
            check_name(&name.name)?;
            match catalog.users.get(&name.name).map(User::account_name) {
                Some(other) if other == *name => {
                    bail!(UserOperation, "User {name} already exists")
                }
                Some(other) => {
                    return Err(Error::unsupported(&format!(
                        "two accounts of one name; {other} exists"
                    )));
                }
                None => {}
            }
            let (AccountName { name, is_local }, password) = (name.clone(), password.cloned());
            let id = edit.new_id();
            edit.add(&Object::User(User { id, name, is_local, password, ..User::default() }))
        })
    }

    fn level(&self, on: &Granted) -> Result<Level> {
        Ok(match (on, self.environment.database) {
            (Granted::All, _) => Level::Global,
            (Granted::Database(Some(name)), _) => Level::Database(name.clone()),
            (Granted::Database(None), Some(name)) => Level::Database(name.to_owned()),
            (Granted::Database(None), None) => bail!(NoDatabase, "No database selected"),
            (Granted::Table(name), current) => Level::Table(name.resolve(current)?),
        })
    }

    fn update_user(&mut self, name: &AccountName, update: impl Fn(&mut User)) -> Result<()> {
        self.change(false, |catalog, edit| {
            let mut user = catalog.user(name)?.clone();
            update(&mut user);
            edit.replace(&Object::User(user))
        })
    }
}
