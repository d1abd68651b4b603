//! The file `FILE.progress`, from which an interrupted import or export resumes: [`Checkpoint`].

use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};

/// Interval between two writes of the file.
const INTERVAL: Duration = Duration::from_secs(1);

/// The work that is done.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) records: u64,
    /// Of an export, the length of its file, and the key at which it goes on.
    pub(super) bytes: u64,
    pub(super) next_key: Vec<u8>,
}

pub(super) struct Checkpoint {
    path: PathBuf,
    /// The file and the options to which the position belongs.
    job: String,
    saved: Instant,
}

impl Checkpoint {
    pub(super) fn beside(file: &Path, job: String) -> Checkpoint {
        Checkpoint { path: with_suffix(file, ".progress"), job, saved: Instant::now() }
    }

    /// Returns the saved position; that of the start if there is none.
    pub(super) fn load(&self) -> anyhow::Result<Position> {
        let path = self.path.display();
        let (job, position): (String, Position) = match fs::read(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Position::default()),
            read => read
                .and_then(|it| Ok(serde_json::from_slice(&it)?))
                .with_context(|| format!("cannot read {path}"))?,
        };
        ensure!(
            job == self.job,
            "{path} belongs to another file, server or options; start again without --resume"
        );
        Ok(position)
    }

    pub(super) fn is_due(&self) -> bool {
        self.saved.elapsed() >= INTERVAL
    }

    pub(super) fn save(&mut self, position: &Position) -> io::Result<()> {
        self.saved = Instant::now();
        let mut file =
            tempfile::NamedTempFile::new_in(std::path::absolute(&self.path)?.with_file_name(""))?;
        file.write_all(&serde_json::to_vec(&(&self.job, position))?)?;
        file.as_file().sync_data()?;
        file.persist(&self.path).map(drop).map_err(|it| it.error)
    }

    pub(super) fn remove(&self) {
        // There may be none.
        let _ = fs::remove_file(&self.path);
    }
}

pub(super) fn with_suffix(file: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(file);
    name.push(suffix);
    name.into()
}
