//! Keeps parsed events on disk, so that memory doesn't grow with the length of a trace.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, BufWriter, Read, Write},
    iter,
    marker::PhantomData,
    os::unix::fs::FileExt,
    sync::Arc,
};

use serde::{Serialize, de::DeserializeOwned};

/// Starts a new pass over a finished spool.
pub(super) type Source<T> = Arc<dyn Fn() -> Box<dyn Iterator<Item = T>> + Send + Sync>;

/// A zstd stream of items, each encoded with postcard and preceded by its length.
///
/// It lives in an unnamed temporary file, so every run replays exactly what was validated, even if the trace came
/// from a pipe or has changed since.
pub(super) struct Spool<T>(BufWriter<zstd::Encoder<'static, File>>, PhantomData<T>);

impl<T: Serialize + DeserializeOwned + 'static> Spool<T> {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self(BufWriter::new(zstd::Encoder::new(tempfile::tempfile()?, 1)?), PhantomData))
    }

    pub(super) fn push(&mut self, item: &T) -> io::Result<()> {
        // Most events fit, so the vector rarely grows.
        let mut encoded = Vec::with_capacity(256);
        postcard::to_extend(item, &mut encoded).map_err(io::Error::other)?;
        self.0.write_all(&encoded.len().to_le_bytes())?;
        self.0.write_all(&encoded)
    }

    pub(super) fn finish(self) -> io::Result<Source<T>> {
        let file = Arc::new(self.0.into_inner()?.finish()?);
        Ok(Arc::new(move || {
            let decoder = zstd::Decoder::new(SharedFile { file: file.clone(), offset: 0 });
            let mut stream = BufReader::new(decoder.expect("zstd accepts its default settings"));
            Box::new(iter::from_fn(move || next(&mut stream).expect("only this process can open the file")))
        }))
    }
}

fn next<T: DeserializeOwned>(stream: &mut impl BufRead) -> io::Result<Option<T>> {
    if stream.fill_buf()?.is_empty() {
        return Ok(None);
    }

    let mut length = [0; size_of::<usize>()];
    stream.read_exact(&mut length)?;
    let mut encoded = vec![0; usize::from_le_bytes(length)];
    stream.read_exact(&mut encoded)?;
    postcard::from_bytes(&encoded).map(Some).map_err(io::Error::other)
}

/// A reader with its own position, so that parallel runs can share the file.
struct SharedFile {
    file: Arc<File>,
    offset: u64,
}

impl Read for SharedFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read_at(buffer, self.offset)?;
        self.offset += length as u64;
        Ok(length)
    }
}
