//! Users in a cluster: a change at one store holds at all.

use std::fs;

use testkit::wait_until;

use crate::support::cluster::Cluster;

fn logs_in(cluster: &Cluster, store: u64, login: &str) -> bool {
    cluster.client(store).run(&format!("AUTH {login}")).contains("OK")
}

/// Runs a command, which has its effect even if no scheduler is ready for it, and waits until `login` works everywhere.
fn change(cluster: &Cluster, store: u64, command: &str, login: &str) {
    cluster.client(store).run(command);
    wait_until(command, || cluster.stores.keys().all(|id| logs_in(cluster, *id, login)));
}

/// Without a scheduler, a store starts only at the addresses that it has registered.
fn restart_in_place(cluster: &mut Cluster, store: u64) {
    let flags = [
        ("addr", "native"),
        ("resp-addr", "resp"),
        ("status-addr", "status"),
        ("peer-addr", "peer"),
    ]
    .map(|(flag, field)| format!("--{flag}={}", cluster.stores[&store].field(field)));
    cluster.set_flags(store, &flags.each_ref().map(String::as_str));
    cluster.kill(store);
    cluster.start_store(store);
}

fn scheduler(cluster: &mut Cluster) -> &mut Cluster {
    cluster.schedulers.as_mut().unwrap()
}

#[test]
fn a_change_at_one_store_holds_at_all_and_ends_connections_there() {
    let cluster = Cluster::start_scheduled(3, 3, &[]);
    change(&cluster, 1, "ACL SETUSER app on >one ~app:* +@all", "app one");
    change(&cluster, 2, "ACL SETUSER app >two", "app two");
    let mut app = cluster.client(3);
    app.expect("AUTH app one", "OK");
    app.expect("GET other", "NOPERM");

    let mut admin = cluster.client(1);
    admin.expect("MULTI", "OK");
    admin.expect("ACL DELUSER app", "QUEUED");
    admin.expect("EXEC", "1");
    assert!(app.receive().is_none(), "its connection is closed");
    wait_until("the user is gone", || (1..=3).all(|store| !logs_in(&cluster, store, "app one")));

    admin.expect("CONFIG SET requirepass secret", "OK");
    wait_until("a password is needed", || cluster.client(2).run("PING").contains("NOAUTH"));
    admin.expect("ACL SETUSER late on >three", "OK");
    wait_until("the stores still reach the schedulers", || logs_in(&cluster, 3, "late three"));
}

#[test]
fn changes_survive_restarts_and_reach_stores_that_were_away() {
    let mut cluster = Cluster::start_scheduled(1, 3, &[]);
    change(&cluster, 1, "ACL SETUSER old on >one", "old one");
    cluster.kill(3);
    cluster.client(1).expect("ACL DELUSER old", "1");
    change(&cluster, 1, "ACL SETUSER new on >two", "new two");
    cluster.start_store(3);
    wait_until("store 3 has caught up", || logs_in(&cluster, 3, "new two"));
    assert!(!logs_in(&cluster, 3, "old one"));

    scheduler(&mut cluster).kill(1);
    cluster.client(1).expect("ACL SETUSER alone on >three", "holds at this store");
    restart_in_place(&mut cluster, 1);
    assert!(logs_in(&cluster, 1, "new two") && logs_in(&cluster, 1, "alone three"));
    assert!(!logs_in(&cluster, 2, "alone three"));
    scheduler(&mut cluster).start_store(1);
    wait_until("the change has spread", || logs_in(&cluster, 2, "alone three"));
}

#[test]
fn an_edited_file_takes_effect_by_acl_load_or_by_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("users");
    fs::write(&file, "user filed on >one\n").unwrap();
    let mut cluster = Cluster::start_scheduled(1, 2, &[&format!("--aclfile={}", file.display())]);
    change(&cluster, 1, "ACL SETUSER typed on >typed", "typed typed");

    fs::write(&file, "user filed on >two\n").unwrap();
    cluster.kill(2);
    cluster.start_store(2);
    wait_until("the edit has spread", || logs_in(&cluster, 1, "filed two"));
    assert!(!logs_in(&cluster, 1, "filed one") && logs_in(&cluster, 2, "typed typed"));

    fs::write(&file, "user filed on >three\n").unwrap();
    change(&cluster, 1, "ACL LOAD", "filed three");
    assert!(!logs_in(&cluster, 2, "typed typed"));
}

#[test]
fn a_lone_store_starts_with_its_users_while_the_scheduler_is_away() {
    let mut cluster = Cluster::start_scheduled(1, 1, &[]);
    change(&cluster, 1, "ACL SETUSER app on >one", "app one");
    wait_until("the region serves", || cluster.client(1).run("SET k v") == "OK");
    scheduler(&mut cluster).kill(1);
    restart_in_place(&mut cluster, 1);
    assert!(logs_in(&cluster, 1, "app one"));
    wait_until("the store serves", || cluster.client(1).run("GET k").contains('v'));
}

#[test]
fn a_store_without_replicas_starts_while_the_scheduler_is_away() {
    // The only region has three replicas at most.
    let mut cluster = Cluster::start_scheduled(1, 4, &[]);
    wait_until("the region serves", || cluster.client(4).run("SET k v") == "OK");
    scheduler(&mut cluster).kill(1);
    restart_in_place(&mut cluster, 4);
    wait_until("the store forwards", || cluster.client(4).run("GET k").contains('v'));
}

#[test]
fn a_scheduler_that_has_lost_its_users_takes_them_from_the_stores() {
    let mut cluster = Cluster::start_scheduled(1, 2, &[]);
    change(&cluster, 1, "ACL SETUSER app on >one", "app one");
    let folder = scheduler(&mut cluster).path(1);
    scheduler(&mut cluster).kill(1);
    fs::remove_dir_all(&folder).unwrap();
    scheduler(&mut cluster).start_store(1);
    let has_user =
        || fs::read_to_string(folder.join("USERS")).is_ok_and(|it| it.contains("\"app\""));
    wait_until("the scheduler has the user", has_user);
}

#[test]
fn stores_without_a_scheduler_tell_each_other() {
    for flags in [&[][..], &["--mode=leaderless"]] {
        let mut cluster = Cluster::start(3, flags);
        change(&cluster, 1, "ACL SETUSER old on >one +@all", "old one");
        let mut old = cluster.client(2);
        old.expect("AUTH old one", "OK");
        cluster.kill(3);
        cluster.client(1).expect("ACL DELUSER old", "1");
        assert!(old.receive().is_none(), "its connection is closed");
        cluster.kill(1);
        change(&cluster, 2, "ACL SETUSER new on >two", "new two");

        // Store 3 still has the removed user, which must not return.
        cluster.kill(2);
        cluster.start_store(3);
        change(&cluster, 3, "ACL SETUSER third on >three", "third three");
        cluster.start_store(1);
        cluster.start_store(2);
        let agrees = |id| {
            ["old one", "new two", "third three"].map(|it| logs_in(&cluster, id, it))
                == [false, true, true]
        };
        wait_until("all stores agree", || (1..=3).all(agrees));
    }
}
