//! Where a benchmark sends its requests.

use proto::resp::Value;
use tinykv_client::{Client, Content, Options, Raw, Result, Ring, Scan, Seen, TxnOptions, Update};

use super::Api;
use super::record::Outcome;
use super::resp::Resp;
use super::workload::{Kind, Request, Workload};

/// Outcome of a request that the target does not support.
const UNSUPPORTED: Outcome = Outcome::Failed("unsupported");

/// One connection to a server.
#[derive(Clone)]
pub(crate) enum Target {
    /// The native protocol of tinykv.
    Native(Client, Raw),
    /// The API of a leaderless cluster.
    Ring(Ring),
    /// Transactions, which may lock what they read and change.
    Txn { client: Client, options: TxnOptions, locks: bool },
    /// The protocol of Redis.
    Resp(Resp),
}

impl Target {
    /// Connects over the native protocol. Nothing is retried: an error is an error.
    pub(crate) async fn native(
        address: &str,
        options: &Options,
        api: Api,
    ) -> anyhow::Result<Target> {
        let options = Options { retries: 0, ..options.clone() };
        let client = Client::connect(address, options).await?;
        Ok(match api {
            Api::Ring(level) => Target::Ring(client.ring(level)),
            Api::Txn { options, locks } => Target::Txn { client, options, locks },
            Api::Raw => {
                let raw = client.raw();
                Target::Native(client, raw)
            }
        })
    }

    /// Connects over the protocol of Redis.
    pub(crate) async fn resp(address: &str, options: &Options) -> anyhow::Result<Target> {
        let resp = Resp::connect(address, options.tls.as_ref()).await?;
        if let Some(proto::Credentials { user, password }) = &options.credentials
            && let Some(Value::Error(reason)) =
                resp.call(&[b"AUTH", user.as_bytes(), password.expose()]).await
        {
            anyhow::bail!("cannot log in at {address}: {}", String::from_utf8_lossy(&reason));
        }
        Ok(Target::Resp(resp))
    }

    /// Sends a request; `check` is the workload that its value must belong to.
    pub(crate) async fn send(&self, request: Request, check: Option<&Workload>) -> (Kind, Outcome) {
        let kind = request.kind();
        let outcome = match self {
            Target::Native(client, raw) => native(client, raw, request, check).await,
            Target::Ring(ring) => leaderless(ring, request, check).await,
            Target::Txn { client, options, locks } => {
                transaction(client, *options, *locks, request, check).await
            }
            Target::Resp(resp) => Ok(redis(resp, request, check).await),
        };
        (kind, outcome.unwrap_or_else(|error| Outcome::Failed(error.kind())))
    }
}

async fn native(
    client: &Client,
    raw: &Raw,
    request: Request,
    check: Option<&Workload>,
) -> Result<Outcome> {
    Ok(match request {
        Request::Get { number, key } => judge(number, raw.get(key).await?.as_deref(), check),
        Request::Set { key, value } => {
            raw.put(key, value).await?;
            Outcome::Right
        }
        Request::Del { key } => removed(raw.delete(key).await?),
        Request::Scan { start, limit } => {
            raw.scan(Scan { start, limit, ..Scan::default() }).await?;
            Outcome::Right
        }
        Request::Timestamp => {
            client.timestamp().await?;
            Outcome::Right
        }
        Request::Update { .. } => UNSUPPORTED,
    })
}

/// Runs a request as a transaction.
async fn transaction(
    client: &Client,
    options: TxnOptions,
    locks: bool,
    request: Request,
    check: Option<&Workload>,
) -> Result<Outcome> {
    let mut txn = client.begin_with(options).await?;
    let mut outcome = Outcome::Right;
    match request {
        Request::Get { number, key } => {
            outcome = judge(number, txn.get(key).await?.as_deref(), check);
        }
        Request::Set { key, value } => txn.put(key, value),
        Request::Del { key } => txn.delete(key),
        Request::Scan { start, limit } => {
            txn.scan(start, None, limit as usize).await?;
        }
        Request::Update { pairs } => {
            for (key, value) in pairs {
                let before = match locks {
                    true => txn.get_for_update(key.clone()).await?,
                    false => txn.get(key.clone()).await?,
                };
                if before.is_none() {
                    outcome = Outcome::Missing;
                }
                txn.put(key, value);
            }
        }
        // Beginning the transaction already fetched a timestamp.
        Request::Timestamp => {}
    }
    txn.commit().await?;
    Ok(outcome)
}

/// Sends a request to a leaderless cluster. Writes replace all siblings, as those of the other APIs do.
async fn leaderless(ring: &Ring, request: Request, check: Option<&Workload>) -> Result<Outcome> {
    Ok(match request {
        Request::Get { number, key } => match ring.get(key).await?.content {
            Content::Values(values) => judge(number, values.first().map(|it| &**it), check),
            _ => Outcome::Wrong,
        },
        Request::Set { key, value } => {
            ring.update(key, Update::Put(value), Seen::Latest).await?;
            Outcome::Right
        }
        Request::Del { key } => {
            removed(ring.update(key, Update::Delete, Seen::Latest).await?.changed > 0)
        }
        Request::Scan { .. } | Request::Update { .. } | Request::Timestamp => UNSUPPORTED,
    })
}

async fn redis(resp: &Resp, request: Request, check: Option<&Workload>) -> Outcome {
    match request {
        Request::Get { number, key } => match resp.call(&[b"GET", &key]).await {
            Some(Value::Bulk(value)) => judge(number, Some(&value), check),
            Some(Value::Null) => Outcome::Missing,
            other => failure(other),
        },
        Request::Set { key, value } => match resp.call(&[b"SET", &key, &value]).await {
            Some(Value::Simple(_)) => Outcome::Right,
            other => failure(other),
        },
        Request::Del { key } => match resp.call(&[b"DEL", &key]).await {
            Some(Value::Integer(count)) => removed(count > 0),
            other => failure(other),
        },
        Request::Scan { .. } | Request::Update { .. } | Request::Timestamp => UNSUPPORTED,
    }
}

/// Judges the value of a get.
fn judge(number: u64, value: Option<&[u8]>, check: Option<&Workload>) -> Outcome {
    match (value, check) {
        (None, _) => Outcome::Missing,
        (Some(value), Some(workload)) if !workload.is_right(number, value) => Outcome::Wrong,
        (Some(_), _) => Outcome::Right,
    }
}

/// Judges a removal.
fn removed(existed: bool) -> Outcome {
    if existed { Outcome::Right } else { Outcome::Missing }
}

/// Classifies an unexpected or missing reply.
fn failure(answer: Option<Value>) -> Outcome {
    Outcome::Failed(match answer {
        None => "disconnected",
        Some(Value::Error(_) | Value::BulkError(_)) => "refused",
        Some(_) => "protocol",
    })
}
