//! The same load on a tinykv cluster and on etcd, from one program: clients that each send their
//! next request when they have the answer to the last one. It prints one line: what, clients,
//! requests a second, the median and the 99th percentile in microseconds, errors, and the
//! microseconds of processor time that the servers spent for a request (0: no `--pids`).
//!
//! `etcd.sh` and `grpc.sh` beside this crate run the comparisons.

mod etcd;
mod target;
mod ycsb;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use benchkit::keys::{Picker, Popularity};
use benchkit::latency::Recorder;
use benchkit::ycsb::{Generator, Records, Workload};
use bytes::Bytes;
use clap::Parser;

use target::{Kind, Op, Target};

/// Measures a cluster.
#[derive(Clone, Debug, Parser)]
struct Args {
    /// What listens at the addresses
    #[arg(long, value_enum)]
    target: Kind,
    /// HOST:PORT,HOST:PORT
    #[arg(long)]
    addr: String,
    /// What is asked
    #[arg(long, value_enum, default_value = "put")]
    op: Op,
    /// A workload of YCSB instead, on records that --load has written
    #[arg(long, value_enum, ignore_case = true, conflicts_with = "op")]
    ycsb: Option<Workload>,
    /// Write the records of YCSB, and measure nothing
    #[arg(long, requires = "ycsb")]
    load: bool,
    /// Clients, each with one request in flight
    #[arg(long, default_value_t = 64)]
    clients: usize,
    /// Connections that they share
    #[arg(long, default_value_t = 64)]
    connections: usize,
    /// Bytes of a value
    #[arg(long, default_value_t = 256)]
    value_size: usize,
    /// Keys
    #[arg(long, default_value_t = 100_000)]
    keys: u64,
    /// Seconds that are measured
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// Seconds before
    #[arg(long, default_value_t = 1)]
    warm_up: u64,
    /// The servers' process ids, whose processor time is measured: PID,PID (Linux)
    #[arg(long, value_delimiter = ',')]
    pids: Vec<u32>,
}

/// What the clients share.
struct Shared {
    args: Args,
    records: Records,
    measuring: AtomicBool,
    stopping: AtomicBool,
    errors: AtomicU64,
}

fn main() -> Result<()> {
    let args = Args::parse();
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?
        .block_on(run(args))
}

async fn run(args: Args) -> Result<()> {
    let mut connections = Vec::new();
    for _ in 0..args.connections.min(args.clients).max(1) {
        connections.push(Target::connect(args.target, &args.addr).await?);
    }
    let shared = Arc::new(Shared {
        records: Records::new(args.keys, args.value_size),
        args,
        measuring: AtomicBool::new(false),
        stopping: AtomicBool::new(false),
        errors: AtomicU64::new(0),
    });
    if shared.args.load {
        return fill(&shared, &connections).await;
    }
    if shared.args.op == Op::Get {
        fill(&shared, &connections).await?;
    }
    let clients: Vec<_> = (0..shared.args.clients)
        .map(|number| {
            let target = connections[number % connections.len()].clone();
            tokio::spawn(client(number as u64, target, Arc::clone(&shared)))
        })
        .collect();
    tokio::time::sleep(Duration::from_secs(shared.args.warm_up)).await;
    shared.measuring.store(true, Ordering::SeqCst);
    let (started, busy_before) = (Instant::now(), processor_time(&shared.args.pids)?);
    tokio::time::sleep(Duration::from_secs(shared.args.seconds)).await;
    shared.measuring.store(false, Ordering::SeqCst);
    let took = started.elapsed();
    let busy = processor_time(&shared.args.pids)? - busy_before;
    shared.stopping.store(true, Ordering::SeqCst);
    let mut all = Recorder::start();
    for client in clients {
        all.add(&client.await??);
    }
    let (args, errors) = (&shared.args, shared.errors.load(Ordering::SeqCst));
    let (_, latency) = all.finish();
    println!(
        "{:?} {} {} {:.0} {:.0} {:.0} {errors} {:.1}",
        args.target,
        args.ycsb.map_or_else(|| format!("{:?}", args.op), |workload| format!("{workload:?}")),
        args.clients,
        all.count() as f64 / took.as_secs_f64(),
        latency.p50,
        latency.p99,
        busy.as_secs_f64() * 1e6 / all.count().max(1) as f64,
    );
    Ok(())
}

/// The processor time, of the user and of the kernel, that the processes have spent: fields 14 and
/// 15 of `/proc/PID/stat` (proc_pid_stat(5)), in hundredths of a second.
fn processor_time(pids: &[u32]) -> Result<Duration> {
    let mut hundredths = 0;
    for pid in pids {
        let path = format!("/proc/{pid}/stat");
        let stat = std::fs::read_to_string(&path).with_context(|| path.clone())?;
        // The second field is the program's name in parentheses, which may hold blanks.
        let (_, fields) = stat.rsplit_once(')').with_context(|| format!("{path}: no name"))?;
        for field in fields.split_whitespace().skip(11).take(2) {
            hundredths += field.parse::<u64>()?;
        }
    }
    Ok(Duration::from_millis(hundredths * 10))
}

/// Writes all keys.
async fn fill(shared: &Arc<Shared>, connections: &[Target]) -> Result<()> {
    let tasks: Vec<_> = (0..256_u64)
        .map(|task| {
            let mut target = connections[task as usize % connections.len()].clone();
            let shared = Arc::clone(shared);
            tokio::spawn(async move {
                let value = Bytes::from(vec![b'x'; shared.args.value_size]);
                for number in (task..shared.args.keys).step_by(256) {
                    match shared.args.ycsb {
                        Some(_) => ycsb::write(&mut target, &shared.records, number, 0).await?,
                        None => target.run(Op::Put, key(number), value.clone()).await?,
                    }
                }
                Ok::<_, anyhow::Error>(())
            })
        })
        .collect();
    for task in tasks {
        task.await??;
    }
    Ok(())
}

fn key(number: u64) -> Bytes {
    format!("key:{number:012}").into()
}

/// Sends requests one after the other, and returns the times of those that were measured. Under YCSB, an error ends
/// the run, since it may be a wrong answer.
async fn client(number: u64, mut target: Target, shared: Arc<Shared>) -> Result<Recorder> {
    let Shared { args, records, .. } = &*shared;
    let mut times = Recorder::start();
    let value = Bytes::from(vec![b'x'; args.value_size]);
    let mut picker = Picker::new(args.keys, Popularity::Uniform, number);
    let mut generator = args.ycsb.map(|workload| Generator::new(workload, records, number));
    while !shared.stopping.load(Ordering::Relaxed) {
        let started = Instant::now();
        let result = match &mut generator {
            Some(generator) => {
                ycsb::execute(&mut target, records, generator.draw(records), times.count()).await
            }
            None => target.run(args.op, key(picker.pick()), value.clone()).await,
        };
        if !shared.measuring.load(Ordering::Relaxed) {
            continue;
        }
        match result {
            Ok(()) => times.record(1, started.elapsed()),
            Err(error) if args.ycsb.is_some() => return Err(error),
            Err(error) => {
                if shared.errors.fetch_add(1, Ordering::SeqCst) == 0 {
                    eprintln!("the first error: {error:#}");
                }
            }
        }
    }
    Ok(times)
}
