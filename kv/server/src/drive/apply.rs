//! The apply thread, which executes committed entries on the engine.

mod bulk;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use node::{RawMachine, Report};
use raftstore::{Applier, Done, Task};
use tokio::sync::mpsc;

use super::inbox::{Event, Inbox};
use super::metrics::ClusterMetrics;
use bulk::BulkThread;

/// Tasks with the bytes that they keep in memory; an empty list retries those that a full disk stopped.
pub(super) type Tasks = (u64, Vec<Task<RawMachine>>);

/// Runs queued tasks in batches until the queue closes. `queue` is its other end.
pub(super) fn run(
    mut applier: Applier<RawMachine>,
    (queue, tasks): (mpsc::WeakUnboundedSender<Tasks>, &mut mpsc::UnboundedReceiver<Tasks>),
    inbox: &Inbox,
    metrics: &ClusterMetrics,
) {
    applier.defer_bulk_jobs();
    let wake = move || drop(queue.upgrade().map(|it| it.send((0, Vec::new()))));
    std::thread::scope(|scope| match BulkThread::start(scope, wake) {
        Ok(bulk) => run_beside(applier, &bulk, tasks, inbox, metrics),
        Err(error) => inbox
            .push(Event::Report(Report::Failed(format!("a thread cannot be started: {error}")))),
    });
}

fn run_beside(
    mut applier: Applier<RawMachine>,
    bulk: &BulkThread,
    tasks: &mut mpsc::UnboundedReceiver<Tasks>,
    inbox: &Inbox,
    metrics: &ClusterMetrics,
) {
    // Bytes of unfinished tasks.
    let mut bytes = 0;
    while let Some((first_bytes, mut group)) = tasks.blocking_recv() {
        bytes += first_bytes;
        while let Ok((more_bytes, more)) = tasks.try_recv() {
            bytes += more_bytes;
            group.extend(more);
        }
        let started = Instant::now();
        let run = || {
            bulk.take_result().map_or(Ok(()), |result| applier.bulk_job_done(result))?;
            let done = applier.run(group);
            applier.bulk_job().into_iter().for_each(|job| bulk.submit(job));
            done
        };
        let reason = match catch_unwind(AssertUnwindSafe(run)) {
            Ok(Ok(done)) => {
                let took = started.elapsed().as_micros();
                metrics.apply_us.observe(u64::try_from(took).unwrap_or(u64::MAX));
                let waiting = applier.waiting_bytes().min(bytes);
                let bytes = std::mem::replace(&mut bytes, waiting) - waiting;
                let is_plain =
                    done.iter().all(|it| matches!(it, Done::Applied(it) if !it.changes_region()));
                let done = Report::Applied(done);
                match is_plain {
                    true => inbox.push_applied(done, bytes),
                    false => inbox.push(Event::Applied { done, bytes }),
                }
                continue;
            }
            Ok(Err(error)) if error.is_disk_full() => {
                inbox.push(Event::Report(Report::ApplyStalled));
                continue;
            }
            Ok(Err(error)) => {
                let source = std::error::Error::source(&error);
                let source = source.map(|it| format!(": {it}")).unwrap_or_default();
                format!("entries cannot be applied: {error}{source}")
            }
            Err(_) => "applying entries panicked; the log of this program says more".to_owned(),
        };
        return inbox.push(Event::Report(Report::Failed(reason)));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use proto::peer::RegionId;

    use super::*;
    use crate::drive::faulty::Faulty;

    #[test]
    fn a_full_disk_stalls_the_tasks_and_stops_nothing() {
        let engine = Arc::new(Faulty { full: true, ..Faulty::default() });
        let applier = Applier::open(engine, RawMachine::default()).expect("it is empty");
        let (queue, mut tasks) = mpsc::unbounded_channel();
        let (region, data) = (RegionId(1), Bytes::from_static(b"chunk"));
        let task = Task::Stage { region, snapshot: 1, number: 0, data };
        queue.send((1, vec![task])).expect("nobody has taken the receiver");
        let weak = queue.downgrade();
        drop(queue);
        let inbox = Inbox::default();
        run(applier, (weak, &mut tasks), &inbox, &ClusterMetrics::default());
        let events = inbox.take();
        assert!(matches!(events[..], [Event::Report(Report::ApplyStalled)]));
    }
}
