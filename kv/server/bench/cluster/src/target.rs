//! Each kind of request, through each client.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use bytes::Bytes;
use clap::ValueEnum;
use client::{Client, CommitProtocol, Options, Scan, TxnOptions};
use tikv_client::{CheckLevel, RawClient, TransactionClient, TransactionOptions};

use crate::etcd::Etcd;

/// A protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    /// tinykv, by its native protocol
    Tinykv,
    /// TiKV's client, with the address of a scheduler
    Tikv,
    /// etcd 3, by gRPC
    Etcd,
}

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Op {
    /// A write
    Put,
    /// A linearizable read
    Get,
    /// A transaction that reads a key and writes it, committed in one phase
    Update,
    /// The same, committed in two phases
    TwoPhase,
    /// A timestamp
    Timestamp,
}

/// A connection.
#[derive(Clone)]
pub(crate) enum Target {
    Tinykv(Client),
    Tikv(Arc<(RawClient, TransactionClient)>),
    Etcd(Etcd),
}

impl Target {
    pub(crate) async fn connect(kind: Kind, addresses: &str) -> Result<Target> {
        let list: Vec<&str> = addresses.split(',').collect();
        Ok(match kind {
            Kind::Tinykv => {
                let options = Options { timeout: Duration::from_secs(10), ..Options::default() };
                Target::Tinykv(Client::connect(addresses, options).await?)
            }
            Kind::Tikv => {
                let raw = RawClient::new(list.clone()).await?;
                Target::Tikv(Arc::new((raw, TransactionClient::new(list).await?)))
            }
            Kind::Etcd => Target::Etcd(Etcd::connect(list[0]).await?),
        })
    }

    /// Reads a key.
    pub(crate) async fn get(&mut self, key: Bytes) -> Result<Option<Bytes>> {
        Ok(match self {
            Target::Tinykv(client) => client.raw().get(key).await?,
            Target::Tikv(clients) => clients.0.get(key.to_vec()).await?.map(Bytes::from),
            Target::Etcd(etcd) => etcd.get(key).await?,
        })
    }

    /// Reads up to `limit` pairs from a key on.
    pub(crate) async fn scan(&mut self, start: Bytes, limit: u32) -> Result<Vec<(Bytes, Bytes)>> {
        Ok(match self {
            Target::Tinykv(client) => {
                client.raw().scan(Scan { start, limit, ..Scan::default() }).await?
            }
            Target::Tikv(clients) => {
                let pairs = clients.0.scan(start.to_vec().., limit).await?.into_iter();
                pairs.map(|pair| (Vec::from(pair.0).into(), pair.1.into())).collect()
            }
            Target::Etcd(etcd) => etcd.scan(start, limit).await?,
        })
    }

    /// Executes a request. A conflict is an error.
    pub(crate) async fn run(&mut self, op: Op, key: Bytes, value: Bytes) -> Result<()> {
        match (self, op) {
            (Target::Tinykv(client), _) => native(client, op, key, value).await,
            (Target::Tikv(clients), _) => tikv(clients, op, key.into(), value.into()).await,
            (Target::Etcd(etcd), Op::Put) => etcd.put(key, value).await,
            (Target::Etcd(etcd), Op::Get) => etcd.get(key).await.map(drop),
            (Target::Etcd(etcd), Op::Update) => etcd.update(key, value).await,
            (Target::Etcd(_), _) => bail!("etcd has no {op:?}"),
        }
    }
}

async fn native(client: &Client, op: Op, key: Bytes, value: Bytes) -> Result<()> {
    let commit = match op {
        Op::Put => return Ok(client.raw().put(key, value).await?),
        Op::Get => return Ok(client.raw().get(key).await.map(drop)?),
        Op::Timestamp => return Ok(client.timestamp().await.map(drop)?),
        Op::Update => CommitProtocol::OnePhase,
        Op::TwoPhase => CommitProtocol::TwoPhase,
    };
    let options = TxnOptions { commit, ..TxnOptions::default() };
    let (mut txn, _) = client.begin_reading(options, std::slice::from_ref(&key)).await?;
    txn.put(key, value);
    Ok(txn.commit().await.map(drop)?)
}

async fn tikv(
    (raw, txns): &(RawClient, TransactionClient),
    op: Op,
    key: Vec<u8>,
    value: Vec<u8>,
) -> Result<()> {
    let options = match op {
        Op::Put => return Ok(raw.put(key, value).await?),
        Op::Get => return Ok(raw.get(key).await.map(drop)?),
        Op::Timestamp => return Ok(txns.current_timestamp().await.map(drop)?),
        Op::Update => TransactionOptions::new_optimistic().try_one_pc(),
        Op::TwoPhase => TransactionOptions::new_optimistic(),
    };
    let mut txn = txns.begin_with_options(options.drop_check(CheckLevel::None)).await?;
    txn.get(key.clone()).await?;
    txn.put(key, value).await?;
    Ok(txn.commit().await.map(drop)?)
}
