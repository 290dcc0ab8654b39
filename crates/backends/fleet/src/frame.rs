//! Messages on a stream of bytes. Each has a length of four bytes before its content, and a line end after it. `srun`
//! holds back output that does not end a line.

use std::{
    fmt::Display,
    io::{self, BufRead, ErrorKind, Read, Write},
};

use serde::{Serialize, de::DeserializeOwned};

/// Maximum length of a message. The longest one is an inspection of thousands of nodes.
const BYTES_MAX: usize = 64 << 20;

/// Size of the length before each message.
const LENGTH_BYTES: usize = 4;

/// Maximum length of a line before the first message. Longer lines are split.
pub(crate) const LINE_BYTES_MAX: u64 = 4 << 10;

/// Maximum number of lines before the first message.
const LINES_MAX: usize = 1_000;

/// The beginning of an agent's first line. The agent's version follows.
const OPENING: &str = "\0rumormill agent: ";

const LINE_END: u8 = b'\n';

pub(crate) fn write(stream: &mut impl Write, message: &impl Serialize) -> io::Result<()> {
    let mut bytes = postcard::to_extend(message, vec![0; LENGTH_BYTES]).map_err(invalid_data_error)?;
    let length = bytes.len() - LENGTH_BYTES;
    if length > BYTES_MAX {
        return Err(invalid_data_error(format!("a message of {length} bytes is too long")));
    }
    bytes[..LENGTH_BYTES].copy_from_slice(&(length as u32).to_be_bytes());
    bytes.push(LINE_END);
    stream.write_all(&bytes)?;
    stream.flush()
}

pub(crate) fn read<T: DeserializeOwned>(stream: &mut impl Read) -> io::Result<T> {
    decode(&read_bytes(stream, BYTES_MAX)?)
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    postcard::from_bytes(bytes).map_err(invalid_data_error)
}

/// Reads a message without decoding it.
pub(crate) fn read_bytes(stream: &mut impl Read, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut length = [0; LENGTH_BYTES];
    stream.read_exact(&mut length).map_err(|_| eof_error())?;
    let length = u32::from_be_bytes(length) as usize;
    if length > bytes_max.min(BYTES_MAX) {
        return Err(invalid_data_error("it is not a message"));
    }
    // The buffer grows with the data, so a wrong length takes no memory.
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

/// Reads the line that precedes an agent's messages, and returns the agent's version. A host can print other text before,
/// such as the greeting of a shell. `log` receives its lines.
pub(crate) fn read_opening(stream: &mut impl BufRead, log: impl Fn(&str)) -> io::Result<String> {
    read_marked_line(stream, OPENING, log)
}

/// Reads lines until one has the mark, and returns the text after the mark. `log` receives all text before it.
pub(crate) fn read_marked_line(
    stream: &mut impl BufRead,
    mark: &str,
    log: impl Fn(&str),
) -> io::Result<String> {
    for _ in 0..LINES_MAX {
        let mut line = Vec::new();
        stream.by_ref().take(LINE_BYTES_MAX).read_until(LINE_END, &mut line)?;
        if line.is_empty() {
            return Err(eof_error());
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
    Err(io::Error::other("its host prints text without end"))
}

fn eof_error() -> io::Error {
    io::Error::new(ErrorKind::UnexpectedEof, "its connection has ended")
}

fn invalid_data_error(why: impl Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("a message is not valid: {why}"))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[test]
    fn text_before_the_first_message_is_no_message() {
        let mut stream = b"Welcome to web-3\n\nYou have mail.".to_vec();
        open(&mut stream, "rumormill 1").expect("a vector takes everything");
        for message in ["one", "two\n", ""] {
            write(&mut stream, &message).expect("a vector takes everything");
        }
        let mut stream = stream.as_slice();
        let logged = RefCell::new(Vec::new());
        let version = read_opening(&mut stream, |line| logged.borrow_mut().push(line.to_owned()));
        assert_eq!(version.expect("an agent"), "rumormill 1");
        assert_eq!(logged.into_inner(), ["Welcome to web-3", "You have mail."]);
        assert_eq!([(); 3].map(|()| read::<String>(&mut stream).expect("a message")), ["one", "two\n", ""]);
        assert_eq!(read::<String>(&mut stream).map_err(|error| error.kind()), Err(ErrorKind::UnexpectedEof));
    }

    #[test]
    fn text_and_cut_messages_are_errors() {
        let kind = |mut bytes: &[u8]| read::<String>(&mut bytes).map_err(|error| error.kind());
        assert_eq!(kind(b"hello\n"), Err(ErrorKind::InvalidData), "its length would be 1.7 GB");
        let mut cut = Vec::new();
        write(&mut cut, &"one").expect("a vector takes everything");
        cut.pop();
        assert_eq!(kind(&cut), Err(ErrorKind::UnexpectedEof));
        assert!(read_opening(&mut io::BufReader::new(io::repeat(b'x')), |_| ()).is_err());
        assert!(read_opening(&mut b"Permission denied\n".as_slice(), |_| ()).is_err());
    }
}
