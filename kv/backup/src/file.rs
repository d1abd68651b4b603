//! The file of one backup.
//!
//! ```text
//!  file    | "tinykvbk" | version u32 | block | ... | block | manifest block | its offset u64 |
//!  block   | length u32 | crc u32 | plain length u32, LZ4 block |
//! ```
//!
//! Numbers are little-endian. The CRC-32C starts from the block's offset, so that a block is wrong in any other
//! place. A block holds changes in MessagePack, ascending: `[key, value]`, where a value of `nil` removes the key
//! of the base. The manifest is MessagePack with names.

use std::io::Cursor;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use wal::{File, Fs, OpenMode};

use crate::error::{Error, Result};
use crate::record::{Consistency, Key, Totals, Value};
use crate::stream::{self, Stream};

const MAGIC: [u8; 8] = *b"tinykvbk";
const VERSION: u32 = 1;

/// Bytes of the magic and the version.
const HEAD_BYTES: u64 = 12;

/// Plain bytes after which a block ends.
const BLOCK_BYTES: usize = 256 << 10;

/// Bytes after which the file is synced. A store on the same disk would wait behind a larger sync.
const SYNC_BYTES: u64 = 8 << 20;

/// Maximum length of a block in bytes: the largest value fits.
const BLOCK_BYTES_MAX: usize = 1 << 30;

/// Description of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Its number in the folder, from 1.
    pub number: u64,
    /// The earlier backup to which it adds changes; `None` for a full one.
    pub base: Option<u64>,
    /// Time at which it was taken, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Its guarantee.
    pub consistency: Consistency,
    /// Totals of what a restore yields.
    pub totals: Totals,
    /// Number of keys that its own file sets or removes.
    pub changes: u64,
    /// Size of those changes in the file, in bytes.
    pub bytes: u64,
}

/// Writes a file.
pub(crate) struct Writer {
    file: Arc<dyn File>,
    path: PathBuf,
    offset: u64,
    block: Vec<u8>,
}

/// Reads a file.
pub(crate) struct Reader {
    file: Arc<dyn File>,
    path: PathBuf,
    len: u64,
}

impl Writer {
    pub(crate) fn create(fs: &dyn Fs, path: &Path) -> Result<Writer> {
        let file = fs.open(path, OpenMode::CreateNew).map_err(Error::io(path))?;
        let mut writer = Writer { file, path: path.to_owned(), offset: 0, block: Vec::new() };
        writer.append(&[&MAGIC, &VERSION.to_le_bytes()])?;
        Ok(writer)
    }

    /// Adds the next change.
    pub(crate) fn add(&mut self, key: &Key, value: Option<&Value>) -> Result<()> {
        rmp_serde::encode::write(&mut self.block, &(key, value))
            .expect("writing to memory does not fail");
        if self.block.len() >= BLOCK_BYTES { self.end_block() } else { Ok(()) }
    }

    /// Sets the size in the manifest, appends it, and syncs the file.
    pub(crate) fn finish(mut self, manifest: &mut Manifest) -> Result<()> {
        self.end_block()?;
        let offset = self.offset;
        manifest.bytes = offset - HEAD_BYTES;
        self.block = rmp_serde::to_vec_named(manifest).expect("writing to memory does not fail");
        self.end_block()?;
        self.append(&[&offset.to_le_bytes()])?;
        self.sync()
    }

    fn sync(&self) -> Result<()> {
        self.file.sync_data().map_err(Error::io(&self.path))
    }

    fn end_block(&mut self) -> Result<()> {
        if self.block.is_empty() {
            return Ok(());
        }
        let packed = lz4_flex::block::compress_prepend_size(&self.block);
        self.block.clear();
        let len = u32::try_from(packed.len()).expect("a value is smaller than 4 GiB");
        self.append(&[&len.to_le_bytes(), &crc(self.offset, &packed).to_le_bytes(), &packed])
    }

    fn append(&mut self, parts: &[&[u8]]) -> Result<()> {
        let bytes = parts.concat();
        self.file.write_all_at(&bytes, self.offset).map_err(Error::io(&self.path))?;
        let before = self.offset;
        self.offset += bytes.len() as u64;
        if before / SYNC_BYTES < self.offset / SYNC_BYTES {
            return self.sync();
        }
        Ok(())
    }
}

impl Reader {
    /// Opens a file, and reads its manifest.
    pub(crate) fn open(fs: &dyn Fs, path: &Path) -> Result<(Reader, Manifest)> {
        let file = fs.open(path, OpenMode::Read).map_err(Error::io(path))?;
        let len = file.len().map_err(Error::io(path))?;
        let reader = Reader { file, path: path.to_owned(), len };
        if reader.array(0)? != MAGIC {
            return Err(reader.corrupt(0, "it is not a backup of tinykv"));
        }
        let version = u32::from_le_bytes(reader.array(8)?);
        if version != VERSION {
            return Err(Error::Invalid(format!(
                "{}: the backup has format version {version}, and this program knows {VERSION}: use the \
                 program that wrote it, or a newer one",
                path.display()
            )));
        }
        let offset = u64::from_le_bytes(reader.array(len - 8)?);
        let (block, _) = reader.block(offset)?;
        let manifest = rmp_serde::from_slice(&block)
            .map_err(|_| reader.corrupt(offset, "the manifest is not valid"))?;
        Ok((reader, manifest))
    }

    /// Returns the changes of the file with this manifest.
    pub(crate) fn changes(self, manifest: &Manifest) -> Stream<'static, Key, Option<Value>> {
        let end = HEAD_BYTES.saturating_add(manifest.bytes);
        let (mut block, mut offset, mut next) = (Cursor::new(Vec::new()), 0, HEAD_BYTES);
        stream::from_fn(move || {
            if block.position() == block.get_ref().len() as u64 {
                if next >= end {
                    return Ok(None);
                }
                let (plain, after) = self.block(next)?;
                (block, offset, next) = (Cursor::new(plain), next, after);
            }
            rmp_serde::from_read(&mut block)
                .map(Some)
                .map_err(|_| self.corrupt(offset, "a record is not valid"))
        })
    }

    /// Returns the plain bytes of a block, and the offset after it.
    fn block(&self, offset: u64) -> Result<(Vec<u8>, u64)> {
        let len = u32::from_le_bytes(self.array(offset)?);
        let expected = u32::from_le_bytes(self.array(offset + 4)?);
        let packed = self.read(offset + 8, len as usize)?;
        if crc(offset, &packed) != expected {
            return Err(self.corrupt(offset, "the CRC of a block is wrong"));
        }
        let sized = lz4_flex::block::uncompressed_size(&packed).ok();
        let sized = sized.filter(|(len, _)| *len <= BLOCK_BYTES_MAX);
        let plain = sized.and_then(|(len, rest)| lz4_flex::block::decompress(rest, len).ok());
        let plain = plain.ok_or_else(|| self.corrupt(offset, "a block cannot be decompressed"))?;
        Ok((plain, offset + 8 + u64::from(len)))
    }

    fn array<const N: usize>(&self, offset: u64) -> Result<[u8; N]> {
        Ok(self.read(offset, N)?.try_into().expect("N bytes were read"))
    }

    fn read(&self, offset: u64, len: usize) -> Result<Vec<u8>> {
        if len > BLOCK_BYTES_MAX || offset.saturating_add(len as u64) > self.len {
            return Err(
                self.corrupt(offset.min(self.len), "the file is cut off, or a length is wrong")
            );
        }
        let mut bytes = vec![0; len];
        self.file.read_exact_at(&mut bytes, offset).map_err(Error::io(&self.path))?;
        Ok(bytes)
    }

    fn corrupt(&self, offset: u64, reason: &'static str) -> Error {
        Error::Corrupt { file: self.path.clone(), offset, reason }
    }
}

fn crc(offset: u64, packed: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&offset.to_le_bytes()), packed)
}
