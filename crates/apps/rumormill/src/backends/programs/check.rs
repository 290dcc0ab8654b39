//! `check --program`: tests a recipe, the file that describes how to run an external program as a node and
//! parse its log.

use std::{fs::Permissions, os::unix::fs::PermissionsExt};

use rumormill_programs::{CheckReport, PatternCheck, Recipe};
use rumormill_protocol::{Error, ErrorKind};
use rumormill_sweep::files::failed;
use serde_json::{Value, json};

use super::protocol;
use crate::terminal::{interruption, output};

/// Tests a recipe with three nodes, and prints how often each pattern matched. Stops at the first step that
/// fails.
pub(crate) fn check(given: &str, json: bool) -> Result<(), Error> {
    let (name, recipe) = Recipe::load(&protocol(given))?;
    recipe.query_version()?;
    let warnings = recipe.warnings();
    let logs = tempfile::Builder::new()
        .prefix(&format!("rumormill-check-{name}-"))
        .permissions(Permissions::from_mode(0o700))
        .tempdir()
        .map_err(|error| failed("failed to create a log directory", &error))?;
    interruption::watch(true)?;
    let interrupted = interruption::flag();

    let checked =
        rumormill_programs::check(recipe, logs.path().to_owned(), interrupted, &mut output::print_note);
    let CheckReport { findings, failure } = match checked {
        Ok(checked) => checked,
        Err(error) if error.is_interrupted() => return Err(error),
        Err(error) => {
            let logs = logs.keep();
            return Err(error
                .with_kind(ErrorKind::Input)
                .hint(format!("see the logs in {}", logs.display())));
        }
    };

    if json {
        let passed = failure.is_none() && findings.iter().all(PatternCheck::passed);
        let patterns: Value = findings.iter().map(json_row).collect();
        output::print_json(&json!({"recipe": name, "passed": passed, "patterns": patterns}))?;
    } else {
        output::print(&findings.iter().map(row).collect::<String>())?;
    }
    for warning in warnings {
        output::print_warning(warning);
    }

    let problem = match failure {
        Some(failure) => {
            // The failure quotes a log excerpt, which needs its line breaks.
            failure.lines().for_each(output::print_note);
            "the recipe check failed"
        }
        None if findings.iter().all(PatternCheck::passed) => return Ok(()),
        None => "some of the recipe's patterns don't match as expected",
    };
    let logs = logs.keep();
    Err(Error::input(problem).hint(format!("see the logs in {}", logs.display())))
}

fn row(PatternCheck { key, lines, subject, is_subject_known }: &PatternCheck) -> String {
    match (lines, subject.as_str(), is_subject_known) {
        (0, ..) => format!("{key:15} no line matched\n"),
        (_, "", _) => format!("{key:15} {lines} lines matched\n"),
        (_, _, true) => format!("{key:15} {lines} lines matched, most recently for {subject}\n"),
        (_, _, false) => {
            format!("{key:15} {lines} lines matched, but \"{subject}\" is not a known node or write\n")
        }
    }
}

fn json_row(finding: &PatternCheck) -> Value {
    json!({"key": finding.key, "lines": finding.lines, "passed": finding.passed()})
}
