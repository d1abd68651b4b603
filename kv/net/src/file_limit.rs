//! The number of files and connections that a process may have open: [`raise_file_limit`].

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the limit on open files as far as the system lets this process. A failure is only logged.
pub fn raise_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    // macOS reports no maximum, and refuses more than its OPEN_MAX.
    let fallback = cfg!(target_os = "macos").then(|| limit.current.unwrap_or(0).max(10_240));
    let raised = Rlimit { current: limit.maximum.or(fallback), ..limit };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        log::warn!("the limit on open files was not raised"; "error" => error.to_string());
    }
}
