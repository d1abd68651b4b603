//! The configuration: flags, file, defaults, and what is said when they are wrong.

use std::io::Write;

use tinykv_server::config::{Config, ConfigError, EngineKind, Join, PoolKind, Request, Sync};

fn parse(args: &[&str]) -> Result<Request, ConfigError> {
    let all = ["tinykv-server"].into_iter().chain(args.iter().copied());
    Request::parse(all.map(str::to_owned).collect())
}

fn config(args: &[&str]) -> Config {
    match parse(args).unwrap() {
        Request::Run(config) => *config,
        other => panic!("{other:?}"),
    }
}

/// A configuration file with this text, and what is said about it.
fn file(text: &str) -> (tempfile::NamedTempFile, String) {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    let path = file.path().display().to_string();
    (file, path)
}

fn error(text: &str) -> String {
    let (file, path) = file(text);
    let error = parse(&["--config", &path]).unwrap_err().to_string();
    drop(file);
    error.replace(&path, "FILE")
}

#[test]
fn defaults() {
    let config = Config::default();
    assert_eq!(config.addr.to_string(), "127.0.0.1:20160");
    assert_eq!(config.resp_addr.to_string(), "127.0.0.1:6380");
    assert_eq!(config.status_addr.to_string(), "127.0.0.1:20180");
    assert_eq!((config.engine, config.sync), (EngineKind::Bitcask, Sync::Always));
    assert_eq!(config.read_pool, PoolKind::Shared);
}

#[test]
fn flags_win_over_the_file_and_the_file_over_defaults() {
    let text = "addr = \"127.0.0.1:1\"\nread-pool-threads = 7 # comment\nsync = 'never'\n";
    let (_file, path) = file(text);
    let config = config(&["--addr", "127.0.0.1:2", "--config", &path]);
    assert_eq!(config.addr.to_string(), "127.0.0.1:2");
    assert_eq!((config.read_pool_threads, config.sync), (7, Sync::Never));
    assert_eq!(config.resp_addr.to_string(), "127.0.0.1:6380");
}

#[test]
fn the_folder_has_two_names() {
    assert_eq!(config(&["--data-dir", "x"]).path, config(&["--path", "x"]).path);
    let (_file, path) = file("data-dir = \"y\"");
    assert_eq!(config(&["--config", &path]).path.to_str(), Some("y"));
}

#[test]
fn what_is_printed_gives_the_same_again() {
    let flags = ["--sync=never", "--idle-timeout=5m", "--log-file=a \"b\"", "--max-inflight=9"];
    let print = |args: &[&str]| match parse(&[args, &["--print-config"]].concat()).unwrap() {
        Request::Print(text) => text,
        other => panic!("{other:?}"),
    };
    let text = print(&flags);
    assert!(text.contains("# When a write is synced"), "{text}");
    assert!(text.contains("sync = \"never\"") && text.contains("max-inflight = 9"), "{text}");
    let (_file, path) = file(&text);
    assert_eq!(print(&["--config", &path]), text);
    // Every flag of the program is in it.
    for key in ["addr", "resp-addr", "status-addr", "path", "engine", "read-pool", "log-level"] {
        assert!(text.contains(&format!("\n{key} = ")), "{key}");
    }
}

#[test]
fn a_key_that_does_not_exist_is_an_error_that_names_the_nearest() {
    let wrong = "# comment\n\nread-pol = \"shared\"\n";
    assert_eq!(error(wrong), "FILE:3: there is no key `read-pol`; did you mean `read-pool`?");
    assert!(error("resp_addr = \"127.0.0.1:1\"").ends_with("did you mean `resp-addr`?"));
    assert_eq!(error("\nqqqqq = 1"), "FILE:2: there is no key `qqqqq`");
    assert!(error("[limits]\nx = 1").starts_with("FILE:1: there is no key `limits`"));
}

#[test]
fn a_value_that_cannot_be_is_an_error_with_its_line() {
    assert_eq!(
        error("sync = \"sometimes\""),
        "FILE:1: `sync`: \"sometimes\" is none of: always, interval, never"
    );
    assert!(error("\n\naddr = \"here\"").starts_with("FILE:3: `addr`: \"here\" is no address"));
    assert!(error("read-pool-threads = 0").contains("no number from 1 to 1024"));
    assert!(error("max-frame-size = \"1TiB\"").contains("is not between 1KiB and 1GiB"));
    assert!(error("idle-timeout = 5").contains("is no time"));
    assert!(error("addr = [1]").contains("a string or a number is expected"));
    assert!(error("addr = ").starts_with("FILE: "));
    let missing = parse(&["--config", "/does/not/exist"]).unwrap_err().to_string();
    assert!(missing.contains("/does/not/exist: cannot read"), "{missing}");
}

#[test]
fn flags_are_checked_too() {
    for wrong in [
        &["--engine", "sled"][..],
        &["--addr", "invalid-addr"],
        &["--unknown"],
        &["extra"],
        &["--sync"],
        &["--read-pool", "none"],
        &["--read-pool-threads", "x"],
    ] {
        assert!(matches!(parse(wrong), Err(ConfigError::Flags(_))), "{wrong:?}");
    }
}

#[test]
fn a_cluster_needs_a_store_that_is_in_it() {
    let list = "--cluster=1=a:1,2=b:2,3=c:3";
    assert_eq!(config(&[list, "--store-id=2"]).cluster.0[&2], "b:2");
    assert!(!config(&[]).is_clustered());
    let wrong = |flags: &[&str]| parse(flags).unwrap_err().to_string();
    assert_eq!(wrong(&[list]), "--cluster needs --store-id, one of 1, 2, 3");
    assert_eq!(wrong(&["--store-id=2"]), "--store-id needs --cluster, which names the others");
    assert!(wrong(&["--join"]).starts_with("--join needs --cluster"));
    assert!(wrong(&["--peer-addr=127.0.0.1:0"]).starts_with("--peer-addr needs --cluster"));
    assert!(wrong(&["--cluster=1=a"]).contains("write ID=HOST:PORT"));
    let ticks = [list, "--store-id=1", "--raft-heartbeat-ticks=10"];
    assert!(wrong(&ticks).contains("must be less"), "{}", wrong(&ticks));
}

#[test]
fn a_leaderless_store_founds_a_cluster_or_joins_one() {
    let leaderless = |args: &[&str]| parse(&[&["--mode", "leaderless"], args].concat());
    let founder = config(&["--mode", "leaderless"]);
    assert!(founder.is_leaderless() && founder.join == Join::No);
    let joins =
        config(&["--mode=leaderless", "--join", "10.0.0.1:20170", "--addr=127.0.0.1:20161"]);
    assert_eq!(joins.join, Join::At("10.0.0.1:20170".to_owned()));
    assert_eq!(joins.resp_addr.to_string(), "127.0.0.1:6381");
    for (args, reason) in [
        (&["--join"][..], "needs the address"),
        (&["--scheduler", "a:1"], "no regions"),
        (&["--cluster", "1=a:1,2=a:2"], "--store-id"),
    ] {
        let error = leaderless(args).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
    let error = parse(&["--join", "a:1"]).unwrap_err().to_string();
    assert!(error.contains("--mode leaderless"), "{error}");
}

#[test]
fn flags_and_keys_of_tikv_are_understood() {
    let (_file, path) = file(
        "[server]\nlabels = { zone = 'a' }\n[pd]\nendpoints = ['a:1', 'b:2']\n\
         [coprocessor]\nregion-max-keys = 10\n[rocksdb.titan]\nratio = 0.5\n",
    );
    let store = config(&["-C", &path, "-s", "x", "--capacity=1GB"]);
    assert_eq!(store.scheduler.to_string(), "a:1,b:2");
    assert_eq!((store.labels.to_string().as_str(), store.path.to_str()), ("zone=a", Some("x")));
    assert_eq!((store.region_keys, store.region_keys_all), (10, false));
    assert_eq!(store.ignored, ["--capacity", "rocksdb.titan.ratio"]);
    let store = config(&["--pd-endpoints=http://c:3", "--config", &path]);
    assert_eq!(store.scheduler.to_string(), "c:3");
    let (_file, path) = file(
        "[raftstore]\nconsistency-check-interval = '1h'\n[storage.io-rate-limit]\nmode = 'write-only'",
    );
    assert_eq!(config(&["-C", &path]).ignored.len(), 2, "they are namesakes of our keys");
    assert!(error("[server]\naddr = 7").starts_with("FILE:2: `server.addr`"));
}

#[test]
fn a_misplaced_or_misspelled_key_is_not_taken_for_one_of_tikv_or_pd() {
    for (text, is_scheduler) in [
        ("[server]\nrequirepass-file = 'x'", false),
        ("[storage]\npath = 'x'", false),
        ("[schedule]\nrequirepass_file = 'x'", true),
        ("requirepass_file = 'x'", true),
        ("replica = 5", true),
    ] {
        let (_file, path) = file(text);
        let args = ["program", "--config", &path].map(str::to_owned).to_vec();
        let parsed =
            if is_scheduler { Request::parse_scheduler(args) } else { Request::parse(args) };
        assert!(parsed.is_err_and(|it| it.to_string().contains(&path)), "{text}");
    }
}

#[test]
fn flags_and_keys_of_pd_are_understood() {
    let (_file, path) = file("name = 'b'\n[replication]\nmax-replicas = 1\n[schedule]\nx = 0.8");
    let parse = |more: &str| {
        let line = format!(
            "pd --config {path} --client-urls http://127.0.0.1:7 \
             --initial-cluster c=http://localhost:3,a=http://localhost:1,b=http://localhost:2 {more}"
        );
        Request::parse_scheduler(line.split_whitespace().map(str::to_owned).collect())
    };
    let Ok(Request::Schedule(config, options)) = parse("") else { panic!("it is refused") };
    assert_eq!((config.store_id, config.cluster.0[&2].as_str()), (2, "localhost:2"));
    assert_eq!((config.addr.to_string().as_str(), options.config.replicas), ("127.0.0.1:7", 1));
    assert_eq!(config.ignored, ["schedule.x"]);
    assert!(parse("--name=d").unwrap_err().to_string().starts_with("--name must be"));
}

#[test]
fn a_file_may_be_written_as_users_of_toml_and_of_windows_do() {
    let text = "\u{feff}sync = \"INTERVAL\"\r\nscheduler = [\"a:1\", \"b:2\"]\r\n[labels]\r\nzone = \"z\"\r\nrack = 7\r\n";
    let (_file, path) = file(text);
    let config = config(&["--config", &path]);
    assert_eq!((config.sync, &*config.scheduler.to_string()), (Sync::Interval, "a:1,b:2"));
    assert_eq!(config.labels.to_string(), "rack=7,zone=z");
    assert_eq!(
        error("path = [\"a\", \"b\"]"),
        "FILE:1: `path`: a string or a number is expected, not a list or a table"
    );
    assert!(error("split-keys = [\"a,b\"]").contains("comma"));
    let (_file, path) = file("s\0y\0n\0c\0");
    let error = anyhow::Error::new(parse(&["--config", &path]).unwrap_err());
    assert!(format!("{error:#}").contains("UTF-16"), "{error:#}");
}

#[test]
fn a_scheduler_reads_the_configuration_that_it_prints() {
    let parse = |flags: &[&str]| {
        Request::parse_scheduler(["s"].iter().chain(flags).map(|it| (*it).to_owned()).collect())
    };
    let Ok(Request::Print(text)) =
        parse(&["--max-connections=7", "--replicas=5", "--print-config"])
    else {
        panic!()
    };
    let (_file, path) = file(&text);
    let Ok(Request::Schedule(config, options)) = parse(&["--config", &path]) else {
        panic!("{text}")
    };
    assert_eq!(
        (config.max_connections, options.config.replicas, config.ignored),
        (7, 5, Vec::new())
    );
    let (_file, path) = file("\nreplicas = \"many\"");
    assert!(parse(&["--config", &path]).unwrap_err().to_string().contains(":2: `replicas`"));
}
