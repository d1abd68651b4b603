//! A leaderless cluster whose stores fail and come back.

use serde_json::Value;
use testkit::wait_until;

use crate::running::Programs;

pub(crate) fn a_leaderless_store_is_missed_by_nobody() {
    let programs = Programs::new();
    let running = programs.start(" --mode leaderless");
    assert_eq!(programs.column("member"), ["1", "2", "3"]);
    running.wait_connected();
    running.client("ring put before 1");

    programs.ok("kill 2");
    assert_eq!(running.client("ring get before"), "1");
    running.client("ring put before 2 --level one");
    running.client("ring put meanwhile 3");
    running.client("set plain 4");
    assert_eq!(running.client("get plain"), "4");

    programs.ok("restart 2");
    let addresses = programs.column("native_address");
    let second = addresses[1].as_str().unwrap();
    let status = |address: &str| -> Value {
        serde_json::from_str(&running.client_at(address, "ring status --json")).unwrap()
    };
    let is_alive = |status: &Value| {
        let stores = status["stores"].as_array().unwrap();
        stores.iter().all(|store| store["health"] == "alive")
    };
    wait_until("the store is alive again", || is_alive(&status(second)));
    // A read at this level is answered once every replica has the result on its disk.
    assert_eq!(running.client_at(second, "ring get before --level all"), "1\n2");
    assert_eq!(running.client_at(second, "ring get meanwhile --level all"), "3");
    // So it has all data even without the other stores.
    programs.ok("kill 1");
    programs.ok("kill 3");
    assert_eq!(running.client_at(second, "ring get before --level one"), "1\n2");
    assert_eq!(running.client_at(second, "ring get meanwhile --level one"), "3");
}
