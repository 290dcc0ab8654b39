//! Finds and reads the results that the arguments of a command name.

use std::{
    fs::{self, File},
    io::{ErrorKind, Read},
    path::Path,
};

use anyhow::{Context, bail};
use rumormill_diff::ComparedCell;
use rumormill_harness::Error;
use rumormill_metrics::{Record, RunResult};
use rumormill_report::{Index, Kept, read_exports};
use rumormill_sweep::files::{
    index, inside,
    result::{self, RESULT},
};
use serde_json::Value;

/// Limit for the size of a file.
const FILE_BYTES_MAX: u64 = 256 << 20;

/// The directory of a result. `path` can also name its `result.json` or `index.json`.
///
/// # Errors
/// If `path` is another file, or does not exist. The message says what `command` expects.
pub(crate) fn directory<'a>(path: &'a Path, command: &str) -> Result<&'a Path, Error> {
    let name = path.display();
    if rumormill_load::files::find(path).is_some() {
        return Err(Error::BadInput(format!(
            "{name} is a load test, but {command} expects a run: \
             repeat its steps with rumormill run and one of its files *-boot-1.toml"
        )));
    }
    if path.is_dir() {
        return Ok(path);
    }
    if !path.exists() {
        return Err(Error::BadInput(format!(
            "{name} does not exist: give {command} the directory of a run, such as one in runs/"
        )));
    }
    let parent = path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
    if path.ends_with(RESULT) || path.ends_with(Index::NAME) {
        return Ok(parent);
    }
    let mut advice = if parent.join(RESULT).exists() || parent.join(Index::NAME).exists() {
        format!("give {}", parent.display())
    } else {
        "rumormill run makes one in runs/".to_owned()
    };
    if path.extension().is_some_and(|extension| extension == "html") {
        advice += ", or open this page in a browser";
    }
    Err(Error::BadInput(format!("{name} is a file, but {command} expects the directory of a run: {advice}")))
}

/// Reads the result in the directory of one run.
pub(crate) fn read_run(directory: &Path) -> Result<RunResult, Error> {
    let path = directory.join(RESULT);
    result::read(&path).map_err(|problem| {
        Error::BadInput(format!("{}: {problem}; give the directory of one run", path.display()))
    })
}

/// Reads the cells of a result from a file, or from the directory of a run or matrix.
pub(crate) fn read_cells(path: &Path) -> anyhow::Result<Vec<ComparedCell>> {
    let file = if path.is_dir() { path.join(RESULT) } else { path.to_owned() };
    if file.exists() || !path.is_dir() {
        match result::read(&file) {
            Ok(result) => return Ok(vec![ComparedCell { name: String::new(), runs: vec![result] }]),
            Err(problem) => bail!("{problem}; give the directory of a run, or its {RESULT}"),
        }
    }
    let Some(index) = index::read(path)? else {
        bail!("holds no {RESULT}, nor the {} of a matrix: give the directory of a run", Index::NAME);
    };
    let mut cells: Vec<ComparedCell> = Vec::new();
    for run in index.runs {
        let file = path.join(&run.directory).join(RESULT);
        // An interrupted matrix has no files for unfinished runs.
        if !file.exists() {
            continue;
        }
        let result = result::read(&file)?;
        match cells.iter_mut().find(|cell| cell.name == run.cell) {
            Some(cell) => cell.runs.push(result),
            None => cells.push(ComparedCell { name: run.cell, runs: vec![result] }),
        }
    }
    if cells.is_empty() {
        bail!("holds no finished run");
    }
    Ok(cells)
}

/// The histograms of all runs of a result, as far as they are readable.
pub(crate) fn read_records(path: &Path) -> Vec<Record> {
    let home = if path.is_dir() { path } else { path.parent().unwrap_or(path) };
    let runs = index::read(home).ok().flatten().into_iter().flat_map(|index| index.runs);
    let directories = runs.map(|run| home.join(run.directory)).chain([home.to_owned()]);
    directories
        .filter_map(|directory| StoredRun::read(&directory).ok())
        .flat_map(|run| run.kept.records)
        .collect()
}

/// The data of a run in its directory.
pub(crate) struct StoredRun {
    pub(crate) result: RunResult,
    /// The text of `result.json`.
    pub(crate) json: String,
    pub(crate) kept: Kept,
}

impl StoredRun {
    pub(crate) fn read(path: &Path) -> Result<Self, Error> {
        let (result, json) = Self::result(path).map_err(|why| {
            Error::BadInput(format!("{} is not a readable result: {why}", path.join(RESULT).display()))
        })?;
        let kept = read_exports(&result, |name| read(path, name).map_err(std::io::Error::other))
            .map_err(|why| Error::BadInput(format!("in {}: {why}", path.display())))?;
        Ok(Self { result, json, kept })
    }

    fn result(path: &Path) -> anyhow::Result<(RunResult, String)> {
        let text =
            String::from_utf8(read(path, RESULT)?.context("it is not there; give the directory of a run")?)?;
        let json: Value = serde_json::from_str(&text)?;
        Ok((RunResult::read(&json)?, text))
    }
}

/// Reads a file of the run, if it exists.
pub(crate) fn read(directory: &Path, name: &str) -> anyhow::Result<Option<Vec<u8>>> {
    let path = inside::path(directory, name)?;
    match fs::metadata(&path) {
        Ok(found) if !found.is_file() => bail!("it is not a file"),
        Ok(found) if found.len() > FILE_BYTES_MAX => bail!("it is too large"),
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
    }
    let mut content = Vec::new();
    File::open(&path)?.take(FILE_BYTES_MAX).read_to_end(&mut content)?;
    Ok(Some(content))
}
