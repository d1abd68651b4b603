//! A course of three stages in one crate, with the real launcher and makefiles.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::rc::Rc;

use tempfile::TempDir;

pub(crate) const LIB: &str = "kv/sums/src/lib.rs";
pub(crate) const SUITE: &str = "kv/sums/tests/stage_0a.rs";
pub(crate) const CHAPTER: &str = "docs/book/src/0a.md";

/// The stubs of `LIB`.
pub(crate) const DOUBLE: &str = "todo!(\"0a: double\")";
pub(crate) const HALF: &str = "todo!(\"0a: half\")";
pub(crate) const CLAMP: &str = "todo!(\"1a: Meter::clamp\")";

const WORKSPACE: &str = r#"[workspace]
resolver = "3"
members = ["kv/sums", "docs/course/launcher"]

[workspace.package]
version = "0.1.0"
edition = "2024"
rust-version = "1.100"
license = "Apache-2.0"
publish = false

[workspace.lints.rust]
unsafe_code = "deny"
"#;

const PACKAGE: &str =
    "[package]\nname = \"tinykv-sums\"\nedition = \"2024\"\n\n[lints]\nworkspace = true\n";

const SOLUTION: &str = "\
/// Doubles a numbr.
pub fn double(x: u32) -> u32 {
    // stage 0a
    x << 1
}

pub fn half(x: u32) -> u32 {
    // stage 0a
    x >> 1
}

pub struct Meter;

impl Meter {
    pub fn clamp(x: u32) -> u32 {
        // stage 1a
        // since 1b: zero means no limit
        if x == 0 {
            return 9;
        }
        x.min(9)
    }
}
";

const TESTS: &str = "\
//! Stage 0a: sums.
#[test]
fn two_doubles() {
    assert_eq!(tinykv_sums::double(2), 4);
}
#[test]
fn four_halves() {
    assert_eq!(tinykv_sums::half(4), 2);
}
";

const STEPS: &str = "\
# 0a

## Step 1: up

Write `double`.

**Turns green:** `two_doubles`.

## Step 2: down

Write `half`.

**Turns green:** `four_halves`.
";

const HINTS: &str = r#"
[0a.doubling]
tests = ["two_doubles"]
nudge = "Think of bits."
invariant = "The result is even."
look = "Shifts."
outline = "Shift left."
code = ["double"]
"#;

/// A folder in which commands run.
pub(crate) struct Tree {
    folder: Rc<TempDir>,
    pub(crate) root: PathBuf,
}

/// The result of a command.
#[derive(Debug)]
pub(crate) struct Ran {
    pub(crate) succeeded: bool,
    pub(crate) output: String,
    pub(crate) errors: String,
}

impl Tree {
    /// Creates the source of the course.
    pub(crate) fn source() -> Tree {
        let folder = Rc::new(tempfile::tempdir().unwrap());
        let tree = Tree { root: folder.path().canonicalize().unwrap().join("source"), folder };
        let suite = |title, x| {
            format!(
                "//! {title}\n#[test]\nfn nine() {{ assert_eq!(tinykv_sums::Meter::clamp({x}), 9) }}\n"
            )
        };
        for (file, text) in [
            (".gitignore", "/target\n"),
            ("Cargo.toml", WORKSPACE),
            ("kv/sums/Cargo.toml", PACKAGE),
            (LIB, SOLUTION),
            (SUITE, TESTS),
            ("kv/sums/tests/stage_1a.rs", &suite("Stage 1a: limits.", 10)),
            ("kv/sums/tests/stage_1b.rs", &suite("Stage 1b: zero (optional).", 0)),
            (CHAPTER, STEPS),
            ("docs/course/hints.toml", HINTS),
            ("docs/course/steps.toml", "stages = [\"0a\"]\n"),
        ] {
            tree.write(file, text);
        }
        for file in [
            "launcher/Cargo.toml",
            "launcher/src/lib.rs",
            "launcher/src/main.rs",
            "launcher/src/screen.rs",
            "stages.mk",
            "start/.cargo/config.toml",
            "start/Makefile",
        ] {
            tree.write(&format!("docs/course/{file}"), &fs::read_to_string(file).unwrap());
        }
        // This source has no tool to build, so cargo finds the one under test on the path.
        let tool = env!("CARGO_BIN_EXE_tinykv-course");
        tree.write("../cargo-course", &format!("#!/bin/sh\nshift\nexec '{tool}' \"$@\"\n"));
        let executable = fs::Permissions::from_mode(0o755);
        fs::set_permissions(tree.root.join("../cargo-course"), executable).unwrap();
        tree.ok("git init --quiet");
        tree
    }

    /// Runs `start`, and returns the new tree, which lies beside this one.
    pub(crate) fn start(&self, name: &str, flags: &str) -> Tree {
        self.ok(&format!("cargo course start --out ../{name} {flags}"));
        Tree { root: self.root.with_file_name(name), folder: Rc::clone(&self.folder) }
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.root.join(file)).unwrap()
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        let file = self.root.join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }

    #[track_caller]
    pub(crate) fn replace(&self, file: &str, old: &str, new: &str) {
        let text = self.read(file);
        assert!(text.contains(old), "{file} lacks `{old}`:\n{text}");
        self.write(file, &text.replace(old, new));
    }

    pub(crate) fn commit(&self) {
        self.ok("git add --all && git -c user.name=a -c user.email=a@localhost commit -qm work");
    }

    /// Runs a shell command.
    pub(crate) fn run(&self, line: &str) -> Ran {
        let path = format!("{}:{}", self.folder.path().display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("sh");
        shell.args(["-c", line]).current_dir(&self.root).stdin(Stdio::null());
        shell.env("PATH", path).env("RUST_BACKTRACE", "0");
        shell.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0");
        for inherited in ["CARGO_TARGET_DIR", "MAKEFLAGS", "ARGS", "FULL"] {
            shell.env_remove(inherited);
        }
        let ended = shell.output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let succeeded = ended.status.success();
        Ran { succeeded, output: text(ended.stdout), errors: text(ended.stderr) }
    }

    /// Runs a command that must succeed, and returns its output.
    #[track_caller]
    pub(crate) fn ok(&self, line: &str) -> String {
        let ran = self.run(line);
        assert!(ran.succeeded, "{line}: {ran:#?}");
        ran.output
    }

    /// Runs a command that must fail, and returns all that it printed.
    #[track_caller]
    pub(crate) fn fails(&self, line: &str) -> String {
        let ran = self.run(line);
        assert!(!ran.succeeded, "{line}: {ran:#?}");
        ran.output + &ran.errors
    }
}

#[track_caller]
pub(crate) fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "expected `{part}` in:\n{text}");
}
