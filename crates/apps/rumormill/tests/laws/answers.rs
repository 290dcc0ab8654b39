//! An answer quotes the figures of the rows that it names, and never ranks rows that are within the noise.

use itertools::Itertools;
use proptest::{prelude::*, test_runner::TestCaseResult};
use rumormill_report::answer::{Answer, Change, Figure, Finding, Supplement};
use rumormill_results::{MetricGroup, Summary, Unit, metric, units};

use crate::{
    generator::{NETWORK, scenarios},
    program::run,
    runner::check,
};

const MATRICES: &str = "{ 'node.sync' = ['delta', 'delta-tree'] }, { 'node.sync' = ['digest', 'delta', 'rumor'] },
    { 'node.sync' = ['full', 'delta'] }, { protocol = ['rumormill', 'memberlist', 'foca'] },
    { 'node.protocol_period' = ['1s', '3s'] }, { 'node.compression' = ['none', 'zstd'] }, { 'node.lifeguard' = ['all', 'off'] },
    { 'cluster.keys_per_node' = [8, 32], 'node.sync' = ['full', 'delta'] },
    { 'node.fanout' = [1, 2], 'node.sync_interval' = ['500ms', '1s'] }";

const FAULTS: &str = "[{ at = '2s', kind = 'crash', nodes = 2 }], [{ at = '1s', kind = 'partition', nodes = 3, for = '5s' }],
    [{ at = '1s', kind = 'restart', nodes = 2, for = '2s' }], [{ at = '1s', kind = 'join_storm', nodes = 2 }]";

#[test]
fn an_answer_quotes_its_rows_and_ranks_only_beyond_the_noise() {
    let menu = [
        ("matrix", 0.9, MATRICES),
        ("fault", 0.4, FAULTS),
        ("repetitions", 0.3, "2, 3"),
        ("workload.writes_per_second", 1.0, "5, 0"),
        ("thresholds", 0.2, "['bandwidth < 1kB/s'], ['bandwidth < 1MB/s']"),
    ];
    let fixed = "cluster.nodes = 10; phases.measure = '15s'; phases.crash_round = true";

    check("answers", 8, scenarios(fixed, &[&menu, NETWORK]), |scenario| {
        let outcome = run(scenario)?;
        let summary = outcome.summary();
        let answer = Answer::new(&summary);
        let title = answer.title();
        println!("{title}");
        prop_assert!(outcome.stdout.split_whitespace().join(" ").contains(&title), "{title}");

        if summary.status.is_valid() && summary.thresholds.is_empty() {
            let has_lost_data = summary.rows.iter().any(|row| row.metrics.has_lost_data());
            prop_assert!(answer.has_trouble() || !has_lost_data, "{title}");
        }
        match &answer.supplement {
            Some(
                Supplement::Lead(change, _)
                | Supplement::OtherVariant(change)
                | Supplement::Trend(_, change)
                | Supplement::LargerChange(change),
            ) => {
                is_beyond_the_noise(change)?;
            }
            Some(Supplement::Winners { figures, .. }) => {
                figures.iter().try_for_each(|figure| is_the_lowest(&summary, figure))?;
            }
            Some(Supplement::Timing(extremes)) => {
                for figure in extremes {
                    prop_assert!(title.contains(&figure.metric.unit.show(number(figure))), "{title}");
                }
            }
            _ => {}
        }
        is_faithful(&answer.finding, &title)
    });
}

fn is_faithful(finding: &Finding<'_>, title: &str) -> TestCaseResult {
    let quotes = |text: &str| {
        title.contains(text).then_some(()).ok_or(TestCaseError::fail(format!("no {text} in {title}")))
    };
    let quotes_figure = |figure: &Figure<'_>| quotes(&figure.metric.unit.show(number(figure)));

    match finding {
        Finding::Single(figure) | Finding::Event(figure) | Finding::BestSetting { best: figure, .. } => {
            quotes_figure(figure)
        }
        Finding::Range(extremes) => extremes.iter().try_for_each(quotes_figure),
        Finding::Ratio(headline) if (1.0 / 1.05..=1.05).contains(&headline.ratio) => quotes("about as much"),
        Finding::Ratio(headline) => quotes(&units::significant(headline.ratio)),
        Finding::RatioTrend(_, ends) => {
            ends.iter().try_for_each(|row| quotes(&units::significant(row.relative.expect("a ratio"))))
        }
        Finding::Effect { axis, change, parallel, opposite } => {
            for figure in [&change.from, &change.to] {
                quotes(&axis.label(&figure.row.point.value(&axis.key)))?;
                quotes_figure(figure)?;
            }
            [change].into_iter().chain(parallel).chain(opposite).try_for_each(is_beyond_the_noise)
        }
        Finding::Lead { lead, traffic } => {
            let factor = number(&lead.from) / number(&lead.to);
            let loser = &lead.from.row.variant;
            quotes(&format!(", {} ", lead.to.row.variant))?;
            quotes(&format!("{} less than {loser}", units::percent(1.0 - factor.recip())))
                .or_else(|_| quotes(&format!("{}× sooner than {loser}", units::significant(factor))))
                .or_else(|_| quotes(&format!("{}× sooner than {loser}", units::count(factor.round() as u64))))
                .or_else(|_| [&lead.from, &lead.to].into_iter().try_for_each(quotes_figure))?;
            [lead].into_iter().chain(traffic).try_for_each(is_beyond_the_noise)
        }
        Finding::NoEffect { extremes: [low, high], .. } if low.value.stddev.is_none() => {
            prop_assert!(low.metric.is_latency() || number(high) <= 1.25 * number(low), "{title}");
            Ok(())
        }
        _ => Ok(()),
    }
}

fn is_the_lowest(summary: &Summary, winner: &Figure<'_>) -> TestCaseResult {
    for rival in summary.rows.iter().filter(|row| row.point == winner.row.point && *row != winner.row) {
        prop_assert!(rival.metrics.or_zero(winner.metric) > 1.05 * number(winner), "{}", rival.name());
    }
    Ok(())
}

/// Reads the row, rather than trusting the figure's copy.
fn number(figure: &Figure<'_>) -> f64 {
    figure.row.metrics.number(figure.metric).expect("the row has the metric")
}

/// The margins are those of `docs/reference/results.md`.
fn is_beyond_the_noise(change: &Change<'_>) -> TestCaseResult {
    let figures = [&change.from, &change.to];
    let [from, to] = figures.map(number);
    let row = change.from.row;
    let is_steady =
        change.metric().unit == Unit::Rate && row.cluster().is_some_and(|cluster| cluster.faults.is_empty());
    let margin = if is_steady || row.samples.runs >= 3 { 1.05 } else { 1.25 };
    prop_assert!(from.max(to) > margin * from.min(to), "{from} and {to} are ranked");

    for figure in figures {
        prop_assert!((from - to).abs() > 2.0 * figure.value.stddev.unwrap_or(0.0), "{from} and {to} overlap");
        prop_assert!(
            !figure.row.metrics.has_lost_data() && figure.row.metrics.count(metric::UNDETECTED) == 0
        );
    }
    if let Some((first, second)) = row.strategy().zip(change.to.row.strategy()) {
        prop_assert!(first == second || change.metric().group != MetricGroup::Detection);
    }
    Ok(())
}
