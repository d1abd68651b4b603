//! Client requests ([`Ask`]) and their mapping to calls in the history.
//!
//! ```text
//!   get k0; delete k0 k1; get k2        a request over three regions
//!   k0: get, delete                     a call of the history for each key (or keys that are always
//!   k1: delete                          set together), all with the begin and end of the request
//!   k2: get
//! ```
//!
//! Each region executes its part of a request as a whole, and the parts independently of each other.
//! So the checker of the history is told no more than that a request is several calls that begin and
//! end together, each on what is always changed at one moment. A scan is a read of each key in its range.

use proto::{Error, Request, Response};
use serde::{Deserialize, Serialize};

use crate::history::{Answer, Kind, Op};
use crate::network::Place;

/// Keys that are read and set together, whether they are in one region or not.
pub(crate) const TOGETHER: [&str; 2] = ["m0", "m1"];

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ask {
    /// Commands, executed in order.
    Commands {
        /// The commands.
        commands: Vec<Command>,
        /// Whether they must execute atomically, or be refused, if their keys span several regions.
        is_atomic: bool,
    },
    /// A page of a range.
    Scan(Scan),
    /// The number of keys, which may be estimated.
    Count,
    /// A request of a transaction, or one to the scheduler. It is no call of the history: `txn` has its own.
    Request(Box<Request>),
}

/// A command of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// An operation of the history. Answered as that.
    One(Op),
    /// Removes keys. Answered by `Count`: how many there were.
    DeleteMany {
        /// The keys, each once.
        keys: Vec<String>,
    },
    /// Counts the keys that exist. Answered by `Count`.
    ExistsMany {
        /// The keys, each once.
        keys: Vec<String>,
    },
    /// Removes a range. Answered by `Done`.
    DeleteRange {
        /// The first key.
        start: String,
        /// The exclusive end key; `None` means unbounded.
        end: Option<String>,
    },
}

/// A page of a range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scan {
    /// The first key.
    pub start: String,
    /// The exclusive end key; `None` means unbounded.
    pub end: Option<String>,
    /// From large keys to small ones.
    pub is_backward: bool,
    /// Without values.
    pub keys_only: bool,
    /// Maximum number of pairs.
    pub limit: usize,
}

/// A reply to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The result of each command.
    Each(Vec<Told>),
    /// A page of a range, in the order of the scan.
    Page {
        /// Keys with values, which are empty if only keys were asked for.
        pairs: Vec<(String, String)>,
        /// Whether the range goes on behind the last pair.
        has_more: bool,
    },
    /// A number of keys.
    Count(u64),
    /// Answer to [`Ask::Request`].
    Response(Box<Result<Response, Error>>),
    /// It has no effect and never will; perhaps another store knows better.
    Refused {
        /// The reason.
        why: String,
        /// A leader hint.
        leader: Option<Place>,
    },
    /// It may have an effect.
    Unknown {
        /// The reason.
        why: String,
    },
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Told {
    /// It took effect.
    Answer(Answer),
    /// It has no effect and never will.
    Refused {
        /// The reason.
        why: String,
    },
    /// It may have an effect.
    Unknown {
        /// The reason.
        why: String,
    },
}

/// The part of a request that forms one call in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The requested operation.
    pub op: Op,
    /// Where each operation in it comes from.
    from: Vec<Origin>,
}

/// A command of a request, and a piece of that.
type Origin = (usize, usize);

impl Ask {
    /// One operation.
    #[must_use]
    pub fn one(op: Op) -> Ask {
        Ask::Commands { commands: vec![Command::One(op)], is_atomic: false }
    }

    /// The operation, if it is just one.
    #[must_use]
    pub fn as_one(&self) -> Option<&Op> {
        match self {
            Ask::Commands { commands, .. } => match commands.as_slice() {
                [Command::One(op)] => Some(op),
                _ => None,
            },
            Ask::Scan(_) | Ask::Count | Ask::Request(_) => None,
        }
    }

    /// A key that it touches, if it touches one.
    #[must_use]
    pub fn first_key(&self) -> Option<&str> {
        match self {
            Ask::Commands { commands, .. } => match commands.first()? {
                Command::One(op) => op.keys().next(),
                Command::DeleteMany { keys } | Command::ExistsMany { keys } => {
                    keys.first().map(String::as_str)
                }
                Command::DeleteRange { start, .. } => Some(start),
            },
            Ask::Scan(scan) => Some(&scan.start),
            Ask::Count | Ask::Request(_) => None,
        }
    }

    /// Splits the request into history calls; `all` lists every possible key.
    #[must_use]
    pub fn parts(&self, all: &[String]) -> Vec<Part> {
        let mut parts: Vec<(String, Vec<Op>, Vec<Origin>)> = Vec::new();
        for (command, pieces) in self.pieces(all).into_iter().enumerate() {
            for (place, op) in pieces.into_iter().enumerate() {
                let key = op.keys().next().unwrap_or_default();
                let name = if matches!(self, Ask::Scan(_)) { key } else { cell(key) }.to_owned();
                let at = parts.iter().position(|(its, ..)| *its == name).unwrap_or_else(|| {
                    parts.push((name, Vec::new(), Vec::new()));
                    parts.len() - 1
                });
                parts[at].1.push(op);
                parts[at].2.push((command, place));
            }
        }
        let part = |(_, mut ops, from): (String, Vec<Op>, _)| match ops.len() {
            1 => Part { op: ops.remove(0), from },
            _ => Part { op: Op::Chunk { ops }, from },
        };
        parts.into_iter().map(part).collect()
    }

    /// Splits each command into its atomic pieces.
    fn pieces(&self, all: &[String]) -> Vec<Vec<Op>> {
        match self {
            Ask::Commands { commands, .. } => {
                commands.iter().map(|command| command.pieces(all)).collect()
            }
            Ask::Scan(scan) => {
                let read = |key: &String| match scan.keys_only {
                    true => Op::Exists { key: key.clone() },
                    false => Op::Get { key: key.clone() },
                };
                vec![within(all, &scan.start, scan.end.as_deref()).map(read).collect()]
            }
            Ask::Count | Ask::Request(_) => vec![Vec::new()],
        }
    }

    /// Returns the completion event of each call.
    ///
    /// # Errors
    /// If the reply is inconsistent with the request.
    pub fn ends(&self, parts: &[Part], reply: &Reply) -> Result<Vec<Kind>, String> {
        Ok(match (self, reply) {
            (_, Reply::Refused { why, .. }) => {
                parts.iter().map(|_| Kind::Fail { why: why.clone() }).collect()
            }
            (_, Reply::Unknown { why }) => {
                parts.iter().map(|_| Kind::Info { why: why.clone() }).collect()
            }
            (Ask::Commands { commands, .. }, Reply::Each(told)) if commands.len() == told.len() => {
                let told: Vec<Vec<Told>> = commands
                    .iter()
                    .zip(told)
                    .map(|(command, told)| command.told(told))
                    .collect::<Result<_, String>>()?;
                parts.iter().map(|part| part.end(&told)).collect::<Result<_, String>>()?
            }
            (Ask::Scan(scan), Reply::Page { pairs, has_more }) => {
                scan.check(pairs, *has_more)?;
                let known = |key: &str| parts.iter().any(|part| part.op.keys().eq([key]));
                if let Some((key, _)) = pairs.iter().find(|(key, _)| !known(key)) {
                    return Err(format!("a page has the key {key}, which nobody set"));
                }
                parts.iter().map(|part| scan.end(part, pairs, *has_more)).collect()
            }
            (Ask::Count, Reply::Count(_)) => Vec::new(),
            _ => return Err(format!("a reply of another kind: {reply:?}")),
        })
    }

    /// Returns a short label for diagrams.
    #[must_use]
    pub fn short(&self) -> String {
        match self {
            Ask::Commands { commands, is_atomic } => {
                let commands: Vec<_> = commands.iter().map(Command::short).collect();
                let atomic = if *is_atomic { "atomic: " } else { "" };
                format!("{atomic}{}", commands.join("; "))
            }
            Ask::Scan(scan) => {
                let back = if scan.is_backward { " backward" } else { "" };
                let end = scan.end.as_deref().unwrap_or("the end");
                format!("scan {} to {end}{back}, {}", scan.start, scan.limit)
            }
            Ask::Count => "count".to_owned(),
            Ask::Request(request) => format!("{request:?}"),
        }
    }
}

impl Command {
    /// Whether it accesses several keys atomically.
    #[must_use]
    pub fn is_together(&self) -> bool {
        matches!(self, Command::One(op) if op.keys().any(|key| cell(key) != key))
    }

    fn pieces(&self, all: &[String]) -> Vec<Op> {
        let each = |keys: &[String], op: fn(String) -> Op| keys.iter().cloned().map(op).collect();
        match self {
            Command::One(op) if is_in_one_cell(op) => vec![op.clone()],
            Command::One(Op::GetMany { keys }) => each(keys, |key| Op::Get { key }),
            Command::One(Op::PutMany { pairs }) => {
                let put = |(key, value): &(String, String)| Op::Put {
                    key: key.clone(),
                    value: value.clone(),
                };
                pairs.iter().map(put).collect()
            }
            Command::One(op) => vec![op.clone()],
            Command::DeleteMany { keys } => each(keys, |key| Op::Delete { key }),
            Command::ExistsMany { keys } => each(keys, |key| Op::Exists { key }),
            Command::DeleteRange { start, end } => {
                let keys = within(all, start, end.as_deref());
                keys.map(|key| Op::Delete { key: key.clone() }).collect()
            }
        }
    }

    /// Returns the result of each piece.
    fn told(&self, told: &Told) -> Result<Vec<Told>, String> {
        let count = match self {
            Command::One(op) if is_in_one_cell(op) => 1,
            Command::One(op) => op.keys().count(),
            Command::DeleteMany { keys } | Command::ExistsMany { keys } => keys.len(),
            // As many as there are: all alike.
            Command::DeleteRange { .. } => usize::MAX,
        };
        let Told::Answer(answer) = told else { return Ok(vec![told.clone(); count.min(64)]) };
        let answers = |answer: Answer| vec![Told::Answer(answer); count.min(64)];
        let wrong = || Err(format!("an answer of another kind: {answer:?} to {}", self.short()));
        Ok(match (self, answer) {
            (Command::One(op), _) if !op.fits(answer) => return wrong(),
            (Command::One(op), Answer::Values(values)) if !is_in_one_cell(op) => {
                values.iter().map(|it| Told::Answer(Answer::Value(it.clone()))).collect()
            }
            (Command::One(_), _) => answers(answer.clone()),
            (Command::DeleteMany { .. } | Command::ExistsMany { .. }, Answer::Count(sum)) => {
                match (*sum, self) {
                    (0, _) => answers(Answer::Count(0)),
                    (sum, _) if sum == count as u64 => answers(Answer::Count(1)),
                    (sum, _) if sum > count as u64 => return wrong(),
                    (_, Command::DeleteMany { .. }) => answers(Answer::Done),
                    // The count does not say which keys exist.
                    _ => vec![Told::Unknown { why: format!("{sum} of {count} exist") }; count],
                }
            }
            (Command::DeleteRange { .. }, Answer::Done) => answers(Answer::Done),
            _ => return wrong(),
        })
    }

    fn short(&self) -> String {
        match self {
            Command::One(op) => op.short(),
            Command::DeleteMany { keys } => format!("delete {}", keys.join(" ")),
            Command::ExistsMany { keys } => format!("exists {}", keys.join(" ")),
            Command::DeleteRange { start, end } => {
                format!("delete {start} to {}", end.as_deref().unwrap_or("the end"))
            }
        }
    }
}

impl Part {
    /// Returns the call's completion event, given the results of each command's pieces.
    fn end(&self, told: &[Vec<Told>]) -> Result<Kind, String> {
        let told: Vec<&Told> =
            self.from.iter().map(|(command, place)| &told[*command][*place]).collect();
        match (&self.op, told.as_slice()) {
            (Op::Chunk { ops }, [_, _, ..]) => end_of_chunk(ops, &told),
            (_, [Told::Answer(answer), ..]) => Ok(Kind::Ok { answer: answer.clone() }),
            (_, [Told::Refused { why }, ..]) => Ok(Kind::Fail { why: why.clone() }),
            (_, [Told::Unknown { why }, ..]) => Ok(Kind::Info { why: why.clone() }),
            (_, []) => Err("a call without a command".to_owned()),
        }
    }
}

/// How a chunk ends: a region executes all of it or nothing.
fn end_of_chunk(ops: &[Op], told: &[&Told]) -> Result<Kind, String> {
    if told.iter().any(|it| matches!(it, Told::Answer(_))) {
        let answer = |(told, op): (&&Told, &Op)| match told {
            Told::Answer(answer) => Ok(Some(answer.clone())),
            // Of a read, or a command that other regions executed or not.
            Told::Unknown { .. } => Ok(None),
            Told::Refused { .. } if op.is_read() => Ok(None),
            Told::Refused { why } => Err(format!("{} is refused alone: {why}", op.short())),
        };
        let each = told.iter().zip(ops).map(answer).collect::<Result<_, String>>()?;
        return Ok(Kind::Ok { answer: Answer::Each(each) });
    }
    let unknown = told.iter().find(|it| matches!(it, Told::Unknown { .. }));
    Ok(match unknown.or(told.first()) {
        Some(Told::Refused { why }) => Kind::Fail { why: why.clone() },
        Some(Told::Unknown { why }) => Kind::Info { why: why.clone() },
        _ => Kind::Info { why: String::new() },
    })
}

impl Scan {
    /// Checks the order and the number of pairs.
    fn check(&self, pairs: &[(String, String)], has_more: bool) -> Result<(), String> {
        let is_in_order = pairs.windows(2).all(|two| (two[0].0 < two[1].0) != self.is_backward);
        let is_inside =
            |key: &String| *key >= self.start && self.end.as_ref().is_none_or(|end| key < end);
        let is_right = is_in_order
            && pairs.len() <= self.limit
            && pairs.iter().all(|(key, _)| is_inside(key))
            && (!has_more || !pairs.is_empty());
        is_right.then_some(()).ok_or_else(|| format!("{self:?} has the page {pairs:?}"))
    }

    fn end(&self, part: &Part, pairs: &[(String, String)], has_more: bool) -> Kind {
        let key = part.op.keys().next().unwrap_or_default();
        let found = pairs.iter().find(|(its, _)| its == key).map(|(_, value)| value.clone());
        let is_behind = |(last, _): &(String, String)| match self.is_backward {
            true => key < last.as_str(),
            false => key > last.as_str(),
        };
        if has_more && pairs.last().is_none_or(is_behind) {
            return Kind::Info { why: "the page ends before it".to_owned() };
        }
        if key == TOGETHER[0] {
            return Kind::Info {
                why: "a scan sees the first key of an atomic write early".to_owned(),
            };
        }
        match part.op {
            Op::Exists { .. } => Kind::Ok { answer: Answer::Count(u64::from(found.is_some())) },
            _ => Kind::Ok { answer: Answer::Value(found) },
        }
    }
}

impl Reply {
    /// The answer to one operation.
    #[must_use]
    pub fn done(answer: Answer) -> Reply {
        Reply::Each(vec![Told::Answer(answer)])
    }
}

/// Returns the key's unit of atomicity: the key itself, or the group of keys that are set together.
fn cell(key: &str) -> &str {
    if key.starts_with('m') { "m" } else { key }
}

fn is_in_one_cell(op: &Op) -> bool {
    let mut cells = op.keys().map(cell);
    cells.next().is_none_or(|first| cells.all(|other| other == first))
}

/// The keys in a range.
fn within<'a>(
    all: &'a [String],
    start: &'a str,
    end: Option<&'a str>,
) -> impl Iterator<Item = &'a String> {
    all.iter().filter(move |key| key.as_str() >= start && end.is_none_or(|end| key.as_str() < end))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(key: &str) -> String {
        key.to_owned()
    }

    fn all() -> Vec<String> {
        ["k0", "k1", "m0", "m1"].map(key).to_vec()
    }

    fn answers(told: Vec<Told>, commands: Vec<Command>) -> Result<Vec<(String, Kind)>, String> {
        let ask = Ask::Commands { commands, is_atomic: false };
        let parts = ask.parts(&all());
        let ends = ask.ends(&parts, &Reply::Each(told))?;
        Ok(parts.iter().map(|part| part.op.short()).zip(ends).collect())
    }

    #[test]
    fn a_request_is_a_call_for_each_key() {
        let commands = vec![
            Command::One(Op::Get { key: key("k0") }),
            Command::DeleteMany { keys: vec![key("k1"), key("k0")] },
            Command::One(Op::GetMany { keys: vec![key("m0"), key("m1")] }),
        ];
        let told = |count| {
            let values = Answer::Values(vec![None, None]);
            [Answer::Value(None), Answer::Count(count), values].map(Told::Answer).to_vec()
        };
        let each = |answers: [Answer; 2]| Kind::Ok {
            answer: Answer::Each(answers.into_iter().map(Some).collect()),
        };
        let values = Kind::Ok { answer: Answer::Values(vec![None, None]) };
        let sure = answers(told(2), commands.clone()).unwrap();
        assert_eq!(
            sure,
            [
                (key("get k0; delete k0"), each([Answer::Value(None), Answer::Count(1)])),
                (key("delete k1"), Kind::Ok { answer: Answer::Count(1) }),
                (key("get m0 m1"), values),
            ]
        );
        // The reply does not say which of the two existed.
        let unsure = answers(told(1), commands.clone()).unwrap();
        assert_eq!(unsure[1].1, Kind::Ok { answer: Answer::Done });
        assert!(answers(told(3), commands).is_err());
    }

    #[test]
    fn a_region_executes_its_part_as_a_whole() {
        let put = Command::One(Op::Put { key: key("k0"), value: key("a") });
        let delete = Command::DeleteMany { keys: vec![key("k0"), key("k1")] };
        let (done, why) = (Told::Answer(Answer::Done), || "no leader".to_owned());
        let ends = |other| answers(vec![done.clone(), other], vec![put.clone(), delete.clone()]);
        let partly = ends(Told::Unknown { why: why() }).unwrap();
        let each = Answer::Each(vec![Some(Answer::Done), None]);
        assert_eq!(partly[0].1, Kind::Ok { answer: each }, "the part of k0 was carried out");
        assert_eq!(partly[1].1, Kind::Info { why: why() });
        assert!(ends(Told::Refused { why: why() }).is_err(), "it was not refused in part");
    }

    #[test]
    fn a_page_tells_of_the_keys_up_to_its_end() {
        let scan =
            Scan { start: key("k0"), end: None, is_backward: true, keys_only: false, limit: 1 };
        let ask = Ask::Scan(scan);
        let parts = ask.parts(&all());
        let page = |name: &str| Reply::Page { pairs: vec![(key(name), key("v"))], has_more: true };
        let ends = ask.ends(&parts, &page("m0")).unwrap();
        let is_known = |end: &Kind| matches!(end, Kind::Ok { .. });
        assert_eq!(ends.iter().map(is_known).collect::<Vec<_>>(), [false, false, false, true]);
        let ends = ask.ends(&parts, &page("k1")).unwrap();
        assert_eq!(ends.iter().map(is_known).collect::<Vec<_>>(), [false, true, false, true]);
        assert!(ask.ends(&parts, &page("k9")).is_err(), "nobody set that");
    }
}
