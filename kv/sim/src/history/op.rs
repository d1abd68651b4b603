//! Key-value operations and their responses.

use serde::{Deserialize, Serialize};

/// An operation. Keys and values are text, so that people can read a history.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "kebab-case")]
pub enum Op {
    /// Reads a key. Answered by [`Answer::Value`].
    Get {
        /// The key.
        key: String,
    },
    /// Reads keys atomically. Answered by [`Answer::Values`].
    GetMany {
        /// The keys.
        keys: Vec<String>,
    },
    /// Sets a key. Answered by [`Answer::Done`].
    Put {
        /// The key.
        key: String,
        /// Its value.
        value: String,
    },
    /// Sets keys atomically. Answered by [`Answer::Done`].
    PutMany {
        /// Keys and values.
        pairs: Vec<(String, String)>,
    },
    /// Adds at the end of a value; an absent key counts as empty. Answered by [`Answer::Count`]:
    /// the length in bytes thereafter.
    Append {
        /// The key.
        key: String,
        /// The suffix to append.
        value: String,
    },
    /// Sets a key with an expiry time. Answered by [`Answer::Done`].
    PutUntil {
        /// The key.
        key: String,
        /// Its value, unique in the history.
        value: String,
        /// The expiry time, in milliseconds on the history's clock.
        until: u64,
    },
    /// Asks whether there is a key. Answered by [`Answer::Count`]: 1 if there is.
    Exists {
        /// The key.
        key: String,
    },
    /// Removes a key. Answered by [`Answer::Count`]: 1 if it was there; or [`Answer::Done`], where
    /// that is not told.
    Delete {
        /// The key.
        key: String,
    },
    /// Sets a key if it has the expected value. Answered by [`Answer::Stored`].
    Cas {
        /// The key.
        key: String,
        /// The expected value; `None` means that the key must be absent.
        expected: Option<String>,
        /// The new value.
        value: String,
    },
    /// Executes several operations atomically, in order. Answered by [`Answer::Each`].
    Chunk {
        /// The operations, in order.
        ops: Vec<Op>,
    },
}

/// The response to an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// It is done.
    Done,
    /// The value of the key, none if it is absent.
    Value(Option<String>),
    /// The value of each key.
    Values(Vec<Option<String>>),
    /// A number.
    Count(u64),
    /// Whether the condition held.
    Stored(bool),
    /// The answer to each operation of a chunk; none where it was not told.
    Each(Vec<Option<Answer>>),
}

impl Op {
    /// The keys it touches, in order.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        let mut keys = Vec::new();
        self.add_keys(&mut keys);
        keys.into_iter()
    }

    fn add_keys<'a>(&'a self, keys: &mut Vec<&'a str>) {
        match self {
            Op::Get { key }
            | Op::Put { key, .. }
            | Op::PutUntil { key, .. }
            | Op::Exists { key }
            | Op::Append { key, .. }
            | Op::Delete { key }
            | Op::Cas { key, .. } => keys.push(key),
            Op::GetMany { keys: many } => keys.extend(many.iter().map(String::as_str)),
            Op::PutMany { pairs } => keys.extend(pairs.iter().map(|(key, _)| key.as_str())),
            Op::Chunk { ops } => ops.iter().for_each(|op| op.add_keys(keys)),
        }
    }

    /// Whether it changes nothing, whatever it finds.
    #[must_use]
    pub fn is_read(&self) -> bool {
        match self {
            Op::Get { .. } | Op::GetMany { .. } | Op::Exists { .. } => true,
            Op::Chunk { ops } => ops.iter().all(Op::is_read),
            _ => false,
        }
    }

    /// Returns the puts with an expiry time that it contains.
    #[must_use]
    pub fn puts_until(&self) -> Vec<&Op> {
        match self {
            Op::PutUntil { .. } => vec![self],
            Op::Chunk { ops } => ops.iter().flat_map(Op::puts_until).collect(),
            _ => Vec::new(),
        }
    }

    /// Whether an answer is of the kind that this operation has.
    #[must_use]
    pub fn fits(&self, answer: &Answer) -> bool {
        match (self, answer) {
            (Op::Get { .. }, Answer::Value(_))
            | (Op::Put { .. } | Op::PutUntil { .. } | Op::PutMany { .. }, Answer::Done)
            | (Op::Append { .. } | Op::Exists { .. }, Answer::Count(_))
            | (Op::Delete { .. }, Answer::Count(_) | Answer::Done)
            | (Op::Cas { .. }, Answer::Stored(_)) => true,
            (Op::GetMany { keys }, Answer::Values(values)) => keys.len() == values.len(),
            (Op::Chunk { ops }, Answer::Each(each)) => {
                let fits = |(op, told): (&Op, &Option<Answer>)| {
                    told.as_ref().is_none_or(|told| op.fits(told))
                };
                ops.len() == each.len() && ops.iter().zip(each).all(fits)
            }
            _ => false,
        }
    }

    /// Returns a short label for diagrams.
    #[must_use]
    pub fn short(&self) -> String {
        match self {
            Op::Get { key } => format!("get {key}"),
            Op::GetMany { keys } => format!("get {}", keys.join(" ")),
            Op::Put { key, value } => format!("put {key} {value}"),
            Op::PutMany { pairs } => {
                let pairs: Vec<_> =
                    pairs.iter().map(|(key, value)| format!("{key} {value}")).collect();
                format!("put {}", pairs.join(", "))
            }
            Op::PutUntil { key, value, until } => format!("put {key} {value} until {until} ms"),
            Op::Exists { key } => format!("exists {key}"),
            Op::Append { key, value } => format!("append {key} {value}"),
            Op::Delete { key } => format!("delete {key}"),
            Op::Cas { key, expected, value } => {
                format!("cas {key} {} to {value}", shown(expected.as_deref()))
            }
            Op::Chunk { ops } => ops.iter().map(Op::short).collect::<Vec<_>>().join("; "),
        }
    }
}

impl Answer {
    /// Returns a short label for diagrams.
    #[must_use]
    pub fn short(&self) -> String {
        match self {
            Answer::Done => "done".to_owned(),
            Answer::Value(value) => shown(value.as_deref()).to_owned(),
            Answer::Values(values) => {
                let values: Vec<_> = values.iter().map(|value| shown(value.as_deref())).collect();
                values.join(" ")
            }
            Answer::Count(count) => count.to_string(),
            Answer::Stored(true) => "stored".to_owned(),
            Answer::Stored(false) => "not stored".to_owned(),
            Answer::Each(each) => {
                let each = each.iter().map(|it| it.as_ref().map_or("?".to_owned(), Answer::short));
                each.collect::<Vec<_>>().join("; ")
            }
        }
    }
}

fn shown(value: Option<&str>) -> &str {
    value.unwrap_or("nothing")
}
