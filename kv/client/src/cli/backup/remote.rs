//! Connections of a backup to all stores, and its retries.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use backup::{Image, Stores};
use proto::backup::{Request, Response, Status};
use tinykv_client::{AdminRequest, AdminResponse, Client, Error, Options};
use tokio::runtime::{Builder, Runtime};

use crate::cli::Global;
use crate::cli::output::complain;

/// Time for which writes are paused in the first attempt while a store catches up. It doubles with each attempt.
const PATIENCE: Duration = Duration::from_millis(100);
const PATIENCE_MAX: Duration = Duration::from_secs(1);

/// Time after which a silent store is left out, in multiples of the patience. Reads of pages have `--timeout`.
const SILENCE: u32 = 10;

/// Maximum number of restarts with a new image after store failures.
const RESTARTS_MAX: u32 = 2;

/// The stores that answer.
struct Remote<'a> {
    /// The address and a client of each store.
    clients: Vec<(String, Client)>,
    silence: Duration,
    runtime: &'a Runtime,
    started: Instant,
}

/// Takes an image of the store or cluster at `--addr`, and passes it to `read`; a new one if its stores fail.
pub(super) fn with_image<T>(
    global: &Global,
    mut read: impl FnMut(&Image<'_>) -> backup::Result<T>,
) -> anyhow::Result<T> {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let mut addresses = global.addr.split(',').map(str::to_owned).collect();
    let (mut patience, mut restarts, mut since) = (PATIENCE, 0, Instant::now());
    loop {
        let remote = Remote::discover(&runtime, global, &mut addresses, patience * SILENCE);
        let has_time = since.elapsed() < global.options().timeout;
        match remote {
            Err(error) if has_time && may_pass(&error, restarts > 0) => {}
            remote => match backup::capture(&remote?, rand::random(), patience) {
                Err(backup::Error::Unavailable(_)) if has_time => {}
                image => match read(&image?) {
                    Err(backup::Error::Unavailable(reason)) if restarts < RESTARTS_MAX => {
                        complain(&format!("{reason}; starting over"));
                        (restarts, since) = (restarts + 1, Instant::now());
                    }
                    result => return Ok(result?),
                },
            },
        }
        patience = (patience * 2).min(PATIENCE_MAX);
        // Paused writes catch up meanwhile.
        sleep(&runtime, patience);
    }
}

/// Whether a discovery error may be transient. A store that was never reached is not waited for.
fn may_pass(error: &anyhow::Error, was_reached: bool) -> bool {
    match error.downcast_ref::<Error>() {
        Some(Error::Unreachable { .. }) => was_reached,
        error => error.is_none_or(Error::may_repeat),
    }
}

impl<'a> Remote<'a> {
    /// Connects to the stores at `addresses` and to the stores they report, which are added to `addresses`.
    fn discover(
        runtime: &'a Runtime,
        global: &Global,
        addresses: &mut BTreeSet<String>,
        silence: Duration,
    ) -> anyhow::Result<Remote<'a>> {
        let (mut tried, mut clients, mut failure) = (BTreeSet::new(), BTreeMap::new(), None);
        while let Some(address) = addresses.difference(&tried).next().cloned() {
            tried.insert(address.clone());
            match runtime.block_on(greet(global, &address, silence)) {
                Ok((client, status)) => {
                    addresses.extend(status.others);
                    // A store may have several addresses, and counts once.
                    clients.insert(status.store, (address, client));
                }
                Err(error) => failure = Some(error),
            }
        }
        if let Some(error) = failure.filter(|_| clients.is_empty()) {
            return Err(error);
        }
        Ok(Remote {
            clients: clients.into_values().collect(),
            silence,
            runtime,
            started: Instant::now(),
        })
    }
}

impl Stores for Remote<'_> {
    fn count(&self) -> usize {
        self.clients.len()
    }

    fn ask(&self, stores: &[usize], request: &Request) -> Vec<Result<Response, String>> {
        let spawn = |store: &usize| {
            let (address, client) = self.clients[*store].clone();
            let (request, silence) = (request.clone(), self.silence);
            self.runtime.spawn(async move {
                ask(&client, request, silence)
                    .await
                    .map_err(|error| format!("{address}: {error:#}"))
            })
        };
        let tasks: Vec<_> = stores.iter().map(spawn).collect();
        let results = tasks.into_iter().map(|task| self.runtime.block_on(task));
        results.map(|result| result.map_err(|error| error.to_string())?).collect()
    }

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn sleep(&self, time: Duration) {
        sleep(self.runtime, time);
    }
}

fn sleep(runtime: &Runtime, time: Duration) {
    runtime.block_on(async { tokio::time::sleep(time).await });
}

async fn greet(
    global: &Global,
    address: &str,
    silence: Duration,
) -> anyhow::Result<(Client, Status)> {
    // Few retries: while a dead store is tried again, writes may be paused.
    let client = Client::connect(address, Options { retries: 2, ..global.options() }).await?;
    match ask(&client, Request::Status, silence).await? {
        Response::Status(status) => Ok((client, status)),
        _ => bail!("the store answered another request"),
    }
}

async fn ask(client: &Client, request: Request, silence: Duration) -> anyhow::Result<Response> {
    let limit = if matches!(request, Request::Read { .. }) { Duration::MAX } else { silence };
    let response = tokio::time::timeout(limit, client.admin(AdminRequest::Backup(request))).await;
    match response.context("the store does not answer")?? {
        AdminResponse::Backup(response) => Ok(response),
        _ => bail!("the store answered another request"),
    }
}
