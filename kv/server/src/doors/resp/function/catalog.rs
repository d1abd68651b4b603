//! The stored libraries of functions: [`Catalog`].
//!
//! They are raw keys outside all databases, so they are replicated and backed up as other keys are, and `FLUSHALL` leaves them.
//!
//! | raw key in `lock` | value |
//! |---|---|
//! | `FF FF "fn"` | the libraries by name, each with its digest and its functions, in MessagePack |
//! | `FF FF "fn"`, the name of a library | its source |

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use engine::Cf;
use node::{Chunk, Command, Expiry, Read, Response, Write};
use serde::{Deserialize, Serialize};
use types::layout::Key;

use crate::doors::resp::attempt::{Attempt, Halt};
use crate::doors::resp::script::interpreter::{Function, Registered};
use crate::doors::resp::session::Session;

/// The key of the catalog.
pub(in crate::doors::resp) const KEY: Key = (Cf::Lock, Bytes::from_static(b"\xff\xfffn"));

/// The libraries by name, without their sources.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::doors::resp) struct Catalog {
    pub(super) libraries: BTreeMap<String, Entry>,
}

/// A library without its source.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) digest: String,
    pub(super) functions: Vec<Function>,
}

/// A name that the catalog has already.
#[derive(Debug)]
pub(super) enum Taken<'a> {
    Library(&'a str),
    Function(&'a str),
}

impl Catalog {
    /// Reads it with [`read`].
    pub(super) async fn read(
        session: &mut Session<'_>,
        attempt: &mut Attempt,
    ) -> Result<Catalog, Halt> {
        let Some(stored) = read(session, attempt, KEY).await? else {
            return Ok(Catalog::default());
        };
        rmp_serde::from_slice(&stored).map_err(|_| Halt::refused(DAMAGED))
    }

    /// Returns a function, whose name may be in any case, with the name and the digest of its library.
    pub(super) fn find(&self, name: &[u8]) -> Option<(&Function, &str, &str)> {
        self.libraries.iter().find_map(|(library, Entry { digest, functions })| {
            let function =
                functions.iter().find(|it| name.eq_ignore_ascii_case(it.name.as_bytes()));
            Some((function?, &library[..], &digest[..]))
        })
    }

    /// Adds libraries, up to the first that has a name which is taken.
    pub(super) fn add<'a>(&mut self, added: &'a [Registered]) -> Result<(), Taken<'a>> {
        let folded = |function: &Function| function.name.to_ascii_lowercase();
        let others = self.libraries.values().flat_map(|it| &it.functions);
        let mut taken: BTreeSet<String> = others.map(folded).collect();
        for Registered { name, digest, functions, .. } in added {
            if self.libraries.contains_key(name) {
                return Err(Taken::Library(name));
            }
            if let Some(twin) = functions.iter().find(|it| taken.contains(&folded(it))) {
                return Err(Taken::Function(&twin.name));
            }
            taken.extend(functions.iter().map(folded));
            let entry = Entry { digest: digest.clone(), functions: functions.clone() };
            self.libraries.insert(name.clone(), entry);
        }
        Ok(())
    }

    /// Returns the commands that store it, with the sources that have changed.
    pub(super) fn writes(&self, removed: &[String], added: &[Registered]) -> Vec<Command> {
        let put = |(cf, key): Key, value| Write::Put { cf, key, value, expiry: Expiry::Never };
        let delete = |(cf, key): Key| Write::Delete { cf, keys: vec![key] };
        let own = match self.libraries.is_empty() {
            true => delete(KEY),
            false => put(KEY, rmp_serde::to_vec_named(self).expect("it is plain data").into()),
        };
        let removed = removed.iter().map(|name| delete(source_key(name)));
        let added = added.iter().map(|it| put(source_key(&it.name), it.source.clone()));
        removed.chain(added).chain([own]).map(Into::into).collect()
    }
}

const DAMAGED: &str = "the stored libraries are damaged: run FUNCTION FLUSH, and load them again";

/// Reads the source of a library with [`read`]. `None` means that the library was removed.
pub(super) async fn source(
    session: &mut Session<'_>,
    attempt: &mut Attempt,
    library: &str,
) -> Result<Option<Bytes>, Halt> {
    read(session, attempt, source_key(library)).await
}

/// The same for a library of a catalog that the draft has read.
pub(super) async fn listed_source(
    session: &mut Session<'_>,
    attempt: &mut Attempt,
    library: &str,
) -> Result<Bytes, Halt> {
    source(session, attempt, library).await?.ok_or(Halt::Conflict)
}

fn source_key(library: &str) -> Key {
    (KEY.0, [&KEY.1, library.as_bytes()].concat().into())
}

/// Reads a key through the draft if that has the catalog, as it does for `FUNCTION`, and else past it, once an attempt.
///
/// `FCALL` alone must not add the catalog to its draft: every call would then span two regions, and hold the same key.
async fn read(
    session: &mut Session<'_>,
    attempt: &mut Attempt,
    (cf, key): Key,
) -> Result<Option<Bytes>, Halt> {
    let get = Command::from(Read::Get { cf, key: key.clone() });
    if let Some(value) = attempt.libraries.get(&key) {
        return Ok(value.clone());
    }
    let has_catalog = attempt.draft.keys().any(|key| *key == KEY);
    let response = match has_catalog {
        true => Some(attempt.execute(session, &get).await?),
        false => session.execute_now(Chunk::from(vec![get]).into()).await?.pop(),
    };
    match response {
        Some(Response::Value(value)) if has_catalog => Ok(value),
        Some(Response::Value(value)) => Ok(attempt.libraries.entry(key).or_insert(value).clone()),
        Some(Response::Failed(failure)) => Err(Halt::Failed(failure)),
        _ => Err(Halt::Conflict),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_stays_readable() {
        let stored = b"\x81\xa9libraries\x81\xa3lib\x82\xa6digest\xa2ab\xa9functions\x91\
            \x83\xa4name\xa3Add\xabdescription\xc4\x02hi\xa5flags\x91\xa9no-writes";
        let catalog: Catalog = rmp_serde::from_slice(stored).expect("it is valid");
        let (function, library, digest) = catalog.find(b"aDD").expect("the case does not matter");
        assert_eq!((library, digest, &function.name[..]), ("lib", "ab", "Add"));
        assert_eq!(function.description.as_deref(), Some(&b"hi"[..]));
        assert_eq!(function.flags, ["no-writes"]);
    }
}
