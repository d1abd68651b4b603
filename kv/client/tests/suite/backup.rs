//! Backups and conversion of a store that stands alone.

use std::path::Path;

use server::config::Request;
use server::{Running, Server, StartError};

use crate::support::program::Tinykv;

fn start(path: &Path, engine: &str) -> Result<(Running, Tinykv), StartError> {
    let flags =
        "tinykv-server --addr=127.0.0.1:0 --resp-addr=off --status-addr=off --sync=never --engine";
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
