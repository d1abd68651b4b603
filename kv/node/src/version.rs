//! The file `VERSION` of a data folder, which keeps an older program from misreading newer data.
//!
//! Engine and log have versions of their own, which cover their files. This one covers what is in them:
//! [`VERSION`]. A program raises it before it serves, and never lowers it. A folder without it has format 1.
//!
//! ```text
//! format 1
//! program 0.1.0
//! ```

use std::io;
use std::path::Path;

use engine::Error;
use wal::{Fs, OpenMode};

use crate::raw::format::VERSION;

/// Name of the file.
pub const VERSION_FILE: &str = "VERSION";

/// Version of this program.
const PROGRAM: &str = env!("CARGO_PKG_VERSION");

/// Maximum number of bytes that are read.
const BYTES_MAX: u64 = 4096;

/// Checks that this program understands a data folder. Returns the text that its [`VERSION_FILE`] must get before
/// anything is written; `None` if it is up to date.
///
/// # Errors
/// `Format` if the folder is newer or the file is damaged, and `Io`.
pub fn check_version(fs: &dyn Fs, folder: &Path) -> engine::Result<Option<String>> {
    let file = folder.join(VERSION_FILE);
    let own = format!("format {VERSION}\nprogram {PROGRAM}\n");
    let text = match read(fs, &file) {
        Ok(text) => text,
        Err(error)
            if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) =>
        {
            return Ok(Some(own));
        }
        Err(source) => return Err(Error::Io { action: "read the file", file, source }),
    };
    let field = |name| text.lines().find_map(|line| line.strip_prefix(name));
    let reason = match field("format ").and_then(|it| it.parse::<u32>().ok()).zip(field("program "))
    {
        Some((format, _)) if format <= VERSION => return Ok((format < VERSION).then_some(own)),
        Some((format, program)) => format!(
            "a downgrade is not possible: tinykv {program} has written data of format {format} here, and this \
             is tinykv {PROGRAM}, which knows format {VERSION}. Nothing was changed. Use {program} or newer, or \
             restore a backup into an empty folder"
        ),
        None => "the file VERSION is damaged: remove it if no newer program has used the folder"
            .to_owned(),
    };
    Err(Error::Format { folder: folder.to_owned(), reason })
}

fn read(fs: &dyn Fs, path: &Path) -> io::Result<String> {
    let file = fs.open(path, OpenMode::Read)?;
    let mut bytes = vec![0; file.len()?.min(BYTES_MAX) as usize];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
