//! The terminal output of a synthetic epidemic.

use rumormill_metrics::{EpidemicResult, EpidemicTheory, Rounds, StandardErrors};
use rumormill_report::Detail;

use crate::support::{epidemic, render, row};

#[test]
fn measured_and_theoretical_values_are_in_the_same_row() {
    let result = epidemic(EpidemicResult {
        spread: "push".into(),
        fanout: 1,
        calls: "rounds".into(),
        stop: "never".into(),
        repetitions: 2,
        rounds_to_100: Rounds::over(vec![18.0, 19.0]),
        copies_per_node: 7.96,
        theory: EpidemicTheory {
            rounds_to_100: Some(17.8735),
            rounds_formula: Some("log2 N + ln N + 1".into()),
            ..EpidemicTheory::default()
        },
        ..EpidemicResult::default()
    });

    let text = render(&result.into(), Detail::Summary);
    for setting in ["spread=push", "fanout=1", "calls=rounds", "stop=never"] {
        assert!(text.contains(setting), "{text}");
    }
    assert_eq!(row(&text, "all know"), ["18.50", "0.5000", "0.7071", "19.00", "2", "17.87"]);
    assert_eq!(row(&text, "50% know"), ["–", "–", "–", "–", "0", "–"]);
    assert_eq!(row(&text, "copies per node until the last arrival"), ["7.960", "0", "–"]);
    assert!(text.contains("log2 N + ln N + 1"));
    assert!(!text.contains("e^-traffic"));
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    for word in ["bandwidth", "detection"] {
        assert!(!text.contains(word), "{text}");
    }
}

#[test]
fn small_residues_have_enough_digits() {
    let result = epidemic(EpidemicResult {
        repetitions: 100,
        residue: 4.0e-6,
        k: Some(3),
        standard_errors: StandardErrors { residue: 1.0e-7, ..StandardErrors::default() },
        theory: EpidemicTheory { residue_predicted_from_traffic: Some(0.0022), ..EpidemicTheory::default() },
        ..EpidemicResult::default()
    });

    let text = render(&result.into(), Detail::Summary);
    assert_eq!(row(&text, "residue (fraction never informed)"), ["4.0e-6", "1.0e-7", "–"]);
    assert_eq!(row(&text, "e^-traffic"), ["0.0022"]);
    assert!(text.contains("k=3"));
}
