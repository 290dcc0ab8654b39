//! The only durable state: the cluster key and the node's generation.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read, Write},
    path::{self, Path, PathBuf},
};

use rumormill_net::tls::real::ClusterKey;
use rumormill_node::{Dictionary, MemberState};
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
};
use tempfile::NamedTempFile;

use crate::Error;

/// Both files are a single short line, so anything longer is invalid.
const MAX_READ_BYTES: u64 = 1024;

/// A data directory, which stays locked until this is dropped.
pub(crate) struct DataDir {
    /// Named after the ID, so that a directory that changes hands can't supply another node's generation.
    generation_file: PathBuf,
    _lock: File,
}

impl DataDir {
    pub(crate) fn lock(path: &Path, id: u16) -> Result<Self, Error> {
        let failed = || Error::failed_to(format!("open data directory {}", path.display()));
        let lock = fs::create_dir_all(path).and_then(|()| File::open(path)).map_err(failed())?;

        match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Self { generation_file: path.join(format!("node-{id}.generation")), _lock: lock }),
            Err(Errno::WOULDBLOCK) => Err(Error::Locked(path.to_owned())),
            Err(error) => Err(failed()(error.into())),
        }
    }

    /// Returns the generation in which the node last ran, if it has run here before.
    pub(crate) fn last_generation(&self) -> Result<Option<u32>, Error> {
        let parsed = read(&self.generation_file)?.map(|text| text.parse()).transpose();
        parsed.map_err(|_| Error::InvalidGeneration(self.generation_file.clone()))
    }

    /// Durably stores the generation that follows `last`, and returns it.
    pub(crate) fn begin_generation(&self, last: Option<u32>) -> Result<u32, Error> {
        let generation = last.map_or(0, |last| last.saturating_add(1));
        if MemberState::first_of_generation(generation).generation() != generation {
            return Err(Error::GenerationsExhausted);
        }

        let path = &self.generation_file;
        write(path, &generation.to_string(), |file| Ok(file.persist(path)?))
            .map_err(Error::failed_to(format!("write {}", path.display())))?;
        Ok(generation)
    }
}

/// Creates a random key, unless the file exists.
pub(crate) fn create_key(path: &Path) -> io::Result<()> {
    if path.exists() {
        return Ok(());
    }

    let ClusterKey(bytes) = ClusterKey::generate().map_err(io::Error::other)?;
    let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    match write(path, &digits, |file| Ok(file.persist_noclobber(path)?)) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        written => written,
    }
}

pub(crate) fn read_key(path: &Path) -> Result<ClusterKey, Error> {
    let text = read(path)?.ok_or_else(|| Error::MissingKey(path.to_owned()))?;
    parse_key(&text).ok_or_else(|| Error::InvalidKey(path.to_owned()))
}

fn parse_key(text: &str) -> Option<ClusterKey> {
    let digits: Vec<u32> = text.chars().map(|digit| digit.to_digit(16)).collect::<Option<_>>()?;
    let (pairs, []) = digits.as_chunks() else { return None };
    let bytes: Vec<u8> = pairs.iter().map(|[high, low]| (high * 16 + low) as u8).collect();
    bytes.try_into().ok().map(ClusterKey)
}

/// Returns a file's trimmed contents, or `None` if it doesn't exist.
fn read(path: &Path) -> Result<Option<String>, Error> {
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take(MAX_READ_BYTES).read_to_end(&mut bytes)) {
        Ok(_) => Ok(Some(String::from_utf8_lossy(&bytes).trim().to_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::failed_to(format!("read {}", path.display()))(error)),
    }
}

/// Writes a line atomically and durably, with mode 0600. `persist` moves the temporary file to `path`.
fn write(path: &Path, line: &str, persist: impl FnOnce(NamedTempFile) -> io::Result<File>) -> io::Result<()> {
    let mut directory = path::absolute(path)?;
    directory.pop();
    fs::create_dir_all(&directory)?;
    let opened = File::open(&directory)?;

    let mut file = NamedTempFile::new_in(&directory)?;
    writeln!(file, "{line}")?;
    file.as_file().sync_all()?;
    persist(file)?;
    opened.sync_all()
}

pub(crate) fn read_dictionary(path: &Path) -> Result<Dictionary, Error> {
    const MAX_BYTES: usize = 1 << 20;

    let mut bytes = Vec::new();
    let length = File::open(path)
        .and_then(|file| file.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes))
        .map_err(Error::failed_to(format!("read {}", path.display())))?;
    Dictionary::new(bytes)
        .filter(|_| length <= MAX_BYTES)
        .ok_or_else(|| Error::InvalidDictionary(path.to_owned()))
}
