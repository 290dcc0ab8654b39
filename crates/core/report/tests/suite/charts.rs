//! The charts of synthetic comparisons and sweeps.

use itertools::Itertools;
use rumormill_report::chart::Plot;
use rumormill_results::{Run, SeriesInterval, TimeSeries, metric};

use crate::support::{Synthetic, file, named, report, run, saturated};

fn html(runs: &[Run]) -> String {
    file(&report(runs), "report.html")
}

fn plot(runs: &[Run], name: &str) -> String {
    Plot { metrics: vec![named(name)], ..Plot::default() }.draw(&report(runs)).expect("a chart")
}

/// All values of an attribute in a page.
fn attributes<'a>(page: &'a str, attribute: &str) -> Vec<&'a str> {
    let begin = format!("{attribute}=\"");
    page.split(&begin).skip(1).filter_map(|rest| rest.split('"').next()).collect()
}

#[test]
fn charts_use_the_key_with_the_most_numbers_and_logarithmic_axes_for_large_ranges() {
    let points = |nodes: &[u64]| -> Vec<Run> {
        let of = |fanout: &str, nodes: u64| {
            let point = format!("cluster.nodes={nodes}, node.fanout={fanout}");
            run("delta", nodes as f64).writes(&[(1, 0)]).at(&point)
        };
        nodes.iter().flat_map(|&nodes| ["2", "3"].map(|fanout| of(fanout, nodes))).collect()
    };

    let page = html(&points(&[20, 50, 200]));
    assert!(page.contains(">nodes (log)</text>"), "{page}");
    assert!(!page.contains("log scale"), "{page}");
    assert!([">fanout 2</text>", ">fanout 3</text>"].iter().all(|line| page.contains(line)), "{page}");
    assert_eq!(
        attributes(&page, "data-chart"),
        ["lines", "convergence"],
        "no line for a metric that is always 0"
    );

    let page = html(&points(&[20, 50, 2_000]));
    assert!(page.contains("log scale"), "{page}");

    // Both axes are logarithmic, so a value that is proportional to the number of nodes gives a straight
    // line.
    let dots = page.split("<circle").skip(1).map(|dot| {
        let position = |name: &str| attributes(dot, name)[0].parse::<f64>().expect("a number");
        (position("cx"), position("cy"))
    });
    let dots: Vec<_> = dots.take(3).collect();
    let slope = |one: (f64, f64), two: (f64, f64)| (two.1 - one.1) / (two.0 - one.0);
    assert!((slope(dots[0], dots[1]) - slope(dots[1], dots[2])).abs() < 0.01, "{dots:?}");

    let words = ["push", "pull"].map(|way| run("delta", 5.0).at(&format!("spread={way}")));
    let page = html(&words);
    assert_eq!(page.matches(r#"class="bar whole""#).count(), 2, "keys with names get bars");
    assert!(page.contains(">push</a></span>"), "{page}");
    assert!(page.contains(">pull</a></span>"), "{page}");
}

#[test]
fn a_chart_of_three_keys_has_panels_with_equal_axes_and_names_instead_of_keys() {
    let mut runs = Vec::new();
    for nodes in [25, 50, 100, 200] {
        for loss in ["0.0", "0.05"] {
            for fanout in [2, 4, 6, 8] {
                let point = format!("cluster.nodes={nodes}, network.loss={loss}, node.fanout={fanout}");
                runs.push(run("delta", f64::from(nodes * fanout)).writes(&[(1, 5)]).at(&point));
            }
        }
    }

    let chart = plot(&runs, "bandwidth");
    for text in [">packet loss 0%: ", ">packet loss 5%: ", ">fanout 8<", ">nodes (log)<", "Bandwidth"] {
        assert!(chart.contains(text), "{text}: {chart}");
    }
    assert!(!chart.contains("cluster.nodes<"), "{chart}");
    assert!(!chart.contains("Convergence"), "{chart}");
    assert_eq!(chart.matches(">1 kB/s<").count(), 2, "all panels have the same axis: {chart}");
    // Editors such as Inkscape don't reliably support CSS variables or classes.
    assert!(!chart.contains("var("), "{chart}");
    assert!(!chart.contains("class="), "{chart}");
}

/// A latency that was cut short by the end of the run must not look like a measurement.
#[test]
fn a_lower_bound_has_an_arrow_and_its_sign() {
    let chart = |is_lower_bound| {
        let runs = [10, 20, 40].map(|nodes| {
            let run = run("delta", 1.0).at(&format!("cluster.nodes={nodes}"));
            if is_lower_bound && nodes == 40 {
                run.unfinished_write(14_000_000)
            } else {
                run.writes(&[(1, 14_000_000)])
            }
        });
        plot(&runs, "convergence")
    };

    let [exact, bound] = [false, true].map(chart);
    assert!(bound.contains(">&gt; 14.0 s</text>"), "{bound}");
    assert!(bound.contains("lower bound"), "{bound}");
    assert!(!exact.contains("&gt; "), "{exact}");
    assert!(!exact.contains("lower bound"), "{exact}");
}

#[test]
fn the_legend_names_protocols_once_and_uneven_values_get_a_logarithmic_axis() {
    let mut runs = Vec::new();
    for protocol in ["memberlist", "foca"] {
        for rate in [2, 10, 100] {
            runs.push(run(protocol, 500.0).at(&format!("workload.writes_per_second={rate}")));
        }
    }

    let chart = plot(&runs, "bandwidth");
    assert!(chart.contains(">memberlist</text>"), "{chart}");
    assert!(!chart.contains("Protocol"), "{chart}");

    let x = |text: &str| {
        let (before, _) = chart.split_once(&format!(">{text}</text>")).expect("a label");
        attributes(before, "x").last().and_then(|x| x.parse::<f64>().ok()).expect("a position")
    };
    let first = x("10") - x("2");
    let second = x("100") - x("10");
    // ln 5 and ln 10.
    assert!((first / second - 0.699).abs() < 0.01, "{first} {second}");
}

/// A run with this bandwidth in B/s and this convergence latency in ms.
fn trade(point: &str, bandwidth: f64, convergence_ms: f64) -> Run {
    run("delta", bandwidth).writes(&[(1, (convergence_ms * 1e3) as u64)]).at(point)
}

/// Plots a metric against the bandwidth.
fn trade_off_chart(runs: &[Run], name: &str) -> Option<String> {
    Plot { axes: Some(["bandwidth", name].map(named)), ..Plot::default() }.draw(&report(runs))
}

/// Whether each mark is on the Pareto front, line by line and from left to right. The others are faded.
fn front(chart: &str) -> Vec<bool> {
    let marks = chart.lines().filter(|line| line.contains("B/s</title>"));
    marks.map(|mark| !mark.contains("opacity")).collect()
}

#[test]
fn the_best_settings_are_the_pareto_front_of_the_valid_and_finished_runs() {
    let mut runs = [
        run("delta", 50.0).unfinished_write(1_000).at("node.fanout=1"),
        trade("node.fanout=2", 100.0, 9.0),
        trade("node.fanout=3", 300.0, 5.0),
        trade("node.fanout=4", 200.0, 5.0),
        trade("node.fanout=5", 400.0, 2.0),
        trade("node.fanout=6", 1.0, 1.0).problem(saturated()),
    ];
    runs[2].conditions.settings.clear();

    let chart = trade_off_chart(&runs, "convergence").expect("a chart");
    assert_eq!(front(&chart), [false, true, true, false, true]);
    assert_eq!(chart.matches("<circle fill=\"none\"").count(), 1, "the default has a ring");
    assert!(!chart.contains("(model)"));
}

#[test]
fn pareto_front_maximizes_reliability() {
    let runs = [(1.0, 0.5), (2.0, 0.9), (3.0, 0.8)].map(|(wire, fraction)| {
        run("delta", wire)
            .at(&format!("node.fanout={wire}"))
            .with(|variant| variant.metrics.set(metric::RELIABILITY, fraction))
    });
    let chart = trade_off_chart(&runs, "reliability").expect("a chart");
    assert_eq!(front(&chart), [true, true, false]);
}

#[test]
fn pareto_fronts_are_per_protocol_and_network() {
    let mut runs = [
        trade("node.fanout=1, network.loss=0", 1.0, 1.0),
        trade("node.fanout=2, network.loss=0.05", 2.0, 2.0),
        trade("node.fanout=3, network.loss=0", 3.0, 3.0).with(|run| run.labels.variant = "serf".into()),
    ];
    runs[2].conditions.model_of = Some("serf 0.10".into());
    assert_eq!(trade_off_chart(&runs[..1], "convergence"), None);

    let chart = trade_off_chart(&runs, "convergence").expect("a chart");
    assert_eq!(front(&chart), [true; 3]);
    assert!(chart.contains("packet loss 5"));
    assert!(chart.contains("(model)"));
}

#[test]
fn pareto_front_does_not_compare_cluster_sizes() {
    let runs = [trade("cluster.nodes=10", 1.0, 1.0), trade("cluster.nodes=20", 2.0, 2.0)];
    let chart = trade_off_chart(&runs, "convergence").expect("a chart");
    assert_eq!(front(&chart), [true; 2]);
    assert!(!chart.contains("Pareto front"));
}

#[test]
fn a_strategy_keeps_its_color_in_any_company() {
    let colors = |names: &[&str]| -> Vec<String> {
        let page = html(&Vec::from_iter(names.iter().map(|name| run(name, 300.0))));
        let marks =
            names.iter().map(|name| page.lines().find(|line| line.contains(&format!("<title>{name}<"))));
        marks
            .map(|mark| (*attributes(mark.expect("a mark"), "class").last().expect("a class")).to_owned())
            .collect()
    };

    let strategies =
        colors(&["full", "digest", "delta", "delta-push", "delta-tree", "rumor", "merkle", "iblt"]);
    let mixed = colors(&["delta", "mine", "serf", "yours"]);
    assert_eq!(mixed[0], strategies[2]);
    assert_eq!([strategies, mixed].concat().into_iter().unique().count(), 11);
}

#[test]
fn standalone_charts_use_only_portable_svg() {
    let chart = Plot::default().draw(&report(&[run("serf", 5_590.0), run("foca", 300.0)])).expect("a chart");
    for needed in ["5.59 kB/s", "sans-serif"] {
        assert!(chart.contains(needed), "no {needed} in {chart}");
    }
    for special in ["<style", "class=", "var(", "@media", "foreignObject", "currentColor"] {
        assert!(!chart.contains(special), "{special} in {chart}");
    }
    assert_eq!(chart.matches("<svg").count(), 1);
}

#[test]
fn bars_are_proportional() {
    let chart = plot(&[run("full", 48e3), run("delta", 1e3)], "bandwidth");
    // The background comes first, and each bar follows a swatch.
    let bars = chart.split("<rect").skip(3).step_by(2);
    let lengths: Vec<f64> = bars.map(|bar| attributes(bar, "width")[0].parse().expect("a number")).collect();
    assert!((lengths[0] / lengths[1] - 48.0).abs() < 0.5, "{lengths:?}");
}

#[test]
fn a_two_second_spike_reaches_the_top_of_an_eight_hour_timeline() {
    let mut series = TimeSeries::default();
    for second in 0..8 * 3_600 {
        let bandwidth = if (20_001..20_003).contains(&second) { 5e3 } else { 1e3 };
        series.push(SeriesInterval {
            seconds: 1.0,
            wire_bytes_per_node_per_second: f64::into(bandwidth),
            ..SeriesInterval::default()
        });
    }
    let mut run = run("delta", 1e3);
    run.recording.series = series.intervals();

    let page = html(&[run]);
    let y = |text: &str| text.trim_end_matches('Z').rsplit(',').next()?.parse::<f64>().ok();
    let (before_tick, _) = page.split_once(">4 kB/s</text>").expect("the axis reaches the spike");
    let tick = y(attributes(before_tick, "y1").last().expect("a grid line"));
    let band = attributes(&page, r#"class="band s0" d"#)[0];
    assert_eq!(band.split('L').filter(|point| y(point) < tick).count(), 1, "{band}");
}
