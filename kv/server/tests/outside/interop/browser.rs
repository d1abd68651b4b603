//! The console of a store and of a scheduler, in headless Chromium. Screenshots are left in `target/tmp`.

use std::net::SocketAddr;
use std::process::Command;

use testkit::wait_until;

use crate::support::cluster::Cluster;
use crate::support::http;
use crate::support::resp::Resp;
use crate::support::start::{resp, start};

/// A key that must stay text.
const MARKUP: &str = "<img/src=x>";

/// Returns the document after its scripts have run for some seconds of virtual time, and saves a screenshot.
fn render(url: &str, name: &str) -> String {
    let profile = tempfile::tempdir().unwrap();
    let picture = testkit::output_folder().join(format!("console-{name}.png"));
    let output = Command::new("chromium")
        .args([
            "--headless",
            "--no-sandbox",
            "--no-proxy-server",
            "--disable-background-networking",
        ])
        .args(["--virtual-time-budget=1500", "--dump-dom", "--window-size=1400,1700"])
        .arg(format!("--screenshot={}", picture.display()))
        .arg(format!("--user-data-dir={}", profile.path().display()))
        .arg(url)
        .output()
        .expect("install Chromium: apt install chromium");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn assert_shows(page: &str, parts: &[&str]) {
    for part in parts {
        assert!(page.contains(part), "{part} is not in {page}");
    }
}

fn data(status: SocketAddr) -> String {
    http::get(status, "/console/data/60").1
}

#[test]
fn the_console_of_a_store_shows_keys_as_text_and_no_values() {
    let server = start(&["--engine=memory", "--maxmemory=1KiB", "--slowlog-log-slower-than=0"]);
    let (mut client, status) = (Resp::connect(resp(&server)), server.addresses().status.unwrap());
    client.expect("MSET a private b 2", "OK");
    client.expect("SETRANGE c 1000 private", "1007");
    client.expect("SET d 4", "OOM");
    wait_until("the key is in the heat map", || {
        client.run(&format!("GET {MARKUP}"));
        data(status).contains(MARKUP)
    });
    let page = render(&format!("http://{status}/"), "store");
    let limit = "of 1 KiB, noeviction";
    assert_shows(&page, &["<dd class=\"\">3<", limit, ">GET<", "Degraded: maxmemory is reached"]);
    assert_shows(&page, &[">&lt;img/src=x&gt;<", "class=\"u-over\""]);
    assert!(!page.contains("private") && !page.contains("src=\"x\""), "{page}");
}

#[test]
fn the_console_of_a_cluster_shows_health_and_an_outage() {
    let flags = ["--region-keys=40", "--slowlog-log-slower-than=0"];
    let mut cluster = Cluster::start_scheduled(1, 3, &flags);
    let scheduler = &cluster.schedulers.as_ref().unwrap().stores[&1];
    let status: SocketAddr = scheduler.field("status").parse().unwrap();
    let (url, mut client, mut keys) = (format!("http://{status}/"), cluster.client(1), 0..);
    wait_until("the stores' keys are in the heat map", || {
        client.run(&format!("SET user:{:03} x", keys.next().unwrap() * 7 % 100));
        data(status).contains("\"user:0")
    });
    let page = testkit::wait_for("a healthy cluster", || {
        Some(render(&url, "healthy")).filter(|page| page.contains("Healthy: "))
    });
    assert_shows(&page, &["3 of 3", ">store 2</a>", "gets a copy", ">user:0", ">SET<", "leads<"]);

    [2, 3].into_iter().for_each(|store| cluster.kill(store));
    wait_until("the outage is known", || data(status).contains("stores 2 and 3 are silent"));
    let page = render(&url, "outage");
    assert_shows(&page, &["Unavailable: ", "Keys unavailable: all keys", "Disconnected", ">none<"]);
    assert!(!page.contains("class=\"healthy\">store"), "a leader is shown in {page}");
}
