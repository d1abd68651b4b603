//! `SWAPDB`. The number of a database is part of its raw keys, so all of them are copied, in a draft.

use std::collections::BTreeSet;

use bytes::Bytes;
use node::{Cursor, Read, Response, Walk};
use proto::resp::{Command, Writer, parse_integer};
use types::Call;
use types::layout::{self, DATABASES, Key};

use super::attempt::{Attempt, Halt};
use super::collections::check_releases;
use super::problem::Problem;
use super::session::Session;
use super::spec::{Answer, Step};

/// Maximum number of keys in each of the databases.
const KEYS_MAX: usize = 10_000;

/// `SWAPDB first second`
pub(super) fn swapdb(session: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    let first = parse_integer(&command[1]).ok_or(Problem::Text("ERR invalid first DB index"))?;
    let second = parse_integer(&command[2]).ok_or(Problem::Text("ERR invalid second DB index"))?;
    let databases = if session.context.config.is_leaderless() { 0 } else { DATABASES };
    let number = |it| {
        let number = u8::try_from(it).ok().filter(|it| *it < databases);
        number.ok_or(Problem::Text("ERR DB index is out of range"))
    };
    check_releases(session)?;
    Ok(Step::Swap([number(first)?, number(second)?]))
}

/// Exchanges the keys of two databases in a draft.
pub(super) async fn run(
    session: &mut Session<'_>,
    attempt: &mut Attempt,
    databases: [u8; 2],
) -> Result<Response, Halt> {
    let mut names = BTreeSet::new();
    for database in databases.into_iter().filter(|_| databases[0] != databases[1]) {
        let ((cf, start, end), cursor) = (layout::bounds(database), Cursor::default());
        let prefix_bytes = start.len();
        let walk = Walk { cf, start, end, cursor, keys_max: KEYS_MAX, bytes_max: usize::MAX };
        match attempt.execute(session, &Read::Walk(walk).into()).await? {
            Response::Page { pairs, has_more: false } if pairs.len() <= KEYS_MAX => {
                names.extend(pairs.iter().map(|(key, _)| key.slice(prefix_bytes..)));
            }
            Response::Failed(failure) => return Err(Halt::Failed(failure)),
            _ => {
                return Err(Halt::refused(&format!(
                    "SWAPDB copies each key, and takes at most {KEYS_MAX} in a database"
                )));
            }
        }
    }
    let calls = Vec::from_iter(
        names.iter().map(|name: &Bytes| Call::swap(databases, rand::random(), name)),
    );
    let keys: Vec<&Key> = calls.iter().flat_map(Call::keys).collect();
    // A node may answer only a part of a fetch.
    while let fetch = attempt.draft.fetch(keys.iter().copied())
        && !fetch.commands.is_empty()
    {
        attempt.fetch(session, fetch).await?;
    }
    for call in calls {
        match attempt.execute(session, &call.into()).await? {
            Response::Failed(failure) => return Err(Halt::Failed(failure)),
            Response::Values(ref parts)
                if let [Some(reply), ..] = &parts[..]
                    && let Some(error) = reply.strip_prefix(b"-ERR ") =>
            {
                return Err(Halt::refused(String::from_utf8_lossy(error).trim_end()));
            }
            _ => {}
        }
    }
    Ok(Response::Done)
}
