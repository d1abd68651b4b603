//! Users, permissions, quotas and the slow log. `interop::acl` compares the rules themselves with redis.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use client::{Client, Credentials, Error, Options, Scan};
use proto::{ErrorCode, admin, scheduler};
use tempfile::TempDir;
use tinykv_server::config::Request;
use tinykv_server::{Running, Server};

use crate::support::http;
use crate::support::resp::{Resp, show};
use crate::support::start::{config, file_flag, resp, start_memory};

const USERS: &str = "\
# A comment.
user default off
user root on >secret ~* +@all
user app on >secret ~app:* %R~shared:* %W~inbox:* +@all -@dangerous
";

fn start() -> (Running, TempDir) {
    let folder = TempDir::new().unwrap();
    (start_memory(&[&file_flag(&folder, "aclfile", USERS)]), folder)
}

fn login(server: &Running, user: &str) -> Resp {
    let mut client = Resp::connect(resp(server));
    client.expect(&format!("AUTH {user} secret"), "OK");
    client
}

async fn connect(server: &Running, user: Option<&str>) -> client::Result<Client> {
    let credentials = user.map(|user| Credentials::new(user, "secret"));
    let options = Options { credentials, ..Options::default() };
    Client::connect(server.addresses().native.unwrap().to_string(), options).await
}

#[track_caller]
fn assert_rejected<T>(result: client::Result<T>, code: ErrorCode) {
    let error = result.err();
    assert!(matches!(&error, Some(Error::Rejected(it)) if it.code == code), "{error:?}");
}

#[track_caller]
fn assert_forbidden<T>(result: client::Result<T>) {
    assert_rejected(result, ErrorCode::PermissionDenied);
}

#[test]
fn a_password_is_required_until_the_connection_is_reset() {
    let folder = TempDir::new().unwrap();
    let server = start_memory(&[&file_flag(&folder, "requirepass-file", "secret\n")]);
    let mut client = Resp::connect(resp(&server));
    client.expect("SET k v", "NOAUTH");
    client.expect("HELLO 3", "NOAUTH");
    client.expect("AUTH secre", "WRONGPASS");
    client.expect("HELLO 3 AUTH default secret", "\"proto\": 3");
    client.expect("GET k", "(nil)");
    client.expect("CONFIG GET requirepass", "{}");
    client.expect("RESET", "RESET");
    client.expect("GET k", "NOAUTH");
    client.expect("DEL 1 2 3 4 5 6 7 8 9 10", "unauthenticated multibulk length");
    let native = server.addresses().native.unwrap();
    assert_eq!([http::get(native, "/status").0, http::get(native, "/ready").0], [401, 200]);
}

#[test]
fn a_change_of_a_user_applies_to_open_connections_and_queued_commands() {
    let (server, _folder) = start();
    let (mut root, mut app) = (login(&server, "root"), login(&server, "app"));
    app.expect("MSET app:1 v shared:1 v", "NOPERM");
    root.expect("ACL LOG 1", "\"object\", \"shared:1\", \"username\", \"app\"");
    app.expect("MULTI", "OK");
    app.expect("SET app:1 v", "QUEUED");
    root.expect("ACL SETUSER app -set", "OK");
    app.expect("EXEC", "[(error) NOPERM ACLs rules changed");
    root.expect("DBSIZE", "0");
    root.expect("ACL SETUSER app +set +misspelled", "Unknown command");
    app.expect("SET app:1 v", "NOPERM");
    root.expect("ACL DELUSER app", "1");
    assert_eq!(app.receive(), None);
}

#[tokio::test]
async fn a_user_who_is_turned_off_loses_the_open_connections() {
    let (server, _folder) = start();
    let native = connect(&server, Some("app")).await.unwrap();
    native.raw().put("app:1", "v").await.unwrap();
    let mut root = login(&server, "root");
    root.expect("ACL SETUSER app off", "OK");
    let mut wait = testkit::Wait::new("the connection is closed");
    while native.raw().get("app:1").await.is_ok() {
        wait.pause();
    }
    // Who turns the own user off can still undo it.
    root.expect("ACL SETUSER root off", "OK");
    root.expect("ACL SETUSER root on", "OK");
}

#[test]
fn saved_users_survive_a_restart_and_an_invalid_file_changes_nothing() {
    let (server, folder) = start();
    let path = folder.path().join("aclfile");
    fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
    let mut root = login(&server, "root");
    root.expect("ACL SETUSER new on >secret maxrate=5 (+get ~a)", "OK");
    root.expect("ACL SAVE", "OK");
    assert!(!fs::read_to_string(&path).unwrap().contains("secret"));
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let users = root.run("ACL LIST");
    let restarted = start_memory(&[&format!("--aclfile={}", path.display())]);
    assert_eq!(login(&restarted, "root").run("ACL LIST"), users);

    let flag = file_flag(&folder, "aclfile", "user a on\nuser b on secret\n");
    root.expect("ACL LOAD", "aclfile:2: rule 2: Syntax error");
    assert_eq!(root.run("ACL LIST"), users);
    let error = Server::start(config(&["--engine=memory", &flag])).unwrap_err();
    assert!(error.to_string().ends_with("aclfile:2: rule 2: Syntax error"), "{error}");
}

#[test]
fn passwords_are_shown_nowhere() {
    let folder = TempDir::new().unwrap();
    let flag = file_flag(&folder, "requirepass-file", "secret");
    let server = start_memory(&[&flag, "--slowlog-log-slower-than=0"]);
    let mut client = login(&server, "default");
    for command in [
        "AUTH secret2",
        "AUHT secret",
        "HELLO 2 AUTH default secret",
        "ACL SETUSER u >secret",
        "CONFIG SET requirepass secret",
    ] {
        client.run(command);
    }
    client.expect("SLOWLOG GET 1", "\"requirepass\", \"(redacted)\"");
    let printed = Request::parse(["server", &flag, "--print-config"].map(String::from).into());
    let answers = ["SLOWLOG GET", "ACL LOG", "ACL LIST", "CONFIG GET *"].map(|it| client.run(it));
    let shown = format!("{answers:?} {:?} {:?}", printed.unwrap(), config(&[&flag]));
    assert!(!shown.contains("secret"), "{shown}");
}

#[tokio::test]
async fn the_native_door_has_the_same_users() {
    let (server, _folder) = start();
    for user in [None, Some("nobody"), Some("default")] {
        assert_rejected(connect(&server, user).await, ErrorCode::Unauthenticated);
    }
    let raw = connect(&server, Some("app")).await.unwrap().raw();
    raw.put("app:1", "v").await.unwrap();
    raw.put("inbox:1", "v").await.unwrap();
    raw.get("shared:1").await.unwrap();
    assert_eq!(raw.scan(Scan::prefix("app:")).await.unwrap().len(), 1);
    assert_forbidden(raw.get("inbox:1").await);
    assert_forbidden(raw.compare_and_swap("inbox:1", None, "v").await);
    assert_forbidden(raw.batch_get(["app:1", "other"]).await);
    assert_forbidden(raw.put("shared:1", "v").await);
    assert_forbidden(raw.delete("shared:1").await);
    assert_forbidden(raw.delete_range("app:1", Some("app:2".into())).await);
    assert_forbidden(raw.scan(Scan::prefix("inbox:")).await);
    assert_forbidden(raw.scan(Scan { end: None, ..Scan::prefix("app:") }).await);
    assert_forbidden(raw.scan(Scan { start: "a".into(), ..Scan::prefix("app:") }).await);
}

#[test]
fn files_of_users_and_passwords_may_be_saved_on_windows() {
    let folder = TempDir::new().unwrap();
    let users = file_flag(&folder, "aclfile", "\u{feff}user app on >secret ~* +@all\r\n");
    let server =
        start_memory(&[&users, &file_flag(&folder, "requirepass-file", "\u{feff}secret\r\n")]);
    for user in ["app", "default"] {
        login(&server, user).expect("PING", "PONG");
    }
}

#[test]
fn stores_and_clients_log_in_to_the_scheduler() {
    let folder = TempDir::new().unwrap();
    let users = file_flag(&folder, "aclfile", USERS);
    let password = file_flag(&folder, "cluster-password-file", "secret");
    let placement = config(&["--engine=memory", &users]);
    let placement = Server::start_scheduler(placement, ::scheduler::Options::default()).unwrap();
    let start_store = |user: &str| {
        let at = format!("--scheduler={}", placement.addresses().native.unwrap());
        let path = format!("--path={}", folder.path().join(user).display());
        Server::start(config(&[&at, &path, &users, &password, "--cluster-user", user]))
    };
    for user in ["nobody", "app"] {
        let error = start_store(user).unwrap_err().to_string();
        assert!(error.contains("check --cluster-user"), "{error}");
    }
    let store = start_store("root").unwrap();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let app = connect(&store, Some("app")).await.unwrap();
        let write = async |key: &'static str| {
            let mut transaction = app.begin().await?;
            transaction.put(key, "v");
            transaction.commit().await
        };
        write("app:1").await.unwrap();
        assert_forbidden(write("shared:1").await);
        assert_forbidden(app.begin().await.unwrap().get("other").await);
        assert_forbidden(app.admin(admin::Request::TransferLeader { region: 1, store: 1 }).await);
        assert_forbidden(app.admin(admin::Request::Events).await);
        let app = connect(&placement, Some("app")).await.unwrap();
        assert_forbidden(app.scheduler(scheduler::Request::Ids { count: 1 }).await);
    });
}

#[test]
fn connections_count_against_the_quota_until_they_change_their_user() {
    let (server, _folder) = start();
    let mut second = login(&server, "root");
    second.expect("ACL SETUSER app maxconnections=1", "OK");
    let mut first = login(&server, "app");
    first.expect("AUTH app secret", "OK");
    second.expect("AUTH app secret", "max number of clients reached for this user");
    first.expect("AUTH root secret", "OK");
    second.expect("AUTH app secret", "OK");
}

#[tokio::test]
async fn answers_at_any_door_use_up_the_quota_of_bytes() {
    let (server, _folder) = start();
    let mut root = login(&server, "root");
    // Reading it takes the quota of a day.
    root.expect("SETRANGE k 86400 x", "86401");
    root.expect("ACL SETUSER resp on >secret ~* +@all maxbytes=1", "OK");
    root.expect("ACL SETUSER native on >secret ~* +@all maxbytes=1", "OK");
    login(&server, "resp").expect("GET k", "x");
    connect(&server, Some("native")).await.unwrap().raw().get("k").await.unwrap();
    for user in ["resp", "native"] {
        let mut client = login(&server, user);
        let refusal = client.run("GET k");
        let wait_ms = refusal.rsplit(' ').nth(1).and_then(|ms| ms.parse::<u64>().ok());
        assert!(refusal.contains("BUSY") && wait_ms > Some(3_600_000), "{refusal}");
        // A transaction fails as a whole.
        client.send_raw(b"MULTI\r\nDEL k\r\nEXEC\r\n");
        let answers = [(); 3].map(|()| show(&client.receive().unwrap()));
        assert!(answers[0] == "OK" && answers[2].contains("EXECABORT"), "{answers:?}");
    }
    root.expect("EXISTS k", "1");
}

#[tokio::test]
async fn the_slow_log_has_the_newest_requests_of_all_doors() {
    let server = start_memory(&["--slowlog-log-slower-than=3600000000", "--slowlog-max-len=2"]);
    let mut client = Resp::connect(resp(&server));
    client.expect("SET k v", "OK");
    client.expect("SLOWLOG LEN", "0");
    client.expect("CONFIG SET slowlog-log-slower-than 0", "OK");
    client.expect(&format!("SET k {}", "v".repeat(130)), "OK");
    client.expect("SLOWLOG GET 1", "v... (2 more bytes)\"]");
    client.expect(&format!("DEL{}", " k".repeat(40)), "1");
    client.expect("SLOWLOG GET 1", "\"... (10 more arguments)\"]");
    connect(&server, None).await.unwrap().raw().put("native", "v").await.unwrap();
    client.expect("SLOWLOG GET 1", "[\"set\", \"native\"]");
    client.expect("SLOWLOG LEN", "2");
}
