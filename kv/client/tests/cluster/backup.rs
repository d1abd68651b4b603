//! Backups of clusters, and the ways out of a lost majority and a lost scheduler.

use testkit::wait_until;

use crate::monitoring::exchange;
use crate::running::Programs;

/// Returns the flag that names a folder of backups.
fn backups(programs: &Programs) -> String {
    format!("--path={}", programs.path().with_file_name("backups").display())
}

pub(crate) fn a_backup_and_a_survivor_fill_a_cluster_of_another_size() {
    let (old, new) = (Programs::new(), Programs::new());
    let (running, path) = (old.start(" --without-scheduler -- --split-keys m"), backups(&old));
    running.client("set a 1");
    old.ok("kill 3");
    running.client(&format!("backup {path}"));

    let folder = |store| old.path().join(format!("store-{store}/data")).display().to_string();
    let recover = format!("recover {path} {}", folder(1));
    assert!(running.client_fails(&recover).contains("is it stopped?"));
    old.ok("kill 1");
    old.ok("kill 2");
    assert!(running.client_fails(&recover).contains("--accept-loss"));
    assert!(running.client(&format!("{recover} --accept-loss")).contains("partial"));
    running.client(&format!("convert --to lsm --path {}", folder(1)));
    assert!(running.client(&format!("{recover} {}", folder(2))).contains("recovered"));
    drop(running);

    let running = new.start(" --nodes 1");
    running.client(&format!("restore {path}"));
    assert_eq!(running.client("raw scan"), "a\t1");
    running.client(&format!("verify {path} --number 1 --compare"));
}

pub(crate) fn transactions_go_on_after_the_loss_of_the_scheduler() {
    let programs = Programs::new();
    let (running, path) = (programs.start(" --nodes 1"), backups(&programs));
    running.client("txn put alice 1");
    running.client(&format!("backup {path}"));

    programs.ok("kill scheduler");
    std::fs::remove_dir_all(programs.path().join("scheduler/data")).unwrap();
    programs.ok("restart scheduler");
    let numbers = std::fs::read_to_string(programs.path().join("store-1/data/CLUSTER")).unwrap();
    let (cluster, store) = numbers.trim().split_once(' ').unwrap();
    running.client(&format!("admin recover-scheduler --cluster {cluster} --stores {store}"));
    programs.ok("restart 1");
    assert_eq!(running.client("txn get alice"), "1");

    running.client("txn put alice 2");
    running.client(&format!("restore {path} --overwrite"));
    assert_eq!(running.client("txn get alice"), "1");
}

pub(crate) fn a_restore_takes_a_prefix_and_mixes_no_sql_data() {
    let programs = Programs::new();
    let (running, path) = (programs.start(" --nodes 1"), backups(&programs));
    let write = |value: u64| {
        for command in ["set a:1", "set b:1", "txn put a:2", "txn put m_version"] {
            running.client(&format!("{command} {value}"));
        }
    };
    let read = || {
        ["get a:1", "get b:1", "txn get a:2", "txn get m_version"]
            .map(|it| running.client(it))
            .join(" ")
    };
    write(5);
    running.client(&format!("backup {path}"));
    write(6);
    assert!(running.client_fails(&format!("restore {path} --overwrite")).contains("--database"));
    assert!(running.client_fails(&format!("restore {path} --prefix a:")).contains("--overwrite"));
    assert_eq!(read(), "6 6 6 6");
    running.client(&format!("restore {path} --prefix a: --overwrite"));
    assert_eq!(read(), "5 6 5 6");
    running.client(&format!("restore {path} --prefix= --overwrite"));
    assert_eq!(read(), "5 5 5 6");

    // An interrupted restore of another backup has left a table, and the version of an unused catalog.
    running.client("txn put m_version 1");
    running.client("txn put m_object/table/2 {}");
    assert!(running.client_fails(&format!("restore {path} --overwrite")).contains("--database"));
    running.client("txn rm m_object/table/2");
    running.client(&format!("restore {path} --overwrite"));
}

pub(crate) fn a_leaderless_backup_keeps_siblings() {
    let (old, new) = (Programs::new(), Programs::new());
    let (running, path) = (old.start(" --mode leaderless"), backups(&old));
    running.wait_connected();
    for command in ["ring put cart milk", "ring put cart eggs", "set removed 1", "rm removed"] {
        running.client(command);
    }
    let redis = |programs: &Programs, commands: &str| {
        exchange(&programs.column("resp_address")[1], &format!("{commands}\nQUIT\n"))
            .replace("\r\n", " ")
    };
    redis(&old, "INCRBY n 5\nSADD s a\nHSET h f v\nHINCRBY h c 2");
    for address in running.native.split(',') {
        wait_until("no partition is incomplete", || {
            running.client_at(address, "ring status --json").contains("\"incomplete\":0")
        });
    }
    old.ok("kill 1");
    running.client(&format!("backup {path}"));
    drop(running);

    let running = new.start(" --mode leaderless --nodes 4");
    for flags in ["", " --overwrite"] {
        assert!(
            running.client(&format!("restore {path} --json{flags}")).contains("\"restored\":4")
        );
        let found = redis(&new, "INCR n\nSMEMBERS s\nHGET h f\nHINCRBY h c 1");
        assert_eq!(found, ":6 *1 $1 a $1 v :3 +OK ");
        let cart = running.client("ring get cart");
        assert!(cart == "milk\neggs" || cart == "eggs\nmilk", "{cart}");
    }
}

pub(crate) fn a_restore_replaces_a_collection_whole() {
    let programs = Programs::new();
    let running = programs.start(" --nodes 1 --without-scheduler");
    let (path, address) = (backups(&programs), programs.column("resp_address").remove(0));
    let redis =
        |commands: &str| exchange(&address, &format!("{commands}\nQUIT\n")).replace("\r\n", " ");
    assert_eq!(redis("ZADD z 1 m\nSADD s a"), ":1 :1 +OK ");
    running.client(&format!("backup {path}"));
    assert_eq!(redis("ZADD z 2 m\nSADD s b\nSADD later c"), ":0 :1 :1 +OK ");
    running.client(&format!("restore {path} --overwrite"));
    assert_eq!(redis("ZRANGEBYSCORE z -inf +inf\nSREM s b\nSISMEMBER s a"), "*1 $1 m :0 :1 +OK ");
    assert_eq!(redis("SMEMBERS later"), "*1 $1 c +OK ");
    // An expired collection stays in the engine for up to a second.
    for _ in 0..3 {
        assert_eq!(redis("SADD s b\nPEXPIRE s 1"), ":1 :1 +OK ");
        running.client(&format!("restore {path} --overwrite"));
        assert_eq!(redis("SISMEMBER s b\nSISMEMBER s a"), ":0 :1 +OK ");
    }
}

pub(crate) fn an_export_has_a_collection_that_transactions_across_regions_change() {
    let programs = Programs::new();
    let running = programs.start(" --nodes 1 --without-scheduler -- --split-keys m");
    let address = programs.column("resp_address").remove(0);
    let redis = |commands: &str| exchange(&address, &format!("{commands}\nQUIT\n"));
    // The decision is recorded with the first key: the header of `b`, or the other key beside `y`.
    let push = "MULTI\nRPUSH b x\nINCR z\nEXEC\nMULTI\nRPUSH y x\nINCR a\nEXEC\n";
    redis(push);
    std::thread::scope(|scope| {
        let exports = scope.spawn(|| [(); 20].map(|()| running.client("export")));
        wait_until("the exports are done", || {
            assert!(!redis(&push.repeat(10)).contains('-'));
            exports.is_finished()
        });
        for line in exports.join().unwrap().iter().flat_map(|it| it.lines()) {
            let record: serde_json::Value = serde_json::from_str(line).unwrap();
            let mut elements = record["elements"].as_array().into_iter().flatten();
            assert!(elements.all(|it| it == "x" || it[0] == "x"), "{line}");
        }
    });
}
