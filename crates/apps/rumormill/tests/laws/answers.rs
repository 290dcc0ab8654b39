//! A title quotes the figures of its rows, and never contradicts `diff --across` on those rows.

use std::process::Command;

use itertools::Itertools;
use proptest::{prelude::*, test_runner::TestCaseResult};
use rumormill_report::answer::{Answer, Change, Finding};
use rumormill_results::{Parameter, significance, units};

use crate::{
    common::Json,
    generator::{NETWORK, scenarios},
    program::{BINARY, Outcome, run},
    runner::{Tally, check},
};

const MATRICES: &str = "{ 'node.sync' = ['delta', 'delta-tree'] }, { 'node.sync' = ['digest', 'rumor'] },
    { 'node.sync' = ['digest', 'delta', 'rumor'] }, { 'node.sync' = ['full', 'delta'] },
    { protocol = ['rumormill', 'memberlist'] }, { protocol = ['rumormill', 'central'] },
    { 'node.protocol_period' = ['1s', '1200ms', '3s'] }, { 'node.sync_interval' = ['1s', '1100ms'] },
    { 'node.compression' = ['none', 'zstd'], 'node.sync' = ['full', 'delta'] }, { 'node.lifeguard' = ['all', 'off'] },
    { 'cluster.keys_per_node' = [8, 32], 'node.sync' = ['digest', 'delta'] },
    { 'node.fanout' = [1, 2], 'node.sync_interval' = ['500ms', '1s'] }";

const FAULTS: &str = "[{ at = '2s', kind = 'crash', nodes = 2 }], [{ at = '1s', kind = 'partition', nodes = 3, for = '5s' }],
    [{ at = '1s', kind = 'restart', nodes = 2, for = '2s' }], [{ at = '1s', kind = 'join_storm', nodes = 2 }]";

#[test]
fn a_title_quotes_its_rows_and_agrees_with_diff() {
    let menu = [
        ("matrix", 1.0, MATRICES),
        ("fault", 0.4, FAULTS),
        ("repetitions", 0.9, "3, 5, 2"),
        ("workload.writes_per_second", 1.0, "5, 0"),
    ];
    let fixed = "cluster.nodes = 10; phases.measure = '15s'; phases.crash_round = true";

    let quotes = Tally::new("quoted figures");
    let findings = Tally::new("findings of diff");
    check("answers", 12, scenarios(fixed, &[&menu, NETWORK]), |scenario| {
        let outcome = run(scenario)?;
        let summary = outcome.summary();
        let answer = Answer::new(&summary);
        let title = answer.title();
        println!("{title}");
        prop_assert!(outcome.stdout.split_whitespace().join(" ").contains(&title), "{title}");
        if !summary.status.is_valid() {
            return Ok(());
        }

        let has_lost_data = summary.rows.iter().any(|row| row.metrics.has_lost_data());
        prop_assert!(answer.has_trouble() || !has_lost_data, "{title}");
        match &answer.finding {
            Finding::Ratio(ends) => {
                for end in ends {
                    prop_assert!(title.contains(&units::significant(end.factor)), "{title}");
                    quotes.add();
                }
            }
            Finding::Range(changes) => {
                changes.iter().try_for_each(|change| is_quoted(change, &title, &quotes))?;
            }
            Finding::Contrast { axis, claims } => {
                for change in claims.iter().flatten() {
                    is_quoted(change, &title, &quotes)?;
                    agrees_with_diff(&outcome, axis.as_ref(), change, &findings)?;
                }
            }
            _ => {}
        }
        Ok(())
    });
}

/// Reads the rows, rather than trusting the change's copy of their values.
fn is_quoted(change: &Change<'_>, title: &str, quotes: &Tally) -> TestCaseResult {
    for row in [change.from.row, change.to.row] {
        let number = row.metrics.number(change.metric()).expect("the row has the metric");
        prop_assert!(title.contains(&change.metric().unit.show(number)), "{title}");
        quotes.add();
    }
    Ok(())
}

/// Checks both orders of the sides, because a change is relative to the old one.
fn agrees_with_diff(
    outcome: &Outcome,
    axis: Option<&Parameter>,
    change: &Change<'_>,
    findings: &Tally,
) -> TestCaseResult {
    let key = axis.map_or("variant", |axis| &axis.key);
    let [from, to] = [change.from.row, change.to.row]
        .map(|row| if axis.is_some() { row.point.value(key) } else { row.variant.clone() });

    for (old, new, is_rise) in [(&from, &to, change.is_rise()), (&to, &from, !change.is_rise())] {
        let mut command = Command::new(BINARY);
        command.current_dir(outcome.dir.path()).args(["diff", "out", "--json", "--across"]);
        let diff: Json = serde_json::from_slice(&command.arg(format!("{key}={old},{new}")).output()?.stdout)?;

        let is_own = |row: &&Json| {
            row["metric"] == change.metric().name().as_str()
                && (axis.is_none() || row["variant"] == change.from.row.variant.as_str())
        };
        let row =
            diff["diff"]["rows"].items().iter().find(is_own).expect("diff lists what a title contrasts");
        let allowed: &[&str] = match change.outcome {
            significance::Outcome::Differs if is_rise => &["worse", "not_evaluated"],
            significance::Outcome::Differs => &["better", "not_evaluated"],
            significance::Outcome::Equal => &["same", "small", "not_evaluated"],
            significance::Outcome::Unknown => continue,
        };
        prop_assert!(allowed.contains(&row["finding"].text()), "{:?}, but {row:?}", change.outcome);
        if row["finding"] != "not_evaluated" {
            findings.add();
        }
    }
    Ok(())
}
