//! Prints the cost of operations by the number of regions.

use std::process::ExitCode;

use tinykv_sim::counts::{Bench, CLIENTS, Cost, Operation, STORES, SqlBench, Totals, Workload};

/// Operations that are counted for each row.
const OPERATIONS: u64 = 5000;

/// Prints the table for numbers of regions. With `--no-links`, the stores talk as those of release d10279d do.
pub(crate) fn print(words: &[String]) -> ExitCode {
    let has_links = !words.iter().any(|word| word == "--no-links");
    let numbers = words.iter().filter(|word| *word != "--no-links");
    let sizes: Option<Vec<u64>> =
        numbers.map(|word| word.parse().ok().filter(|it| (1..=50_000).contains(it))).collect();
    let Some(sizes) =
        sizes.map(|sizes| if sizes.is_empty() { vec![1, 100, 10_000] } else { sizes })
    else {
        eprintln!("a number of regions is from 1 to 50000");
        return ExitCode::FAILURE;
    };
    println!(
        "Totals of {STORES} stores for one operation, with {CLIENTS} clients. The last two columns are for one client alone.\n"
    );
    println!(
        "{:<12}{:>8}{:>10}{:>8}{:>12}{:>8}{:>8}{:>9}{:>7}{:>12}{:>13}{:>15}",
        "operation",
        "regions",
        "messages",
        "of raft",
        "heartbeats",
        "frames",
        "bytes",
        "entries",
        "syncs",
        "timestamps",
        "round trips",
        "syncs in a row"
    );
    let operations = [
        ("SET", Operation::Set),
        ("GET", Operation::Get),
        ("MSET", Operation::Mset),
        ("MGET of 10", Operation::MgetTen),
        ("MSET of 10", Operation::MsetTen),
        ("transaction", Operation::Transaction),
    ];
    for (name, operation) in operations {
        for regions in &sizes {
            let Cost { totals, operations, round_trips, sequential_syncs, .. } =
                Bench::new(operation, *regions, has_links).cost(OPERATIONS);
            println!(
                "{}{round_trips:>13.1}{sequential_syncs:>15}",
                row(name, *regions, totals, operations)
            );
        }
    }
    for regions in &sizes {
        let totals = Bench::new(Operation::Set, *regions, has_links).idle_second(OPERATIONS);
        println!("{}", row("idle second", *regions, totals, 1));
    }
    print_sql();
    ExitCode::SUCCESS
}

fn print_sql() {
    println!("\nThe same for one transaction of sysbench, from a SQL server on one region.\n");
    println!("transaction       requests  entries  syncs  timestamps  round trips  syncs in a row");
    let mut bench = SqlBench::start();
    for (name, workload) in [
        ("point_select", Workload::PointSelect),
        ("update_index", Workload::UpdateIndex),
        ("update, no change", Workload::UpdateNothing),
        ("read_write", Workload::ReadWrite),
    ] {
        let Cost { totals, operations, round_trips, sequential_syncs, .. } =
            bench.cost(workload, OPERATIONS);
        let [requests, entries, syncs, timestamps] =
            [totals.requests, totals.entries, totals.syncs, totals.timestamps]
                .map(|total| total as f64 / operations as f64);
        println!(
            "{name:<17}{requests:>9.2}{entries:>9.2}{syncs:>7.2}{timestamps:>12.2}{round_trips:>13.1}{sequential_syncs:>16}"
        );
    }
}

fn row(name: &str, regions: u64, totals: Totals, operations: u64) -> String {
    let each = |total: u64| total as f64 / operations as f64;
    let digits = if operations == 1 { 0 } else { 2 };
    format!(
        "{name:<12}{regions:>8}{:>10.digits$}{:>8.digits$}{:>12.digits$}{:>8.digits$}{:>8.0}{:>9.digits$}{:>7.digits$}{:>12.digits$}",
        each(totals.messages),
        each(totals.raft_messages),
        each(totals.heartbeats),
        each(totals.frames),
        each(totals.bytes),
        each(totals.entries),
        each(totals.syncs),
        each(totals.timestamps),
    )
}
