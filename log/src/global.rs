//! The log that the macros use: one a process, installed once.

use std::sync::OnceLock;

use slog::Logger;

use crate::error::{Error, Result};
use crate::guard::{Guard, Handle, start};
use crate::level::Level;
use crate::options::Options;
use crate::{level_max, panic};

static INSTALLED: OnceLock<(Logger, Handle)> = OnceLock::new();

/// Starts the log that the macros use. Keep the guard until the program ends.
///
/// # Errors
/// Fails if the options are invalid, the destination cannot be opened, or a log is already installed.
pub fn init(options: Options) -> Result<Guard> {
    if INSTALLED.get().is_some() {
        return Err(Error::AlreadyInstalled);
    }
    let level_max = options.filter.level_max();
    let panic_hook = options.panic_hook;
    let (logger, guard) = start(options)?;
    let handle = guard.handle().clone();
    INSTALLED.set((logger.clone(), handle.clone())).map_err(|_| Error::AlreadyInstalled)?;
    handle.become_global();
    handle.set_level_max(level_max);
    if panic_hook {
        panic::install_hook(handle, logger, guard.writer_id());
    }
    Ok(guard)
}

/// The log that the macros use, if one is installed.
#[must_use]
pub fn installed() -> Option<&'static Handle> {
    INSTALLED.get().map(|(_, handle)| handle)
}

/// Returns the macros' logger, which discards everything until a log is installed.
pub fn logger() -> &'static Logger {
    static NOWHERE: OnceLock<Logger> = OnceLock::new();
    match INSTALLED.get() {
        Some((logger, _)) => logger,
        None => NOWHERE.get_or_init(|| Logger::root(slog::Discard, slog::o!())),
    }
}

/// Whether the macros log a record of this level from this module: to be asked before work that
/// only the log needs.
#[inline]
#[must_use]
pub fn enabled(level: Level, module: &str) -> bool {
    level_max::passes(level) && is_allowed(level, module)
}

/// The slow path: checks the full filter. Not inlined, since it has many call sites.
#[inline(never)]
fn is_allowed(level: Level, module: &str) -> bool {
    installed().is_some_and(|log| log.allows(level, module))
}
