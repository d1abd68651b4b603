//! Authentication, permissions and quotas of one connection, at any door: [`Gate`].

use std::sync::Arc;
use std::time::{Duration, Instant};

use node::{Op, Outcome};
use proto::monitor::Query;
use proto::store::outcome_bytes;
use proto::{Credentials, DEFAULT_USER, scheduler};

use super::connection::Connection;
use super::context::Context;
use super::demands::Demands;
use crate::acl::{Demand, Denial, DeniedAttempt, Login, Scope};

/// The user of a connection, and the checks of its requests. Denials are counted and logged here.
#[derive(Clone, Debug)]
pub(super) struct Gate {
    context: Arc<Context>,
    connection: Arc<Connection>,
    /// `None` until the client has authenticated.
    login: Option<Arc<Login>>,
}

/// An admitted operation in flight, for [`Gate::finish`].
#[derive(Debug)]
pub(super) struct Admitted {
    op: Op,
    since: Instant,
}

impl Gate {
    /// Creates the gate of a new connection, which is logged in if the default user needs no password.
    pub(super) fn new(context: &Arc<Context>, connection: &Arc<Connection>) -> Gate {
        DEFAULT_USER.clone_into(&mut connection.names.lock().user);
        let login = context.users.login(None, connection.peer.ip(), None).ok().map(Arc::new);
        Gate { context: Arc::clone(context), connection: Arc::clone(connection), login }
    }

    pub(super) fn connection(&self) -> &Arc<Connection> {
        &self.connection
    }

    /// Returns the name of the user; `None` until the client has authenticated.
    pub(super) fn user(&self) -> Option<&str> {
        self.login.as_ref().map(|login| login.name())
    }

    pub(super) fn is_authenticated(&self) -> bool {
        self.login.is_some()
    }

    /// Whether every request is admitted, so that none needs to be described.
    pub(super) fn is_unrestricted(&self) -> bool {
        self.login.as_ref().is_some_and(|login| login.is_unrestricted())
    }

    /// Logs in with credentials. Without them it keeps the present user, or tries the default one. After a
    /// failure the connection has the user that it had before.
    pub(super) fn authenticate(&mut self, credentials: Option<&Credentials>) -> Result<(), Denial> {
        if credentials.is_none() && self.is_authenticated() {
            return Ok(());
        }
        let name = credentials.map_or(DEFAULT_USER, |it| &it.user);
        let login =
            self.context.users.login(credentials, self.connection.peer.ip(), self.login.as_deref());
        self.login =
            Some(Arc::new(login.inspect_err(|it| self.record(it, name, Scope::TopLevel))?));
        name.clone_into(&mut self.connection.names.lock().user);
        Ok(())
    }

    /// Checks the user's permissions.
    pub(super) fn check(&self, demand: &Demand<'_>, scope: Scope) -> Result<(), Denial> {
        let login = self.login.as_ref().ok_or(Denial::Unauthenticated)?;
        login.check(demand).inspect_err(|denial| self.record(denial, login.name(), scope))
    }

    /// Whether the user has permissions. A lack is not logged.
    pub(super) fn allows(&self, demand: &Demand<'_>) -> bool {
        self.login.as_ref().is_some_and(|login| login.check(demand).is_ok())
    }

    /// Whether the user has the permissions for an operation. A denial is not logged.
    pub(super) fn allows_op(&self, op: &Op) -> bool {
        Demands::of_op(op, &self.context.users).list.iter().all(|it| self.allows(it))
    }

    /// Counts a request of `bytes` against the user's quota.
    pub(super) fn count(&self, bytes: usize) -> Result<(), Denial> {
        let login = self.login.as_ref().ok_or(Denial::Unauthenticated)?;
        let admitted = login.admit(bytes, self.context.now());
        admitted.inspect_err(|denial| self.record(denial, login.name(), Scope::TopLevel))
    }

    /// Counts the bytes of an answer against the user's quota.
    pub(super) fn charge(&self, bytes: impl FnOnce() -> usize) {
        if let Some(login) = self.login.as_ref().filter(|login| !login.is_unrestricted()) {
            login.charge(bytes());
        }
    }

    /// Checks an operation of the native protocol or of gRPC.
    pub(super) fn admit(&self, op: &Op) -> Result<Admitted, Denial> {
        if !self.is_unrestricted() {
            self.admit_all(&Demands::of_op(op, &self.context.users))?;
        }
        Ok(Admitted { op: op.clone(), since: Instant::now() })
    }

    /// Checks a request to the scheduler.
    pub(super) fn admit_scheduler(&self, request: &scheduler::Request) -> Result<(), Denial> {
        if self.is_unrestricted() {
            return Ok(());
        }
        self.admit_all(&Demands::of_scheduler(request, &self.context.users))
    }

    /// Checks a query of the monitoring API.
    pub(super) fn admit_query(&self, query: &Query) -> Result<(), Denial> {
        self.admit_all(&Demands::of_query(query, &self.context.users))
    }

    /// Accounts for the outcome of an operation. A slow one is logged as the equivalent command with its keys.
    pub(super) fn finish(&self, admitted: &Admitted, outcome: &Outcome) {
        self.charge(|| outcome_bytes(outcome));
        let duration = admitted.since.elapsed();
        if !matches!(admitted.op, Op::Admin(_)) {
            let us = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
            self.context.metrics.keyed_latency_us.observe(us);
        }
        if self.context.slow_log.is_slow(duration)
            && let Some(demand) = Demands::of_op(&admitted.op, &self.context.users).list.first()
        {
            let mut words = vec![demand.operation.command.as_bytes()];
            words.extend(demand.targets.iter().map(|(target, _)| target.first_key()));
            self.record_slow(&words, duration);
        }
    }

    /// Adds a request to the slow log.
    pub(super) fn record_slow(&self, words: &[&[u8]], duration: Duration) {
        let time = self.context.service.clock.wall_at(self.context.now());
        self.context.slow_log.record(words, duration, &self.connection, time);
    }

    fn admit_all(&self, demands: &Demands<'_>) -> Result<(), Denial> {
        demands.list.iter().try_for_each(|demand| self.check(demand, Scope::TopLevel))?;
        self.count(demands.bytes)
    }

    fn record(&self, denial: &Denial, user: &str, scope: Scope) {
        let rejected = &self.context.metrics.rejected;
        let (counter, logged) = match denial {
            Denial::Unauthenticated | Denial::Protected => (&rejected.auth, None),
            Denial::WrongPassword => (&rejected.auth, Some(("auth", b"AUTH".to_vec()))),
            Denial::Command(it) => (&rejected.permission, Some(("command", it.to_string().into()))),
            Denial::Key(key) | Denial::Range(key) => {
                (&rejected.permission, Some(("key", key.clone())))
            }
            Denial::Channel(name) => (&rejected.permission, Some(("channel", name.clone()))),
            Denial::Connections | Denial::Rate { .. } => (&rejected.quota, None),
        };
        counter.inc();
        if let Some((reason, object)) = logged {
            let now = self.context.now();
            let client = self.connection.describe(now, None);
            let attempt = DeniedAttempt { reason, scope, object, user: user.into() };
            self.context.users.denials.lock().record(attempt, client, now);
        }
    }
}
