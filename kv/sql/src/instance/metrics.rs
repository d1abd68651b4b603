//! Counters of a server, for Prometheus: [`Metrics`].

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

use crate::error::Error;
use crate::store::Store;

type Label<T> = [(&'static str, T); 1];

pub(crate) struct Metrics {
    pub(crate) connections: Gauge,
    pub(crate) statements: Counter,
    pub(crate) slow_statements: Counter,
    pub(crate) plans: Counter,
    pub(crate) moves: Counter,
    pub(crate) seconds: Family<Label<&'static str>, Histogram>,
    errors: Family<Label<u16>, Counter>,
}

impl Metrics {
    pub(super) fn new() -> Metrics {
        Metrics {
            connections: Gauge::default(),
            statements: Counter::default(),
            slow_statements: Counter::default(),
            plans: Counter::default(),
            moves: Counter::default(),
            seconds: Family::new_with_constructor(|| {
                Histogram::new(exponential_buckets(0.000_125, 2.0, 20))
            }),
            errors: Family::default(),
        }
    }

    pub(crate) fn count_error(&self, error: &Error) {
        self.errors.get_or_create(&[("code", error.cause.code().0)]).inc();
    }

    /// Returns all metrics in the text format of OpenMetrics.
    pub(crate) fn encode(&self, store: &Store) -> String {
        let (mut registry, mut text) = (Registry::with_prefix("tinysql"), String::new());
        registry.register("connections", "Open connections", self.connections.clone());
        registry.register("plans", "Statements that had no cached plan", self.plans.clone());
        registry.register(
            "thread_moves",
            "Moves of connections between threads",
            self.moves.clone(),
        );
        registry.register("statements", "Executed statements", self.statements.clone());
        registry.register(
            "slow_statements",
            "Statements in the slow log",
            self.slow_statements.clone(),
        );
        registry.register(
            "statement_seconds",
            "Duration of statements, by kind",
            self.seconds.clone(),
        );
        registry.register(
            "errors",
            "Errors sent to clients, by MySQL's number",
            self.errors.clone(),
        );
        registry.register(
            "memory_bytes",
            "Memory of statements and transactions that counts towards --server-memory",
            ConstGauge::new(store.memory.lent_bytes() as u64),
        );
        registry.register(
            "temp_bytes",
            "Size of the temporary files",
            ConstGauge::new(store.temp.used_bytes()),
        );
        store.cache.register(registry.sub_registry_with_prefix("row_cache"));
        prometheus_client::encoding::text::encode(&mut text, &registry)
            .expect("a string takes any text");
        text
    }
}
