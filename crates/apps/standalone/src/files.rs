//! The durable state: the cluster key, and a data directory with the node's generation and its own keys.

use std::{
    fs::{self, File, TryLockError},
    io::{self, ErrorKind, Read, Write},
    path::{self, Path, PathBuf},
};

use rumormill_net::tls::real::ClusterKey;
use rumormill_node::{Dictionary, MemberState, counter_floor};
use rumormill_text::decode;
use tempfile::NamedTempFile;

use crate::{
    Error,
    own_keys::{Contents, KeyFile, OwnKeys, Records},
};

/// The cluster key and the generation are a single short line each, so anything longer is invalid.
const MAX_READ_BYTES: u64 = 1024;

/// A data directory, which stays locked until this is dropped.
pub(crate) struct DataDir {
    id: u16,
    path: PathBuf,
    /// Named after the ID, so that a directory that changes hands can't supply another node's generation.
    generation_file: PathBuf,
    keys_file: PathBuf,
    /// The generation in which the node last ran here.
    last_generation: Option<u32>,
    /// The keys of earlier generations, until the next one begins.
    stored: Option<(KeyFile, Contents)>,
    /// Whether the user has chosen these keys over the cluster's, should they be out of date.
    is_trusted: bool,
    _lock: File,
}

/// What the seeds know of this node's earlier generations.
#[derive(Clone, Copy, Default)]
pub(crate) struct KnownGenerations {
    pub(crate) last: Option<u32>,
    /// How many more there may be that they don't know.
    pub(crate) margin: u32,
    /// Whether there are seeds, but none has answered.
    pub(crate) is_unanswered: bool,
}

impl DataDir {
    /// Locks and reads the directory, and refuses it if it is known to be out of date.
    pub(crate) fn open(path: &Path, id: u16, is_trusted: bool) -> Result<Self, Error> {
        let failed = || Error::failed_to(format!("open data directory {}", path.display()));
        let lock = fs::create_dir_all(path).and_then(|()| File::open(path)).map_err(failed())?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => Error::Locked(path.to_owned()),
            TryLockError::Error(error) => failed()(error),
        })?;

        let generation_file = path.join(format!("node-{id}.generation"));
        let parsed = read(&generation_file)?.map(|text| text.parse()).transpose();
        let mut last_generation = parsed.map_err(|_| Error::InvalidGeneration(generation_file.clone()))?;

        let keys_file = path.join(format!("node-{id}.keys"));
        let mut stored = None;
        if fs::exists(&keys_file).map_err(Error::failed_to(format!("read {}", keys_file.display())))? {
            let mut file = KeyFile::at(keys_file.clone());
            let contents = file.load(id)?;
            if let (Some(missed), false) = (contents.missed_generation, is_trusted) {
                return Err(Error::OutOfDate(path.to_owned(), missed));
            }
            last_generation = last_generation.max(Some(contents.generation));
            stored = Some((file, contents));
        }

        let path = path.to_owned();
        Ok(Self { id, path, generation_file, keys_file, last_generation, stored, is_trusted, _lock: lock })
    }

    pub(crate) const fn has_generation(&self) -> bool {
        self.last_generation.is_some()
    }

    /// Returns a generation above all earlier ones, unless the directory is out of date.
    pub(crate) fn choose_generation(&mut self, known: KnownGenerations) -> Result<u32, Error> {
        let mut stored = self.stored.take();
        if !self.is_trusted
            && let Some((_, stale)) = stored.take_if(|(_, keys)| Some(keys.generation) < self.last_generation)
        {
            self.set_aside(stale.generation)?;
        }

        let marked = stored.as_ref().and_then(|(_, contents)| contents.missed_generation);
        let missed = known.last.filter(|_| known.last > self.last_generation).max(marked);
        if let (Some(missed), Some((file, _)), false) = (missed, &mut stored, self.is_trusted) {
            file.mark_out_of_date(missed);
            return Err(Error::OutOfDate(self.path.clone(), missed));
        }

        let relies_on_seeds = missed.is_some() || self.last_generation.is_none();
        let last = self.last_generation.max(missed);
        let generation = match known.margin {
            margin @ 1.. if relies_on_seeds => last.unwrap_or(0).saturating_add(margin + 1),
            _ => last.map_or(0, |last| last.saturating_add(1)),
        };
        if MemberState::first_of_generation(generation).generation() != generation {
            return Err(Error::GenerationsExhausted);
        }

        if let Some((_, contents)) = &mut stored
            && (missed.is_some() || Some(contents.generation) < last)
        {
            tracing::warn!("trusting {}, although it is out of date", self.path.display());
            contents.records.supersede(counter_floor(generation));
        }
        self.stored = stored;
        Ok(generation)
    }

    /// Durably stores the chosen generation, and returns the stored keys.
    pub(crate) fn store_generation(&mut self, generation: u32) -> Result<OwnKeys, Error> {
        // The keys come first, so that a crash in between doesn't make them look stale.
        let path = &self.keys_file;
        let keys = match self.stored.take() {
            Some((mut file, Contents { mut records, .. })) => {
                file.begin_generation(self.id, generation, &mut records).map(|()| OwnKeys::new(file, records))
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
        Ok(keys)
    }

    /// Renames a keys file without which the node has run here. Its values could overwrite newer ones, or revive
    /// deleted keys.
    fn set_aside(&self, generation: u32) -> Result<(), Error> {
        let path = &self.keys_file;
        let mut aside = path.with_extension(format!("keys.{generation}.stale"));
        while aside.exists() {
            aside.add_extension("stale");
        }
        fs::rename(path, &aside).map_err(Error::failed_to(format!("rename {}", path.display())))?;
        tracing::warn!(
            "adopting this node's keys from its peers, because their file has missed a generation; it is now {}, and \
             may be the only copy of some keys",
            aside.display()
        );
        tracing::warn!(
            "to use it after all, stop the node, save the new {} (it has all later writes), put the old one in its \
             place and restart with `--trust-data-dir`",
            path.display()
        );
        Ok(())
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
    match File::open(path).and_then(|file| decode(file).take(MAX_READ_BYTES).read_to_end(&mut bytes)) {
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
