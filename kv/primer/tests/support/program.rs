//! Runs the program `primer` as a user would, in a temporary folder.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The program, and a working folder that is deleted on drop.
#[derive(Debug)]
#[non_exhaustive]
pub struct Program {
    file: PathBuf,
    folder: PathBuf,
}

/// The outcome of one run.
#[derive(Debug)]
#[non_exhaustive]
pub struct Reply {
    /// Whether the exit status was 0.
    pub succeeded: bool,
    /// The standard output.
    pub output: String,
    /// The standard error.
    pub errors: String,
}

impl Program {
    /// Creates an empty working folder for the program in `file`.
    pub fn new(file: &str) -> Program {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let name =
            format!("primer-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let folder = std::env::temp_dir().join(name);
        // A killed process with the same id may have left it behind.
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir(&folder).expect("a temporary folder can be created");
        Program { file: file.into(), folder }
    }

    /// Returns the working folder.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Runs the program with the words of `arguments`, and with `input` as its standard input.
    ///
    /// # Panics
    /// If the program does, with its message.
    #[track_caller]
    pub fn run(&self, arguments: &str, input: &str) -> Reply {
        let input_file = self.folder.join("input");
        fs::write(&input_file, input).expect("the input can be written");
        let mut command = Command::new(&self.file);
        command.args(arguments.split_whitespace()).current_dir(&self.folder);
        command.stdin(File::open(input_file).expect("the input can be read"));
        let ended = command.env("RUST_BACKTRACE", "0").output().expect("the program starts");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let errors = text(&ended.stderr);
        assert!(!errors.contains("panicked at"), "`primer {arguments}` must not panic:{errors}");
        Reply { succeeded: ended.status.success(), output: text(&ended.stdout), errors }
    }

    /// Runs one command, and asserts that it succeeds and prints the line `expected`.
    #[track_caller]
    pub fn assert_prints(&self, arguments: &str, expected: &str) {
        let Reply { succeeded, output, errors } = self.run(arguments, "");
        assert!(succeeded, "`primer {arguments}` must succeed, but says: {errors}");
        assert_eq!(output, format!("{expected}\n"), "the reply to `primer {arguments}`");
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // A leftover temporary folder is no reason to fail a test.
        let _ = fs::remove_dir_all(&self.folder);
    }
}
