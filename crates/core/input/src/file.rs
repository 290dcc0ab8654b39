//! Hashes and decompresses a file as it is read.

use std::io::{self, Cursor, Read};

use flate2::read::MultiGzDecoder;
use ring::digest::Context;
use rumormill_protocol::{Error, ErrorKind};

/// Adds everything that is read to a hash.
pub(crate) struct Hashing<'a, R> {
    pub(crate) file: R,
    pub(crate) hash: &'a mut Context,
}

impl<R: Read> Read for Hashing<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read(buffer)?;
        self.hash.update(&buffer[..length]);
        Ok(length)
    }
}

/// Formats a hash like `sha256sum`.
pub(crate) fn hex(hash: Context) -> String {
    hash.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Decompresses gzip and zstd, and passes anything else through.
pub(crate) fn decompress<'a>(mut file: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut magic = Vec::new();
    file.by_ref().take(4).read_to_end(&mut magic)?;
    let whole = Cursor::new(magic.clone()).chain(file);

    Ok(match magic[..] {
        [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(whole)),
        // The output of `pzstd` starts with a skippable frame.
        [0x28, 0xb5, 0x2f, 0xfd] | [0x50..=0x5f, 0x2a, 0x4d, 0x18] => Box::new(zstd::Decoder::new(whole)?),
        _ => Box::new(whole),
    })
}

/// Turns an I/O error into invalid input, and leaves other errors as they are.
pub(crate) fn blame_file(error: Error, what: &str, hint: &str) -> Error {
    if error.kind == ErrorKind::Input { error } else { Error::input(error.message).context(what).hint(hint) }
}
