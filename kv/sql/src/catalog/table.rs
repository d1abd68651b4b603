//! Definition of a table, and the keys of its rows: [`Table`].

use bytes::Bytes;
use client::Timestamp;
use serde::{Deserialize, Serialize};

use super::{ForeignKey, Name};
use crate::codec::{key, row};
use crate::datum::{Collation, Type, Value};
use crate::error::{Error, Kind, Result, error};

/// Definition of a table.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Table {
    /// Prefix of its keys. `TRUNCATE` and a rebuild give it a new one.
    pub(crate) id: u64,
    /// The counter of its `AUTO_INCREMENT` column.
    pub(crate) counter_id: u64,
    pub(crate) name: Name,
    pub(crate) columns: Vec<Column>,
    /// Positions of the columns of the primary key; empty if handles are generated.
    pub(crate) primary_key: Vec<usize>,
    pub(crate) indexes: Vec<Index>,
    pub(crate) checks: Vec<Check>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) foreign_keys: Vec<ForeignKey>,
    /// While it is frozen: the tables to which it is about to refer. Their keys must not go away meanwhile.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) future_parents: Vec<Name>,
    /// Raised when another table begins to refer to it, so that transactions which have missed that cannot commit.
    #[serde(default)]
    pub(crate) revision: u64,
    /// Default for new columns.
    pub(crate) collation: Collation,
    pub(crate) comment: String,
    /// The greatest id that a column or an index has ever had.
    pub(crate) last_id: u32,
    /// Snapshots before this timestamp do not have its rows under this id.
    pub(crate) readable_since: Timestamp,
    /// Snapshots before this timestamp may violate its foreign keys.
    #[serde(default)]
    pub(crate) linked_since: Timestamp,
    /// Whether writers wait for an `ALTER TABLE`.
    pub(crate) is_frozen: bool,
    /// The id to which its rows are being copied.
    pub(crate) copy_id: Option<u64>,
    /// The bytes from which this definition was decoded.
    #[serde(skip)]
    pub(crate) stored: Bytes,
}

/// Definition of a column.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Column {
    pub(crate) id: u32,
    pub(crate) name: String,
    #[serde(rename = "type")]
    pub(crate) ty: Type,
    #[serde(default)]
    pub(crate) limits: Limits,
    pub(crate) is_not_null: bool,
    pub(crate) is_auto_increment: bool,
    /// Expressions in SQL.
    pub(crate) default: Option<String>,
    pub(crate) on_update: Option<String>,
    /// Whether `DROP DEFAULT` has taken even null as its default.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) needs_value: bool,
    /// Its value in rows that were written before it was added, as text; `None` means null.
    pub(crate) initial: Option<Vec<u8>>,
    pub(crate) comment: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) generated: Option<Generated>,
}

/// The expression from which a column is computed. Its values are stored in the rows, however it was declared.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Generated {
    pub(crate) expression: String,
    /// Whether it was declared `STORED`.
    pub(crate) is_stored: bool,
    /// Whether the column exists only as a part of an index on an expression.
    pub(crate) is_hidden: bool,
}

/// Attributes of a `DECIMAL`, `FLOAT` or `DOUBLE` column that restrict its values, but not the type of expressions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Limits {
    pub(crate) is_unsigned: bool,
    /// The precision and the scale of `FLOAT(M,D)` and `DOUBLE(M,D)`.
    pub(crate) digits: Option<(u8, u8)>,
}

/// A secondary index.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Index {
    pub(crate) id: u32,
    pub(crate) name: String,
    /// Positions of its columns.
    pub(crate) columns: Vec<usize>,
    pub(crate) is_unique: bool,
    pub(crate) state: IndexState,
    /// Whether it was added for a foreign key. It is dropped once another index can serve that.
    #[serde(default)]
    pub(crate) is_implicit: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) styles: Vec<PartStyle>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) comment: String,
    /// Whether it holds only the declared prefixes of values. Such an index enforces a unique or primary key on prefixes,
    /// and has the name of that key. Queries read the key itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_cut: bool,
}

/// How a column of an index was declared. Keys are read in either direction, and hold whole values unless they are
/// [cut](Index::is_cut).
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PartStyle {
    /// The id of the column.
    pub(crate) column: u32,
    pub(crate) prefix: Option<u32>,
    pub(crate) is_descending: bool,
}

/// The states through which an index is added and dropped (Rae et al., "Online, Asynchronous Schema Change in F1").
/// Servers whose states are neighbours can write at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum IndexState {
    /// Writers remove entries, and add none.
    DeleteOnly,
    /// Writers maintain it, but entries of older rows may be missing.
    WriteOnly,
    /// It is complete in all snapshots since the timestamp.
    Public(Timestamp),
}

/// A condition that no row may make false.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Check {
    pub(crate) name: String,
    pub(crate) condition: String,
}

impl Table {
    /// Returns the position of a column.
    pub(crate) fn column(&self, name: &str) -> Result<usize> {
        let found = self.columns.iter().position(|it| it.name.eq_ignore_ascii_case(name));
        found.ok_or_else(|| {
            error!(UnknownColumn, "Unknown column '{name}' in '{}'", self.name.table)
        })
    }

    /// Returns the position of the `AUTO_INCREMENT` column.
    pub(crate) fn auto_increment(&self) -> Option<usize> {
        self.columns.iter().position(|it| it.is_auto_increment)
    }

    /// Returns the positions of the columns with some ids.
    pub(crate) fn positions(&self, ids: &[u32]) -> Vec<usize> {
        ids.iter().filter_map(|id| self.columns.iter().position(|it| it.id == *id)).collect()
    }

    /// Returns the positions of the columns that were declared.
    pub(crate) fn visible(&self) -> impl Iterator<Item = usize> {
        (0..self.columns.len()).filter(|at| !self.columns[*at].is_hidden())
    }

    /// Returns the name, the columns and the uniqueness of the primary key and of each public index, in MySQL's order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (&str, &[usize], bool)> {
        let primary =
            (!self.primary_key.is_empty()).then_some(("PRIMARY", &self.primary_key[..], true));
        let mut indexes: Vec<&Index> =
            self.indexes.iter().filter(|it| it.is_searchable()).collect();
        let has_nulls =
            |index: &Index| index.columns.iter().any(|at| !self.columns[*at].is_not_null);
        indexes.sort_by_key(|it| {
            (!it.is_unique, it.is_unique.then(|| (has_nulls(it), it.has_prefix())))
        });
        primary
            .into_iter()
            .chain(indexes.into_iter().map(|it| (it.name.as_str(), &it.columns[..], it.is_unique)))
    }

    /// Returns the index that tells how a key was declared. The primary key has one only if it is on prefixes.
    pub(crate) fn declaration(&self, key: &str) -> Option<&Index> {
        self.indexes.iter().find(|it| it.name == key && it.is_public())
    }

    /// Returns the place of an index, or of the primary key, in the order in which a write passes the keys.
    pub(crate) fn rank(&self, index: Option<&Index>) -> usize {
        index.map_or(0, |index| 1 + self.keys().take_while(|it| it.0 != index.name).count())
    }

    /// Finds a key that begins with some columns: the position of an index, or `None` for the primary key.
    pub(crate) fn key_with(&self, columns: &[usize]) -> Option<Option<usize>> {
        let fitting = self
            .indexes
            .iter()
            .enumerate()
            .filter(|(_, it)| it.is_searchable() && it.columns.starts_with(columns));
        let index = || fitting.min_by_key(|(_, it)| !it.is_unique).map(|it| it.0);
        if self.primary_key.starts_with(columns) { Some(None) } else { index().map(Some) }
    }

    /// Returns the prefix of the stored keys of the primary key or of an index that begin with some values.
    pub(crate) fn key_prefix<'a>(
        &self,
        index: Option<usize>,
        values: impl Iterator<Item = &'a Value>,
    ) -> Bytes {
        let mut prefix = match index {
            Some(at) => key::index_prefix(self.id, self.indexes[at].id),
            None => key::row_key(self.id, &[]),
        };
        let columns = index.map_or(&self.primary_key, |at| &self.indexes[at].columns);
        columns.iter().zip(values).for_each(|(at, it)| self.append_cell(&mut prefix, *at, it));
        prefix.into()
    }

    pub(crate) fn foreign_key_clause(&self, key: &ForeignKey) -> String {
        key.clause(
            self.positions(&key.columns).into_iter().map(|at| self.columns[at].name.as_str()),
        )
    }

    /// Whether it belongs to one session.
    pub(crate) fn is_temporary(&self) -> bool {
        self.id >= key::TEMPORARY_IDS
    }

    /// Whether a schema change has begun and not ended.
    pub(crate) fn is_changing(&self) -> bool {
        self.is_frozen || !self.indexes.iter().all(Index::is_public)
    }

    /// Returns the key of a row; `None` without a primary key.
    pub(crate) fn row_key(&self, row: &[Value]) -> Option<Bytes> {
        let mut handle = Vec::with_capacity(key::USUAL_VALUES_BYTES);
        self.primary_key.iter().for_each(|at| self.append_cell(&mut handle, *at, &row[*at]));
        (!handle.is_empty()).then(|| key::row_key(self.id, &handle).into())
    }

    /// Returns the key of a row's entry in an index.
    pub(crate) fn index_key(&self, index: &Index, row: &[Value], row_key: &[u8]) -> Bytes {
        let mut entry = key::index_prefix(self.id, index.id);
        entry.reserve(key::USUAL_VALUES_BYTES);
        self.append_entry(&mut entry, index, row, row_key);
        entry.into()
    }

    /// Appends the key of a row's entry to the prefix of an index. It reads only the columns of that index.
    pub(crate) fn append_entry(
        &self,
        entry: &mut Vec<u8>,
        index: &Index,
        row: &[Value],
        row_key: &[u8],
    ) {
        for at in index.columns.iter().copied() {
            let cut = index.is_cut.then(|| index.style(&self.columns[at]).cut(&row[at]));
            self.append_cell(entry, at, cut.as_ref().unwrap_or(&row[at]));
        }
        if !index.constrains(row) {
            entry.extend_from_slice(&row_key[key::ROW_PREFIX_BYTES..]);
        }
    }

    fn append_cell(&self, key: &mut Vec<u8>, column: usize, cell: &Value) {
        key::append(key, &key::stored(cell, &self.columns[column].ty));
    }

    pub(crate) fn encode_row(&self, values: &[Value]) -> Bytes {
        row::encode_data(self.columns.iter().map(|it| it.id).zip(values)).into()
    }

    pub(crate) fn decode_row(&self, stored: &[u8]) -> Result<Vec<Value>> {
        let mut values = vec![Value::Null; self.columns.len()];
        self.decode_into(stored, &mut values, |_| true).map(|()| values)
    }

    /// Decodes the wanted columns of a row, by their positions, and leaves the other values alone.
    pub(crate) fn decode_into(
        &self,
        stored: &[u8],
        values: &mut [Value],
        is_wanted: impl Fn(usize) -> bool,
    ) -> Result<()> {
        let (mut next, mut found, mut is_valid) = (0, 0, true);
        let visited = row::visit(stored, |(id, cell), _| {
            // Unless the table was altered, the cells are in the order of the columns.
            let mut positions = (next..self.columns.len()).chain(0..next);
            let Some(at) = positions.find(|at| self.columns[*at].id == id) else { return };
            next = at + 1;
            if is_wanted(at) {
                match cell
                    .map_or(Some(Value::Null), |it| row::decode_datum(it, &self.columns[at].ty))
                {
                    Some(value) => (values[at], found) = (value, found + 1),
                    None => is_valid = false,
                }
            }
        });
        let wanted = || self.columns.iter().enumerate().filter(|(at, _)| is_wanted(*at));
        if found != wanted().count() {
            for (at, column) in wanted().filter(|(_, it)| !row::has_column(stored, it.id)) {
                values[at] =
                    column.initial.as_ref().map_or(Value::Null, |_| column.initial_value());
            }
        }
        visited
            .filter(|()| is_valid)
            .ok_or_else(|| Error::corrupt(&format!("a row of '{}'", self.name)))
    }

    /// Returns the timestamp from which snapshots can use all its public indexes and rows.
    pub(crate) fn complete_since(&self) -> Timestamp {
        let since = |index: &Index| {
            if let IndexState::Public(since) = index.state { Some(since) } else { None }
        };
        self.indexes.iter().filter_map(since).fold(self.readable_since, Timestamp::max)
    }
}

impl Column {
    pub(crate) fn is_hidden(&self) -> bool {
        self.generated.as_ref().is_some_and(|it| it.is_hidden)
    }

    /// Returns its type as it was declared.
    pub(crate) fn type_name(&self) -> String {
        let digits = self.limits.digits.map(|(precision, scale)| format!("({precision},{scale})"));
        format!(
            "{}{}{}",
            self.ty,
            digits.unwrap_or_default(),
            if self.limits.is_unsigned { " unsigned" } else { "" }
        )
    }

    /// Returns the nearest value that it can hold, and the error that storing it causes in strict mode.
    pub(crate) fn convert(&self, value: Value) -> (Value, Option<Kind>) {
        let (mut value, mut loss) = self.ty.store(value);
        if let (Some((precision, scale)), Value::Double(double)) = (self.limits.digits, &value) {
            let (unit, whole) = (10_f64.powi(scale.into()), double.floor());
            let rounded = whole + ((double - whole) * unit).round_ties_even() / unit;
            let max = 10_f64.powi((precision - scale).into()) - unit.recip();
            loss = loss.or((rounded.abs() > max).then_some(Kind::OutOfRange));
            // This takes the double that is nearest to the digits.
            value = self.ty.cast(format!("{:.*}", scale.into(), rounded.clamp(-max, max)).into());
        }
        if self.limits.is_unsigned && !value.is_null() && value.to_double() < 0.0 {
            return (self.ty.zero(), Some(Kind::OutOfRange));
        }
        (value, loss)
    }

    /// Returns its value in rows that are older than the column.
    pub(crate) fn initial_value(&self) -> Value {
        match Value::from(self.initial.clone()) {
            text if self.ty.is_moment() && text.means_zero_date() => self.ty.zero(),
            text if self.ty == Type::Float => self.ty.cast(text),
            Value::Bytes(utf8) if self.ty.is_text() => {
                self.ty.widened().cast(Value::of_string(&utf8))
            }
            text => self.ty.widened().cast(text),
        }
    }
}

impl PartStyle {
    /// Returns the declared prefix of a value: characters of text, or bytes.
    pub(crate) fn cut(self, value: &Value) -> Value {
        match (value, self.prefix.map(|it| it as usize)) {
            (Value::Text(text, collation), Some(len))
                if let Some((end, _)) = text.char_indices().nth(len) =>
            {
                Value::Text(text[..end].into(), *collation)
            }
            (Value::Bytes(bytes), Some(len)) => Value::Bytes(bytes.slice(..len.min(bytes.len()))),
            _ => value.clone(),
        }
    }
}

impl Index {
    pub(crate) fn is_public(&self) -> bool {
        matches!(self.state, IndexState::Public(_))
    }

    /// Whether rows can be found through it.
    pub(crate) fn is_searchable(&self) -> bool {
        self.is_public() && !self.is_cut
    }

    pub(crate) fn has_prefix(&self) -> bool {
        self.styles.iter().any(|it| it.prefix.is_some())
    }

    /// Returns how a column of it was declared.
    pub(crate) fn style(&self, column: &Column) -> PartStyle {
        self.styles.iter().find(|it| it.column == column.id).copied().unwrap_or_default()
    }

    /// Whether no other row may have the same values. Nulls are never the same.
    pub(crate) fn constrains(&self, row: &[Value]) -> bool {
        self.is_unique && self.columns.iter().all(|at| !row[*at].is_null())
    }
}
