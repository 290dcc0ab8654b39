//! The redb database that holds a node's own keys.

use std::{
    io,
    path::{Path, PathBuf},
};

use redb::{
    Builder, Database, ReadableDatabase, ReadableTable, TableDefinition, TableError, WriteTransaction,
};

use super::records::{Changes, Record, Records};
use crate::Error;

/// Each key's [`Record`]. Users have stored these tables, so any change needs a migration.
const RECORDS: TableDefinition<&str, (u64, Option<&[u8]>)> = TableDefinition::new("records");
/// The ID of the node that owns the records, and the last generation in which it kept them up to date.
const OWNER: TableDefinition<(), (u16, u32)> = TableDefinition::new("owner");
/// Exists while the file is out of date, and holds the generation in which its node ran without it.
const MISSED: TableDefinition<(), u32> = TableDefinition::new("missed");

/// The records are only read at startup, so this just has to hold the pages that commits touch.
const CACHE_BYTES: usize = 16 << 20;

pub(crate) struct KeyFile {
    path: PathBuf,
    /// `None` after an I/O error, which redb only recovers from by reopening.
    database: Option<Database>,
}

/// What a file holds.
pub(crate) struct Contents {
    owner: u16,
    /// The last generation in which the node used the file.
    pub(crate) generation: u32,
    /// See [`KeyFile::mark_out_of_date`].
    pub(crate) missed_generation: Option<u32>,
    pub(crate) records: Records,
}

impl KeyFile {
    /// Makes an empty file hold no keys.
    pub(crate) fn initialize(path: &Path, id: u16, generation: u32) -> io::Result<()> {
        let database = builder().create(path).map_err(|error| to_io(error.into()))?;
        Self { path: path.to_owned(), database: Some(database) }.begin_generation(
            id,
            generation,
            &mut Records::default(),
        )
    }

    /// Refers to a file, which is opened by the first write.
    pub(crate) const fn at(path: PathBuf) -> Self {
        Self { path, database: None }
    }

    /// Verifies the file's checksums, and reads it.
    pub(crate) fn load(&mut self, id: u16) -> Result<Contents, Error> {
        let path = &self.path;
        match read(path) {
            Ok((_, Contents { owner, .. })) if owner != id => Err(Error::ForeignKeys(path.clone(), owner)),
            Ok((database, contents)) => {
                self.database = Some(database);
                Ok(contents)
            }
            Err(error) if is_corruption(&error) => Err(Error::DamagedKeys(path.clone())),
            Err(error) => Err(Error::failed_to(format!("open {}", path.display()))(to_io(error))),
        }
    }

    /// Declares the file up to date for this generation, and saves the changes to its records.
    pub(crate) fn begin_generation(
        &mut self,
        id: u16,
        generation: u32,
        records: &mut Records,
    ) -> io::Result<()> {
        self.write(|transaction| {
            transaction.open_table(OWNER)?.insert((), (id, generation))?;
            transaction.delete_table(MISSED)?;
            save(transaction, &records.take_unsaved())
        })
    }

    /// Records that the node has run in this generation without the file. Peers can forget that, or be unreachable at
    /// the next start.
    pub(crate) fn mark_out_of_date(&mut self, missed_generation: u32) {
        let marked = self.write(|transaction| {
            transaction.open_table(MISSED)?.insert((), missed_generation)?;
            Ok(())
        });
        if let Err(error) = marked {
            tracing::warn!("failed to mark {} as out of date: {error}", self.path.display());
        }
    }

    pub(super) fn commit(&mut self, changes: &Changes) -> io::Result<()> {
        self.write(|transaction| save(transaction, changes))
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

fn save(transaction: &WriteTransaction, changes: &Changes) -> Result<(), redb::Error> {
    let mut table = transaction.open_table(RECORDS)?;
    for (key, change) in changes {
        match change {
            Some(record) => table.insert(&**key, (record.after, record.value.as_deref()))?,
            None => table.remove(&**key)?,
        };
    }
    Ok(())
}

fn read(path: &Path) -> Result<(Database, Contents), redb::Error> {
    let database = builder().open(path)?;
    let transaction = database.begin_read()?;
    let owner = transaction.open_table(OWNER)?.get(())?.map(|owner| owner.value());
    let (owner, generation) = owner.ok_or_else(|| io::Error::from(io::ErrorKind::InvalidData))?;
    let missed_generation = match transaction.open_table(MISSED) {
        Err(TableError::TableDoesNotExist(_)) => None,
        table => table?.get(())?.map(|generation| generation.value()),
    };

    let mut records = Records::default();
    for row in transaction.open_table(RECORDS)?.iter()? {
        let (key, record) = row?;
        let (after, value) = record.value();
        records.insert(key.value().into(), Record { after, value: value.map(Into::into) });
    }
    Ok((database, Contents { owner, generation, missed_generation, records }))
}

fn is_corruption(error: &redb::Error) -> bool {
    match error {
        redb::Error::Io(error) => {
            matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
        }
        other => matches!(other, redb::Error::Corrupted(_)),
    }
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
