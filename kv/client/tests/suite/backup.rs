//! Backups, exports and conversion of a store that stands alone.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;

use server::config::Request;
use server::{Running, Server, StartError};
use testkit::wait_until;

use crate::support::program::Tinykv;

fn start(path: &Path, engine: &str) -> Result<(Running, Tinykv), StartError> {
    let flags = "tinykv-server --addr=127.0.0.1:0 --resp-addr=127.0.0.1:0 --status-addr=off --sync=never --engine";
    let args = flags.split(' ').chain([engine, "--path", path.to_str().unwrap()]);
    let Ok(Request::Run(config)) = Request::parse(args.map(str::to_owned).collect()) else {
        panic!("the flags are those of a store");
    };
    let running = Server::start(*config)?;
    let tinykv = Tinykv::on(running.addresses().native.unwrap());
    Ok((running, tinykv))
}

fn fill(tinykv: &Tinykv) {
    tinykv.ok(&["set", "plain", "1"]);
    tinykv.ok(&["raw", "put", "session", "2", "--ttl=1000h"]);
    tinykv.ok(&["raw", "put", "plain", "3", "--cf=lock"]);
}

fn assert_filled(tinykv: &Tinykv) {
    assert_eq!(tinykv.ok(&["raw", "scan"]), "plain\t1\nsession\t2\n");
    assert_eq!(tinykv.ok(&["raw", "scan", "--cf=lock"]), "plain\t3\n");
    let ttl: serde_json::Value =
        serde_json::from_str(&tinykv.ok(&["raw", "ttl", "session", "--json"])).unwrap();
    assert!((999..=1000).contains(&(ttl["ttl_ms"].as_u64().unwrap() / 3_600_000)), "{ttl}");
}

#[test]
fn a_backup_is_restored_with_families_and_expiries() {
    let folder = tempfile::tempdir().unwrap();
    let path = &format!("--path={}", folder.path().join("backups").display());
    let (_server, old) = start(&folder.path().join("old"), "bitcask").unwrap();
    old.ok(&["set", "removed", "0"]);
    old.ok(&["backup", path]);
    old.ok(&["rm", "removed"]);
    fill(&old);
    old.ok(&["backup", path, "--incremental"]);

    let (_server, new) = start(&folder.path().join("new"), "lsm").unwrap();
    assert_eq!(new.run(&["verify", path, "--compare"]).code, 1);
    new.ok(&["restore", path]);
    assert_filled(&new);
    new.ok(&["verify", path, "--compare"]);
    assert!(new.run(&["restore", path]).err().contains("has keys already"));

    std::fs::remove_file(folder.path().join("backups/000001.backup")).unwrap();
    let verified = new.run(&["verify", path]);
    assert!(verified.code == 1 && verified.out().contains("000001.backup"), "{}", verified.out());
}

#[test]
fn a_folder_is_converted_there_and_back() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let path = &format!("--path={}", data.display());
    let (server, tinykv) = start(&data, "bitcask").unwrap();
    fill(&tinykv);
    assert!(tinykv.run(&["convert", path, "--to=lsm"]).err().contains("in use"));
    server.shutdown().unwrap();
    for engine in ["lsm", "bitcask"] {
        tinykv.ok(&["convert", path, "--to", engine]);
        assert!(data.join("VERSION").exists());
        assert_filled(&start(&data, engine).unwrap().1);
        std::fs::remove_dir_all(folder.path().join("data.old")).unwrap();
    }
}

/// Returns a function that sends a Redis command whose answer is one line.
fn redis(server: &Running) -> impl FnMut(&str) -> String + use<> {
    let mut socket = BufReader::new(TcpStream::connect(server.addresses().resp.unwrap()).unwrap());
    move |command| {
        socket.get_mut().write_all(format!("{command}\r\n").as_bytes()).unwrap();
        let mut answer = String::new();
        socket.read_line(&mut answer).unwrap();
        assert!(!answer.starts_with('-'), "{answer}");
        answer
    }
}

#[test]
fn a_collection_that_is_being_written_is_exported_as_it_once_was() {
    let folder = tempfile::tempdir().unwrap();
    let (server, tinykv) = start(folder.path(), "bitcask").unwrap();
    let mut send = redis(&server);
    (0..3000).for_each(|member| drop(send(&format!("ZADD z {member} m{member}"))));
    let export = std::thread::scope(|scope| {
        let export = scope.spawn(|| tinykv.ok(&["export"]));
        // Each member in turn moves from the first place to the last.
        for score in (3000..).take_while(|_| !export.is_finished()) {
            send(&format!("ZADD z {score} m{}", score % 3000));
        }
        export.join().unwrap()
    });
    let record: serde_json::Value = serde_json::from_str(&export).unwrap();
    let score = |row: &serde_json::Value| row[1].as_str().unwrap().parse::<u64>().unwrap();
    let scores: Vec<u64> = record["elements"].as_array().unwrap().iter().map(score).collect();
    assert!(scores.iter().copied().eq(scores[0]..scores[0] + 3000), "{scores:?}");
}

#[test]
fn the_elements_of_an_expired_collection_are_not_missed() {
    let folder = tempfile::tempdir().unwrap();
    let path = &format!("--path={}", folder.path().join("backups").display());
    let (server, old) = start(&folder.path().join("old"), "bitcask").unwrap();
    let mut send = redis(&server);
    send("HSET session a 1 b 2");
    send("PEXPIRE session 1500");
    old.ok(&["backup", path]);
    wait_until("the hash has expired", || send("EXISTS session") == ":0\r\n");
    let (_server, new) = start(&folder.path().join("new"), "bitcask").unwrap();
    new.ok(&["restore", path]);
    new.ok(&["verify", path, "--compare"]);
}
