//! The threads of the engine: a thin shell around [`step`](super::Lsm::step) and
//! [`sync_due`](super::Lsm::sync_due).

use std::sync::Arc;
use std::thread::JoinHandle;

use super::Shared;
use super::job::Job;
use crate::folder::failed;
use crate::{Error, Result};

/// The threads, if there are any.
#[derive(Debug)]
pub(super) struct Threads {
    handles: Vec<JoinHandle<()>>,
}

impl Threads {
    pub(super) fn start(shared: &Arc<Shared>) -> Result<Threads> {
        let mut threads = Threads { handles: Vec::new() };
        if !shared.options.background {
            return Ok(threads);
        }
        // Merges may be left from before the start.
        shared.signal.work();
        let mut jobs = vec![("lsm-flush", flush as fn(&Shared)), ("lsm-sync", sync)];
        jobs.extend((0..shared.options.merge_threads).map(|_| ("lsm-merge", merge as _)));
        for (name, job) in jobs {
            let mine = Arc::clone(shared);
            let started =
                std::thread::Builder::new().name(name.to_owned()).spawn(move || job(&mine));
            match started {
                Ok(handle) => threads.handles.push(handle),
                Err(error) => {
                    threads.stop(shared);
                    return Err(failed("start a thread for", &shared.folder.path, error));
                }
            }
        }
        Ok(threads)
    }

    pub(super) fn stop(&mut self, shared: &Shared) {
        shared.signal.stop();
        for handle in self.handles.drain(..) {
            // A panic was reported by its thread.
            let _ = handle.join();
        }
    }
}

/// Runs jobs until none begins, or one fails.
fn run(shared: &Shared, begin: impl Fn() -> Option<Job>) {
    while !shared.signal.is_stopped()
        && let Some(mut job) = begin()
    {
        let done = loop {
            match shared.step_job(&mut job) {
                Ok(true) if shared.signal.is_stopped() => {
                    break Err(Error::Invalid("the engine is being closed".to_owned()));
                }
                Ok(true) => {}
                done => break done.map(|_| ()),
            }
        };
        if let Err(error) = shared.end_job(job, done) {
            if !shared.signal.is_stopped() {
                log::warn!("a job stopped"; "error" => error.to_string());
            }
            return;
        }
    }
}

fn flush(shared: &Shared) {
    let mut known = 0;
    while shared.signal.wait_work(&mut known) {
        shared.flush_removals_if_short();
        shared.flush_for_scans();
        run(shared, || shared.begin_flush());
        if let Err(error) = shared.prepare_log() {
            log::warn!("a log was not made ahead of time"; "error" => error.to_string());
        }
    }
}

fn merge(shared: &Shared) {
    let mut known = 0;
    while shared.signal.wait_work(&mut known) {
        run(shared, || shared.begin_merge());
    }
}

fn sync(shared: &Shared) {
    while shared.signal.wait_sync(shared.options.sync_delay()) {
        if shared.sync_all().is_err() {
            // It is poisoned, which was logged.
            return;
        }
    }
}
