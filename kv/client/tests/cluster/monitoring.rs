//! The dashboard and the alert rules in `docs/ops` use only series that servers export.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::Value;

use crate::running::Programs;

/// Sends a request, and reads until the server closes the connection.
pub(crate) fn exchange(address: &Value, request: &str) -> String {
    let mut socket = TcpStream::connect(address.as_str().unwrap()).unwrap();
    socket.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).unwrap();
    answer
}

/// Returns the names of our metrics in a text, each alone and with each of its `label="value"`.
fn series(text: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (start, _) in text.match_indices("tinykv_").chain(text.match_indices("pd_")) {
        let rest = &text[start..];
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, rest) = rest.split_at(end.unwrap_or(rest.len()));
        let labels = rest.strip_prefix('{').and_then(|it| it.split('}').next()).unwrap_or_default();
        let labels = labels.split(',').filter(|label| label.contains("=\""));
        found.extend(labels.map(|label| format!("{name}{{{}}}", label.trim())));
        found.insert(name.to_owned());
    }
    found
}

pub(crate) fn dashboard_and_alerts_use_metrics_that_exist() {
    let read = |name| {
        std::fs::read_to_string(format!("{}/../../docs/ops/{name}", env!("CARGO_MANIFEST_DIR")))
            .unwrap()
    };
    let dashboard: Value = serde_json::from_str(&read("dashboard.json")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array()).flatten();
    let mut missing: BTreeSet<_> =
        targets.flat_map(|it| series(it["expr"].as_str().unwrap())).collect();
    assert!(missing.contains("tinykv_raft_leaders"));
    missing.extend(series(&read("alerts.yaml")));

    for flags in [" --nodes 1", " --mode leaderless"] {
        let programs = Programs::new();
        let _running = programs.start(flags);
        // A command has a latency once it was used.
        exchange(programs.column("resp_address").last().unwrap(), "SET a 1\r\nQUIT\r\n");
        for address in programs.column("status_address") {
            let metrics = exchange(&address, "GET /metrics HTTP/1.0\r\n\r\n");
            for line in metrics.lines().filter(|line| !line.starts_with('#')) {
                series(line).iter().for_each(|it| _ = missing.remove(it));
            }
        }
    }
    assert!(missing.is_empty(), "no server exports {missing:?}");
}
