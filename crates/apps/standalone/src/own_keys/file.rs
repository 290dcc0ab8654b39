//! The redb database that holds a node's own keys.

use std::{
    io,
    path::{Path, PathBuf},
};

use redb::{Builder, Database, ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction};

use super::records::{Changes, Record, Records};
use crate::Error;

/// Each key's [`Record`]. Users have stored both tables, so any change needs a migration.
const RECORDS: TableDefinition<&str, (u64, Option<&[u8]>)> = TableDefinition::new("records");
/// The ID of the node that owns the records, and the last generation in which it kept them up to date.
const OWNER: TableDefinition<(), (u16, u32)> = TableDefinition::new("owner");

/// The records are only read at startup, so this just has to hold the pages that commits touch.
const CACHE_BYTES: usize = 16 << 20;

pub(crate) struct KeyFile {
    path: PathBuf,
    /// `None` after an I/O error, which redb only recovers from by reopening.
    database: Option<Database>,
}

impl KeyFile {
    /// Makes an empty file hold no keys.
    pub(crate) fn initialize(path: &Path, id: u16, generation: u32) -> io::Result<()> {
        let database = builder().create(path).map_err(|error| to_io(error.into()))?;
        Self { path: path.to_owned(), database: Some(database) }.set_owner(id, generation)
    }

    /// Refers to a file, which is opened by the first write.
    pub(crate) const fn at(path: PathBuf) -> Self {
        Self { path, database: None }
    }

    /// Verifies the file's checksums, and returns its generation and its records.
    pub(crate) fn load(&mut self, id: u16) -> Result<(u32, Records), Error> {
        let path = &self.path;
        match read(path) {
            Ok((_, (owner, _), _)) if owner != id => Err(Error::ForeignKeys(path.clone(), owner)),
            Ok((database, (_, generation), records)) => {
                self.database = Some(database);
                Ok((generation, records))
            }
            Err(redb::Error::Io(error)) if error.raw_os_error().is_some() => {
                Err(Error::failed_to(format!("read {}", path.display()))(error))
            }
            Err(_) => Err(Error::DamagedKeys(path.clone())),
        }
    }

    pub(crate) fn set_owner(&mut self, id: u16, generation: u32) -> io::Result<()> {
        self.write(|transaction| {
            transaction.open_table(RECORDS)?;
            transaction.open_table(OWNER)?.insert((), (id, generation))?;
            Ok(())
        })
    }

    pub(super) fn commit(&mut self, changes: &Changes) -> io::Result<()> {
        self.write(|transaction| {
            let mut table = transaction.open_table(RECORDS)?;
            for (key, change) in changes {
                match change {
                    Some(record) => table.insert(&**key, (record.after, record.value.as_deref()))?,
                    None => table.remove(&**key)?,
                };
            }
            Ok(())
        })
    }

    /// Runs a transaction, which is on disk when this returns.
    fn write(&mut self, fill: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>) -> io::Result<()> {
        let attempt = || {
            let database = self.database.take().map_or_else(|| builder().open(&self.path), Ok)?;
            let mut transaction = database.begin_write()?;
            // Otherwise redb would take damage to the last commit for a crash during it, and silently roll it back.
            transaction.set_two_phase_commit(true);
            fill(&transaction)?;
            transaction.commit()?;
            self.database = Some(database);
            Ok(())
        };
        attempt().map_err(to_io)
    }
}

fn read(path: &Path) -> Result<(Database, (u16, u32), Records), redb::Error> {
    let database = builder().open(path)?;
    let transaction = database.begin_read()?;
    let owner = transaction.open_table(OWNER)?.get(())?.map(|owner| owner.value());
    let owner = owner.ok_or_else(|| io::Error::from(io::ErrorKind::InvalidData))?;
    let mut records = Records::default();
    for row in transaction.open_table(RECORDS)?.iter()? {
        let (key, record) = row?;
        let (after, value) = record.value();
        records.insert(key.value().into(), Record { after, value: value.map(Into::into) });
    }
    Ok((database, owner, records))
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder.set_cache_size(CACHE_BYTES).set_check_integrity_on_open(true);
    builder
}

fn to_io(error: redb::Error) -> io::Error {
    match error {
        redb::Error::Io(error) => error,
        other => io::Error::other(other.to_string()),
    }
}
