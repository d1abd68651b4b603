//! The files of an LSM engine: names, and the manifest.
//!
//! ```text
//! MANIFEST        the files that count; replaced as a whole
//! 00000001.log    batches that are not in tables yet
//! 00000002.tab    a table
//! ```
//!
//! `MANIFEST` is lines of text, of which the last is the CRC of those before it:
//!
//! ```text
//! next 5              no file that was ever made has this number or a higher one
//! flushed 1234        batches up to this one are in tables
//! log 1               logs, oldest first
//! log 4
//! table 2 0 default   tables: number, level, column family
//! table 3 6 lock
//! crc 12345678
//! ```
//!
//! A log or table that the manifest does not name is a leftover of a crash, and is removed.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use wal::OpenMode;

use super::frame::LOG_HEAD;
use super::version::LEVELS;
use crate::folder::{Folder, corrupt, with_crc};
use crate::{Cf, Result};

/// A table in the manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Listed {
    pub(super) id: u64,
    pub(super) level: usize,
    pub(super) cf: Cf,
}

/// The live files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Manifest {
    /// No file that was ever made has this number or a higher one.
    pub(super) next: u64,
    /// Batches up to this one are in tables.
    pub(super) flushed: u64,
    /// Ascending.
    pub(super) logs: Vec<u64>,
    pub(super) tables: Vec<Listed>,
}

impl Manifest {
    fn encode(&self) -> Vec<u8> {
        let mut text = format!("next {}\nflushed {}\n", self.next, self.flushed);
        for log in &self.logs {
            let _ = writeln!(text, "log {log}");
        }
        for table in &self.tables {
            let _ = writeln!(text, "table {} {} {}", table.id, table.level, table.cf);
        }
        with_crc(text)
    }

    fn parse(lines: &[String]) -> Option<Manifest> {
        let mut manifest = Manifest::default();
        for line in lines {
            let (name, value) = line.split_once(' ')?;
            match name {
                "next" => manifest.next = value.parse().ok()?,
                "flushed" => manifest.flushed = value.parse().ok()?,
                "log" => manifest.logs.push(value.parse().ok()?),
                "table" => {
                    let mut parts = value.split(' ');
                    let id = parts.next()?.parse().ok()?;
                    let level = parts.next()?.parse().ok().filter(|&level| level < LEVELS)?;
                    let cf = Cf::from_name(parts.next()?)?;
                    manifest.tables.push(Listed { id, level, cf });
                }
                _ => return None,
            }
        }
        manifest.logs.is_sorted().then_some(manifest)
    }

    fn names(&self, extension: &str, id: u64) -> bool {
        match extension {
            "log" => self.logs.contains(&id),
            _ => self.tables.iter().any(|table| table.id == id),
        }
    }
}

impl Folder {
    pub(super) fn log(&self, id: u64) -> PathBuf {
        self.path.join(format!("{id:08}.log"))
    }

    pub(super) fn table(&self, id: u64) -> PathBuf {
        self.path.join(format!("{id:08}.tab"))
    }

    pub(super) fn lsm_manifest(&self) -> PathBuf {
        self.path.join("MANIFEST")
    }

    /// Returns the live files; `None` if the folder is new.
    pub(super) fn read_files(&self) -> Result<Option<Manifest>> {
        let path = self.lsm_manifest();
        let Some(lines) = self.read_text(&path)? else {
            return match self.list()?.iter().any(|name| self.has_data(name)) {
                true => Err(corrupt(&path, 0, "the file is missing")),
                false => Ok(None),
            };
        };
        let parsed = Manifest::parse(&lines);
        parsed.map(Some).ok_or_else(|| corrupt(&path, 0, "a line is not understood"))
    }

    /// A table, or a log with frames: without a manifest, only logs that hold nothing are leftovers.
    fn has_data(&self, name: &Path) -> bool {
        match kind(name) {
            Some("tab") => true,
            Some("log") => {
                let mut bytes = [0; 8];
                let file = self.fs.open(&self.path.join(name), OpenMode::Read);
                file.is_ok_and(|file| {
                    file.read_at(&mut bytes, LOG_HEAD as u64).is_ok() && bytes != [0; 8]
                })
            }
            _ => false,
        }
    }

    /// Replaces the manifest. Sets `unsure` on a failure after which the new one may be in place.
    pub(super) fn write_files(&self, manifest: &Manifest, unsure: &mut bool) -> Result<()> {
        let path = self.lsm_manifest();
        let staged = self.stage(&path, &manifest.encode())?;
        *unsure = true;
        self.promote(&staged, &path)?;
        *unsure = false;
        Ok(())
    }

    /// Removes what a crash left: files that are not named. Returns how many there were. New files get higher numbers:
    /// bytes of an old file of the same number would look valid in a new one.
    pub(super) fn sweep_files(&self, manifest: &mut Manifest) -> Result<usize> {
        let mut removed = 0;
        for name in self.list()? {
            let keep = match kind(&name) {
                Some("tmp") => false,
                Some(kind @ ("log" | "tab")) => {
                    number(&name).is_none_or(|id| manifest.names(kind, id))
                }
                _ => true,
            };
            if !keep {
                // A number beyond all that can be reached is not one of ours.
                if let Some(id) = number(&name).filter(|&id| id < u64::MAX / 2) {
                    manifest.next = manifest.next.max(id + 1);
                }
                self.remove(&self.path.join(&name))?;
                removed += 1;
            }
        }
        Ok(removed)
    }

    /// The numbers of all files with an extension, ascending.
    pub(super) fn numbers(&self, extension: &str) -> Result<Vec<u64>> {
        let names = self.list()?;
        let of_kind = names.iter().filter(|name| kind(name) == Some(extension));
        let mut numbers: Vec<u64> = of_kind.filter_map(|name| number(name)).collect();
        numbers.sort_unstable();
        numbers.dedup();
        Ok(numbers)
    }
}

fn kind(name: &Path) -> Option<&str> {
    name.extension().and_then(|extension| extension.to_str())
}

fn number(name: &Path) -> Option<u64> {
    name.file_stem().and_then(|stem| stem.to_str()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_comes_back() {
        let manifest = Manifest {
            next: 9,
            flushed: 77,
            logs: vec![3, 8],
            tables: vec![
                Listed { id: 4, level: 0, cf: Cf::Default },
                Listed { id: 7, level: 6, cf: Cf::Expiry },
            ],
        };
        let text = String::from_utf8(manifest.encode()).unwrap();
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        lines.pop();
        assert_eq!(Manifest::parse(&lines), Some(manifest));
        for line in ["table 1 7 default", "table 1 1 other", "log x", "what 1", "log"] {
            assert_eq!(Manifest::parse(&[line.to_owned()]), None, "{line}");
        }
    }
}
