//! The limits of `--require` as JUnit XML, which CI systems show as tests.

use maud::html;
use rumormill_metrics::{LimitResult, RunResult};
use rumormill_protocol::printable;

/// The limits of one variant of one run.
#[derive(Clone, Debug)]
pub struct Suite {
    /// The names of the scenario, the run and the variant.
    pub name: String,
    /// One test for each.
    pub limits: Vec<LimitResult>,
    /// The reason why the metrics cannot be trusted. All tests then end with an error.
    pub error: Option<String>,
}

impl Suite {
    /// One suite for each variant. `run` is the directory of the run in a sweep, or empty.
    pub fn from_result(result: &RunResult, run: &str) -> Vec<Self> {
        let verdict = &result.verdict;
        let reasons: Vec<_> = verdict.reasons.iter().map(|reason| reason.text.as_str()).collect();
        let error = (!verdict.status.is_valid())
            .then(|| format!("The result is {}. {}", verdict.status, reasons.join(" ")));
        let name =
            if run.is_empty() { result.scenario.clone() } else { format!("{}/{run}", result.scenario) };
        if result.variants.is_empty() {
            return vec![Self { name, limits: Vec::new(), error }];
        }
        let variants = result.variants.iter();
        variants
            .map(|variant| Self {
                name: format!("{name}/{}", variant.name),
                limits: variant.limits.clone(),
                error: error.clone(),
            })
            .collect()
    }
}

/// The file with these suites. A suite without limits gets one test for its verdict.
pub fn write(suites: &[Suite]) -> String {
    let verdict = [LimitResult::new(&"the result is valid", None)];
    let mut text = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"rumormill\">\n".to_owned();
    for Suite { name, limits, error } in suites {
        let name = printable(name);
        let tests = if limits.is_empty() { &verdict[..] } else { limits };
        let errors = if error.is_some() { tests.len() } else { 0 };
        let failures = tests.iter().filter(|test| !test.kept && error.is_none()).count();
        let suite = html! {
            testsuite name=(name) tests=(tests.len()) failures=(failures) errors=(errors) {
                @for test in tests {
                    "\n  "
                    testcase classname=(name) name=(printable(&test.limit)) {
                        @if let Some(reason) = error {
                            error message=(printable(reason)) {}
                        } @else if let Some(problem) = &test.problem {
                            failure message=(printable(problem)) {}
                        }
                    }
                }
                "\n"
            }
        };
        text += &suite.into_string();
        text.push('\n');
    }
    text + "</testsuites>\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_that_is_not_valid_passes_no_test() {
        let limits =
            vec![LimitResult::new(&"a <= 1", None), LimitResult::new(&"b < 2", Some("It is \"3\".".into()))];
        let suite = Suite { name: "s".into(), limits, error: None };
        let valid = write(std::slice::from_ref(&suite));
        assert!(valid.contains(r#"tests="2" failures="1" errors="0""#), "{valid}");
        assert!(valid.contains(r#"name="b &lt; 2"><failure message="It is &quot;3&quot;.">"#), "{valid}");
        let saturated = write(&[Suite { error: Some("Busy.".into()), ..suite }]);
        assert_eq!(saturated.matches("<error message=\"Busy.\">").count(), 2, "{saturated}");
    }
}
