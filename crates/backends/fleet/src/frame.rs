//! Message framing: a 4-byte length, the postcard payload, and a newline. The newline is needed because
//! `srun` line-buffers output.

use std::{
    fmt::Display,
    io::{self, BufRead, ErrorKind, Read, Write},
};

use rumormill_protocol::Error;
use serde::{Serialize, de::DeserializeOwned};

/// Maximum length of a message. The longest one is an inspection of thousands of nodes.
const MAX_BYTES: usize = 64 << 20;

const LENGTH_BYTES: usize = 4;

/// Maximum length of a line before the first message. Longer lines are split.
pub(crate) const MAX_LINE_BYTES: u64 = 4 << 10;

/// Maximum number of lines before the first message.
const MAX_LINES: usize = 1_000;

/// Prefix of an agent's first line, followed by its version.
const OPENING: &str = "\0rumormill agent: ";

const LINE_END: u8 = b'\n';

pub(crate) fn write(stream: &mut impl Write, message: &impl Serialize) -> io::Result<()> {
    let mut bytes = vec![0; LENGTH_BYTES];
    postcard::to_extend(message, &mut bytes).map_err(invalid_data_error)?;
    let length = bytes.len() - LENGTH_BYTES;
    if length > MAX_BYTES {
        return Err(invalid_data_error(format!("{length} bytes exceed the size limit")));
    }

    bytes[..LENGTH_BYTES].copy_from_slice(&(length as u32).to_be_bytes());
    bytes.push(LINE_END);
    stream.write_all(&bytes)?;
    stream.flush()
}

pub(crate) fn read<T: DeserializeOwned>(stream: &mut impl Read) -> io::Result<T> {
    decode(&read_bytes(stream, MAX_BYTES)?)
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    postcard::from_bytes(bytes).map_err(invalid_data_error)
}

/// Reads a message without decoding it.
pub(crate) fn read_bytes(stream: &mut impl Read, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut length = [0; LENGTH_BYTES];
    stream.read_exact(&mut length).map_err(|_| eof_error())?;
    let length = u32::from_be_bytes(length) as usize;
    if length > bytes_max.min(MAX_BYTES) {
        return Err(invalid_data_error("the length prefix exceeds the size limit"));
    }

    // Grow the buffer as data arrives, so that a bogus length can't force a large allocation.
    let mut bytes = Vec::new();
    stream.by_ref().take(length as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() <= length {
        return Err(eof_error());
    }

    bytes.pop();
    Ok(bytes)
}

/// Writes the line that precedes an agent's messages.
pub(crate) fn open(stream: &mut impl Write, version: &str) -> io::Result<()> {
    stream.write_all(format!("{OPENING}{version}\n").as_bytes())
}

/// Reads an agent's opening line and returns its version. Earlier output, such as a login banner, goes to
/// `log`.
pub(crate) fn read_greeting(stream: &mut impl BufRead, log: impl Fn(&str)) -> Result<String, Error> {
    read_marked_line(stream, OPENING, log)
}

/// Reads up to the first line containing `mark` and returns the rest of that line. Earlier text goes to
/// `log`.
pub(crate) fn read_marked_line(
    stream: &mut impl BufRead,
    mark: &str,
    log: impl Fn(&str),
) -> Result<String, Error> {
    for _ in 0..MAX_LINES {
        let mut line = Vec::new();
        stream.by_ref().take(MAX_LINE_BYTES).read_until(LINE_END, &mut line)?;
        if line.is_empty() {
            return Err(eof_error().into());
        }

        let line = String::from_utf8_lossy(&line);
        let (text, marked) = line.split_once(mark).map_or((&*line, None), |(text, rest)| (text, Some(rest)));
        if !text.trim().is_empty() {
            log(text.trim_end());
        }
        if let Some(marked) = marked {
            return Ok(marked.trim_end().to_owned());
        }
    }

    Err(Error::failed("the host printed too much output before the agent started")
        .hint("check its shell startup files"))
}

fn eof_error() -> io::Error {
    io::Error::new(ErrorKind::UnexpectedEof, "connection closed")
}

fn invalid_data_error(why: impl Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("invalid message: {why}"))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[test]
    fn text_before_the_first_message_is_logged() {
        let mut stream = b"Welcome to web-3\n\nYou have mail.".to_vec();
        open(&mut stream, "rumormill 1").expect("writing to a Vec succeeds");
        for message in ["one", "two\n", ""] {
            write(&mut stream, &message).expect("writing to a Vec succeeds");
        }

        let mut stream = stream.as_slice();
        let logged = RefCell::new(Vec::new());
        let version = read_greeting(&mut stream, |line| logged.borrow_mut().push(line.to_owned()));
        assert_eq!(version.expect("an agent"), "rumormill 1");
        assert_eq!(logged.into_inner(), ["Welcome to web-3", "You have mail."]);
        assert_eq!([(); 3].map(|()| read::<String>(&mut stream).expect("a message")), ["one", "two\n", ""]);
        assert_eq!(read::<String>(&mut stream).map_err(|error| error.kind()), Err(ErrorKind::UnexpectedEof));
    }

    #[test]
    fn text_and_truncated_messages_are_errors() {
        let kind = |mut bytes: &[u8]| read::<String>(&mut bytes).map_err(|error| error.kind());
        assert_eq!(kind(b"hello\n"), Err(ErrorKind::InvalidData), "its length would be 1.7 GB");

        let mut truncated = Vec::new();
        write(&mut truncated, &"one").expect("writing to a Vec succeeds");
        truncated.pop();
        assert_eq!(kind(&truncated), Err(ErrorKind::UnexpectedEof));

        assert!(read_greeting(&mut io::BufReader::new(io::repeat(b'x')), |_| ()).is_err());
        assert!(read_greeting(&mut b"Permission denied\n".as_slice(), |_| ()).is_err());
    }
}
