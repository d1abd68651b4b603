//! Stage 0a: a map behind a command line.

use primer_testkit::{Model, Program, assert_value, awkward_bytes};
use tinykv_primer::{Command, Error, KeyValue, Map, Result, run_lines};

/// A map that records the calls that change it, and whose sync can fail.
#[derive(Default)]
struct Spy {
    map: Map,
    calls: Vec<&'static str>,
    sync_fails: bool,
}

impl KeyValue for Spy {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.map.get(key)
    }

    fn set(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.calls.push("set");
        self.map.set(key, value)
    }

    fn remove(&mut self, key: &[u8]) -> Result<bool> {
        self.calls.push("remove");
        self.map.remove(key)
    }

    fn sync(&mut self) -> Result<()> {
        self.calls.push("sync");
        if self.sync_fails { Err(Error::Poisoned) } else { Ok(()) }
    }

    fn compact(&mut self) -> Result<()> {
        self.calls.push("compact");
        Ok(())
    }
}

fn get(key: &str) -> Command {
    Command::Get { key: key.into() }
}

fn set(key: &str, value: &str) -> Command {
    Command::Set { key: key.into(), value: value.into() }
}

fn remove(key: &str) -> Command {
    Command::Remove { key: key.into() }
}

#[test]
fn a_map_returns_the_newest_value() -> Result<()> {
    let mut map = Map::default();
    assert_value(&map, b"city", None, "in a new map");
    map.set(b"city", b"Oslo")?;
    map.set(b"river", b"Nile")?;
    assert_value(&map, b"city", Some(b"Oslo"), "after a set");
    map.set(b"city", b"Lima")?;
    assert_value(&map, b"city", Some(b"Lima"), "after a second set");
    assert_value(&map, b"river", Some(b"Nile"), "after a set of another key");
    Ok(())
}

#[test]
fn a_map_forgets_a_removed_key() {
    let (mut map, mut model) = (Map::default(), Model::default());
    model.set(&mut map, b"city", b"Oslo");
    model.set(&mut map, b"river", b"Nile");
    model.remove(&mut map, b"city");
    model.assert_matches(&map, "after a remove");
    model.remove(&mut map, b"city");
    model.assert_matches(&map, "after a second remove");
}

#[test]
fn a_map_takes_any_bytes() {
    let (mut map, mut model) = (Map::default(), Model::default());
    for bytes in awkward_bytes() {
        model.set(&mut map, &bytes, &bytes);
    }
    model.assert_matches(&map, "after a set");
}

#[test]
fn parse_reads_each_command() -> Result<()> {
    assert_eq!(Command::parse("get city")?, get("city"));
    assert_eq!(Command::parse("set City Oslo")?, set("City", "Oslo"));
    assert_eq!(Command::parse("rm city")?, remove("city"));
    assert_eq!(Command::parse("compact")?, Command::Compact);
    assert_eq!(Command::parse("  get \t city ")?, get("city"), "extra white space is ignored");
    Ok(())
}

#[test]
fn parse_keeps_the_spaces_inside_a_value() -> Result<()> {
    let parsed = Command::parse("set  city   São  Paulo ")?;
    assert_eq!(parsed, set("city", "São  Paulo"), "a value is the rest of the line, trimmed");
    Ok(())
}

#[test]
fn parse_refuses_malformed_lines() {
    let missing = ["", "get", "rm ", "set", "set city", "set city  "];
    let extra_or_unknown = ["get a b", "rm a b", "compact now", "put a b", "getcity", "é"];
    for line in missing.into_iter().chain(extra_or_unknown) {
        let parsed = Command::parse(line);
        assert!(
            matches!(parsed, Err(Error::Usage(_))),
            "{line:?} is a usage error, not {parsed:?}"
        );
    }
}

#[test]
fn execute_replies_to_each_command() -> Result<()> {
    let mut spy = Spy::default();
    for (command, reply) in [
        (get("city"), "Key not found"),
        (set("city", "Oslo"), "OK"),
        (get("city"), "Oslo"),
        (remove("city"), "OK"),
        (remove("city"), "Key not found"),
        (Command::Compact, "OK"),
    ] {
        assert_eq!(command.execute(&mut spy)?, reply, "the reply to {command:?}");
    }
    assert!(spy.calls.contains(&"compact"), "the command `compact` must call `KeyValue::compact`");
    Ok(())
}

#[test]
fn execute_syncs_before_it_replies() -> Result<()> {
    let mut spy = Spy::default();
    for command in [set("city", "Oslo"), remove("city")] {
        command.execute(&mut spy)?;
        assert_eq!(spy.calls.last(), Some(&"sync"), "{command:?} must end with a sync");
    }
    spy.sync_fails = true;
    let reply = set("city", "Lima").execute(&mut spy);
    assert!(reply.is_err(), "a set whose sync fails must be an error, not {reply:?}");
    Ok(())
}

#[test]
fn a_session_goes_on_after_a_typo() -> Result<()> {
    let mut output = Vec::new();
    let input = "set city Oslo\n\n  \ngte city\nget city";
    run_lines(&mut Map::default(), &mut input.as_bytes(), &mut output)?;
    let output = String::from_utf8_lossy(&output);
    let lines: Vec<&str> = output.lines().collect();
    let is_expected = matches!(lines[..], ["OK", error, "Oslo"] if error.starts_with("error: "));
    assert!(is_expected, "expected the lines `OK`, `error: ...` and `Oslo`, found {lines:?}");
    Ok(())
}

#[test]
fn a_session_stops_when_the_store_fails() {
    let mut spy = Spy { sync_fails: true, ..Spy::default() };
    let result = run_lines(&mut spy, &mut &b"set a 1\nset b 2\n"[..], &mut Vec::new());
    assert!(result.is_err(), "an error of the store must end the session");
    assert_value(&spy, b"b", None, "after the session has stopped at the line before");
}

#[test]
fn the_program_runs_commands() {
    let program = Program::new(env!("CARGO_BIN_EXE_primer"));
    let session = program.run("", "set city New York\nget city\nrm city\nget city\n");
    assert_eq!(session.output, "OK\nNew York\nOK\nKey not found\n");
    program.assert_prints("get city", "Key not found");
    let refused = program.run("get", "");
    assert!(!refused.succeeded && refused.errors.starts_with("error: "), "{refused:?}");
}
