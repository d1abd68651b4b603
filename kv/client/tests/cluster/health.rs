//! One verdict on health in the command, `/health` and the metrics.

use testkit::wait_until;

use crate::monitoring::exchange;
use crate::running::Programs;

pub(crate) fn an_outage_is_reported_everywhere() {
    let programs = Programs::new();
    let running = programs.start("");
    let scheduler = programs.column("status_address").remove(0);
    let page = |path| exchange(&scheduler, &format!("GET {path} HTTP/1.0\r\n\r\n"));
    let expect = |code, words: &str, health: &str, metric: &str| {
        wait_until(words, || {
            let (exit, text) = running.attempt("admin status");
            exit == code && text.contains(words)
        });
        wait_until(health, || page("/health").contains(health));
        wait_until(metric, || page("/metrics").contains(metric));
    };
    expect(0, "healthy: 1 region on 3 stores", "\r\nok\n", "stores_silent 0");
    programs.ok("kill 3");
    expect(3, "store 3 is silent\nkeys at risk: all keys", "ok, but one more", "at_risk 1");
    // The scheduler still hears both.
    programs.ok("partition 1");
    expect(1, "keys unavailable: all keys", " 503 ", "regions_unavailable 1");
    assert!(running.client("--json admin regions").contains(r#""leader_store":null"#));
}

pub(crate) fn commands_wait_for_their_result() {
    let programs = Programs::new();
    let running = programs.start(" --nodes 4");
    assert!(running.client("admin config store_down_ms=1h").contains("done"));
    assert!(running.client("--json admin config").contains(r#""store_down_ms":3600000"#));
    assert!(running.client_fails("admin stores --wait").contains("nothing to wait for"));
    // The scheduler may still be moving the first region.
    wait_until("the region is split", || running.attempt("admin split 1 --at m --wait").0 == 0);
    assert_eq!(running.client("admin regions").lines().count(), 3);
    assert!(running.client("admin drain 1 --wait").contains("drained"));
    assert!(running.client("admin stores").contains("tombstone"));
}
