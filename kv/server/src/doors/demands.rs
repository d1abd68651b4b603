//! The permissions that requests of the native protocol and of gRPC need: [`Demands`].
//!
//! A request needs those of the Redis command that does the same, so that a rule means the same at every door.
//! Administration, for which Redis has no command, is `admin|view` and `admin|change`. A request that is not
//! listed here needs `admin|change`, so that a new one is not open to everybody by accident.

use bytes::Bytes;
use node::{Command, Op, Read, Write};
use proto::monitor::Query;
use proto::{admin, ring, scheduler, txn};

use crate::acl::{Demand, KeyAccess, Operation, Target, Users};

/// The permissions that one request needs, all of which must be granted.
pub(super) struct Demands<'a> {
    users: &'a Users,
    /// Empty if being authenticated is enough.
    pub(super) list: Vec<Demand<'a>>,
    /// Bytes of its keys and values.
    pub(super) bytes: usize,
}

/// Returns the operations that are no commands of Redis.
pub(super) fn admin_operations() -> [Operation; 3] {
    let categories = || vec!["admin", "slow", "dangerous"];
    [None, Some("change"), Some("view")].map(|subcommand| Operation {
        command: "admin",
        subcommand,
        categories: categories(),
    })
}

impl<'a> Demands<'a> {
    pub(super) fn of_op(op: &'a Op, users: &'a Users) -> Demands<'a> {
        use admin::Request as Admin;
        let mut demands = Demands { users, list: Vec::new(), bytes: 0 };
        match op {
            Op::Commands(chunk) => {
                demands.bytes = chunk.bytes();
                chunk.commands.iter().for_each(|command| match command {
                    Command::Read(read) => demands.read(read),
                    Command::Write(write) => demands.write(write),
                });
            }
            Op::Scan(scan) => demands.scan(&scan.start, scan.end.as_ref(), scan.keys_only),
            Op::Count(_) => demands.keys("dbsize", [], KeyAccess::METADATA),
            Op::Ring(request) => demands.ring(request),
            // Every client routes its requests with these.
            Op::Admin(Admin::Locate { .. } | Admin::Schedulers) => {}
            Op::Admin(
                Admin::Events
                | Admin::Regions
                | Admin::Region { .. }
                | Admin::Stores
                | Admin::RaftLog { .. },
            ) => demands.admin("view"),
            Op::Admin(_) => demands.admin("change"),
        }
        demands
    }

    pub(super) fn of_scheduler(request: &scheduler::Request, users: &'a Users) -> Demands<'a> {
        use scheduler::Request;
        let mut demands = Demands { users, list: Vec::new(), bytes: 0 };
        match request {
            // Every client routes its requests and begins its transactions with these.
            Request::Timestamps { .. }
            | Request::RegionOfKey { .. }
            | Request::Region { .. }
            | Request::Regions { .. }
            | Request::Stores
            | Request::SafePoints
            | Request::Status => {}
            Request::Wait(_) => demands.keys("exec", [], KeyAccess::METADATA),
            Request::Operators | Request::Config => demands.admin("view"),
            _ => demands.admin("change"),
        }
        demands
    }

    pub(super) fn of_query(query: &Query, users: &'a Users) -> Demands<'a> {
        let mut demands = Demands { users, list: Vec::new(), bytes: 0 };
        match query {
            // It shows no more than the lookups of stores and regions.
            Query::Health => {}
            Query::Reading(_) => demands.keys("get", [], KeyAccess::METADATA),
            Query::Causes => demands.admin("view"),
            // It shows the names of any keys.
            Query::Sample => {
                demands.admin("view");
                demands.push("scan", None, vec![(Target::Range(b"", None), KeyAccess::METADATA)]);
            }
            Query::Users { .. } => demands.push("acl", Some(b"list"), Vec::new()),
            Query::ChangeUsers { .. } => demands.push("acl", Some(b"setuser"), Vec::new()),
            _ => demands.admin("change"),
        }
        demands
    }

    fn read(&mut self, read: &'a Read) {
        match read {
            Read::Get { key, .. } => self.keys("get", [key], KeyAccess::READ),
            Read::GetMany { keys, .. } => self.keys("mget", keys, KeyAccess::READ),
            Read::Ttl { key, .. } => self.keys("pttl", [key], KeyAccess::READ),
            Read::Txn(read) => match &**read {
                txn::Read::Get { key, .. } | txn::Read::Versions { key } => {
                    self.keys("get", [key], KeyAccess::READ)
                }
                txn::Read::BatchGet { keys, .. } => self.keys("mget", keys, KeyAccess::READ),
                txn::Read::Scan { start, end, keys_only, .. } => {
                    self.scan(start, end.as_ref(), *keys_only)
                }
                txn::Read::ScanLocks { start, end, .. } => self.scan(start, end.as_ref(), true),
            },
            _ => self.admin("change"),
        }
    }

    fn write(&mut self, write: &'a Write) {
        match write {
            Write::Put { key, .. } => self.keys("set", [key], KeyAccess::WRITE),
            // It returns the previous value.
            Write::PutIf { key, .. } => self.keys("set", [key], KeyAccess::BOTH),
            Write::PutMany { pairs, .. } => {
                self.keys("mset", pairs.iter().map(|(key, _)| key), KeyAccess::WRITE)
            }
            Write::Delete { keys, .. } => self.keys("del", keys, KeyAccess::WRITE),
            Write::DeleteRange { start, end, .. } => {
                self.range("flushdb", start, end.as_ref(), KeyAccess::WRITE)
            }
            Write::Txn(command) => self.transaction(&command.write),
            _ => self.admin("change"),
        }
    }

    fn transaction(&mut self, write: &'a txn::Write) {
        let access = match write {
            txn::Write::CollectGarbage { .. } => return self.admin("change"),
            txn::Write::DestroyRange { start, end } => {
                return self.range("flushdb", start, end.as_ref(), KeyAccess::WRITE);
            }
            txn::Write::Prewrite(prewrite) => {
                for txn::Mutation { key, op, .. } in &prewrite.mutations {
                    let command = if *op == txn::Op::Delete { "del" } else { "set" };
                    self.keys(command, [key], KeyAccess::WRITE);
                }
                KeyAccess::WRITE
            }
            txn::Write::PessimisticLock(lock) => {
                self.keys("get", &lock.keys, KeyAccess::READ);
                KeyAccess::WRITE
            }
            // Readers send the other steps too, to finish the transactions whose locks they meet.
            _ => KeyAccess::METADATA,
        };
        match write.target() {
            txn::Target::Keys(keys) => self.keys("exec", keys, access),
            txn::Target::Range(start, end) => self.range("exec", start, end, access),
        }
    }

    fn ring(&mut self, request: &'a ring::Request) {
        use ring::{Request, Update};
        self.bytes = request.bytes();
        match request {
            Request::Get { key, .. } => self.keys("get", [key], KeyAccess::READ),
            Request::Update { key, update, .. } => {
                let command = match update {
                    Update::Put(_) => "set",
                    Update::Delete => "del",
                    Update::Increment { field: None, .. } => "incrby",
                    Update::Increment { .. } => "hincrby",
                    Update::AddMembers(_) => "sadd",
                    Update::RemoveMembers(_) => "srem",
                    Update::SetFields(_) => "hset",
                    Update::RemoveFields(_) => "hdel",
                };
                // The answer is the whole object.
                self.keys(command, [key], KeyAccess::BOTH);
            }
            Request::Status | Request::Plan => self.admin("view"),
            Request::Stage(_) | Request::Commit { .. } => self.admin("change"),
        }
    }

    fn scan(&mut self, start: &'a Bytes, end: Option<&'a Bytes>, keys_only: bool) {
        self.range("scan", start, end, KeyAccess::METADATA);
        if !keys_only {
            self.range("get", start, end, KeyAccess::READ);
        }
    }

    fn keys(
        &mut self,
        command: &str,
        keys: impl IntoIterator<Item = &'a Bytes>,
        access: KeyAccess,
    ) {
        self.push(command, None, keys.into_iter().map(|key| (Target::Key(key), access)).collect());
    }

    fn range(
        &mut self,
        command: &str,
        start: &'a Bytes,
        end: Option<&'a Bytes>,
        access: KeyAccess,
    ) {
        self.push(command, None, vec![(Target::Range(start, end.map(|end| &end[..])), access)]);
    }

    fn admin(&mut self, subcommand: &'static str) {
        self.push("admin", Some(subcommand.as_bytes()), Vec::new());
    }

    fn push(
        &mut self,
        command: &str,
        argument: Option<&'a [u8]>,
        targets: Vec<(Target<'a>, KeyAccess)>,
    ) {
        self.list.push(Demand {
            operation: self.users.operation(command, argument),
            argument,
            targets,
        });
    }
}
