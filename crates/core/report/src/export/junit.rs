//! Thresholds as JUnit XML, which CI systems display as tests.

use maud::html;
use rumormill_results::{Status, printable};

use crate::layout::Layout;

/// One test per threshold and row, or a single one for the status if there are no thresholds. In an invalid
/// or stopped result, every test is an error.
pub fn render(layout: &Layout) -> String {
    let Layout { scenario, status, .. } = layout;
    let mut tests = Vec::new();
    for result in &layout.thresholds {
        for check in &result.checks {
            let failure = (!check.passed).then(|| {
                format!(
                    "{} {}: {}{}",
                    Status::Fail,
                    result.threshold,
                    result.show(check),
                    result.explanation()
                )
            });
            tests.push((format!("{scenario}/{}", check.row), result.threshold.to_string(), failure));
        }
    }
    if tests.is_empty() {
        tests.push((scenario.clone(), "the result is valid".to_owned(), None));
    }

    let is_invalid = !status.is_valid();
    let errors = if is_invalid { tests.len() } else { 0 };
    let failures = tests.iter().filter(|(.., failure)| failure.is_some() && !is_invalid).count();

    let suites = html! {
        testsuites name="rumormill" {
            "\n"
            testsuite name=(printable(scenario)) tests=(tests.len()) failures=(failures) errors=(errors) {
                @for (class, name, failure) in &tests {
                    "\n  "
                    testcase classname=(printable(class)) name=(printable(name)) {
                        @if is_invalid {
                            error message={ (status) ": see the warnings in the suite's output" } {}
                        } @else if let Some(message) = failure {
                            failure message=(printable(message)) {}
                        }
                    }
                }
                "\n  "
                system-out {
                    @for (warning, line) in layout.warnings.iter().zip(layout.warning_lines()) {
                        (printable(&format!("{} (rows: {})", line.text, warning.rows.join(", ")))) "\n"
                    }
                    (status)
                }
                "\n"
            }
            "\n"
        }
    };
    format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{}\n", suites.into_string())
}
