//! Parameter sweeps from lists of values on the command line.

use std::{fs, path::Path};

use serde_json::Value;

use crate::support::{command, output, read_json, summary, words};

/// The output of a short simulated sweep as one line. Its files are in `out`.
fn sweep(home: &Path, arguments: &str, code: i32) -> String {
    words(&mut command(home, &format!("{arguments} --on sim --quiet --overwrite --out out")), code)
}

/// A column of `summary.csv`.
fn column(home: &Path, name: &str) -> Vec<f64> {
    let text = fs::read_to_string(home.join("out/summary.csv")).expect("each sweep has it");
    let mut rows = text.lines().map(|line| line.split(',').collect::<Vec<_>>());
    let at =
        rows.next().and_then(|head| head.iter().position(|other| *other == name)).expect("the column exists");
    rows.map(|row| row[at].parse().expect("a number")).collect()
}

/// The status of each row, or of each variant of a load test.
fn statuses(rows: &Value) -> Vec<&str> {
    rows.as_array().expect("a list").iter().map(|row| row["status"].as_str().expect("a status")).collect()
}

/// The main chart of `out`. It must have 16:9, the title and the conditions.
fn plot(home: &Path) -> String {
    words(&mut command(home, "report out --plot p.svg --title Mine"), 0);
    let svg = fs::read_to_string(home.join("p.svg")).expect("it was made");
    let size: Vec<u32> = svg
        .split("viewBox=\"0 0 ")
        .nth(1)
        .expect("a size")
        .split([' ', '"'])
        .map_while(|side| side.parse().ok())
        .collect();
    assert_eq!(size[0] * 9, size[1] * 16, "{svg}");
    assert!(svg.contains(">Mine<") && svg.contains(" simulated nodes"), "{svg}");
    svg
}

/// Each node of `all-to-all` pings all others, and a node of SWIM pings one (Das and others, 2002).
#[test]
fn bandwidth_grows_as_theory_predicts() {
    let home = tempfile::tempdir().expect("a temporary directory");
    sweep(home.path(), "compare --preset idle -d 10s --protocols all-to-all,foca --nodes 80,20,40", 0);
    let summary = summary(&home.path().join("out"));
    let rows = summary["rows"].as_array().expect("a list");
    for (variant, expected) in [("all-to-all", 3.6..4.6), ("foca", 0.8..1.25)] {
        let [small, large] = [20, 80].map(|nodes| {
            let row =
                rows.iter().find(|row| row["variant"] == variant && row["point"]["cluster.nodes"] == nodes);
            row.expect("a row")["metrics"]["bandwidth"].as_f64().expect("a number")
        });
        assert!(expected.contains(&(large / small)), "{variant}: {small} and {large} B/s");
    }
    assert!(plot(home.path()).contains(">all-to-all</text>"));
}

/// Two nodes are one hop apart, so a write takes the latency.
#[test]
fn the_summary_has_base_units_and_the_saved_scenario_repeats_it() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let home = home.path();
    sweep(home, "run -n 2 --set network.latency=20ms,50ms --values random --value-size 100B,1kB", 0);
    assert_eq!(column(home, "cluster.value_bytes"), [100.0, 100.0, 1_000.0, 1_000.0]);
    assert_eq!(column(home, "network.latency"), [0.02, 0.05, 0.02, 0.05]);
    assert!(
        column(home, "convergence")
            .iter()
            .zip([0.02, 0.05])
            .all(|(time, latency)| (time / latency - 1.0).abs() < 0.01)
    );
    // Each node makes 5 writes per second, and each write has 900 B more.
    let bandwidth = column(home, "bandwidth");
    assert!(((bandwidth[2] - bandwidth[0]) / 4_500.0 - 1.0).abs() < 0.05, "{bandwidth:?}");
    fs::copy(home.join("out/scenario.toml"), home.join("again.toml")).expect("it is kept");
    sweep(home, "run again.toml", 0);
    assert_eq!(column(home, "bandwidth"), bandwidth);
}

/// A longer period costs fewer bytes, and detects later. The suspicion alone lasts four periods.
#[test]
fn a_threshold_must_pass_at_every_selected_point() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let home = home.path();
    let run =
        "run --preset crash --nodes 10,12 --set node.protocol_period=1s,2s,10s --junit j.xml --threshold";
    let failures =
        || fs::read_to_string(home.join("j.xml")).expect("it was made").matches("<failure").count();

    sweep(home, &format!("{run} detection<=35s"), 1);
    assert_eq!(statuses(&summary(&home.join("out"))["rows"]), ["PASS", "PASS", "FAIL"].repeat(2));
    assert_eq!(failures(), 2);
    assert!(plot(home).contains("detection&lt;=35s"));

    sweep(home, &format!("{run} detection{{protocol_period=2s}}<=35s"), 0);
    assert_eq!(failures(), 0);
}

#[test]
fn a_comparison_is_short_and_has_colors_only_on_request() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for (lists, lines_max) in [
        ("-n 10", 20),
        ("-n 10 --repetitions 2", 25),
        ("-n 5,10,20", 25),
        // The 16 rows need a second table for their superseded writes.
        ("-n 5,10 --rate 1,100", 2 * 16 + 15),
    ] {
        let printed = output(home.path(), &format!("compare --on sim -d 10s --overwrite --out out {lists}"));
        let text = String::from_utf8_lossy(&printed.stdout);
        assert!(
            printed.status.success() && text.lines().count() <= lines_max && !text.contains('\u{1b}'),
            "{text}"
        );
        plot(home.path());
    }
    let text = words(
        command(home.path(), "compare --on sim -d 5s -n 5").env("CLICOLOR_FORCE", "1").env_remove("NO_COLOR"),
        0,
    );
    assert!(text.contains("\u{1b}[1m"), "{text}");
}

#[test]
fn diff_judges_other_nodes_and_only_shows_another_workload() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let home = home.path();
    for (name, options) in [
        ("base", "--rate 10"),
        ("full", "--set node.sync=full"),
        ("busy", "--rate 40"),
        ("other", "--protocol all-to-all"),
    ] {
        words(
            &mut command(home, &format!("run --on sim -q -n 20 --repetitions 3 --out {name} {options}")),
            0,
        );
    }
    for (name, code, setting) in [
        ("full", 1, "node.sync is"),
        ("other", 1, "protocol is"),
        ("busy", 4, "writes_per_second is 10.0 in OLD"),
    ] {
        let text = words(&mut command(home, &format!("diff base {name} --out out")), code);
        assert!(text.contains(setting) && text.contains("old new"), "{text}");
        assert_eq!(text.contains("WORSE"), code == 1, "{text}");
        assert!([">old: ", ">new: "].iter().all(|side| plot(home).contains(side)));
    }
    words(&mut command(home, "diff base full --out base"), 2);
}

/// The sustained rate of a full link follows its speed.
#[test]
fn a_load_test_with_a_list_draws_a_curve() {
    let home = tempfile::tempdir().expect("a temporary directory");
    sweep(home.path(), "load -n 5 -d 10s --set network.rate=250kbit,1mbit", 0);
    let rates = column(home.path(), "sustained");
    assert!((3.0..5.5).contains(&(rates[1] / rates[0])), "{rates:?}");
    assert!(plot(home.path()).contains(">Sustained writes per second<"));
}

#[test]
fn compare_load_and_a_resumed_sweep_judge_every_row() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let home = home.path();
    // A threshold on detection adds the crashes that it needs.
    sweep(
        home,
        "compare --sync delta -n 10 -d 5s --set node.suspicion_mult=2,20 --threshold detection<15s",
        1,
    );
    assert_eq!(statuses(&summary(&home.join("out"))["rows"]), ["PASS", "FAIL"]);

    let run = "run --on sim -n 10 --set node.sync=digest --set node.sync_interval=100ms,1s --out resumed";
    words(&mut command(home, &format!("{run} --threshold convergence<10s")), 0);
    words(&mut command(home, &format!("{run} --threshold convergence<1s --resume")), 1);
    assert_eq!(statuses(&summary(&home.join("resumed"))["rows"]), ["PASS", "FAIL"]);
    assert!(words(&mut command(home, "report resumed"), 0).contains("✗ convergence<1s"));

    // With one exchange in 5 s, no rate meets the default threshold of 1 s.
    let load = "load --on sim -n 4 -d 5s --max-rate 20 --sync delta --set node.sync_interval=50ms,5s";
    words(&mut command(home, &format!("{load} --out load")), 1);
    assert_eq!(statuses(&read_json(&home.join("load/load.json"))["variants"]), ["PASS", "FAIL"]);
}

#[test]
fn usual_mistakes_get_their_hint() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for (line, hint) in [
        ("run --nodes 10,000", "write 10k"),
        ("run --nodes 1,200", "one number is 1200"),
        ("run --nodes 10,", "empty value"),
        ("hunt --nodes 10,20", "only run, compare and load"),
        ("run --protocol swim", "\"rumormill\" uses SWIM, and so do \"memberlist\""),
        ("compare full delta", "--sync full,delta"),
        ("run --set network.latency=0,20", "as in 20ms"),
        ("run --threshold convergence-p95<=1s", "convergence-p90, convergence-p99"),
    ] {
        let rejected = output(home.path(), line);
        let text = String::from_utf8_lossy(&rejected.stderr);
        assert!(rejected.status.code() == Some(2) && text.contains(hint), "{line}: {text}");
    }
}

/// A shorter period of SWIM costs more bytes, and detects a crash earlier. So no period beats another.
#[test]
fn a_trade_off_marks_the_default_and_the_models() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let report = |options: &str, code| {
        words(&mut command(home.path(), &format!("report out --plot p.svg {options}")), code)
    };
    for (options, is_model) in
        [("foca --set node.probe_period", false), ("memberlist --set node.probe_interval", true)]
    {
        sweep(
            home.path(),
            &format!(
                "run --preset idle --nodes 20 --set phases.crash_rounds=1 --set phases.cool_down=2m --protocol {options}=1s,2s,4s"
            ),
            0,
        );
        report("--x bandwidth --y detection", 0);
        let svg = fs::read_to_string(home.path().join("p.svg")).expect("it was made");
        assert_eq!(svg.matches(r#"data-best="true""#).count(), 3, "{svg}");
        assert_eq!(svg.matches(r#"data-default="true""#).count(), 1, "{svg}");
        assert_eq!(svg.contains("dasharray"), is_model, "{svg}");
    }
    report("--x bandwidth", 2);
    report("--x bandwidth --y convergence", 2);
}
