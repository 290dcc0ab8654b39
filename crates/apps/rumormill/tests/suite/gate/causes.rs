//! A failed `diff` names each regression once, and says what is behind it.

use std::fs;

use rumormill_results::metric;

use super::{dir, failed_diff, library_command, run};
use crate::{
    common::Json,
    measured::Measured,
    support::{normalized_stdout, output, raw_command, summary},
};

/// More frequent probes cost pings, and the headers of their packets.
#[test]
fn every_format_names_the_message_types_that_grew_most() {
    let directory = dir();
    let dir = directory.path();
    let options = "run --on sim --nodes 8 --rate 1 --duration 10s";
    run(dir, &format!("{options} --out old"), 0);
    run(
        dir,
        &format!("{options} --set node.protocol_period=200ms --set node.probe_timeout=100ms --out new"),
        0,
    );
    fs::copy(dir.join("old/summary.json"), dir.join("baseline.json")).expect("it was saved");

    let [old, new] = ["old", "new"].map(|out| summary(&dir.join(out)).rows.remove(0).metrics);
    let growth = |part| new.or_zero(part) - old.or_zero(part);
    let mut types = metric::BANDWIDTH_FOR.parts();
    types.sort_by(|&left, &right| growth(right).total_cmp(&growth(left)));

    // The two largest are overhead, so the largest message type follows.
    let first_message =
        types.iter().position(|part| !metric::OVERHEAD_TYPES.contains(&part.suffix().expect("a type")));
    let types = [types[0], types[1], types[first_message.expect("pings are messages")]];

    let found = Json::parse(output(dir, "diff baseline.json new --json").stdout);
    let listed = found["diff"]["grew_most"].items();
    assert_eq!(listed.len(), 3, "{found}");
    for (entry, part) in listed.iter().zip(&types) {
        assert_eq!(entry["metric"], part.name().as_str());
        assert_eq!(entry["new"].number() - entry["old"].number(), growth(*part));
    }

    for options in ["--out diff", "--markdown", "--threshold bandwidth<1B/s", "--threshold bandwidth<=+10%"] {
        let text = normalized_stdout(&mut raw_command(dir, &format!("diff baseline.json new {options}")), 1);
        assert_eq!(text.matches("bandwidth-mean").count(), 1, "{text}");
        assert_eq!(text.matches("bandwidth-for-").count(), 3, "{text}");
        for part in &types {
            assert!(text.contains(&format!("+{}", part.unit.show(growth(*part)))), "{text}");
        }
    }
    for file in ["summary.md", "report.html"] {
        let text = fs::read_to_string(dir.join("diff").join(file)).expect("it was saved");
        assert!(text.contains("grew most") && !text.contains(r#"data-chart="cdf""#), "{file}");
    }
    assert!(!normalized_stdout(&mut raw_command(dir, "diff old old"), 0).contains("grew most"));
}

/// Nine points make more rows than a report shows the histograms of.
#[test]
fn the_report_overlays_the_distributions_of_a_failed_latency() {
    let directory = dir();
    let dir = directory.path();
    for (nodes, charts) in [("5", 1), ("3,4,5,6,7,8,9,10,11", 6)] {
        for (out, interval) in [("old", "200ms"), ("new", "1s")] {
            let options = "--on sim --fidelity message --duration 5s --set phases.crash_round=false";
            run(dir, &format!("run {options} --nodes {nodes} --interval {interval} --out {out}"), 0);
        }
        failed_diff(dir, "old new --only convergence-mean,convergence-p99 --out diff");
        let page = fs::read_to_string(dir.join("diff/report.html")).expect("it was saved");
        assert_eq!(page.matches(r#"data-chart="cdf""#).count(), charts);
    }
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn a_library_that_can_no_longer_spread_its_state_has_regressed() {
    let directory = dir();
    let dir = directory.path();
    for (bug, code) in [("none", 0), ("lose-many", 3)] {
        let mut store = library_command(dir, bug, "--repetitions 4 --duration 10s --state-size 256B");
        normalized_stdout(store.env("STORE", "1"), code);
    }

    let lost = summary(&dir.join("lose-many")).rows[0].count(metric::UNDELIVERED);
    for options in ["", "--markdown", "--only bandwidth --threshold undelivered<=1000"] {
        let text = normalized_stdout(&mut raw_command(dir, &format!("diff none lose-many {options}")), 1);
        assert_eq!(text.matches("initial state").count(), 1, "{text}");
        assert!(text.contains(&format!("{lost} undelivered writes in 4 runs")), "{text}");
        assert!(!text.contains("INVALID") && !text.contains("--state-size"), "{text}");
    }

    // Without a state, no key could go missing.
    let mut stateless = library_command(dir, "stateless", "--repetitions 4 --duration 10s --state-size 256B");
    normalized_stdout(&mut stateless, 0);
    assert!(failed_diff(dir, "none stateless --only convergence-p50").contains("lost-keys"));

    let text = normalized_stdout(&mut raw_command(dir, "diff lose-many none"), 3);
    assert_eq!(text.matches("incomplete-state").count(), 1, "{text}");
}

#[test]
fn a_change_from_zero_has_no_percentage() {
    let directory = dir();
    let dir = directory.path();
    let options = "run --on sim --protocol memberlist --nodes 20 --rate 1 --loss 15%";
    let hasty =
        "--set node.suspicion_mult=1 --set node.suspicion_max_timeout_mult=1 --set node.indirect_checks=0";
    run(dir, &format!("{options} --out old"), 0);
    run(dir, &format!("{options} {hasty} --out new"), 0);

    for (line, code) in [("diff old new --threshold false-positives<=+10% --out diff", 1), ("report diff", 0)]
    {
        let text = normalized_stdout(&mut raw_command(dir, line), code);
        assert!(
            text.contains("rose from 0, which fails 'false-positives<=+10%'") && !text.contains("inf"),
            "{text}"
        );
    }
}
