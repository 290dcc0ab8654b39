//! Titles rank rows as often as the truth allows: rarely if their settings are identical, and nearly always if one is
//! 20% slower. Each test draws its comparisons from one pool of simulated runs.

use rand::seq::index;
use rumormill_protocol::seeded_rng;
use rumormill_report::answer::{Answer, Change, Finding};
use rumormill_results::{Invocation, Metric, Point, Run, RunEntry, SummaryBuilder, metric};
use rumormill_sweep::files::result;

use crate::support::{command, normalized_stdout, summary};

const COMPARISONS: usize = 200;
const POOL_RUNS: usize = 100;

/// The runs of each row, in the order of their seeds.
fn pool(options: &str) -> Vec<Vec<Run>> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = format!("run {options} --on sim --runs {POOL_RUNS} --quiet --out out");
    normalized_stdout(&mut command(dir.path(), &line), 0);

    let out = dir.path().join("out");
    let read = |entry: &RunEntry| {
        let directory = out.join(&entry.directory);
        let mut run = result::read(&directory.join(result::RESULT)).expect("a result");
        result::load_recording(&mut run, &directory).expect("its samples");
        run
    };
    let summary = summary(&out);
    summary.rows.iter().map(|row| summary.runs_of(row).into_iter().map(read).collect()).collect()
}

/// The metrics by which the title ranks two sides, with whether the second is higher. Runs pair up by position.
fn ranked(sides: [Vec<&Run>; 2]) -> Vec<(Metric, bool)> {
    let names = ["first", "second"].into_iter().zip(&sides);
    let plan = names.flat_map(|(name, runs)| {
        (0..runs.len() as u64).map(|seed| (Point::default(), name.to_owned(), seed))
    });
    let mut builder = SummaryBuilder::new("run", Invocation::default(), plan);
    for (index, run) in sides.concat().into_iter().enumerate() {
        builder.add(index, run);
    }

    let summary = builder.summary();
    let Finding::Contrast { claims, .. } = Answer::new(&summary).finding else { panic!("{summary:?}") };
    claims
        .concat()
        .into_iter()
        .filter(Change::differs)
        .map(|change| (change.metric(), change.is_rise()))
        .collect()
}

#[test]
#[ignore = "slow: simulates many runs"]
fn identical_settings_are_ranked_at_most_one_time_in_twenty() {
    let mut rng = seeded_rng(1);
    for (options, counts) in [("-n 12 -d 10s", [3, 10]), ("-n 12 --preset partition", [3, 30])] {
        let runs = pool(options).remove(0);
        for count in counts {
            let mistakes = (0..COMPARISONS).filter(|_| {
                let drawn =
                    Vec::from_iter(index::sample(&mut rng, POOL_RUNS, 2 * count).iter().map(|at| &runs[at]));
                !ranked([drawn[..count].to_vec(), drawn[count..].to_vec()]).is_empty()
            });
            let mistakes = mistakes.count();
            println!("{options}, {count} runs: {mistakes} of {COMPARISONS} ranked");
            assert!(mistakes <= COMPARISONS / 20, "{options}, {count} runs: {mistakes}");
        }
    }
}

#[test]
#[ignore = "slow: simulates many runs"]
fn ten_runs_find_timers_that_are_a_fifth_slower() {
    let mut rng = seeded_rng(2);
    for (options, metric) in [
        ("-n 12 -d 10s --interval 1s,1200ms", metric::CONVERGENCE),
        ("-n 12 -d 10s --sync delta-tree --latency 50ms,60ms", metric::CONVERGENCE),
        ("-n 12 --rate 0 --set node.protocol_period=1s,1200ms", metric::DETECTION),
    ] {
        let rows = pool(options);
        let found = (0..COMPARISONS).filter(|_| {
            let seeds = index::sample(&mut rng, POOL_RUNS, 10);
            ranked([0, 1].map(|side| seeds.iter().map(|at| &rows[side][at]).collect()))
                .contains(&(metric, true))
        });
        let found = found.count();
        println!("{options}: found in {found} of {COMPARISONS}");
        assert!(found >= COMPARISONS * 19 / 20, "{options}: {found}");
    }
}
