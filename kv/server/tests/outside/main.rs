//! The tests that need other programs or a mount: `make test-interop` and `make test-full-disk`.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

mod full_disk_mounted;
mod interop;

#[expect(dead_code, reason = "the other suites need more of it")]
#[path = "../suite"]
mod suite {
    pub(crate) mod support;
}

use suite::support;
