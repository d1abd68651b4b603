//! The pages of a store and of a scheduler, in headless Chromium.

use std::process::Command;

use tinykv_server::{Running, Server};

use crate::support::resp::Resp;
use crate::support::start::{config, resp, start};

/// Returns the document without its scripts, after they have run for some seconds of virtual time.
fn render(server: &Running) -> String {
    let profile = tempfile::tempdir().unwrap();
    let output = Command::new("chromium")
        .args([
            "--headless",
            "--no-sandbox",
            "--no-proxy-server",
            "--virtual-time-budget=3500",
            "--dump-dom",
        ])
        .arg(format!("--user-data-dir={}", profile.path().display()))
        .arg(format!("http://{}/", server.addresses().status.unwrap()))
        .output()
        .expect("install Chromium: apt install chromium");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().split("<script").next().unwrap().to_owned()
}

#[test]
fn the_page_of_a_store_shows_its_state_and_none_of_its_data() {
    let server = start(&["--engine=memory", "--maxmemory=1KiB", "--slowlog-log-slower-than=0"]);
    let mut client = Resp::connect(resp(&server));
    client.expect("MSET private 1 b 2", "OK");
    client.expect("SETRANGE c 1000 private", "1007");
    client.expect("SET d 4", "OOM");
    let page = render(&server);
    for part in [
        "id=\"keys\">3<",
        "id=\"rate\">0<",
        "of 1.0 KiB, noeviction",
        ">MSET<",
        "maxmemory is reached",
    ] {
        assert!(page.contains(part), "{part} is not in {page}");
    }
    assert!(!page.contains("private"), "{page}");
}

#[test]
fn the_page_of_a_scheduler_lists_its_stores() {
    let options = scheduler::Options::default();
    let server = Server::start_scheduler(config(&["--engine=memory"]), options).unwrap();
    let status = server.addresses().status.unwrap();
    let code = || crate::support::http::get(status, "/pd/api/v1/stores").0;
    testkit::wait_until("the scheduler lists its stores", || code() == 200);
    let page = render(&server);
    assert!(page.contains("no store has registered"), "{page}");
}
