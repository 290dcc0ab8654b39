//! The files of a result, generated from synthetic runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rumormill_report::{
    Detail, Export, Layout,
    chart::Plot,
    export::{KeyColumns, junit, markdown},
    histogram_files, is_export, read_histograms, read_recording, run_files, summary_file_names,
    summary_files,
};
use rumormill_results::{
    CensoredHistogram, FaultReport, MAX_SAMPLES, NodeTraffic, Peak, Recording, Report, Run, SampledRate,
    SeriesInterval, Summary, metric,
};
use rumormill_scenario::FaultKind;
use serde_json::Value;

use crate::support::{Synthetic, column, evaluate, file, histogram, overflow, render, report, run};

type Files = BTreeMap<String, Vec<u8>>;

/// A name that tries to break out of HTML, tables and file names.
const HOSTILE: &str = "</script><b onload=\"x\">|'=cmd\n../a,";

fn add_samples(variant: &mut Run, samples: usize) {
    variant.metrics.set(metric::WRITES, 20);

    variant.set_distribution(metric::DELIVERY, histogram((1..=1_990).map(|pair| pair * 350)));
    variant.set_distribution(metric::CONVERGENCE, histogram((1..=20).map(|write| write * 40_000)));

    variant.metrics.set(metric::FAILURES, 2);
    variant.set_distribution(metric::FIRST_SUSPECT, histogram([900_000, 1_700_000]));
    variant.set_distribution(
        metric::DETECTION_PER_OBSERVER,
        histogram((1..=200).map(|pair| 2_000_000 + pair * 999)),
    );
    variant.set_distribution(metric::LAG, histogram((1..=500).map(|wake| wake * 3)));

    variant.recording.series = (0..samples)
        .map(|second| SeriesInterval {
            peak: Some(Peak { node: 2, bytes_per_second: 900.0, at_seconds: second as f64 - 10.0 }),
            outstanding: Some(7),
            seconds: 1.0,
            delivered_per_second: 10.0.into(),
            offered_per_second: Some(SampledRate { mean: 11.0, min: 2.0, max: 30.5 }),
            wire_bytes_per_node_per_second: 1.5.into(),
            suspected_nodes: Some(1),
            cpu_fraction: Some(0.25),
            peak_rss_bytes: Some(9_000_000),
            convergence_p50_us: Some(4_000),
            convergence_p99_us: Some(5_000),
            time_seconds: second as f64 - 10.0,
            run_seconds: second as f64 + 1.0,
            wall_seconds: second as f64 / 8.0,
            phase: if second < 10 { "warm-up" } else { "measure" }.to_owned(),
            wire_bytes_per_second: 100.5 + second as f64,
            bytes_per_second_by_category: [("probe".into(), 100.0), ("delta".into(), 0.5 + second as f64)]
                .into(),
            nodes_up: 100 - second as u64 / 40,
            open_connections: 400,
            live_member_entries: 9_900,
            lag_p99_us: 1_234,
        })
        .collect();

    variant.recording.nodes = vec![NodeTraffic {
        zone: None,
        up_seconds: 30.0,
        sent_wire_bytes: 9_000,
        received_wire_bytes: 8_000,
        delta_messages: 0,
    }];
}

/// A run with data for every file, and a time series of this length.
fn recorded(name: &str, samples: usize) -> Run {
    let mut run = run(name, 1_234.5).problem(overflow(1));
    run.labels.scenario = HOSTILE.into();
    run.origin.scenario_toml = "# </script><b onload>\n[network]\nlatency = \"300ms\"".into();

    for (name, bytes) in [("probe", 1_000.0), ("delta", 234.0), ("quic-overhead", -1.0)] {
        run.metrics.set(metric::BANDWIDTH_FOR.of_type(name), bytes);
    }

    let fault = |at_us, until_us| FaultReport {
        kind: FaultKind::Loss,
        nodes: 3,
        at_us,
        until_us,
        ..FaultReport::default()
    };
    run.details.faults = vec![fault(2_000_000, Some(5_000_000)), fault(2_000_000, None)];
    add_samples(&mut run, samples);
    run
}

fn by_name(files: impl IntoIterator<Item = Export>) -> Files {
    files.into_iter().map(|export| (export.name, export.content)).collect()
}

fn files_of_run(run: &Run) -> Files {
    by_name(run_files(run, &KeyColumns::default()))
}

fn files_of_summary(report: &Report) -> Files {
    let histograms = histogram_files(&report.summary, report.histograms.iter().cloned());
    by_name(histograms.into_iter().chain(summary_files(report, &Layout::new(report, Detail::Summary))))
}

/// Every file, text and chart that can be generated from a run.
fn all_outputs(run: &Run) -> Files {
    let report = evaluate(std::slice::from_ref(run), "bandwidth < 1B/s");
    let mut files = files_of_summary(&report);

    files.extend(by_name([
        Export::new("terminal", render(&report, Detail::AllMetrics)),
        Export::new("junit.xml", junit::render(&Layout::new(&report, Detail::Summary))),
        Export::new("plot.svg", Plot::default().draw(&report).unwrap_or_default()),
    ]));
    files
}

fn read_back(result: &Run, files: &Files) -> Result<Run, String> {
    let recording =
        read_recording(result, &|name| Ok(files.get(name).cloned())).map_err(|error| error.to_string())?;
    Ok(Run { recording, ..result.clone() })
}

fn replacing(files: &Files, name: &str, content: &[u8]) -> Files {
    let mut files = files.clone();
    files.insert(name.to_owned(), content.to_vec());
    files
}

fn text<'a>(files: &'a Files, name: &str) -> &'a str {
    std::str::from_utf8(&files[name]).expect("text")
}

#[test]
fn all_files_can_be_regenerated_from_the_saved_files() {
    for name in ["delta", HOSTILE] {
        let run = recorded(name, 60);
        let files = all_outputs(&run);

        let regenerated =
            all_outputs(&read_back(&run, &files_of_run(&run)).expect("serialized output should parse"));
        assert_eq!(files.keys().collect::<Vec<_>>(), regenerated.keys().collect::<Vec<_>>());
        for (name, content) in &files {
            assert!(*content == regenerated[name], "{name} has changed");
        }
    }
}

#[test]
fn merged_histograms_have_the_samples_of_all_runs() {
    let files = files_of_summary(&report(&[recorded("delta", 0), recorded("delta", 0)]));
    let merged = read_histograms("delta", &|name| Ok(files.get(name).cloned()))
        .expect("serialized output should parse");
    assert_eq!(merged.get(metric::CONVERGENCE).expect("a histogram").count(), 40);
}

#[test]
fn censored_histograms_match_their_result() {
    let mut run = recorded("delta", 60);
    let mut times = CensoredHistogram::default();
    times.record_observed(Duration::from_secs(3));
    times.record_censored(Duration::from_secs(20));
    run.set_distribution(metric::DETECTION, times);
    let files = files_of_run(&run);
    assert_eq!(read_back(&run, &files).err(), None);
}

#[test]
fn missing_files_are_tolerated_and_histograms_of_other_runs_are_rejected() {
    let run = recorded("delta", 60);
    let bare = read_back(&run, &Files::new()).expect("the files are optional");
    assert_eq!(bare.recording, Recording::default());

    let other = run.clone().with(|variant| variant.metrics.set(metric::DELIVERY, 1.0));
    assert!(read_back(&other, &files_of_run(&run)).is_err_and(|why| why.starts_with("histograms.hlog: ")));
}

#[test]
fn a_corrupt_file_is_an_error_not_a_panic() {
    let run = recorded("delta", 60);
    let files = files_of_run(&run);
    let with = |broken: &str, content: &[u8]| read_back(&run, &replacing(&files, broken, content)).map(drop);

    for content in
        [&b"Tag=lag,0.0,1.0,1.0,AAAA\n"[..], b"Tag=lag,0.0,1.0,1.0,!!!!\n", b"nonsense\n", &[0xff; 99]]
    {
        let why = with("histograms.hlog", content).expect_err("a corrupt file");
        assert!(why.starts_with("histograms.hlog: "), "{why}");
    }

    assert!(with("series.csv", b"variant,phase\ndelta,boot\n").is_err_and(|why| why.contains("`run_s`")));
    let table = text(&files, "series.csv").replace("0.005", "x");
    assert!(with("series.csv", table.as_bytes()).is_err_and(|why| why.contains("`x`")));
    assert!([&b"\""[..], b""].iter().all(|content| with("series.csv", content).is_err()));

    let whole = &files["series.csv"];
    assert!(with("series.csv", &whole[..whole.len() / 2]).is_err_and(|why| why.starts_with("series.csv")));
    let whole = &files["histograms.hlog"];
    for end in (0..whole.len()).step_by(97) {
        // A truncated log may still be valid, but must not cause a panic.
        let _ = with("histograms.hlog", &whole[..end]);
    }
}

/// Numbers that no run produces, but that a corrupt or untrusted file may contain.
const IMPOSSIBLE: [&str; 7] = ["1e308", "-1e308", "-1", "18446744073709551615", "nan", "inf", ""];

#[test]
#[ignore = "slow: renders hundreds of reports"]
fn impossible_numbers_in_a_table_are_an_error_not_a_panic() {
    let run = recorded("delta", 30);
    let files = files_of_run(&run);
    let name = "series.csv";
    let lines: Vec<Vec<&str>> = text(&files, name).lines().map(|line| line.split(',').collect()).collect();

    for column in 0..lines[0].len() {
        for number in IMPOSSIBLE {
            for changed in [9..10, 1..lines.len()] {
                let mut lines = lines.clone();
                lines[changed].iter_mut().for_each(|line| line[column] = number);
                let table: String = lines.iter().map(|line| line.join(",") + "\n").collect();
                let read = read_back(&run, &replacing(&files, name, table.as_bytes()));

                match &read {
                    Ok(run) => drop(all_outputs(run)),
                    Err(error) => assert!(error.starts_with(name), "{error}"),
                }
                if ["1e308", "nan", "inf"].contains(&number)
                    && ["time_s", "run_s", "bandwidth-mean"].contains(&lines[0][column])
                {
                    assert!(read.is_err(), "{} {number}", lines[0][column]);
                }
            }
        }
    }
}

/// The paths of all numbers in a JSON value.
fn numbers(json: &Value, path: &str, found: &mut Vec<String>) {
    match json {
        Value::Number(_) => found.push(path.to_owned()),
        Value::Array(all) => {
            (0..)
                .zip(all)
                .for_each(|(index, one): (usize, _)| numbers(one, &format!("{path}/{index}"), found));
        }
        Value::Object(all) => all.iter().for_each(|(key, one)| numbers(one, &format!("{path}/{key}"), found)),
        _ => {}
    }
}

#[test]
#[ignore = "slow: renders hundreds of reports"]
fn impossible_numbers_in_a_result_cause_no_panic() {
    let run = recorded("delta", 3);
    let json = serde_json::to_value(&run).expect("serialization cannot fail");
    let files = files_of_run(&run);
    let mut paths = Vec::new();
    numbers(&json, "", &mut paths);
    assert!(paths.len() > 80, "{paths:?}");

    for path in paths {
        for number in IMPOSSIBLE {
            let Ok(number) = serde_json::from_str::<Value>(number) else { continue };
            let mut json = json.clone();
            *json.pointer_mut(&path).expect("the item should exist") = number.clone();

            // Reading the file rejects numbers of this magnitude.
            if number.as_f64().is_some_and(|number| number.abs() == 1e308) {
                continue;
            }
            let Ok(result) = serde_json::from_value(json) else { continue };
            let Ok(run) = read_back(&result, &files) else { continue };
            let texts = std::panic::catch_unwind(|| all_outputs(&run));
            assert!(texts.is_ok(), "{path} = {number}");
        }
    }
}

#[test]
fn file_names_are_declared_safe_and_unique() {
    let runs = ["delta", HOSTILE, "DELTA"].map(|name| recorded(name, 60));
    let report = report(&runs);
    let is_safe = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.=".contains(c));

    for (files, known) in [
        (files_of_summary(&report), summary_file_names(&report.summary)),
        (files_of_run(&runs[1]), rumormill_report::RUN_FILES.map(str::to_owned).into()),
    ] {
        let folded: BTreeSet<_> = known.iter().map(|name| name.to_lowercase()).collect();
        assert_eq!(folded.len(), known.len(), "names collide on a case-insensitive file system");
        for (name, content) in files {
            assert!(known.contains(&name), "{name}");
            assert!(is_safe(name.trim_start_matches("histograms/")), "{name}");
            assert!(is_export(&name, &content), "{name}");
            assert!(!is_export(&name, b"mine"), "{name}");
        }
    }

    let [first, hostile, last] = [0, 1, 2].map(|index| report.summary.runs[index].directory.as_str());
    assert_eq!([first, last], ["delta-r1", "DELTA-2-r1"]);
    assert!(is_safe(hostile), "{hostile}");
}

#[test]
fn the_html_report_is_escaped_and_self_contained_and_embeds_the_summary() {
    let report = report(&["delta", HOSTILE].map(|name| recorded(name, 60)));
    let page = file(&report, "report.html");

    assert!(!page.contains("<b onload"), "a name was not escaped");
    // One element holds the summary, and the other our own script.
    assert_eq!(page.matches("</script>").count(), 2, "a name was not escaped");
    for outside in ["http://", "https://", "src=", "@import", "url("] {
        assert!(!page.contains(outside), "{outside}");
    }

    assert!(page.contains("\nlatency = &quot;300ms&quot;"));
    for kind in ["bandwidth", "convergence", "percentiles", "timeline"] {
        assert!(page.contains(&format!("data-chart=\"{kind}\"")), "{kind}");
    }

    let (_, embedded) = page.split_once("id=\"summary\">").expect("the summary is embedded");
    let embedded = embedded.split_once("</script>").expect("the closing delimiter should exist").0;
    assert_eq!(serde_json::from_str::<Summary>(embedded).expect("valid JSON"), report.summary);
}

#[test]
fn files_of_a_long_run_have_a_limited_size() {
    let runs = ["one", "two", "three", "four", "five", "six", "seven", "eight", "nine"]
        .map(|name| recorded(name, MAX_SAMPLES));
    let mut files = files_of_summary(&report(&runs));
    files.extend(files_of_run(&runs[0]));
    for (name, max_bytes) in
        [("report.html", 2_000_000), ("series.csv", 256 << 10), ("histograms/one.hlog", 64 << 10)]
    {
        assert!(files[name].len() < max_bytes, "{name} takes {} B", files[name].len());
    }
}

#[test]
fn categories_in_the_time_series_add_up_and_faults_are_marked() {
    let run = recorded("delta", 60);
    let files = files_of_run(&run);
    let lines: Vec<Vec<_>> =
        text(&files, "series.csv").lines().map(|line| line.split(',').collect()).collect();
    let index = |name: &str| lines[0].iter().position(|column| *column == name).expect("the column exists");
    let time = index("time_s");
    let wire = index("bandwidth-cluster");
    let probe = index("bandwidth-cluster:probe");
    let delta = index("bandwidth-cluster:delta");

    assert_eq!(lines.len(), 61);
    for line in &lines[1..] {
        // A list of two faults contains a comma.
        let shift = line.len() - lines[0].len();
        let number = |index: usize| {
            line[index + if index > time { shift } else { 0 }].parse::<f64>().expect("a number")
        };
        assert_eq!(number(wire), number(probe) + number(delta));

        let faults = line[index("faults")..=index("faults") + shift].join(",");
        // Each active fault is listed by number and kind, so "2 loss" is the second fault.
        let expected = match number(time) {
            time if time < 2.0 => "",
            time if time < 5.0 => "\"1 loss, 2 loss\"",
            _ => "2 loss",
        };
        assert_eq!(faults, expected);
    }
}

#[test]
fn metrics_follow_the_exposition_format() {
    let run = recorded(HOSTILE, 60);
    let files = all_outputs(&run);

    let mut families = Vec::new();
    for line in text(&files, "metrics.prom").lines() {
        if let Some(head) = line.strip_prefix("# TYPE ") {
            let name = head.split(' ').next().expect("a name").to_owned();
            assert!(!families.contains(&name), "{name} comes twice");
            families.push(name);
        } else if !line.starts_with('#') {
            let (name, rest) = line.split_once('{').expect("labels");
            let family = families.last().expect("a sample follows its type");
            let base = name.trim_end_matches("_sum").trim_end_matches("_count");
            assert!(name == family || base == family, "{name} in {family}");
            let value = rest.rsplit_once("} ").expect("a value").1;
            assert!(value.parse::<f64>().is_ok_and(f64::is_finite), "{line}");
        }
    }

    let exposed = text(&files, "metrics.prom");
    assert!(exposed.contains("variant=\"</script><b onload=\\\"x\\\">|'=cmd\\n../a,\""), "{exposed}");
    let lag = exposed.lines().find(|line| line.starts_with("rumormill_lag_p99_seconds{"));
    assert!(lag.is_some_and(|line| line.ends_with("} 0.001485")), "{lag:?}");
}

#[test]
fn markdown_tables_escape_names_and_mention_no_users() {
    let report = report(&["delta", "@someone|<b>"].map(|name| recorded(name, 60)));
    let markdown = markdown::render(&Layout::new(&report, Detail::AllMetrics));
    for table in markdown.split("\n\n").filter(|part| part.starts_with('|')) {
        // Section headings omit their empty cells.
        let rows = table.lines().filter(|row| !row.starts_with("| **"));
        let widths: BTreeSet<_> = rows.map(|row| row.replace("\\|", "").matches('|').count()).collect();
        assert_eq!(widths.len(), 1, "{table}");
    }
    assert!(!markdown.contains('@'), "{markdown}");
    assert!(!markdown.contains("<b>"), "{markdown}");
    assert!(markdown.contains("| 1.23 kB/s | 1.23 kB/s |"), "{markdown}");
}

#[test]
fn sweep_points_are_in_base_units_and_escaped() {
    let report = report(
        &["network.latency=20ms, node.mode==x<u>", "network.latency=1s, node.mode=y"]
            .map(|point| run("=cmd,<u>", 1.0).at(point)),
    );
    assert!(!file(&report, "report.html").contains("<u>"));
    for table in ["summary.csv", "runs.csv"].map(|name| file(&report, name)) {
        assert_eq!(column(&table, "network.latency"), ["0.02", "1"]);
        assert_eq!(column(&table, "node.mode"), ["'=x<u>", "y"]);
        assert_eq!(column(&table, "variant"), ["'=cmd,<u>"; 2]);
    }
}

#[test]
fn untrusted_strings_are_escaped_in_every_file() {
    const TEXT: &str = "<img src=x>\u{1b}[2J\u{202e}";
    let mut run = recorded(TEXT, 60);
    run.labels.scenario = TEXT.into();
    run.labels.protocol = TEXT.into();
    run.verdict.warnings[0].text = TEXT.into();
    run.origin.machine.version = TEXT.into();
    run.origin.machine.commit = TEXT.into();
    run.conditions.model_of = Some(TEXT.into());
    run.conditions.program = Some(TEXT.into());
    run.details.congestion_control = Some(TEXT.into());

    let mut files = all_outputs(&run);
    files.extend(files_of_run(&run));
    for (name, content) in &files {
        let content = String::from_utf8_lossy(content);
        assert!(!content.contains('\u{1b}'), "{name} has control characters");
        // The report embeds `summary.json` verbatim, but doesn't display it.
        assert!(
            name == "report.html" || !content.contains('\u{202e}'),
            "{name} changes the direction of text"
        );
        let is_markup = [".md", ".html", ".svg", ".xml"].iter().any(|extension| name.ends_with(extension));
        assert!(!is_markup || !content.contains("<img"), "{name} has unescaped markup");
    }

    let metrics = text(&files, "metrics.prom");
    assert!(
        metrics.lines().all(|line| line.starts_with("# ") || line.starts_with("rumormill_")),
        "{metrics}"
    );
}
