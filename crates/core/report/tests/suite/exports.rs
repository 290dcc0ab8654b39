//! Tests of the files beside a result, with a hand-made result and recording.

use std::{collections::BTreeMap, time::Duration};

use rumormill_metrics::{
    CensoredHistogram, Environment, EpidemicResult, FaultReport, Histogram, Histograms, METHOD_VERSION,
    NodeTraffic, Opinions, Problem, Record, RunResult, SAMPLES_MAX, SCHEMA_VERSION, Span, VariantResult,
    Verdict, convergence, detection, usage,
};
use rumormill_report::{
    Detail, Export, Index, IndexEntry, MergedHistograms, Picture, comparison, export_names, exports,
    is_export, possible_names, read_exports,
};
use rumormill_scenario::{BackendKind, FaultKind};
use serde_json::Value;

/// A name that tries to break out of HTML, tables and file names.
const HOSTILE: &str = "</script><b onload=\"x\">|'=cmd\n../a,";

fn histogram(times_us: impl IntoIterator<Item = u64>) -> Histogram {
    let mut histogram = Histogram::default();
    times_us.into_iter().for_each(|us| histogram.record(Duration::from_micros(us)));
    histogram
}

fn record(variant: &mut VariantResult, samples: usize) -> Record {
    let mut record = Record::default();
    let keep = &mut record.histograms;
    variant.convergence.writes = 20;
    variant.convergence.awaited_pairs = 2_000;
    variant.convergence.pairs_us =
        keep.keep(convergence::DELIVERY, histogram((1..=1_990).map(|pair| pair * 350)));
    variant.convergence.t100_us =
        keep.keep(convergence::T100, histogram((1..=20).map(|write| write * 40_000)));
    variant.detection.failures = 2;
    variant.detection.first_suspect_us = keep.keep(detection::FIRST_SUSPECT, histogram([900_000, 1_700_000]));
    variant.detection.pairs_us =
        keep.keep(detection::PAIRS, histogram((1..=200).map(|pair| 2_000_000 + pair * 999)));
    variant.scheduler_lag_us = keep.keep(usage::SCHEDULER_LAG, histogram((1..=500).map(|wake| wake * 3)));
    record.spans = (0..samples)
        .map(|second| Span {
            delivered_per_second: 10.0,
            convergence_p99_us: Some(5_000),
            time_seconds: second as f64 - 10.0,
            run_seconds: second as f64 + 1.0,
            wall_seconds: second as f64 / 8.0,
            phase: if second < 10 { "warm-up" } else { "measure" }.to_owned(),
            wire_bytes_per_second: 100.5 + second as f64,
            by_cause_bytes_per_second: vec![("probe".into(), 100.0), ("delta".into(), 0.5 + second as f64)],
            nodes_up: 100 - second as u64 / 40,
            links_up: 400,
            known_pairs: 9_900,
            lag_p99_us: 1_234,
        })
        .collect();
    record.opinions = Some(Opinions::default());
    record.nodes = vec![NodeTraffic {
        zone: None,
        up_seconds: 30.0,
        sent_wire_bytes: 9_000,
        received_wire_bytes: 8_000,
    }];
    record
}

fn variant(name: &str) -> VariantResult {
    let verdict = Verdict::from_iter([Problem::Overflows { connections: 2, is_by_fault: false }]);
    let mut variant = VariantResult::from_epidemic(name.into(), 100, verdict, EpidemicResult::default());
    variant.epidemic = None;
    variant.protocol = "rumormill".into();
    variant.measured_seconds = 30.0;
    let bandwidth = &mut variant.bandwidth;
    bandwidth.wire_bytes_per_node_per_second.mean = 1_234.5;
    bandwidth.layers_bytes_per_node_per_second.wire = 1_234.5;
    bandwidth.layers_bytes_per_node_per_second.payload = 1_000.25;
    bandwidth.by_cause_bytes_per_node_per_second =
        [("probe", 1_000.0), ("delta", 234.0), ("quic-overhead", -1.0), ("other", 1.5)]
            .map(|(cause, bytes)| (cause.to_owned(), bytes))
            .into();
    let fault = |at_us, until_us| FaultReport {
        kind: FaultKind::Loss,
        nodes: 3,
        at_us,
        until_us,
        ..FaultReport::default()
    };
    variant.faults = vec![fault(2_000_000, Some(5_000_000)), fault(2_000_000, None)];
    variant
}

fn run(names: &[&str], samples: usize) -> (RunResult, Vec<Record>) {
    let mut variants: Vec<_> = names.iter().map(|name| variant(name)).collect();
    let records = variants.iter_mut().map(|variant| record(variant, samples)).collect();
    let result = RunResult {
        schema_version: SCHEMA_VERSION,
        method_version: METHOD_VERSION,
        tool: "rumormill 0.1.0".into(),
        seed: 1,
        backend: BackendKind::Sim,
        scenario_toml: Some("# </script><b onload>\n[network]\nlatency = \"300ms\"".into()),
        changed_settings: Some(vec!["network.latency=300ms".into()]),
        scenario: HOSTILE.into(),
        environment: Environment { optimised: true, ..Environment::default() },
        verdict: Verdict::from_variants(&variants),
        variants,
        differences: Vec::new(),
    };
    (result, records)
}

fn made(result: &RunResult, records: &[Record]) -> BTreeMap<String, Vec<u8>> {
    files(result, records).into_iter().map(|export| (export.name, export.content)).collect()
}

fn files(result: &RunResult, records: &[Record]) -> Vec<Export> {
    exports(result, &serde_json::to_string(result).expect("plain data"), records)
}

fn text<'a>(files: &'a BTreeMap<String, Vec<u8>>, name: &str) -> &'a str {
    std::str::from_utf8(&files[name]).expect("text")
}

#[test]
fn all_files_can_be_created_again_from_the_stored_files() {
    let (result, records) = run(&["delta", HOSTILE, "DELTA"], 60);
    let mut files = made(&result, &records);
    // No other file needs the opinions or the bytes of each node, so they stay as they are.
    assert!(files.remove("events.csv").is_some() && files.remove("nodes.csv").is_some());
    let again = read_exports(&result, |name| Ok(files.get(name).cloned())).expect("written above");
    assert_eq!(again.missing, [""; 0]);
    let remade = made(&result, &again.records);
    assert_eq!(files.keys().collect::<Vec<_>>(), remade.keys().collect::<Vec<_>>());
    for (name, content) in &files {
        // The theoretical curve is stored only at the points of the measured curve.
        assert!(*content == remade[name], "{name} has changed");
    }
    let folded: std::collections::BTreeSet<_> = files.keys().map(|name| name.to_lowercase()).collect();
    assert_eq!(folded.len(), files.len(), "file names are unique without upper and lower case");
    for name in files.keys() {
        assert!(
            name.trim_start_matches("histograms/")
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)),
            "{name}"
        );
    }
}

#[test]
fn distributions_with_missing_events_belong_to_their_run() {
    let (mut result, mut records) = run(&["delta"], 60);
    let mut times = CensoredHistogram::default();
    times.record_observed(Duration::from_secs(3));
    times.record_censored(Duration::from_secs(20));
    result.variants[0].detection.all_dead_us = records[0].histograms.keep(detection::ALL_DEAD, times);
    let files = made(&result, &records);
    let again = read_exports(&result, |name| Ok(files.get(name).cloned())).expect("written above");
    assert_eq!(again.missing, [""; 0]);
}

#[test]
fn missing_files_and_files_of_other_runs_are_reported() {
    let (result, records) = run(&["delta"], 60);
    let none = read_exports(&result, |_| Ok(None)).expect("missing files are no error");
    assert_eq!(none.missing.len(), 2, "{:?}", none.missing);
    let files = made(&result, &none.records);
    assert_eq!(files.keys().collect::<Vec<_>>(), ["metrics.prom", "report.html", "result.md", "summary.csv"]);
    let mut other = result.clone();
    other.variants[0].convergence.pairs_us.p50 += 1;
    let files = made(&result, &records);
    let stale = read_exports(&other, |name| Ok(files.get(name).cloned())).expect("a readable file");
    assert!(
        stale.missing[0].contains("belongs to another run, because its convergence.pairs_us"),
        "{:?}",
        stale.missing
    );
    assert!(stale.records[0].histograms.iter().next().is_none());
}

#[test]
fn a_corrupt_file_is_an_error_and_no_panic() {
    let (result, records) = run(&["delta"], 60);
    let files = made(&result, &records);
    let with = |broken: &str, content: &[u8]| {
        let file =
            |name: &str| Ok(if name == broken { Some(content.to_vec()) } else { files.get(name).cloned() });
        read_exports(&result, file).map(|_| ()).map_err(|error| error.to_string())
    };
    for content in [
        &b"Tag=scheduler_lag_us,0.0,1.0,1.0,AAAA\n"[..],
        b"Tag=scheduler_lag_us,0.0,1.0,1.0,!!!!\n",
        b"nonsense\n",
        &[0xff; 99],
    ] {
        let why = with("histograms/delta.hlog", content).expect_err("a corrupt file");
        assert!(why.starts_with("histograms/delta.hlog: "), "{why}");
    }
    assert!(
        with("series.csv", b"variant,phase\ndelta,boot\n")
            .is_err_and(|why| why.contains("the column time_s is missing"))
    );
    let table = text(&files, "series.csv").replace("1234", "x");
    assert!(with("series.csv", table.as_bytes()).is_err_and(|why| why.contains("x is not a whole number")));
    assert!([&b"\""[..], b""].iter().all(|content| with("series.csv", content).is_err()));
    let whole = &files["series.csv"];
    assert!(with("series.csv", &whole[..whole.len() / 2]).is_err_and(|why| why.starts_with("series.csv")));
    let whole = &files["histograms/delta.hlog"];
    for end in (0..whole.len()).step_by(97) {
        // A truncated log may still be valid, but must not cause a panic.
        let _ = with("histograms/delta.hlog", &whole[..end]);
    }
}

/// Numbers that no run writes, but that a damaged or foreign file can contain.
const IMPOSSIBLE: [&str; 7] = ["1e308", "-1e308", "-1", "18446744073709551615", "nan", "inf", ""];

/// Makes every text and chart from a result.
fn make_all(result: &RunResult, records: &[Record]) -> Vec<String> {
    let mut entry = IndexEntry::new("r01".into(), "cluster.nodes=3".into(), 1, 1);
    entry.finish_with(result, &[]);
    let index = Index { scenario: "index".into(), repetitions: 1, runs: vec![entry], ..Index::default() };
    let mut texts = vec![comparison(result, &[], Detail::Full), comparison(result, &[], Detail::Main)];
    texts.extend(Picture::default().of_result(result, records));
    texts.extend(Picture::default().of_index(&index, &MergedHistograms::default()));
    let files = files(result, records).into_iter().chain(index.exports(&MergedHistograms::default()));
    texts.extend(files.filter_map(|file| String::from_utf8(file.content).ok()));
    texts
}

#[test]
fn impossible_numbers_in_a_table_are_an_error_and_no_panic() {
    let (result, records) = run(&["delta"], 30);
    let files = made(&result, &records);
    let name = "series.csv";
    let lines: Vec<Vec<&str>> = text(&files, name).lines().map(|line| line.split(',').collect()).collect();
    for column in 0..lines[0].len() {
        for number in IMPOSSIBLE {
            for changed in [9..10, 1..lines.len()] {
                let mut lines = lines.clone();
                lines[changed].iter_mut().for_each(|line| line[column] = number);
                let table: String = lines.iter().map(|line| line.join(",") + "\n").collect();
                let file = |wanted: &str| {
                    let content = files.get(wanted).cloned();
                    Ok(if wanted == name { Some(table.clone().into_bytes()) } else { content })
                };
                match read_exports(&result, file) {
                    Ok(kept) => drop(make_all(&result, &kept.records)),
                    Err(error) => assert!(error.to_string().starts_with(name), "{error}"),
                }
                if ["1e308", "nan", "inf"].contains(&number) && lines[0][column].ends_with("_s") {
                    assert!(read_exports(&result, file).is_err(), "{} {number}", lines[0][column]);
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
fn impossible_numbers_in_a_result_cause_no_panic() {
    let (result, records) = run(&["delta"], 3);
    let json = serde_json::to_value(&result).expect("a result is plain data");
    let files = made(&result, &records);
    let mut paths = Vec::new();
    numbers(&json, "", &mut paths);
    assert!(paths.len() > 100, "{paths:?}");
    for path in paths {
        for number in IMPOSSIBLE {
            let Ok(number) = serde_json::from_str::<Value>(number) else { continue };
            let mut json = json.clone();
            *json.pointer_mut(&path).expect("it was found") = number.clone();
            let read = RunResult::read(&json);
            assert!(number.as_f64() != Some(1e308) || read.is_err(), "{path}");
            let Ok(result) = read else { continue };
            let Ok(kept) = read_exports(&result, |name| Ok(files.get(name).cloned())) else { continue };
            let texts = std::panic::catch_unwind(|| make_all(&result, &kept.records));
            assert!(texts.is_ok(), "{path} = {number}");
        }
    }
}

#[test]
fn the_names_of_a_results_files_are_known() {
    let names = |result: &RunResult| -> Vec<String> {
        let mut names = export_names(result);
        names.sort();
        names
    };
    for variants in [&["delta"][..], &["delta", HOSTILE, "DELTA"]] {
        let (mut result, mut records) = run(variants, 60);
        for (name, content) in made(&result, &records) {
            assert!(is_export(&name, &content) && !is_export(&name, b"mine"), "{name}");
        }
        assert!(names(&result).iter().eq(made(&result, &records).keys()));
        let possible = possible_names(variants.iter().copied(), false);
        assert!(names(&result).iter().all(|name| possible.contains(name)));
        // A run without writes has no curve.
        result.variants[0] = VariantResult { convergence: Default::default(), ..result.variants[0].clone() };
        records[0].histograms = Histograms::default();
        records[0].histograms.keep(usage::SCHEDULER_LAG, histogram([1]));
        result.variants[0].detection = Default::default();
        assert!(names(&result).iter().eq(made(&result, &records).keys()));
    }
    let (mut result, _) = run(&["delta"], 0);
    let epidemic = EpidemicResult { known_by_round: vec![0.1, 1.0], ..EpidemicResult::default() };
    result.variants = vec![VariantResult::from_epidemic("push".into(), 100, Verdict::default(), epidemic)];
    assert!(names(&result).iter().eq(made(&result, &[Record::default()]).keys()));
}

#[test]
fn the_page_escapes_texts_and_has_the_path_of_each_metric() {
    let (result, records) = run(&["delta", HOSTILE], 60);
    let files = made(&result, &records);
    let page = text(&files, "report.html");
    assert!(!page.contains("<b onload") && page.matches("</script>").count() == 1, "a name was not escaped");
    for outside in ["http://", "https://", "src=", "@import", "url("] {
        assert!(!page.contains(outside), "{outside}");
    }
    for said in ["<p class=\"note\">Settings: network.latency=300ms</p>", "\nlatency = &quot;300ms&quot;\n"] {
        assert!(page.contains(said), "{said}");
    }
    let json = serde_json::to_value(&result).expect("a result is plain data");
    let attribute = |cell: &str, name: &str| {
        let (_, rest) = cell.split_once(&format!("{name}=\"")).expect("the attribute exists");
        rest.split_once('"').expect("it ends").0.to_owned()
    };
    // The table of the study names its variants, and all others give their positions.
    let by_position = page.replace("data-cell=\"\" data-variant=", "");
    let cells: Vec<_> = by_position.split("data-variant=").skip(1).collect();
    assert!(cells.len() > 80, "{} metrics", cells.len());
    for cell in cells {
        let cell = format!("data-variant={cell}");
        let index: usize = attribute(&cell, "data-variant").parse().expect("a number");
        let path = attribute(&cell, "data-path");
        let written = path.split('.').fold(&json["variants"][index], |at, key| &at[key]);
        let value: f64 = attribute(&cell, "data-value").parse().expect("a number");
        assert_eq!(written.as_f64(), Some(value), "{path}");
    }
    for kind in [
        "intervals",
        "causes",
        "layers",
        "convergence",
        "percentiles",
        "detection",
        "timeline",
        "causes-over-time",
    ] {
        assert!(page.contains(&format!("data-chart=\"{kind}\"")), "{kind}");
    }
    let (_, embedded) = page.split_once("id=\"result\">").expect("the result is embedded");
    let embedded = embedded.split_once("</script>").expect("it ends").0;
    assert_eq!(serde_json::from_str::<Value>(embedded).expect("valid JSON"), json);
}

#[test]
fn files_of_a_long_run_have_a_limited_size() {
    let (result, records) =
        run(&["one", "two", "three", "four", "five", "six", "seven", "eight", "nine"], SAMPLES_MAX);
    let files = made(&result, &records);
    for (name, most) in [("report.html", 3 << 20), ("series.csv", 2 << 20), ("histograms/one.hlog", 64 << 10)]
    {
        assert!(files[name].len() < most, "{name} takes {} B", files[name].len());
    }
}

#[test]
fn causes_in_the_time_series_add_up_and_faults_are_marked() {
    let (result, records) = run(&["delta"], 60);
    let files = made(&result, &records);
    let lines: Vec<Vec<_>> =
        text(&files, "series.csv").lines().map(|line| line.split(',').collect()).collect();
    let index = |name: &str| lines[0].iter().position(|column| *column == name).expect("the column exists");
    let time = index("time_s");
    let wire = index("wire_bytes_per_s");
    let probe = index("bytes_per_s:probe");
    let delta = index("bytes_per_s:delta");
    assert_eq!(lines.len(), 61);
    for line in &lines[1..] {
        // A list of two faults contains a comma.
        let shift = line.len() - lines[0].len();
        let number = |index: usize| {
            line[index + if index > time { shift } else { 0 }].parse::<f64>().expect("a number")
        };
        assert_eq!(number(wire), number(probe) + number(delta));
        let faults = line[index("faults")..=index("faults") + shift].join(",");
        let expected = match number(time) {
            time if time < 2.0 => "",
            time if time < 5.0 => "\"1 loss, 2 loss\"",
            _ => "2 loss",
        };
        assert_eq!(faults, expected);
    }
}

#[test]
fn the_curve_ends_at_the_share_of_nodes_that_received_the_write() {
    let (result, records) = run(&["delta"], 60);
    let files = made(&result, &records);
    let curve: Vec<_> = text(&files, "convergence.csv").lines().skip(1).map(str::to_owned).collect();
    let number =
        |line: &str, index: usize| line.split(',').nth(index).and_then(|text| text.parse::<f64>().ok());
    let shares: Vec<_> = curve.iter().filter_map(|line| number(line, 2)).collect();
    assert!(shares.windows(2).all(|two| two[0] <= two[1]));
    // 1,990 of 2,000 pairs received the write.
    assert_eq!(shares.last(), Some(&0.995));
}

#[test]
fn metrics_follow_the_exposition_format() {
    let (result, records) = run(&["delta", HOSTILE], 60);
    let files = made(&result, &records);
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
    let lag = result.variants[0].scheduler_lag_us;
    let line = format!("protocol=\"rumormill\",quantile=\"0.99\"}} {}\n", lag.p99 as f64 / 1e6);
    assert!(exposed.contains(&line), "{line}");
}

#[test]
fn markdown_tables_escape_names_and_mention_no_users() {
    let (result, records) = run(&["delta", "@someone|<b>"], 60);
    let files = made(&result, &records);
    let markdown = text(&files, "result.md");
    let rows: Vec<_> = markdown.lines().filter(|line| line.starts_with('|')).collect();
    assert!(rows.len() > 30, "{markdown}");
    for row in rows {
        assert_eq!(row.replace("\\|", "").matches('|').count(), 4, "{row}");
    }
    assert!(!markdown.contains('@') && !markdown.contains("<b>"), "{markdown}");
    assert!(markdown.contains("\nSettings: network.latency=300ms\n"), "{markdown}");
    assert!(markdown.contains("| Bandwidth (sent per node), mean | 1.23 kB/s | 1.23 kB/s |"), "{markdown}");
}

#[test]
fn texts_of_a_foreign_result_reach_no_file_unescaped() {
    const TEXT: &str = "<img src=x>\u{1b}[2J\u{202e}";
    let (mut result, records) = run(&["delta", TEXT], 60);
    result.tool = TEXT.into();
    result.environment.commit = TEXT.into();
    for variant in &mut result.variants {
        variant.follows = Some(TEXT.into());
        variant.program_version = Some(TEXT.into());
        variant.congestion_control = Some(TEXT.into());
        variant.protocol = TEXT.into();
        // A line break would begin a metric of its own.
        variant
            .bandwidth
            .by_cause_bytes_per_node_per_second
            .insert(format!("a.b{TEXT}\nown_metric 1"), 900.0);
    }
    let files = made(&result, &records);
    for (name, content) in &files {
        let content = String::from_utf8_lossy(content);
        assert!(!content.contains('\u{1b}'), "{name} has control characters");
        // The page contains result.json as it is, but shows none of it.
        assert!(
            name == "report.html" || !content.contains('\u{202e}'),
            "{name} changes the direction of text"
        );
        let is_markup = name.ends_with(".md") || name.ends_with(".html");
        assert!(!is_markup || !content.contains("<img"), "{name} has foreign markup");
    }
    let metrics = text(&files, "metrics.prom");
    assert!(
        metrics.lines().all(|line| line.starts_with("# ") || line.starts_with("rumormill_")),
        "{metrics}"
    );
}
