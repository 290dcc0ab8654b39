//! The durable state: the cluster key, and a data directory with the node's generation and its own keys.

use std::{
    fs::{self, File, TryLockError},
    io::{self, ErrorKind, Read, Write},
    path::{self, Path, PathBuf},
};

use rumormill_net::tls::real::ClusterKey;
use rumormill_node::{Dictionary, MemberState};
use tempfile::NamedTempFile;

use crate::{
    Error,
    own_keys::{KeyFile, OwnKeys, Records},
};

/// The cluster key and the generation are a single short line each, so anything longer is invalid.
const MAX_READ_BYTES: u64 = 1024;

/// A data directory, which stays locked until this is dropped.
pub(crate) struct DataDir {
    id: u16,
    /// Named after the ID, so that a directory that changes hands can't supply another node's generation.
    generation_file: PathBuf,
    keys_file: PathBuf,
    /// The keys of earlier generations, until the next one begins.
    stored: Option<(KeyFile, Records)>,
    _lock: File,
}

impl DataDir {
    pub(crate) fn lock(path: &Path, id: u16) -> Result<Self, Error> {
        let failed = || Error::failed_to(format!("open data directory {}", path.display()));
        let lock = fs::create_dir_all(path).and_then(|()| File::open(path)).map_err(failed())?;

        match lock.try_lock() {
            Ok(()) => Ok(Self {
                id,
                generation_file: path.join(format!("node-{id}.generation")),
                keys_file: path.join(format!("node-{id}.keys")),
                stored: None,
                _lock: lock,
            }),
            Err(TryLockError::WouldBlock) => Err(Error::Locked(path.to_owned())),
            Err(TryLockError::Error(error)) => Err(failed()(error)),
        }
    }

    /// Reads the directory. Returns the generation in which the node last ran, if it has run here before.
    pub(crate) fn load(&mut self) -> Result<Option<u32>, Error> {
        let parsed = read(&self.generation_file)?.map(|text| text.parse()).transpose();
        let last = parsed.map_err(|_| Error::InvalidGeneration(self.generation_file.clone()))?;
        let path = &self.keys_file;
        if !fs::exists(path).map_err(Error::failed_to(format!("read {}", path.display())))? {
            return Ok(last);
        }

        let mut file = KeyFile::at(path.clone());
        let (generation, records) = file.load(self.id)?;
        if last.is_none_or(|last| last <= generation) {
            self.stored = Some((file, records));
            return Ok(Some(generation));
        }

        // The node has run without this file, so its values could overwrite newer ones, or revive deleted keys.
        let aside = path.with_extension(format!("keys.{generation}.stale"));
        fs::rename(path, &aside).map_err(Error::failed_to(format!("rename {}", path.display())))?;
        tracing::warn!(
            "adopting this node's keys from its peers, because their file has missed a generation; it is now {}",
            aside.display()
        );
        Ok(last)
    }

    /// Durably stores the generation that follows `last`. Returns it, along with the stored keys.
    pub(crate) fn begin_generation(&mut self, last: Option<u32>) -> Result<(u32, OwnKeys), Error> {
        let generation = last.map_or(0, |last| last.saturating_add(1));
        if MemberState::first_of_generation(generation).generation() != generation {
            return Err(Error::GenerationsExhausted);
        }

        // The keys come first, so that a crash in between doesn't make them look stale.
        let path = &self.keys_file;
        let keys = match self.stored.take() {
            Some((mut file, records)) => {
                file.set_owner(self.id, generation).map(|()| OwnKeys::new(file, records))
            }
            None => write(path, |file| {
                KeyFile::initialize(file.path(), self.id, generation)?;
                Ok(file.persist(path)?)
            })
            .map(|()| OwnKeys::new(KeyFile::at(path.clone()), Records::default())),
        };
        let keys = keys.map_err(Error::failed_to(format!("write {}", path.display())))?;

        let path = &self.generation_file;
        write(path, |file| Ok(with_line(file, &generation.to_string())?.persist(path)?))
            .map_err(Error::failed_to(format!("write {}", path.display())))?;
        Ok((generation, keys))
    }
}

/// Creates a random key, unless the file exists.
pub(crate) fn create_key(path: &Path) -> io::Result<()> {
    if path.exists() {
        return Ok(());
    }

    let ClusterKey(bytes) = ClusterKey::generate().map_err(io::Error::other)?;
    let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    match write(path, |file| Ok(with_line(file, &digits)?.persist_noclobber(path)?)) {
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

/// Creates a file atomically and durably, with mode 0600. `persist` fills and syncs a temporary file, and moves it to
/// `path`.
fn write(path: &Path, persist: impl FnOnce(NamedTempFile) -> io::Result<File>) -> io::Result<()> {
    let mut directory = path::absolute(path)?;
    directory.pop();
    fs::create_dir_all(&directory)?;
    let opened = File::open(&directory)?;

    persist(NamedTempFile::new_in(&directory)?)?;
    opened.sync_all()
}

fn with_line(mut file: NamedTempFile, line: &str) -> io::Result<NamedTempFile> {
    writeln!(file, "{line}")?;
    file.as_file().sync_all()?;
    Ok(file)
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
