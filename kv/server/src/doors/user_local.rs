//! The parts of a server that an exchange of users works on: [`Local`].

use proto::monitor::UserList;

use super::connection::Connections;
use crate::acl::{Replica, Users};
use crate::scheduling::Scheduling;

/// The parts of a server that an exchange works on.
#[derive(Clone, Copy)]
pub(crate) struct Local<'a> {
    pub(crate) users: &'a Users,
    pub(crate) connections: &'a Connections,
    /// The scheduler of this process, if it is one.
    pub(crate) scheduling: Option<&'a Scheduling>,
}

/// Puts a list in force, and closes the connections of the users that it bars.
pub(super) fn adopt(local: Local<'_>, replica: &mut Replica, list: &UserList) {
    let barred = replica.adopt(local.users, list);
    replica.save(local.users);
    let connections = local.connections.list().into_iter();
    connections.filter(|it| barred.contains(&it.names.lock().user)).for_each(|it| it.close());
}
