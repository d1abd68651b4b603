//! A Prometheus with the project's alert rules: [`Prometheus`].

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::wait_until;

use crate::support::process::Process;
use crate::support::program::Program;

const CONFIG: &str = "
global: { scrape_interval: 1s, evaluation_interval: 1s }
rule_files: [alerts.yaml]
scrape_configs: [{ job_name: tinykv, file_sd_configs: [{ files: [targets.json] }] }]
";

/// Alerts that a busy machine fires without any fault.
const OF_LOAD: [&str; 2] = ["TinykvSlowDisk", "TinykvRaftThreadStarved"];

/// A running Prometheus. Its alerts fire at once, without their `for`.
pub(super) struct Prometheus {
    _process: Process,
    folder: TempDir,
    address: String,
    /// The alerts that a test has waited for.
    pub(super) awaited: BTreeSet<&'static str>,
}

/// Returns the text of a file in `docs/ops`.
pub(super) fn ops_file(name: &str) -> String {
    fs::read_to_string(format!("{}/../../docs/ops/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

impl Prometheus {
    /// Starts it, and waits until it has scraped all servers.
    pub(super) fn start<'a>(servers: impl IntoIterator<Item = &'a Program>) -> Prometheus {
        let (folder, rules) = (tempfile::tempdir().unwrap(), ops_file("alerts.yaml"));
        let rules: Vec<&str> = rules.lines().filter(|it| !it.trim().starts_with("for:")).collect();
        fs::write(folder.path().join("alerts.yaml"), rules.join("\n")).unwrap();
        fs::write(folder.path().join("config.yaml"), CONFIG).unwrap();
        fs::write(folder.path().join("targets.json"), "[]").unwrap();
        let script = "exec prometheus --config.file=config.yaml --storage.tsdb.path=data \
                      --web.listen-address=127.0.0.1:0 2>&1";
        let mut command = Command::new("sh");
        command.args(["-c", script]).current_dir(folder.path());
        let (process, address) = Process::start(&mut command, |line| {
            Some(line.split_once("msg=\"Listening on\" address=")?.1.trim().to_owned())
        });
        let new = Prometheus { _process: process, folder, address, awaited: BTreeSet::new() };
        new.scrape(servers);
        new
    }

    /// Replaces the scraped servers, and waits until each was scraped.
    pub(super) fn scrape<'a>(&self, servers: impl IntoIterator<Item = &'a Program>) {
        let targets: Vec<&str> = servers.into_iter().map(|it| it.field("status")).collect();
        let (new, file) = (self.folder.path().join("new"), self.folder.path().join("targets.json"));
        fs::write(&new, json!([{ "targets": targets }]).to_string()).unwrap();
        fs::rename(new, file).unwrap();
        for target in targets {
            let query = format!("up{{instance=\"{target}\"}} == 1");
            wait_until(&query, || !self.query(&query).is_empty());
        }
    }

    /// Returns the series of a query; empty while Prometheus starts.
    pub(super) fn query(&self, query: &str) -> Vec<Value> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let mut socket = TcpStream::connect(&self.address).unwrap();
        write!(socket, "GET /api/v1/query?query={encoded} HTTP/1.0\r\n\r\n").unwrap();
        let mut text = String::new();
        socket.read_to_string(&mut text).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        if head.starts_with("HTTP/1.0 503") {
            return Vec::new();
        }
        let answer: Value = serde_json::from_str(body).unwrap();
        answer["data"]["result"].as_array().unwrap_or_else(|| panic!("{query}: {body}")).clone()
    }

    fn firing(&self) -> BTreeSet<String> {
        let series = self.query("ALERTS{alertstate=\"firing\"}");
        series.iter().map(|it| it["metric"]["alertname"].as_str().unwrap().to_owned()).collect()
    }

    /// Waits until the rules have seen some seconds of samples, and no alert fires.
    pub(super) fn await_quiet(&self) {
        let is_seen = || !self.query("min(count_over_time(up[1m])) >= 4").is_empty();
        let is_quiet = || self.firing().iter().all(|name| OF_LOAD.contains(&name.as_str()));
        wait_until("no alert fires", || is_seen() && is_quiet());
    }

    /// Repeats `provoke` until the alerts fire.
    pub(super) fn await_alerts(&mut self, names: &[&'static str], mut provoke: impl FnMut()) {
        for name in names {
            wait_until(name, || {
                provoke();
                self.firing().contains(*name)
            });
        }
        self.awaited.extend(names);
    }
}
