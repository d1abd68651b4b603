//! The system variables that every statement reads, in their parsed form: [`Settings`].

use std::time::Duration;

use super::Values;
use crate::datum::{Charset, Collation, PACKET_BYTES_MAX, Zone};
use crate::mode::SqlMode;
use crate::store::Isolation;
use crate::syntax::Dialect;

/// The settings of a session. They are derived anew whenever one of its system variables is set.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) is_autocommit: bool,
    pub(crate) isolation: Isolation,
    pub(crate) is_read_only: bool,
    pub(crate) is_optimistic: bool,
    pub(crate) pushes_down: bool,
    pub(crate) checks_foreign_keys: bool,
    pub(crate) has_safe_updates: bool,
    /// Longest waits for a row lock, and for a table that is being altered.
    pub(crate) lock_wait: Duration,
    pub(crate) table_wait: Duration,
    /// Longest time of a query.
    pub(crate) time_limit: Option<Duration>,
    /// Longest waits for the next request, for the next part of a file, and for a write to the client.
    pub(crate) idle_timeout: Duration,
    pub(crate) read_timeout: Duration,
    pub(crate) write_timeout: Duration,
    pub(crate) recursion_max: usize,
    pub(crate) concat_bytes_max: usize,
    /// The limit of a query that has none of its own.
    pub(crate) select_limit: Option<u64>,
    pub(crate) mode: SqlMode,
    pub(crate) dialect: Dialect,
    pub(crate) zone: Zone,
    /// The collation of literals.
    pub(crate) collation: Collation,
    pub(crate) client_charset: Charset,
    pub(crate) results_charset: Charset,
}

impl Settings {
    pub(super) fn of(values: &Values) -> Settings {
        let text = |name| values.get(name).unwrap_or_default().to_text().into_owned();
        let number = |name| values.get(name).map_or(0, |it| it.to_int() as u64);
        let is_on = |name| number(name) != 0;
        let seconds = |name| Duration::from_secs(number(name).max(1));
        // With `binary` or null, text is sent as it is stored, in UTF-8.
        let charset = |name| Charset::named(&text(name)).unwrap_or(Charset::Utf8mb4);
        let (modes, time_limit_ms) = (text("sql_mode"), number("max_execution_time"));
        Settings {
            is_autocommit: is_on("autocommit"),
            isolation: match &*text("transaction_isolation") {
                "READ-COMMITTED" | "READ-UNCOMMITTED" => Isolation::ReadCommitted,
                "SERIALIZABLE" => Isolation::Serializable,
                _ => Isolation::RepeatableRead,
            },
            is_read_only: is_on("transaction_read_only"),
            is_optimistic: text("tidb_txn_mode") == "optimistic",
            pushes_down: is_on("tinysql_pushdown"),
            checks_foreign_keys: is_on("foreign_key_checks"),
            has_safe_updates: is_on("sql_safe_updates"),
            lock_wait: seconds("innodb_lock_wait_timeout"),
            table_wait: seconds("lock_wait_timeout"),
            time_limit: (time_limit_ms > 0).then(|| Duration::from_millis(time_limit_ms)),
            idle_timeout: seconds("wait_timeout"),
            read_timeout: seconds("net_read_timeout"),
            write_timeout: seconds("net_write_timeout"),
            recursion_max: number("cte_max_recursion_depth") as usize,
            concat_bytes_max: number("group_concat_max_len").clamp(4, PACKET_BYTES_MAX as u64)
                as usize,
            select_limit: Some(number("sql_select_limit")).filter(|it| *it < u64::MAX),
            mode: SqlMode::new(&modes),
            dialect: Dialect::new(&modes),
            zone: Zone::named(&text("time_zone")).unwrap_or(Zone::UTC),
            collation: Collation::named(&text("collation_connection")).unwrap_or_default(),
            client_charset: charset("character_set_client"),
            results_charset: charset("character_set_results"),
        }
    }
}
