//! The scripts in `testdata`: statements, each followed by its result. `UPDATE_GOLDENFILES=1` rewrites the results.
//!
//! ```text
//!  # a comment
//!  > SQL           statements of the default session; only the last result is shown
//!  a> SQL          of the session `a`, which has a server of its own; "(waits)" if it meets a lock
//!  a>              the result of the statement that has waited
//!  a> login NAME   changes the user
//!  clock> 2000     lets milliseconds pass
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use sql::{Options, Session};

use crate::cluster::{Event, Stores, connect, run};

/// Starts a session on a thread. It answers with a result, or with `None` whenever it waits.
fn spawn(stores: &Arc<Stores>, row_cache: usize) -> (Sender<String>, Receiver<Option<String>>) {
    let ((send, statements), (answer, answers)) = (channel::<String>(), channel());
    let waiting = answer.clone();
    let server = stores.server(Options::default(), move |event| {
        !matches!(event, Event::Wait) || waiting.send(None).is_ok()
    });
    server.set_row_cache(row_cache);
    let mut session = connect(&server);
    let serve = move || {
        for text in statements {
            let result = match text.strip_prefix("login ") {
                Some(user) => {
                    session.log_in(user, &[], &[]).err().map(|it| it.message).unwrap_or_default()
                }
                None => run(&mut session, &text),
            };
            answer.send(Some(result)).unwrap();
        }
    };
    std::thread::Builder::new().stack_size(Session::STACK_BYTES).spawn(serve).unwrap();
    (send, answers)
}

pub(crate) fn path(name: &str) -> String {
    format!("{}/testdata/{name}.txt", env!("CARGO_MANIFEST_DIR"))
}

fn check(name: &str, row_cache: usize) {
    let (expected, updates) = (
        std::fs::read_to_string(path(name)).unwrap(),
        std::env::var_os("UPDATE_GOLDENFILES").is_some() && row_cache == 0,
    );
    let (stores, mut sessions, mut actual) = (Stores::new(3), BTreeMap::new(), String::new());
    for (line, number) in expected.lines().zip(1..) {
        let result = match line
            .split_once('>')
            .filter(|(name, _)| name.bytes().all(|it| it.is_ascii_lowercase()))
        {
            None if line.is_empty() || line.starts_with('#') => String::new(),
            None => continue,
            Some(("clock", ms)) => {
                stores.advance(ms.trim().parse().unwrap());
                String::new()
            }
            Some((name, text)) => {
                match sessions.entry(name).or_insert_with(|| spawn(&stores, row_cache)) {
                    (_, answers) if text.is_empty() => answers.iter().flatten().next().unwrap(),
                    (send, answers) => {
                        send.send(text.trim().to_owned()).unwrap();
                        answers.recv().unwrap().unwrap_or_else(|| "(waits)".to_owned())
                    }
                }
            }
        };
        actual.extend([line].into_iter().chain(result.lines()).flat_map(|it| [it, "\n"]));
        let is_as_expected =
            expected.strip_prefix(&actual).is_some_and(|rest| !rest.starts_with("(waits)"));
        assert!(
            updates || is_as_expected,
            "{name}.txt differs at or just before line {number}:\n{line}\n{result}"
        );
    }
    if updates { std::fs::write(path(name), actual).unwrap() } else { assert_eq!(actual, expected) }
}

macro_rules! scripts {
    ($($name:ident),+) => {$(
        #[test]
        fn $name() {
            check(stringify!($name), 0);
        }
    )+};
}

scripts!(
    expressions,
    types,
    queries,
    writes,
    schema,
    explain,
    transactions,
    snapshots,
    hermitage,
    users,
    locks
);

#[test]
fn the_row_cache_changes_no_result() {
    for name in ["queries", "writes", "schema", "transactions", "snapshots", "hermitage", "locks"] {
        check(name, 64 << 10);
    }
}
