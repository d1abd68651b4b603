//! `tinykv admin status`: the scheduler's verdict on the cluster's health.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::bail;
use proto::monitor::{Health, Ranges, Verdict};
use proto::region::readable_bound;
use proto::scheduler::{Request, Response, Status};
use serde_json::{Value, json};

use super::{STEP, placement, queries};
use crate::cli::encoding::escape;
use crate::cli::output::{Output, complain};
use crate::cli::{Global, table};

/// Time within which a new leader of the schedulers comes to a verdict.
const VERDICT_WAIT: Duration = Duration::from_secs(5);

/// Maximum number of key ranges in a line of text.
const RANGES_MAX: usize = 10;

/// The exit code for a degraded cluster.
const DEGRADED: u8 = 3;

pub(super) async fn run(
    global: &Global,
    out: &mut Output,
    replace: bool,
) -> anyhow::Result<ExitCode> {
    let (client, began) = (placement::required_scheduler(global).await?, Instant::now());
    let (status, health) = loop {
        let health = queries::health(&client).await?;
        let Response::Status(status) = client.scheduler(Request::Status).await? else {
            bail!("the scheduler answered another request");
        };
        let is_early = health.as_ref().is_some_and(|it| it.verdict == Verdict::Unknown);
        if !is_early || status.cluster == 0 || began.elapsed() >= VERDICT_WAIT {
            break (status, health);
        }
        tokio::time::sleep(STEP).await;
    };
    let mut row = status_row(&status);
    let Some(health) = health else {
        table::print(out, &row, STATUS, replace)?;
        complain("the scheduler is of an earlier release, which does not judge health");
        return Ok(ExitCode::SUCCESS);
    };
    row["health"] = health_row(&health);
    table::print(out, &row, STATUS, replace)?;
    if !out.json {
        out.line(&format!("\n{}: {}", health.verdict, health.summary))?;
        for (name, keys) in [("unavailable", &health.unavailable), ("at risk", &health.at_risk)] {
            if keys.regions > 0 {
                out.line(&format!("keys {name}: {}", keys.describe(RANGES_MAX)))?;
            }
        }
        out.flush()?;
    }
    Ok(match health.verdict {
        Verdict::Healthy => ExitCode::SUCCESS,
        Verdict::Degraded => ExitCode::from(DEGRADED),
        _ => ExitCode::FAILURE,
    })
}

fn health_row(health: &Health) -> Value {
    let keys = |keys: &Ranges| {
        let bound = |key| escape(&readable_bound(key));
        let ranges: Vec<Value> = (keys.ranges.iter())
            .map(|range| json!({ "start": bound(&range.start), "end": bound(&range.end) }))
            .collect();
        json!({ "regions": keys.regions, "ranges": ranges, "is_truncated": keys.is_truncated })
    };
    let mut row = json!(health);
    (row["unavailable"], row["at_risk"]) = (keys(&health.unavailable), keys(&health.at_risk));
    row
}

fn status_row(status: &Status) -> Value {
    let uncovered = status.uncovered.iter().map(|range| {
        [&range.start, &range.end].map(|bound| escape(&readable_bound(bound))).join("..")
    });
    json!({
        "cluster": status.cluster,
        "regions": status.regions,
        "operators": status.operators,
        "missing_peers": status.missing_peers,
        "down_peers": status.down_peers,
        "pending_peers": status.pending_peers,
        "extra_peers": status.extra_peers,
        "is_planning": status.is_planning,
        "uncovered": uncovered.collect::<Vec<_>>().join(" "),
    })
}

const STATUS: &[&str] = &[
    "regions",
    "operators",
    "missing_peers",
    "down_peers",
    "pending_peers",
    "extra_peers",
    "is_planning",
    "uncovered",
];
