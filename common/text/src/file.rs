//! Reads text files: UTF-8, or UTF-16 after a byte order mark. It guesses no encoding.
//!
//! A byte that cannot be decoded does not fail [`read`], because it may stand in a comment. The parser of a format knows its
//! comments, and refuses a value that [`is_garbled`]. A file with a secret has no comments, so [`read_secret`] refuses it whole.
//! Each error about the encoding has the kind `InvalidData`.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use encoding_rs::UTF_8;

/// Bytes of the largest file.
const FILE_MAX: u64 = 16 << 20;

/// What to say of a value or a line that [`is_garbled`].
pub const GARBLED: &str = "has a byte that is no text in UTF-8, or Ctrl-Z: save the file as UTF-8";

/// Reads a file as [`decode`] does.
///
/// # Errors
/// The file cannot be read, is too large, or has a zero byte, as UTF-16 without a byte order mark does.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    let text = decode(&read_bytes(path)?);
    match text.lines().position(|line| line.contains('\0')) {
        Some(index) => Err(undecodable(index, "has a zero byte: save the whole file as UTF-8")),
        None => Ok(text),
    }
}

/// Reads a file with passwords, keys or a token. It keeps white space, which can be part of a password.
///
/// # Errors
/// As [`read`], or a line [`is_garbled`]. A garbled session secret would end all sessions, and different secrets could become equal.
pub fn read_secret(path: impl AsRef<Path>) -> io::Result<String> {
    let text = read(path)?;
    match text.lines().position(is_garbled) {
        Some(index) => Err(undecodable(index, GARBLED)),
        None => Ok(text),
    }
}

fn undecodable(line_index: usize, fault: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("line {} {fault}", line_index + 1))
}

/// Reads a secret that is one token, without the white space around it.
///
/// # Errors
/// As [`read_secret`], or the token is empty.
pub fn read_token(path: impl AsRef<Path>) -> io::Result<String> {
    match read_secret(path)?.trim() {
        "" => Err(io::Error::other("it is empty")),
        token => Ok(token.to_owned()),
    }
}

/// Reads a file that may be binary.
///
/// # Errors
/// The file cannot be read, or is too large.
pub fn read_bytes(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if File::open(path)?.take(FILE_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_MAX {
        return Err(io::Error::other(format!("it is larger than {} MiB", FILE_MAX >> 20)));
    }
    Ok(bytes)
}

/// Decodes UTF-8, or the encoding that a byte order mark names. In the result every line ends with `\n`.
pub fn decode(bytes: &[u8]) -> String {
    let (text, _, _) = UTF_8.decode(bytes);

    // Concatenated files have marks in the middle, where one would hide a key such as `sslQuorum`. Java ends a line at CR too.
    text.replace('\u{feff}', "").replace("\r\n", "\n").replace('\r', "\n")
}

/// Whether `text` has a character that stands for another: the one that [`decode`] puts for an invalid byte, or Ctrl-Z, which is
/// the substitute of ASCII. `copy` of Windows appends Ctrl-Z, and `dataDir=/data` with it would name another directory.
pub fn is_garbled(text: &str) -> bool {
    text.contains([char::REPLACEMENT_CHARACTER, '\x1a'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_gives_the_same_text() {
        let clean = "a=ü\n\nb=2\n";
        for end in ["\n", "\r\n", "\r"] {
            let plain = clean.replace('\n', end);
            let marked = format!("\u{feff}{plain}");
            for order in [u16::to_le_bytes, u16::to_be_bytes] {
                assert_eq!(decode(&marked.encode_utf16().flat_map(order).collect::<Vec<_>>()), clean);
            }
            for text in [marked, plain.replace('b', "\u{feff}b"), plain] {
                assert_eq!(decode(text.as_bytes()), clean);
            }
        }
    }

    #[test]
    fn an_invalid_byte_garbles_only_its_line() {
        let text = decode(b"# \xfc\ndataDir=/\xc3\xbc");
        assert_eq!(text.lines().map(is_garbled).collect::<Vec<_>>(), [true, false]);
        assert!(text.ends_with("dataDir=/ü"));
    }

    #[test]
    fn a_file_without_an_end_is_refused() {
        assert_eq!(read("/dev/zero").expect_err("too large").to_string(), "it is larger than 16 MiB");
    }
}
