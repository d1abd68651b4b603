//! Text files as editors and spreadsheets save them: with a byte order mark, or in another encoding than UTF-8.
//!
//! Every program reads the files that people write through these functions.

use std::io::{self, Read};

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// Returns the beginning of a file, or all of it, without the byte order mark of UTF-8.
///
/// # Errors
/// `InvalidData`, with advice, if the text is in UTF-16 or UTF-32.
pub fn without_mark(text: &[u8]) -> io::Result<&[u8]> {
    let encoding = match text {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => "UTF-32",
        [0xff, 0xfe, ..]
        | [0xfe, 0xff, ..]
        | [1..=0xff, 0, 1..=0xff, 0, ..]
        | [0, 1..=0xff, 0, 1..=0xff, ..] => "UTF-16",
        _ => return Ok(text.strip_prefix(UTF8_MARK).unwrap_or(text)),
    };
    Err(io::Error::new(
        io::ErrorKind::InvalidData,
        format!("the text is in {encoding}; save it as UTF-8"),
    ))
}

/// Returns the text of a whole file.
///
/// # Errors
/// `InvalidData` if it is not UTF-8. The message names the encoding, or the first line that is wrong.
pub fn decode(file: &[u8]) -> io::Result<&str> {
    let bytes = without_mark(file)?;
    str::from_utf8(bytes).map_err(|error| {
        let line = 1 + bytes[..error.valid_up_to()].iter().filter(|it| **it == b'\n').count();
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("line {line} is not UTF-8; save the file as UTF-8"),
        )
    })
}

/// The same as [`without_mark`] for a stream. It waits for the first four bytes.
///
/// # Errors
/// As [`without_mark`], or those of the stream.
pub fn skip_mark(mut input: impl Read) -> io::Result<impl Read> {
    let mut head = Vec::new();
    input.by_ref().take(4).read_to_end(&mut head)?;
    Ok(io::Cursor::new(without_mark(&head)?.to_vec()).chain(input))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leading_mark_is_dropped() {
        assert_eq!(decode("\u{feff}a\u{feff}".as_bytes()).unwrap(), "a\u{feff}");
        for text in ["", "a", "abcdef"] {
            let read =
                |file: String| io::read_to_string(skip_mark(file.as_bytes()).unwrap()).unwrap();
            assert_eq!(
                (read(format!("\u{feff}{text}")), read(text.into())),
                (text.into(), text.into())
            );
        }
    }

    #[test]
    fn other_encodings_are_named() {
        let files: [(&[u8], _); 5] = [
            (b"\xff\xfea\0", "UTF-16"),
            (b"\xfe\xff\0a", "UTF-16"),
            (b"a\0b\0", "UTF-16"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"a\ncaf\xe9\n", "line 2"),
        ];
        for (file, part) in files {
            assert!(decode(file).unwrap_err().to_string().contains(part), "{file:?}");
        }
    }
}
