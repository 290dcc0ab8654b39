//! Tries a recipe, and prints what it found.

use rumormill_harness::{ClusterError, Error};
use rumormill_programs::{CheckReport, PatternFinding, Recipe};
use rumormill_sweep::files::failed;
use serde_json::{Value, json};

use super::protocol;
use crate::terminal::{interruption, output};

/// Tests a recipe with three nodes, and prints how often each pattern matched. Stops at the first step that fails.
pub(crate) fn check(given: &str, json: bool) -> Result<(), Error> {
    let (name, recipe) = Recipe::load(&protocol(given))?;
    let questions = recipe.open_questions();
    let logs = tempfile::Builder::new()
        .prefix(&format!("rumormill-check-{name}-"))
        .tempdir()
        .map_err(|error| failed("cannot make a directory for the logs", &error))?;
    interruption::watch(true)?;
    let interrupted = interruption::flag();
    let checked =
        rumormill_programs::check(recipe, logs.path().to_owned(), interrupted, &mut output::print_error);
    let CheckReport { findings, failure } = match checked {
        Ok(checked) => checked,
        Err(ClusterError::Interrupted) => return Err(ClusterError::Interrupted.into()),
        Err(error) => {
            let logs = logs.keep();
            return Err(Error::BadInput(format!("{error}\nThe logs are in {}", logs.display())));
        }
    };
    if json {
        let passed = failure.is_none() && findings.iter().all(PatternFinding::is_good);
        let patterns: Value = findings.iter().map(json_row).collect();
        output::print_json(&json!({"recipe": name, "passed": passed, "patterns": patterns}))?;
    } else {
        output::print(&findings.iter().map(row).collect::<String>())?;
    }
    for question in questions {
        output::print_error(question);
    }
    let problem = match failure {
        Some(failure) => {
            for line in failure.lines() {
                output::print_error(line);
            }
            "the check failed".to_owned()
        }
        None if findings.iter().all(PatternFinding::is_good) => return Ok(()),
        None => "some patterns do not work".to_owned(),
    };
    let logs = logs.keep();
    Err(Error::BadInput(format!("{problem}, and all logs are in {}", logs.display())))
}

/// The result of one pattern, as a line.
fn row(PatternFinding { key, lines, about, is_known }: &PatternFinding) -> String {
    match (lines, about.as_str(), is_known) {
        (0, ..) => format!("{key:15} no line matched\n"),
        (_, "", _) => format!("{key:15} {lines} lines matched\n"),
        (_, _, true) => format!("{key:15} {lines} lines matched, the last one names {about}\n"),
        (_, _, false) => format!("{key:15} {lines} lines matched, but \"{about}\" is no node and no write\n"),
    }
}

fn json_row(finding: &PatternFinding) -> Value {
    json!({"key": finding.key, "lines": finding.lines, "passed": finding.is_good()})
}
