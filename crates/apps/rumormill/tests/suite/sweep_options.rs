//! Parameter sweeps from lists of values on the command line.

use std::{fs, path::Path};

use rumormill_results::{Status, metric};

use crate::{
    measured::Measured,
    support::{assert_errors, command, normalized_stdout, output, summary},
};

/// The output of a short simulated sweep as one line. Its files are in `out`.
fn sweep(dir: &Path, arguments: &str, code: i32) -> String {
    normalized_stdout(&mut command(dir, &format!("{arguments} --on sim --quiet --overwrite --out out")), code)
}

/// A column of `summary.csv`.
fn column(dir: &Path, name: &str) -> Vec<f64> {
    let text = fs::read_to_string(dir.join("out/summary.csv")).expect("each sweep has it");
    let mut rows = text.lines().map(|line| line.split(',').collect::<Vec<_>>());
    let at =
        rows.next().and_then(|head| head.iter().position(|other| *other == name)).expect("the column exists");
    rows.map(|row| row[at].parse().expect("a number")).collect()
}

/// The status of each row of the result in `out`.
fn statuses(out: &Path) -> Vec<Status> {
    summary(out).rows.iter().map(|row| row.status).collect()
}

/// Plots `out`, and checks that the chart is 16:9 and shows the title and conditions.
fn plot(dir: &Path) -> String {
    normalized_stdout(&mut command(dir, "report out --plot p.svg --title Mine"), 0);
    let svg = fs::read_to_string(dir.join("p.svg")).expect("the file was written");

    let size: Vec<u32> = svg
        .split("viewBox=\"0 0 ")
        .nth(1)
        .expect("a size")
        .split([' ', '"'])
        .map_while(|side| side.parse().ok())
        .collect();
    assert_eq!(size[0] * 9, size[1] * 16, "{svg}");
    assert!(svg.contains(">Mine<"), "{svg}");
    assert!(svg.contains(" simulated nodes"), "{svg}");
    svg
}

/// An `all-to-all` node pings every other node, while a SWIM node pings just one (Das et al., 2002).
#[test]
fn bandwidth_grows_as_theory_predicts() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    sweep(dir.path(), "compare --preset idle -d 10s --protocol all-to-all,foca --nodes 80,20,40", 0);

    let summary = summary(&dir.path().join("out"));
    let rows = &summary.rows;
    for (variant, expected) in [("all-to-all", 3.6..4.6), ("foca", 0.8..1.25)] {
        let [small, large] = ["20", "80"].map(|nodes| {
            let row =
                rows.iter().find(|row| row.variant == variant && row.point.value("cluster.nodes") == nodes);
            row.expect("a row").number(metric::BANDWIDTH)
        });
        assert!(expected.contains(&(large / small)), "{variant}: {small} and {large} B/s");
    }
    assert!(plot(dir.path()).contains(">all-to-all</text>"));
}

/// Two nodes are one hop apart, so a write takes the latency.
#[test]
fn the_summary_has_base_units_and_the_saved_scenario_repeats_it() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    sweep(dir, "run -n 2 --sync delta-tree --latency 20ms,50ms --values random --value-size 100B,1kB", 0);
    assert_eq!(column(dir, "cluster.value_bytes"), [100.0, 100.0, 1_000.0, 1_000.0]);
    assert_eq!(column(dir, "network.latency"), [0.02, 0.05, 0.02, 0.05]);
    assert!(
        column(dir, "convergence-p50")
            .iter()
            .zip([0.02, 0.05])
            .all(|(time, latency)| (time / latency - 1.0).abs() < 0.01)
    );

    // Each node issues 5 writes per second, and each write is 900 B larger.
    let bandwidth = column(dir, "bandwidth-mean");
    assert!(((bandwidth[2] - bandwidth[0]) / 4_500.0 - 1.0).abs() < 0.05, "{bandwidth:?}");

    fs::copy(dir.join("out/scenario.toml"), dir.join("again.toml")).expect("it is saved");
    sweep(dir, "run again.toml", 0);
    assert_eq!(column(dir, "bandwidth-mean"), bandwidth);
}

/// A longer period costs fewer bytes, and detects later. The suspicion alone lasts four periods.
#[test]
fn a_threshold_must_pass_at_every_selected_point() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let run =
        "run --preset crash --nodes 10,12 --set node.protocol_period=1s,2s,10s --junit j.xml --threshold";
    let failures =
        || fs::read_to_string(dir.join("j.xml")).expect("the file was written").matches("<failure").count();

    sweep(dir, &format!("{run} detection<=35s"), 1);
    assert_eq!(statuses(&dir.join("out")), [Status::Pass, Status::Pass, Status::Fail].repeat(2));
    assert_eq!(failures(), 2);
    assert!(plot(dir).contains("detection&lt;=35s"));

    sweep(dir, &format!("{run} detection{{protocol_period=2s}}<=35s"), 0);
    assert_eq!(failures(), 0);
}

#[test]
#[ignore = "slow: runs several comparisons"]
fn a_comparison_is_short_and_has_colors_only_on_request() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (lists, lines_max) in [
        // These rows need a second table for their superseded writes.
        ("-n 10", 2 * 4 + 16),
        ("-n 10 --repetitions 2", 2 * 4 + 17),
        ("-n 5,10,20", 2 * 12 + 15),
        ("-n 5,10 --rate 1,100", 2 * 16 + 15),
    ] {
        let printed = output(dir.path(), &format!("compare --on sim -d 10s --overwrite --out out {lists}"));
        let text = String::from_utf8_lossy(&printed.stdout);
        assert!(printed.status.success(), "{text}");
        assert!(text.lines().count() <= lines_max, "{text}");
        assert!(!text.contains('\u{1b}'), "{text}");
        plot(dir.path());
    }

    let text = normalized_stdout(
        command(dir.path(), "compare --on sim -d 5s -n 5").env("CLICOLOR_FORCE", "1").env_remove("NO_COLOR"),
        0,
    );
    assert!(text.contains("\u{1b}[1m"), "{text}");
}

#[test]
#[ignore = "slow: simulates many runs"]
fn diff_checks_node_settings_but_only_reports_a_different_workload() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    for (name, options) in [
        ("base", "--rate 10"),
        ("full", "--set node.sync=full"),
        ("busy", "--rate 40"),
        ("other", "--protocol all-to-all"),
    ] {
        normalized_stdout(
            &mut command(
                dir,
                &format!("run --on sim -q -n 20 -d 10s --repetitions 3 --out {name} {options}"),
            ),
            0,
        );
    }

    for (name, code, setting) in
        [("full", 1, "node.sync"), ("other", 1, "all-to-all"), ("busy", 4, "writes_per_second")]
    {
        let text = normalized_stdout(&mut command(dir, &format!("diff base {name} --out out")), code);
        assert!(text.contains(setting), "{text}");
        assert!(text.contains("old new"), "{text}");
        assert_eq!(text.contains("WORSE"), code == 1, "{text}");
        assert!([">old: ", ">new: "].iter().all(|side| plot(dir).contains(side)));
    }
    normalized_stdout(&mut command(dir, "diff base full --out base"), 2);
}

/// On a saturated link, the sustained rate scales with the link rate.
#[test]
#[ignore = "slow: runs two whole load tests"]
fn a_load_test_with_a_list_draws_a_curve() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    sweep(dir.path(), "load -n 5 -d 10s --set network.rate=250kbit,1mbit", 0);
    let rates =
        Vec::from_iter(summary(&dir.path().join("out")).load_tests().iter().map(|test| test.sustained));
    assert!((3.0..5.5).contains(&(rates[1] / rates[0])), "{rates:?}");
    assert!(plot(dir.path()).contains(">Sustained rate · writes per second<"));
}

#[test]
#[ignore = "slow: runs several load tests"]
fn compare_load_and_a_resumed_sweep_check_every_row() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    // A threshold on detection adds the crashes that it needs.
    sweep(
        dir,
        "compare --sync delta -n 10 -d 5s --set node.suspicion_mult=2,20 --threshold detection<15s",
        1,
    );
    assert_eq!(statuses(&dir.join("out")), [Status::Pass, Status::Fail]);

    let run = "run --on sim -n 10 --set node.sync=digest --set node.sync_interval=100ms,1s --out resumed";
    normalized_stdout(&mut command(dir, &format!("{run} --threshold convergence<10s")), 0);
    normalized_stdout(&mut command(dir, &format!("{run} --threshold convergence<1s --resume")), 1);
    assert_eq!(statuses(&dir.join("resumed")), [Status::Pass, Status::Fail]);
    assert!(normalized_stdout(&mut command(dir, "report resumed"), 0).contains("✗ convergence<1s"));

    // With one exchange in 5 s, no rate meets the default threshold of 1 s.
    let load = "load --on sim -n 4 -d 5s --max-rate 20 --sync delta --set node.sync_interval=50ms,5s";
    normalized_stdout(&mut command(dir, &format!("{load} --threshold convergence-p99<=1s --out load")), 1);
    let tests: Vec<_> = summary(&dir.join("load")).load_tests().iter().map(|test| test.status).collect();
    assert_eq!(tests, [Status::Pass, Status::Fail]);
}

#[test]
fn common_mistakes_get_a_hint() {
    assert_errors(
        "sweeps",
        &[
            ("run --nodes 10,000", "10k"),
            ("run --nodes 1,200", "1200"),
            ("run --nodes 10,", "--nodes"),
            ("hunt --nodes 10,20", "compare"),
            ("compare full delta", "--sync full,delta"),
            ("run --set network.latency=0,20", "20ms"),
            ("run --threshold convergence-p98<=1s", "convergence-p99"),
        ],
    );
}

/// A shorter SWIM period costs more bandwidth but detects crashes sooner, so every point is Pareto-optimal.
#[test]
fn trade_off_plot_marks_the_default_and_other_protocols() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let report = |options: &str, code| {
        normalized_stdout(&mut command(dir.path(), &format!("report out --plot p.svg {options}")), code)
    };

    for (options, is_model) in
        [("foca --set node.probe_period", false), ("memberlist --set node.probe_interval", true)]
    {
        sweep(
            dir.path(),
            &format!(
                "run --preset idle --nodes 20 --set phases.crash_round=true --set phases.cool_down=2m \
                 --protocol {options}=1s,2s,4s"
            ),
            0,
        );
        report("--x bandwidth --y detection", 0);
        let svg = fs::read_to_string(dir.path().join("p.svg")).expect("the file was written");
        assert_eq!(
            svg.lines().filter(|line| line.contains("B/s</title>") && !line.contains("opacity")).count(),
            3,
            "{svg}"
        );
        assert_eq!(svg.matches(r#"<circle fill="none""#).count(), 1, "{svg}");
        assert_eq!(svg.contains("model of"), is_model, "{svg}");
    }

    report("--x bandwidth", 2);
    report("--x bandwidth --y convergence", 2);
}
