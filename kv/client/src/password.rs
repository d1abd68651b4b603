//! Passwords in files. Programs take none on the command line, which every user of a machine can read.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};

use proto::Password;

/// Maximum length of a password in bytes.
const BYTES_MAX: usize = 4096;

/// Reads a password: the first line of a file.
///
/// # Errors
/// If the file cannot be read, or the line is empty or longer than 4096 bytes.
pub fn read_password(path: &str) -> io::Result<Password> {
    let mut line = Vec::new();
    let file = proto::text::skip_mark(File::open(path)?)?;
    BufReader::new(file.take(BYTES_MAX as u64 + 2)).read_until(b'\n', &mut line)?;
    while line.pop_if(|byte| matches!(byte, b'\r' | b'\n')).is_some() {}
    if line.is_empty() || line.len() > BYTES_MAX {
        let reason = format!("its first line must be a password of 1 to {BYTES_MAX} bytes");
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    }
    Ok(Password::new(line))
}
