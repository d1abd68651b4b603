//! Finds the commit that is being built, and passes it to the crate as `TINYKV_SOURCE`.

use std::path::Path;
use std::process::Command;

/// Hex digits of a commit that are shown.
const DIGITS: usize = 10;

fn main() {
    println!("cargo::rerun-if-env-changed=TINYKV_COMMIT");
    let named = std::env::var("TINYKV_COMMIT").ok().filter(|it| !it.is_empty());
    // Following the commit in a debug build would rebuild every program after each `git commit`.
    let is_debug = std::env::var("PROFILE").is_ok_and(|it| it == "debug");
    let source = match named.or_else(packaged).or_else(|| (!is_debug).then(checked_out)?) {
        Some(commit) => format!("commit {}", commit.chars().take(DIGITS).collect::<String>()),
        None if is_debug => "debug build".to_owned(),
        None => "commit unknown".to_owned(),
    };
    println!("cargo::rustc-env=TINYKV_SOURCE={source}");
}

/// Returns the commit that `cargo package` has recorded.
fn packaged() -> Option<String> {
    let text = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    Some(text.split_once("\"sha1\"")?.1.split('"').nth(1)?.to_owned())
}

/// Returns the commit of the checkout, and has cargo run this script again when it changes.
fn checked_out() -> Option<String> {
    // Fails for unpacked sources that merely lie inside another repository.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
        let file = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&file).exists() {
            println!("cargo::rerun-if-changed={file}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
