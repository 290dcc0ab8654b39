//! `diff` for the results of two load tests.

use std::path::Path;

use rumormill_harness::Error;
use rumormill_load::{SustainedLimit, files};
use rumormill_report::load_test::{LoadDiff, LoadResult};
use serde_json::json;

use super::{DiffArgs, list, print_json, refuse};
use crate::{
    exit_code::{DONE, LIMIT_BROKEN, NOT_COMPARABLE, NOT_VALID},
    terminal::output,
};

/// Whether the arguments name the result of a load test.
pub(super) fn is_requested(args: &DiffArgs) -> bool {
    [Some(&args.old), args.new.as_ref()].into_iter().flatten().any(|path| files::find(path).is_some())
}

/// Compares the sustained rates, prints the changes, and returns the exit code.
pub(super) fn compare(args: &DiffArgs, min_effect: Option<f64>) -> Result<u8, Error> {
    let Some(new_path) = args.new.as_ref().filter(|_| args.only.is_empty()) else {
        let problem = "diff compares the sustained rates of two load tests: give both directories, without --across and --only";
        return Err(Error::BadInput(problem.to_owned()));
    };
    let limits =
        args.require.iter().map(|text| SustainedLimit::parse(text, true)).collect::<Result<Vec<_>, _>>()?;
    let old = read(&args.old)?;
    let new = read(new_path)?;
    if !old.finished || !new.finished {
        let reasons = [format!("The {} load test ended early.", if old.finished { "new" } else { "old" })];
        return refuse(args, "not_valid", &reasons, &list("Not valid", &reasons)).map(|()| NOT_VALID);
    }
    let diff = match LoadDiff::new(&old, &new, min_effect) {
        Ok(diff) => diff,
        Err(reasons) => {
            return refuse(args, "not_comparable", &reasons, &list("Not comparable", &reasons))
                .map(|()| NOT_COMPARABLE);
        }
    };
    let mut broken = Vec::new();
    for change in &diff.variants {
        let limits = limits.iter().filter(|limit| !limit.is_kept(change.new, change.old));
        broken.extend(limits.map(|limit| format!("{}: {limit} is not kept.", change.name)));
    }
    // Without limits, each regression counts.
    let is_worse = if limits.is_empty() {
        diff.variants.iter().any(|change| change.is_regression)
    } else {
        !broken.is_empty()
    };
    if args.json {
        print_json(
            if is_worse { "regression" } else { "no_regression" },
            "diff",
            &json!(diff),
            &broken,
            &[],
        )?;
    } else if broken.is_empty() {
        output::print(&diff.text())?;
    } else {
        output::print(&(diff.text() + &list("Broken limits:", &broken)))?;
    }
    Ok(if is_worse { LIMIT_BROKEN } else { DONE })
}

fn read(path: &Path) -> Result<LoadResult, Error> {
    let file = files::find(path).ok_or_else(|| {
        Error::BadInput(format!(
            "{} has no {}: compare a load test only with another one",
            path.display(),
            LoadResult::NAME
        ))
    })?;
    files::read(&file)
}
