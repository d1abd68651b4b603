//! System variables and user variables of a session: [`Variables`].

mod settings;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use foldhash::HashMap;

use crate::datum::{Charset, Collation, PACKET_BYTES_MAX, Value, Zone};
use crate::error::{Result, bail, error};
use crate::mode;

pub(crate) use settings::Settings;

/// The version that clients are told. They choose their dialect by its first part.
pub(crate) const VERSION: &str = concat!("8.4.0-tinysql-", env!("CARGO_PKG_VERSION"));

const CHARSETS: &[&str] = &["utf8mb4", "utf8mb3", "ascii", "latin1"];
const RESULT_CHARSETS: &[&str] = &["utf8mb4", "utf8mb3", "ascii", "latin1", "binary", "NULL"];
const COLLATION: &str = "utf8mb4_0900_ai_ci";

/// The default of a variable, and the values that it takes.
#[derive(Clone, Copy)]
enum Domain {
    Switch(bool),
    Number(u32),
    /// A number of 64 bits.
    Size(u64),
    Text(&'static str),
    /// The first one is the default.
    OneOf(&'static [&'static str]),
    FixedSwitch(bool),
    FixedNumber(u64),
    FixedText(&'static str),
}

use Domain::{FixedNumber, FixedSwitch, FixedText, Number, OneOf, Size, Switch, Text};

const SYSTEM: &[(&str, Domain)] = &[
    ("autocommit", Switch(true)),
    (
        "transaction_isolation",
        OneOf(&["REPEATABLE-READ", "READ-COMMITTED", "READ-UNCOMMITTED", "SERIALIZABLE"]),
    ),
    ("transaction_read_only", Switch(false)),
    ("tidb_txn_mode", OneOf(&["pessimistic", "optimistic"])),
    ("tinysql_pushdown", Switch(true)),
    ("innodb_lock_wait_timeout", Number(50)),
    ("lock_wait_timeout", Number(86_400)),
    ("max_execution_time", Number(0)),
    ("cte_max_recursion_depth", Number(1000)),
    ("foreign_key_checks", Switch(true)),
    ("sql_safe_updates", Switch(false)),
    ("wait_timeout", Number(28_800)),
    ("net_write_timeout", Number(60)),
    ("sql_mode", Text(mode::DEFAULT)),
    ("group_concat_max_len", Size(PACKET_BYTES_MAX as u64)),
    ("sql_select_limit", Size(u64::MAX)),
    ("character_set_client", OneOf(CHARSETS)),
    ("character_set_connection", OneOf(CHARSETS)),
    ("character_set_results", OneOf(RESULT_CHARSETS)),
    ("collation_connection", Text(COLLATION)),
    ("time_zone", Text("+00:00")),
    ("net_read_timeout", Number(30)),
    // Clients read or set the others, which change nothing.
    ("default_tmp_storage_engine", Text("InnoDB")),
    ("information_schema_stats_expiry", Number(0)),
    ("innodb_strict_mode", Switch(true)),
    ("lc_messages", Text("en_US")),
    ("big_tables", Switch(false)),
    ("join_buffer_size", Size(262_144)),
    ("max_heap_table_size", Size(16 << 20)),
    ("max_join_size", Size(u64::MAX)),
    ("sql_buffer_result", Switch(false)),
    ("max_sort_length", Number(1024)),
    ("optimizer_search_depth", Number(62)),
    ("tmp_table_size", Size(16 << 20)),
    ("optimizer_switch", Text("")),
    ("sort_buffer_size", Number(262_144)),
    ("sql_big_selects", Switch(true)),
    ("sql_log_bin", Switch(true)),
    ("sql_warnings", Switch(false)),
    ("terminology_use_previous", OneOf(&["NONE", "BEFORE_8_0_26", "BEFORE_8_2_0"])),
    ("character_set_filesystem", FixedText("binary")),
    ("character_set_system", FixedText("utf8mb3")),
    ("default_collation_for_utf8mb4", FixedText(COLLATION)),
    ("default_week_format", FixedNumber(0)),
    ("div_precision_increment", FixedNumber(4)),
    ("explicit_defaults_for_timestamp", FixedSwitch(true)),
    ("gtid_executed", FixedText("")),
    ("gtid_purged", FixedText("")),
    ("gtid_mode", FixedText("OFF")),
    ("lc_time_names", FixedText("en_US")),
    ("local_infile", FixedSwitch(true)),
    ("log_bin", FixedSwitch(false)),
    ("sql_generate_invisible_primary_key", FixedSwitch(false)),
    ("sql_require_primary_key", FixedSwitch(false)),
    ("default_storage_engine", Text("InnoDB")),
    ("interactive_timeout", Number(28_800)),
    ("sql_notes", Switch(true)),
    ("sql_quote_show_create", Switch(true)),
    ("unique_checks", Switch(true)),
    ("auto_increment_increment", FixedNumber(1)),
    ("auto_increment_offset", FixedNumber(1)),
    ("character_set_database", FixedText("utf8mb4")),
    ("character_set_server", FixedText("utf8mb4")),
    ("collation_database", FixedText(COLLATION)),
    ("collation_server", FixedText(COLLATION)),
    ("init_connect", FixedText("")),
    ("license", FixedText("Apache-2.0")),
    ("lower_case_table_names", FixedNumber(0)),
    ("max_allowed_packet", FixedNumber(PACKET_BYTES_MAX as u64)),
    ("max_connections", FixedNumber(0)),
    ("net_buffer_length", FixedNumber(16_384)),
    ("performance_schema", FixedSwitch(false)),
    ("read_only", FixedSwitch(false)),
    ("binlog_format", FixedText("ROW")),
    ("datadir", FixedText("")),
    ("hostname", FixedText("")),
    ("innodb_autoinc_lock_mode", FixedNumber(2)),
    ("innodb_default_row_format", FixedText("dynamic")),
    ("innodb_file_per_table", FixedSwitch(true)),
    ("innodb_read_only", FixedSwitch(false)),
    ("disabled_storage_engines", FixedText("")),
    ("have_profiling", FixedText("NO")),
    ("innodb_version", FixedText(VERSION)),
    ("lower_case_file_system", FixedSwitch(false)),
    ("max_user_connections", FixedNumber(0)),
    ("profiling", FixedSwitch(false)),
    ("protocol_version", FixedNumber(10)),
    ("server_id", FixedNumber(1)),
    ("super_read_only", FixedSwitch(false)),
    ("version_compile_machine", FixedText(std::env::consts::ARCH)),
    ("version_compile_os", FixedText(std::env::consts::OS)),
    ("socket", FixedText("")),
    ("sql_auto_is_null", FixedSwitch(false)),
    ("system_time_zone", FixedText("UTC")),
    ("version", FixedText(VERSION)),
    ("version_comment", FixedText("tinysql on tinykv")),
];

/// The variables of a session.
#[derive(Clone, Debug)]
pub(crate) struct Variables {
    values: Values,
    settings: Settings,
}

/// The variables that were set. Names are in lower case; those of user variables begin with `@`.
#[derive(Clone, Debug)]
struct Values(BTreeMap<String, Value>);

impl Values {
    fn get(&self, name: &str) -> Option<Value> {
        if name.starts_with('@') {
            return Some(self.0.get(name).cloned().into());
        }
        let (name, domain) = find(name)?;
        Some(self.0.get(name).cloned().unwrap_or_else(|| domain.default()))
    }
}

impl Variables {
    /// Returns the variables of a new session. 0 leaves `wait_timeout` at its default.
    pub(super) fn with_idle_seconds(seconds: u64) -> Variables {
        let timeout = (seconds > 0).then(|| ("wait_timeout".to_owned(), seconds.into()));
        let values = Values(timeout.into_iter().collect());
        Variables { settings: Settings::of(&values), values }
    }

    pub(super) fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the names of the system variables, and whether each is a switch.
    pub(super) fn system() -> impl Iterator<Item = (&'static str, bool)> {
        SYSTEM.iter().map(|(name, domain)| (*name, matches!(domain, Switch(_) | FixedSwitch(_))))
    }

    pub(super) fn get(&self, name: &str) -> Option<Value> {
        self.values.get(name)
    }

    /// Returns the value of a variable, unless it has never been set.
    pub(super) fn assigned(&self, name: &str) -> Option<Value> {
        self.values.0.get(name).cloned()
    }

    /// Sets a variable; `None` means its default.
    pub(super) fn set(&mut self, name: &str, value: Option<Value>) -> Result<()> {
        let (name, value) = match (find(name), value) {
            (Some((name, domain)), Some(value)) => (name, domain.accept(name, &value)?),
            (Some((name, domain)), None) => (name, domain.default()),
            (None, Some(value @ (Value::Date(_) | Value::DateTime(..) | Value::Time(..))))
                if name.starts_with('@') =>
            {
                (name, value.to_string().into())
            }
            (None, value) if name.starts_with('@') => (name, value.into()),
            (None, _) => bail!(UnknownVariable, "Unknown system variable '{name}'"),
        };
        let others = self
            .values
            .0
            .iter()
            .filter(|(other, _)| *other != name)
            .map(|(name, it)| name.len() + it.memory_bytes());
        if others.sum::<usize>() + name.len() + value.memory_bytes() > PACKET_BYTES_MAX {
            bail!(
                OutOfMemory,
                "The variables of a session can hold at most {PACKET_BYTES_MAX} bytes"
            );
        }
        // Each of these two follows the other.
        let linked = match name {
            "character_set_connection" => Charset::named(&value.to_text())
                .map(|it| ("collation_connection", Collation::default_of(it).name().into())),
            "collation_connection" => Collation::named(&value.to_text())
                .map(|it| ("character_set_connection", it.charset().name().into())),
            _ => None,
        };
        let mut has_changed = false;
        for (name, value) in linked.into_iter().chain([(name, value)]) {
            has_changed |= self.values.get(name).as_ref() != Some(&value);
            self.values.0.insert(name.to_owned(), value);
        }
        // Each new connection sets several variables to the values that they have.
        if has_changed && !name.starts_with('@') {
            self.settings = Settings::of(&self.values);
        }
        Ok(())
    }
}

fn find(name: &str) -> Option<(&'static str, Domain)> {
    let name = match name {
        "tx_isolation" => "transaction_isolation",
        "tx_read_only" => "transaction_read_only",
        name => name,
    };
    static BY_NAME: LazyLock<HashMap<&str, Domain>> =
        LazyLock::new(|| SYSTEM.iter().copied().collect());
    BY_NAME.get_key_value(name).map(|(name, domain)| (*name, *domain))
}

impl Domain {
    fn default(self) -> Value {
        match self {
            Switch(is_on) | FixedSwitch(is_on) => is_on.into(),
            Number(number) => number.into(),
            Size(number) | FixedNumber(number) => number.into(),
            Text(text) | FixedText(text) => text.into(),
            OneOf(words) => words[0].into(),
        }
    }

    /// Returns a new value in its normal form.
    fn accept(self, name: &str, value: &Value) -> Result<Value> {
        let text = value.to_text().to_ascii_uppercase();
        let invalid = |allowed: &str| {
            error!(
                InvalidSetting,
                "Variable '{name}' can't be set to the value of '{value}'; it takes {allowed}"
            )
        };
        match self {
            Switch(_) => ["0", "1", "OFF", "ON"]
                .iter()
                .position(|it| *it == text)
                .map(|at| (at % 2).into())
                .ok_or_else(|| invalid("ON or OFF")),
            Number(_) => text.parse::<u32>().map(Value::from).map_err(|_| invalid("a number")),
            Size(_) => text.parse::<u64>().map(Value::from).map_err(|_| invalid("a number")),
            OneOf(words) => words
                .iter()
                .find(|it| it.eq_ignore_ascii_case(if text == "UTF8" { "utf8mb3" } else { &text }))
                .map(|it| (*it).into())
                .ok_or_else(|| invalid(&words.join(", "))),
            Text(_) if name == "collation_connection" => Collation::named(&text)
                .map(|it| it.name().into())
                .ok_or_else(|| invalid("a name from SHOW COLLATION")),
            Text(_) if name == "time_zone" => match Zone::named(&text) {
                Some(_) if ["UTC", "SYSTEM"].contains(&&*text) => Ok(text.into()),
                Some(zone) => Ok(zone.to_string().into()),
                None => bail!(
                    UnknownTimeZone,
                    "Unknown or incorrect time zone: '{:.64}'",
                    value.to_text()
                ),
            },
            Text(_) if name != "sql_mode" => Ok(value.to_string().into()),
            Text(_) if *value == Value::Int(0) => Ok("".into()),
            Text(_) => mode::normalize(&text).map(Value::from),
            FixedNumber(_) | FixedText(_)
                if text.eq_ignore_ascii_case(&self.default().to_text()) =>
            {
                Ok(self.default())
            }
            FixedSwitch(is_on) if Switch(is_on).accept(name, value)? == self.default() => {
                Ok(self.default())
            }
            FixedSwitch(_) | FixedNumber(_) | FixedText(_) => {
                bail!(ReadOnlyVariable, "Variable '{name}' is a read only variable")
            }
        }
    }
}
