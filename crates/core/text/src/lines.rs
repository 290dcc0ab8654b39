//! Prepares a stream for the CSV parser, which has no limits and accepts misplaced quotes.

use std::{
    collections::VecDeque,
    io::{self, Chain, Read},
};

/// The maximum size of a row. It leaves room for escaping the largest value.
pub const MAX_ROW_BYTES: usize = 32 << 20;

/// Ends every line with `\n`, including the last one.
pub(crate) struct Lines<R> {
    text: Chain<R, &'static [u8]>,
    follows_return: bool,
    /// What was read from the start of the current row on. The caller removes the rows that it has finished.
    pub(crate) pending: VecDeque<u8>,
    /// Whether the caller has asked for more than the last line.
    pub(crate) is_past_end: bool,
}

impl<R: Read> Lines<R> {
    pub(crate) fn new(text: R) -> Self {
        Self {
            text: text.chain(&b"\n"[..]),
            follows_return: false,
            pending: VecDeque::new(),
            is_past_end: false,
        }
    }

    /// Replaces `\r\n` and `\r`, and returns the new length.
    fn normalize(&mut self, bytes: &mut [u8]) -> usize {
        if !self.follows_return && !bytes.contains(&b'\r') {
            return bytes.len();
        }

        let mut length = 0;
        for index in 0..bytes.len() {
            let byte = bytes[index];
            bytes[length] = if byte == b'\r' { b'\n' } else { byte };
            length += usize::from(!(self.follows_return && byte == b'\n'));
            self.follows_return = byte == b'\r';
        }
        length
    }
}

impl<R: Read> Read for Lines<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.pending.len() > MAX_ROW_BYTES {
            let problem = format!(
                "the row is longer than the limit of {} MiB, or has an unclosed quote",
                MAX_ROW_BYTES >> 20
            );
            return Err(io::Error::other(problem));
        }

        loop {
            let read = self.text.read(buffer)?;
            let length = self.normalize(&mut buffer[..read]);
            if length > 0 || read == 0 {
                self.pending.extend(&buffer[..length]);
                self.is_past_end = read == 0;
                return Ok(length);
            }
        }
    }
}
