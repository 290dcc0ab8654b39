//! Tests of the files beside the runs of a matrix, with hand-made metrics.

use std::collections::BTreeMap;

use rumormill_metrics::{Metric, VerdictStatus};
use rumormill_report::{Index, IndexEntry, MergedHistograms, Picture, VariantOutline};
use serde_json::{Number, Value, json};

const WIRE: &str = "bandwidth.wire_bytes_per_node_per_second.mean";
const T100: &str = "convergence.t100_us.p50";

/// A finished run of one variant.
fn run(cell: &str, repetition: u64, verdict: VerdictStatus, metrics: &[(&str, f64)]) -> IndexEntry {
    let number = |value: f64| Number::from_f64(value).expect("it is finite");
    let metrics: BTreeMap<_, _> =
        metrics.iter().map(|&(path, value)| (path.to_owned(), number(value))).collect();
    let outline = VariantOutline {
        replication: None,
        name: "delta".into(),
        verdict,
        only_times: false,
        machine_delay_us: None,
        time_uncertainty_us: None,
        clock: None,
        is_model: false,
        leaves_out: None,
        metrics,
        bounds: Default::default(),
        limits: Vec::new(),
        errors: Default::default(),
    };
    let entry =
        IndexEntry::new(format!("{cell}-{repetition}").replace(", ", "-"), cell.into(), repetition, 7);
    IndexEntry { verdict: Some(verdict), variants: vec![outline], ..entry }
}

fn index(runs: Vec<IndexEntry>) -> Index {
    Index { scenario: "many".into(), repetitions: 2, runs, ..Index::default() }
}

fn file(index: &Index, name: &str) -> String {
    let made = index
        .exports(&MergedHistograms::default())
        .into_iter()
        .find(|export| export.name == name)
        .expect("the file exists");
    String::from_utf8(made.content).expect("text")
}

fn matrix_chart(index: &Index, metrics: &[Metric]) -> Option<String> {
    Picture { metrics: metrics.to_vec(), ..Picture::default() }.of_index(index, &MergedHistograms::default())
}

/// All values of an attribute in a page.
fn said<'a>(page: &'a str, attribute: &str) -> Vec<&'a str> {
    let begin = format!("{attribute}=\"");
    page.split(&begin).skip(1).filter_map(|rest| rest.split('"').next()).collect()
}

#[test]
fn metrics_csv_begins_with_the_keys_and_has_a_line_per_variant() {
    let cell = "cluster.nodes=100, network.latency=20ms";
    let mut unfinished = run(cell, 3, VerdictStatus::Valid, &[]);
    unfinished.variants.clear();
    let mut longer = run(cell, 1, VerdictStatus::Valid, &[(WIRE, 574.25), (T100, 14_000.0)]);
    longer.variants[0].bounds.insert(T100.to_owned());
    let index = index(vec![longer, run(cell, 2, VerdictStatus::Saturated, &[(WIRE, 600.0)]), unfinished]);
    let table = file(&index, "metrics.csv");
    let rows: Vec<Vec<&str>> = table.lines().map(|line| line.split(',').collect()).collect();
    assert_eq!(
        rows[0][..6],
        ["cluster.nodes", "network.latency", "variant", "repetition", "seed", "verdict"]
    );
    assert_eq!(rows.len(), 3, "{table}");
    assert_eq!(rows[1][..6], ["100", "20ms", "delta", "1", "7", "valid"]);
    let column = |name: &str| rows[0].iter().position(|other| *other == name).expect("a column");
    assert_eq!([rows[1][column(WIRE)], rows[1][column(T100)]], ["574.25", "14000.0"]);
    assert_eq!([rows[2][column(WIRE)], rows[2][column(T100)]], ["600.0", ""]);
    assert_eq!([rows[1][column("bounds")], rows[2][column("bounds")]], [T100, ""]);
    assert!(rows.iter().all(|row| row.len() == rows[0].len()), "{table}");
    assert!(!table.contains("epidemic."), "{table}");
    let json: Value = serde_json::from_str(&index.json()).expect("JSON");
    assert_eq!(json["runs"][0]["values"], json!({"cluster.nodes": 100, "network.latency": "20ms"}));
    assert_eq!(json["runs"][0]["variants"][0]["metrics"][WIRE], 574.25);
}

#[test]
fn the_page_shows_means_over_valid_runs_and_leads_to_each_report() {
    let small = "cluster.nodes=100";
    let large = "cluster.nodes=200";
    let index = index(vec![
        run(small, 1, VerdictStatus::Valid, &[(WIRE, 500.0)]),
        run(small, 2, VerdictStatus::Valid, &[(WIRE, 700.0)]),
        run(small, 3, VerdictStatus::Invalid, &[(WIRE, 9_000.0)]),
        run(large, 1, VerdictStatus::Saturated, &[(WIRE, 800.0)]),
    ]);
    let page = file(&index, "index.html");
    // Student's t with one degree of freedom is 12.7, and the standard error of the mean is 100.
    assert!(page.contains(">600 B/s<small>0 B/s to 1.87 kB/s</small></td>"), "{page}");
    let intervals = file(&index, "intervals.csv");
    assert!(intervals.contains(&format!("100,delta,2,{WIRE},600,0,1870.62")), "{intervals}");
    assert!(page.contains(">800 B/s<span class=\"mark\"> !</span></td>"), "{page}");
    assert!(page.contains("invalid, 1 of 3") && page.contains("applies to 2 of 4 runs"), "{page}");
    let links = said(&page, "href");
    assert!(index.runs.iter().all(|run| links.contains(&&*format!("./{}/report.html", run.directory))));
}

#[test]
fn repetitions_begin_with_what_happened() {
    let run = |repetition, deaths| {
        let metrics = [(WIRE, 935.0), ("detection.false_positives", deaths)];
        run("", repetition, VerdictStatus::Valid, &metrics)
    };
    let summary = file(&index(vec![run(1, 3.0), run(2, 0.0), run(3, 6.0)]), "summary.txt").replace('\n', " ");
    let expected = "Live nodes were declared dead in 2 of 3 runs, 3 nodes per run on average.";
    assert!(
        summary.starts_with(expected) && summary.contains("Each node sends 935 B/s. 3 of 3 runs are valid."),
        "{summary}"
    );
}

/// A long outage in a single run would otherwise hide behind the median.
#[test]
fn repetitions_show_the_worst_run_of_a_time_without_service() {
    let run = |repetition, longest: f64| {
        let metrics =
            [("churn.restart_missing_us.p50", 24_600_000.0), ("churn.restart_missing_us.max", longest)];
        run("", repetition, VerdictStatus::Valid, &metrics)
    };
    let index = index(vec![run(1, 26_000_000.0), run(2, 87_300_000.0), run(3, 25_000_000.0)]);
    let summary = file(&index, "summary.txt").replace('\n', " ");
    let sentence = "Restarted nodes were missing for 24.6 s.";
    assert!(summary.starts_with(sentence) && summary.contains("  24.6 s, worst 87.3 s"), "{summary}");
    assert!(file(&index, "index.html").contains(">24.6 s, worst 87.3 s<"));
}

#[test]
fn repetitions_never_tell_a_lower_bound_as_an_event_that_happened() {
    let run = |repetition, missing| {
        let metrics =
            [(T100, 14_000.0), ("convergence.unconverged_writes", missing), ("convergence.writes", 30.0)];
        let mut run = run("", repetition, VerdictStatus::Valid, &metrics);
        if missing > 0.0 {
            run.variants[0].bounds.insert(T100.to_owned());
        }
        run
    };
    let summary = file(&index(vec![run(1, 0.0), run(2, 3.0)]), "summary.txt").replace('\n', " ");
    assert!(
        summary.starts_with("Some node lacked a write at the end of 1 of 2 runs.")
            && !summary.contains("A write reaches"),
        "{summary}"
    );
    let summary = file(&index(vec![run(1, 0.0), run(2, 0.0)]), "summary.txt").replace('\n', " ");
    assert!(summary.starts_with("A write reaches all nodes after 14.0 ms."), "{summary}");
}

#[test]
fn intervals_have_all_digits_and_the_number_of_runs_with_the_metric() {
    let mut first = run("", 1, VerdictStatus::Valid, &[(T100, 14_000.0), ("staleness.share", 1.2e-6)]);
    first.variants[0].bounds.insert(T100.to_owned());
    let table = file(&index(vec![first, run("", 2, VerdictStatus::Valid, &[])]), "intervals.csv");
    assert!(table.contains(&format!("\ndelta,1,{T100},14000,,,true\n")), "{table}");
    let share = "0.0000012";
    assert!(table.contains(&format!("\ndelta,1,staleness.share,{share},,,false\n")), "{table}");
}

#[test]
fn an_epidemic_has_an_interval_from_a_single_run() {
    let residue = "epidemic.residue";
    let mut epidemic = run("k=1", 1, VerdictStatus::Valid, &[(residue, 0.5)]);
    epidemic.variants[0].errors.insert(residue.to_owned(), Number::from_f64(0.05).expect("it is finite"));
    let table = file(&index(vec![epidemic]), "intervals.csv");
    assert!(table.contains(&format!("\n1,delta,1,{residue},0.5,0.402,0.598,false\n")), "{table}");
}

#[test]
fn charts_use_the_key_with_the_most_numbers_and_logarithmic_axes_for_large_ranges() {
    let cells = |nodes: &[u64]| -> Vec<IndexEntry> {
        let of = |fanout: &str, nodes: u64| {
            let cell = format!("cluster.nodes={nodes}, node.fanout={fanout}");
            run(&cell, 1, VerdictStatus::Valid, &[(WIRE, nodes as f64), (T100, 0.0)])
        };
        nodes.iter().flat_map(|&nodes| ["2", "3"].map(|fanout| of(fanout, nodes))).collect()
    };
    let page = file(&index(cells(&[20, 50, 200])), "index.html");
    assert!(page.contains(">Nodes</text>") && !page.contains("log scale"), "{page}");
    assert!([">fanout 2</text>", ">fanout 3</text>"].iter().all(|line| page.contains(line)), "{page}");
    assert_eq!(said(&page, "data-chart"), ["lines"], "a metric that is always 0 has no chart");
    let page = file(&index(cells(&[20, 50, 2_000])), "index.html");
    assert!(page.contains("log scale"), "{page}");
    // Both axes are logarithmic, so a value that is proportional to the number of nodes gives a straight
    // line.
    let dots = page.split("<circle").skip(1).map(|dot| {
        let position = |name: &str| said(dot, name)[0].parse::<f64>().expect("a number");
        (position("cx"), position("cy"))
    });
    let dots: Vec<_> = dots.take(3).collect();
    let slope = |one: (f64, f64), two: (f64, f64)| (two.1 - one.1) / (two.0 - one.0);
    assert!((slope(dots[0], dots[1]) - slope(dots[1], dots[2])).abs() < 0.01, "{dots:?}");

    let words =
        ["push", "pull"].map(|way| run(&format!("spread={way}"), 1, VerdictStatus::Valid, &[(WIRE, 5.0)]));
    let page = file(&index(words.into()), "index.html");
    assert_eq!(said(&page, "data-chart"), ["intervals"], "keys with names get bars");
    assert!(page.contains(">spread push</text>") && page.contains(">spread pull</text>"), "{page}");
}

#[test]
fn a_chart_of_three_keys_has_panels_with_equal_axes_and_names_instead_of_keys() {
    let mut runs = Vec::new();
    for nodes in [50, 100, 200] {
        for loss in ["0.0", "0.05"] {
            for fanout in [2, 4, 6, 8] {
                let cell = format!("cluster.nodes={nodes}, network.loss={loss}, node.fanout={fanout}");
                runs.push(run(
                    &cell,
                    1,
                    VerdictStatus::Valid,
                    &[(WIRE, f64::from(nodes * fanout)), (T100, 5.0)],
                ));
            }
        }
    }
    let wire = Metric::find("bandwidth").expect("a metric");
    let chart = matrix_chart(&index(runs), &[wire]).expect("there are runs");
    for text in [">50 nodes: ", ">200 nodes: ", ">packet loss 5%<", ">Fanout<", "Bandwidth (sent per node)"] {
        assert!(chart.contains(text), "{text}: {chart}");
    }
    assert!(!chart.contains("cluster.nodes<") && !chart.contains("reaches all"), "{chart}");
    assert_eq!(chart.matches(">1 kB/s<").count(), 3, "all panels have the same axis: {chart}");
    // Programs such as Inkscape know neither CSS variables nor classes.
    assert!(!chart.contains("var(") && !chart.contains("class="), "{chart}");
}

/// A reader must not take the time until the end of a run for the time until an event.
#[test]
fn a_lower_bound_has_an_open_mark_an_arrow_and_its_sign() {
    let chart = |is_bound| {
        let mut runs = [10, 20, 40]
            .map(|nodes| run(&format!("cluster.nodes={nodes}"), 1, VerdictStatus::Valid, &[(T100, 14e6)]));
        if is_bound {
            runs[2].variants[0].bounds.insert(T100.to_owned());
        }
        matrix_chart(&index(runs.into()), &[Metric::find("convergence").expect("a metric")])
            .expect("there are runs")
    };
    let [exact, bound] = [false, true].map(chart);
    assert!(bound.contains(">&gt; 14.0 s</text>") && bound.contains("lower bound"), "{bound}");
    assert!(!exact.contains("&gt; ") && !exact.contains("lower bound"), "{exact}");
    let open = |chart: &str| chart.matches("<circle fill=\"#ffffff\"").count();
    assert_eq!([open(&exact), open(&bound)], [0, 1], "{bound}");
}

#[test]
fn the_legend_names_protocols_once_and_uneven_values_get_a_logarithmic_axis() {
    let mut runs = Vec::new();
    for protocol in ["memberlist", "foca"] {
        for rate in [2, 10, 100] {
            let mut run = run(
                &format!("protocol={protocol}, workload.writes_per_second={rate}"),
                1,
                VerdictStatus::Valid,
                &[(WIRE, 500.0)],
            );
            run.variants[0].name = protocol.to_owned();
            runs.push(run);
        }
    }
    let chart =
        matrix_chart(&index(runs), &[Metric::find("bandwidth").expect("a metric")]).expect("there are runs");
    assert!(chart.contains(">memberlist</text>") && !chart.contains("Protocol"), "{chart}");
    let x = |text: &str| {
        let (before, _) = chart.split_once(&format!(">{text}</text>")).expect("a label");
        said(before, "x").last().and_then(|x| x.parse::<f64>().ok()).expect("a position")
    };
    let first = x("10") - x("2");
    let second = x("100") - x("10");
    // ln 5 and ln 10.
    assert!((first / second - 0.699).abs() < 0.01, "{first} {second}");
}

#[test]
fn uneven_metrics_of_one_cell_have_a_range() {
    let run = |repetition, t100| run("", repetition, VerdictStatus::Valid, &[(WIRE, 500.0), (T100, t100)]);
    let summary = file(&index(vec![run(1, 10e6), run(2, 12e6), run(3, 116e6)]), "summary.txt");
    let summary = summary.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(summary.contains("convergence of delta: 10.0 s to 116 s, median 12.0 s."), "{summary}");
    assert!(!summary.contains("bandwidth of delta"), "{summary}");
}

#[test]
fn names_of_cells_are_escaped() {
    let mut hostile = run("cluster.nodes=10", 1, VerdictStatus::Valid, &[(WIRE, 1.0)]);
    (hostile.directory, hostile.variants[0].name) = ("javascript:alert(1)\"".into(), "=cmd,<b>".into());
    let index = index(vec![hostile.clone(), hostile]);
    let page = file(&index, "index.html");
    assert!(page.contains("href=\"./javascript:alert(1)&quot;/report.html\"") && !page.contains("<b>"));
    assert!(file(&index, "metrics.csv").contains("\"'=cmd,<b>\""));
}

/// A run with this bandwidth in B/s, and this convergence in ms.
fn trade(cell: &str, bandwidth: f64, convergence_ms: f64) -> IndexEntry {
    run(cell, 1, VerdictStatus::Valid, &[(WIRE, bandwidth), (T100, convergence_ms * 1e3)])
}

fn trade_off_chart(runs: Vec<IndexEntry>, paths: [&str; 2]) -> Option<String> {
    let axes = paths.map(|path| Metric::find(path).expect("a metric"));
    Picture { axes: Some(axes), ..Picture::default() }.of_index(&index(runs), &MergedHistograms::default())
}

#[test]
fn the_best_settings_are_the_pareto_front_of_the_valid_and_finished_runs() {
    let mut runs = vec![
        trade("node.fanout=1", 50.0, 1.0),
        trade("node.fanout=2", 100.0, 9.0),
        IndexEntry { has_default_settings: true, ..trade("node.fanout=3", 300.0, 5.0) },
        trade("node.fanout=4", 200.0, 5.0),
        trade("node.fanout=5", 400.0, 2.0),
        run("node.fanout=6", 1, VerdictStatus::Invalid, &[(WIRE, 1.0), (T100, 1.0)]),
    ];
    runs[0].variants[0].bounds.insert(T100.to_owned());
    let chart = trade_off_chart(runs, [WIRE, T100]).expect("a chart");
    assert_eq!(said(&chart, "data-best"), ["false", "true", "true", "false", "true"]);
    assert_eq!(said(&chart, "data-default"), ["false", "false", "false", "true", "false"]);
    assert!(!chart.contains("dasharray"));
}

#[test]
fn more_is_better_on_the_axis_of_reliability() {
    let paths = [WIRE, "convergence.reliability"];
    let runs = [(1.0, 0.5), (2.0, 0.9), (3.0, 0.8)].map(|(wire, share)| {
        run(&format!("node.fanout={wire}"), 1, VerdictStatus::Valid, &[(WIRE, wire), (paths[1], share)])
    });
    let chart = trade_off_chart(runs.to_vec(), paths).expect("a chart");
    assert_eq!(said(&chart, "data-best"), ["true", "true", "false"]);
}

#[test]
fn settings_compete_only_within_their_protocol_and_network() {
    let mut runs = vec![
        trade("protocol=foca, network.loss=0", 1.0, 1.0),
        trade("protocol=foca, network.loss=0.05", 2.0, 2.0),
        trade("protocol=serf, network.loss=0", 3.0, 3.0),
    ];
    runs[2].variants[0].is_model = true;
    assert_eq!(trade_off_chart(runs[..1].to_vec(), [WIRE, T100]), None);
    let chart = trade_off_chart(runs, [WIRE, T100]).expect("a chart");
    assert_eq!(said(&chart, "data-best"), ["true"; 3]);
    assert!(chart.contains("Packet loss 5") && chart.contains("dasharray"));
}

#[test]
fn a_small_cluster_does_not_beat_a_large_one() {
    let runs = vec![trade("cluster.nodes=10", 1.0, 1.0), trade("cluster.nodes=20", 2.0, 2.0)];
    let chart = trade_off_chart(runs, [WIRE, T100]).expect("a chart");
    assert_eq!(said(&chart, "data-best"), ["true"; 2]);
    assert!(!chart.contains("best settings"));
}
