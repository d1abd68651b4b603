//! Views of the engine that backups read from: [`Pins`].
//!
//! A view keeps overwritten data on disk, and its client may be gone. So the number of views is limited, and idle ones
//! are dropped.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use engine::{Cf, Direction, Engine, Range, View};
use proto::admin;
use proto::backup::{Page, Request, Response, Status};
use proto::outcome::{self, Outcome, RequestError, Time};

use crate::raw::error::engine_failure;

/// Maximum number of views. A further one replaces the least recently used.
const PINS_MAX: usize = 4;

/// Milliseconds without a read after which a view is dropped.
const IDLE_MS: u64 = 600_000;

/// Bytes of keys and values after which a page ends.
const PAGE_BYTES: usize = 512 << 10;

/// Pinned views by backup. On a stand-alone store several threads use them.
#[derive(Debug, Default)]
pub(crate) struct Pins(Mutex<BTreeMap<u64, Pin>>);

#[derive(Debug)]
struct Pin {
    view: Arc<dyn View>,
    used: Time,
}

/// Remaining work of a backup's request.
#[derive(Debug)]
pub(crate) enum BackupTask {
    Answer(Result<Response, RequestError>),
    Read(Arc<dyn View>, Cf, Range),
}

impl Pins {
    /// Executes the part of a request that needs no disk. Pausing writes is up to the caller.
    pub(crate) fn execute(
        &self,
        request: Request,
        (engine, now): (&dyn Engine, Time),
        status: impl FnOnce() -> Status,
    ) -> BackupTask {
        BackupTask::Answer(match request {
            Request::Status | Request::Pause => Ok(Response::Status(status())),
            Request::Resume => Ok(Response::Done),
            Request::Pin { id } => engine.view().map_err(failed).map(|view| {
                self.insert(id, Pin { view, used: now });
                Response::Done
            }),
            Request::Release { id } => {
                self.lock().remove(&id);
                Ok(Response::Done)
            }
            Request::Read { id, cf, start, end } => {
                let reason = match (self.lock().get_mut(&id), Cf::from_number(cf)) {
                    (Some(pin), Some(cf)) => {
                        pin.used = now;
                        return BackupTask::Read(Arc::clone(&pin.view), cf, Range { start, end });
                    }
                    (None, _) => "the view of this backup has expired, or was lost in a restart",
                    (_, None) => "there is no such column family",
                };
                Err(RequestError::Refused(reason.to_owned()))
            }
        })
    }

    /// Drops idle views.
    pub(crate) fn expire(&self, now: Time) {
        self.lock().retain(|_, pin| now < pin.used.after_ms(IDLE_MS));
    }

    fn insert(&self, id: u64, pin: Pin) {
        let mut pins = self.lock();
        pins.remove(&id);
        let oldest = pins.iter().min_by_key(|(_, pin)| pin.used).map(|(id, _)| *id);
        if let Some(oldest) = oldest.filter(|_| pins.len() >= PINS_MAX) {
            pins.remove(&oldest);
        }
        pins.insert(id, pin);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Pin>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BackupTask {
    pub(crate) fn run(self) -> Outcome {
        let response = match self {
            BackupTask::Answer(response) => response?,
            BackupTask::Read(view, cf, range) => {
                Response::Page(read_page(&*view, cf, range).map_err(failed)?)
            }
        };
        Ok(vec![outcome::Response::Admin(Box::new(admin::Response::Backup(response)))])
    }
}

/// Reads the first pairs of a range: about half a MiB, and at least one.
///
/// # Errors
/// If the engine cannot read one of them.
pub fn read_page(view: &dyn View, cf: Cf, range: Range) -> engine::Result<Page> {
    let (mut page, mut bytes) = (Page::default(), 0);
    for pair in view.iter(cf, range, Direction::Forward) {
        let (key, value) = pair?;
        bytes += key.len() + value.len();
        page.pairs.push((key, value));
        if bytes >= PAGE_BYTES {
            page.has_more = true;
            break;
        }
    }
    Ok(page)
}

fn failed(error: engine::Error) -> RequestError {
    RequestError::Engine(engine_failure(&error))
}
