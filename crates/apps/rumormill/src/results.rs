//! Finds and reads the results that the arguments of a command name.

use std::path::Path;

use anyhow::bail;
use rumormill_diff::ComparedCell;
use rumormill_harness::Error;
use rumormill_metrics::RunResult;
use rumormill_report::Index;
use rumormill_sweep::files::{
    index,
    result::{self, RESULT},
};

/// The directory of a result. `path` can also name its `result.json` or `index.json`.
///
/// # Errors
/// If `path` is another file, or does not exist. The message says what `command` expects.
pub(crate) fn directory<'a>(path: &'a Path, command: &str) -> Result<&'a Path, Error> {
    let name = path.display();
    if rumormill_load::files::find(path).is_some() {
        return Err(Error::BadInput(format!(
            "{name} is a load test, but {command} expects a run: repeat its steps with rumormill run and one of its files *-boot-1.toml"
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
