//! `snapshots/titles.txt` lists the titles of many commands, so that a reviewer can read them together.

use std::{fs, path::Path};

use rumormill_report::{Answer, export::markdown};

use rumormill_scenario::presets;

use crate::{
    saved_results::directories_with,
    support::{REPOSITORY, assert_snapshot, command, mask_numbers, normalized_stdout, output, summary},
};

const COMMANDS: [&str; 44] = [
    "run -n 30 --threshold convergence-p99<2s",
    "run -n 20 --rate 200 --value-size 1kB --values random --set network.rate=100kbit -d 10s",
    "compare -n 30 --protocol rumormill,memberlist,foca",
    "compare -n 20 --threshold bandwidth{variant=full}<100kB/s",
    "compare -n 30 --sync delta,delta-tree",
    "run -n 30 --set node.protocol_period=1s,2s,4s",
    "run -n 20 --sync delta-tree --latency 1ms,20ms,100ms",
    "compare --set node.compression=none,zstd,dictionary",
    "compare -n 20 --preset crash --sync delta,delta-tree",
    "compare -n 20 --preset outage",
    "compare -n 20 --threshold convergence<1s",
    "run -n 10,40",
    "run -n 20 --interval 200ms,1s --fanout 1,2",
    "run -n 20 --interval 200ms,1s,4s --threshold convergence-p99<8s",
    "run -n 20 --set network.jitter=0ms,1ms",
    "run -n 20 --protocol foca --loss 0,5%",
    "run -n 20 --rate 0 --threshold convergence<1s",
    "run -n 20 --threshold convergence-p99<10s",
    "run -n 20 --loss 0,15% --threshold false-positives<=0",
    "run -n 20 --sync delta-tree --loss 0,10%",
    "run -n 20 --loss 0,60%",
    "run -n 20 --sync full --rate 0 --set cluster.keys_per_node=0,100",
    "run -n 30 --topology three-zones --set node.zone_aware=false,true",
    "run -n 20 --protocol foca --set node.suspicion_mult=2,4 --threshold detection<1s",
    "run -n 20 --set node.protocol_period=1s,2s,4s,8s --threshold convergence<10s",
    "run -n 20 --sync full --set node.compression=none,zstd --values json,random",
    "run -n 20 --preset crash --loss 0,25%",
    "run -n 10,20,40 --sync full --threshold bandwidth<15kB/s",
    "run -n 20 --loss 0,20%",
    "run -n 20 --sync full --set node.compression=none,zstd,dictionary",
    "compare -n 30 --preset crash --protocol memberlist,foca,cassandra",
    "run examples/spike.toml",
    "compare -n 20 --latency 1ms,200ms",
    "compare -n 20 --sync delta,delta-push --rate 1,20,200",
    "compare -n 30 --sync digest,merkle,iblt",
    "compare -n 20 --preset new-node --sync full,delta",
    "compare -n 20 --preset crash --protocol rumormill,memberlist,foca",
    "compare -n 10,40 --protocol memberlist,cassandra",
    "run -n 20 --set node.suspicion_mult=3,4,5 --runs 5",
    "run -n 30 --topology three-zones --set node.zone_aware=false,true --runs 3",
    "compare -n 30 --sync delta,delta-tree --runs 3",
    "compare -n 30 --protocol rumormill,central --runs 3",
    "compare -n 10,40 --protocol memberlist,cassandra --runs 3",
    "load -n 5 --set network.rate=100kbit,400kbit",
];

/// Runs a command, and returns its title after checking that the terminal, HTML and Markdown agree on it.
fn title(dir: &Path, arguments: &str) -> String {
    let out = tempfile::tempdir().expect("a temporary directory");
    let printed = command(dir, arguments).arg("--out").arg(out.path()).output().expect("the binary runs");
    assert!(matches!(printed.status.code(), Some(0 | 1)), "{arguments}: {printed:?}");
    let read = |name| fs::read_to_string(out.path().join(name)).expect("a report");

    let page = read("report.html");
    let heading = page.split("h1>").nth(1).expect("a heading");
    let title: String = heading.split(['<', '>']).step_by(2).collect();

    let terminal = Vec::from_iter(String::from_utf8_lossy(&printed.stdout).split_whitespace()).join(" ");
    assert!(terminal.contains(&title), "{title} is missing from {terminal}");
    assert!(read("summary.md").contains(&markdown::escape(&title)), "{title}");
    title
}

#[test]
#[ignore = "slow: simulates many runs"]
fn titles_match_the_snapshot() {
    let repository = Path::new(REPOSITORY);
    let mut titles = Vec::new();
    let of_presets = presets().map(|name| format!("run -n 40 --preset {name}"));
    for line in COMMANDS.map(str::to_owned).into_iter().chain(of_presets) {
        titles.push((title(repository, &format!("{line} --on sim")), line));
    }

    // Real sockets don't guarantee the same figures.
    let line = "run -n 30 --on sim,local";
    titles.push((mask_numbers(&title(repository, line)).trim_end().to_owned(), line.to_owned()));
    let line = "diff bench-results/compare --across variant=full,delta";
    titles.push((title(repository, line), line.to_owned()));

    let mut saved = directories_with(&["summary.json"]);
    saved.sort();
    for directory in saved {
        let summary = summary(&directory);
        let name = directory.strip_prefix(repository).expect("a saved result").display();
        titles.push((Answer::new(&summary).title(), format!("report {name}")));
    }

    let entries = titles.iter().map(|(title, line)| format!("$ rumormill {line}\n{title}\n\n"));
    assert_snapshot("titles", &String::from_iter(entries));
}

/// Checks that a title has these phrases in this order.
#[track_caller]
fn assert_says(title: &str, phrases: &[&str]) {
    let rest = phrases.iter().try_fold(title, |rest, phrase| Some(rest.split_once(phrase)?.1));
    assert!(rest.is_some(), "{title}");
}

#[test]
#[ignore = "slow: simulates many runs"]
fn enough_runs_show_a_difference_in_detection() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let outage =
        "topology = 'three-zones'\nfault = [{ at = '10s', kind = 'restart', nodes = 'zone:c', for = '45s' }]";
    fs::write(dir.path().join("outage.toml"), outage).expect("writable");

    for (line, phrases) in [
        (
            "run -n 12 --rate 0 --set node.suspicion_mult=4,5 --runs 30",
            ["median detection rises from", "bandwidth stays within 5%"],
        ),
        // memberlist has no state, so its bandwidth isn't ranked.
        (
            "compare outage.toml -n 12 --rate 0 --protocol rumormill,memberlist --runs 30",
            ["memberlist detects a crash sooner", "and bandwidth is"],
        ),
        // The suspicion timeout of `rumor` grows with the cluster.
        (
            "compare --preset crash -n 300 --sync delta,rumor --runs 3",
            ["delta detects a crash sooner", "than rumor"],
        ),
    ] {
        assert_says(&title(dir.path(), &format!("{line} --on sim")), &phrases);
    }
}

#[test]
fn a_mean_never_hides_a_hub() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let stdout = |line: &str| normalized_stdout(&mut command(dir.path(), line), 0);
    let fixed = "--on sim -d 10s --set phases.crash_round=false --overwrite -o out";

    for options in [
        "run --protocol central -n 30",
        "run --protocol central -n 30 --loss 0,1%",
        "run --protocol all-to-all -n 30 --writers 1",
        "compare --protocol all-to-all,central -n 30",
        "compare --protocol rumormill,central --sync full,delta -n 30",
        "run --protocol central -n 30 --set node.protocol_period=1s,2s --threshold convergence<9s",
        "run --protocol central -n 30 --threshold bandwidth<1MB/s",
    ] {
        let title = title(dir.path(), &format!("{options} --on sim -d 10s"));
        assert!(title.contains("busiest node"), "{title}");
    }

    let text = stdout(&format!("run --protocol central,rumormill -n 10,40 --runs 3 {fixed}"));
    assert_says(
        &text,
        &["For central", "the busiest node's bandwidth rises", "For delta", ", and bandwidth"],
    );
    let text = stdout("diff out --across nodes=10,40");
    assert!(text.contains("The busiest node of central"), "{text}");
    stdout("report out --plot plot.svg");
    for file in ["plot.svg", "out/report.html"] {
        assert!(
            fs::read_to_string(dir.path().join(file)).expect("a chart").contains(">Busiest node"),
            "{file}"
        );
    }

    // In so short a run, a few of memberlist's nodes exchange their whole state, and most don't.
    for options in ["run -n 10,60", "run -n 60 --rate 0 --sync delta-tree", "run -n 60 --protocol memberlist"]
    {
        let text = stdout(&format!("{options} {fixed}"));
        assert!(!text.contains("busiest"), "{text}");
    }
}

#[test]
#[ignore = "slow: simulates saturated links"]
fn a_sweep_says_where_it_stops_keeping_up() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = "run --on sim -n 40 --latency 150ms --loss 2% --set network.rate=256kbit,64kbit,16kbit -o out";
    let text = normalized_stdout(&mut command(dir.path(), line), 3);
    assert_says(
        &text,
        &["bandwidth is", "keeps up at upload rate 64 kbit/s, but not at 16 kbit/s", "INVALID"],
    );
    assert!(!text.contains("Raise"), "{text}");

    let page = dir.path().join("out/report.html");
    fs::write(&page, fs::read_to_string(&page).expect("a report").replace("but not at", ""))
        .expect("writable");
    normalized_stdout(&mut command(dir.path(), "report out"), 0);
    assert!(fs::read_to_string(&page).expect("a report").contains("but not at"));
}

#[test]
fn a_diff_of_two_settings_has_the_title_of_their_rows_and_keeps_it() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let stdout = |line: &str| normalized_stdout(&mut command(dir.path(), line), 0);
    stdout(
        "compare --on sim -n 10 --rate 0 --protocol rumormill,memberlist --sync full,delta --runs 3 \
         --set network.jitter=0ms,1us --set phases.crash_round=false -o both",
    );

    assert_says(
        &stdout("diff both --across variant=delta,full"),
        &["WORSE", "With network.jitter=", "full-state gossip sends"],
    );
    // memberlist has no state, so it isn't ranked.
    assert_says(
        &stdout("diff both --across variant=full,memberlist"),
        &["bandwidth is", "for full and", "for memberlist"],
    );
    for line in ["diff both --across network.jitter=0ms,1us -o tie", "report tie"] {
        assert_says(&stdout(line), &["bandwidth stays within 5%"]);
    }
}

#[test]
fn a_narrow_table_keeps_the_main_metrics_and_the_errors() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = "run --on sim -n 12 --set fault=[{at='1s',kind='pause',nodes=3,for='8s'}] --set phases.crash_round=true \
                --set node.suspicion_mult=1,12 --threshold false-positives<=0";
    let text = String::from_utf8(output(dir.path(), line).stdout).expect("UTF-8");
    let columns = ["bandwidth", "convergence", "detection", "false"];
    assert!(
        text.lines().any(|line| line.len() <= 80 && columns.iter().all(|name| line.contains(name))),
        "{text}"
    );
}

#[test]
fn a_plot_has_the_title_of_its_own_metric() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    normalized_stdout(&mut command(dir.path(), "compare --on sim -n 10 -d 10s -o out"), 0);
    for (option, expected) in [
        ("", "as much as delta"),
        ("--chart convergence", "median convergence"),
        ("--metric detection", "median detection"),
    ] {
        normalized_stdout(&mut command(dir.path(), &format!("report out --plot plot.svg {option}")), 0);
        let plot = fs::read_to_string(dir.path().join("plot.svg")).expect("a plot");
        assert!(plot.lines().next().is_some_and(|root| root.contains(expected)), "{plot}");
    }
}
