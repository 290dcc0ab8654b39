//! The answers at the top of `report.html` and in charts, for hand-made results.

use rumormill_metrics::{
    DeathsInReach, Environment, Family, FaultReport, Gap, METHOD_VERSION, Record, RunResult, SCHEMA_VERSION,
    SpreadResult, Summary, VariantResult, Verdict,
};
use rumormill_report::{Detail, PAGE, Picture, comparison, exports};
use rumormill_scenario::{BackendKind, FaultKind};

/// A cluster of 900 nodes with a partition. Live nodes were declared dead six times.
fn cut_off() -> VariantResult {
    let mut one = VariantResult {
        name: "serf".into(),
        nodes: 900,
        measured_seconds: 180.0,
        ..VariantResult::default()
    };
    one.bandwidth.wire_bytes_per_node_per_second = SpreadResult { mean: 5_590.0, ..SpreadResult::default() };
    one.bandwidth.undisturbed_wire_bytes_per_node_per_second = Some(2_180.0);
    one.bandwidth.across_zones_cost_per_month = Some(12.5);
    one.faults = vec![FaultReport {
        kind: FaultKind::Partition,
        nodes: 300,
        at_us: 20_000_000,
        until_us: Some(80_000_000),
        ..FaultReport::default()
    }];
    one.detection.false_positives = 6;
    (one.detection.partition_50_us, one.detection.partition_99_us) = (Some(12_000_000), Some(31_000_000));
    (one.detection.recovery_95_us, one.detection.recovery_99_us) = (Some(8_000_000), Some(13_000_000));
    one.detection.recovery_us = Some(89_000_000);
    one.detection.no_false_positive_us = Some(62_000_000);
    one.detection.deaths_in_reach = Some(DeathsInReach {
        nodes: 6,
        healthy: 5,
        lasting: 0,
        fault: Some(0),
        from_us: 136_000_000,
        to_us: 140_000_000,
        shortest_us: 900_000,
        longest_us: 2_200_000,
    });
    one
}

fn result(variants: Vec<VariantResult>) -> RunResult {
    RunResult {
        schema_version: SCHEMA_VERSION,
        method_version: METHOD_VERSION,
        tool: "rumormill".into(),
        seed: 1,
        backend: BackendKind::Sim,
        scenario: "region".into(),
        scenario_toml: None,
        changed_settings: None,
        environment: Environment::default(),
        verdict: Verdict::from_variants(&variants),
        variants,
        differences: Vec::new(),
    }
}

fn page(variants: Vec<VariantResult>) -> String {
    let records = vec![Record::default(); variants.len()];
    let result = result(variants);
    let json = serde_json::to_string(&result).expect("plain data");
    let files = exports(&result, &json, &records);
    let page = files.into_iter().find(|file| file.name == PAGE).expect("a page");
    String::from_utf8(page.content).expect("text")
}

/// The questions of a page with their answers and the bars beside them.
fn answers(page: &str) -> Vec<(String, String, usize)> {
    let answers = page.split("<div class=\"answer\">").skip(1);
    let between = |text: &str, begin: &str, end: &str| {
        let (_, rest) = text.split_once(begin).unwrap_or_default();
        rest.split(end).next().expect("a text").to_owned()
    };
    answers
        .map(|answer| {
            let answer = answer.split("</section>").next().expect("an answer");
            let bars =
                answer.matches("<rect class=\"bar").count() + answer.matches("<rect class=\"fill").count();
            (between(answer, "<h2>", "</h2>"), between(answer, "<p class=\"metric\">", "</p>"), bars)
        })
        .collect()
}

#[test]
fn a_page_begins_with_the_answers_to_the_questions_of_the_scenario() {
    let page = page(vec![cut_off()]);
    let expected = [
        ("Bandwidth", "2.18 kB/s", 0),
        ("Detection of the partition", "31.0 s", 2),
        ("False positives", "5", 0),
        ("Recovery", "62.0 s", 0),
    ];
    let expected = expected.map(|(question, metric, bars)| (question.to_owned(), metric.to_owned(), bars));
    assert_eq!(answers(&page), expected);
    for words in [
        "sent per node without faults, and 5.59 kB/s with them",
        "12.50 per month for the whole cluster",
        "300 nodes were cut off",
        "healthy nodes outside the cut were declared dead, 56.0 to 60.0 s after it ended, each for 900 ms to 2.20 s. 1 \
         node of the cut was also declared dead",
        "Suspicions that did no harm lasted until 89.0 s",
    ] {
        assert!(page.contains(words), "no {words} in {page}");
    }
    let [answers, table, laboratory] =
        ["id=\"answers\"", "id=\"comparison\"", "<details id=\"laboratory\""].map(|part| page.find(part));
    assert!(answers.is_some() && answers < table && table < laboratory);
}

/// A reader must not think that the nodes of the cut are meant.
#[test]
fn a_result_begins_with_the_healthy_nodes_that_were_declared_dead() {
    let first = |one: VariantResult| comparison(&result(vec![one]), &[], Detail::Main).replace('\n', " ");
    let text = first(cut_off());
    assert!(text.starts_with("5 healthy nodes outside the cut were declared dead, 56.0 to 60.0 s"), "{text}");
    assert_eq!(text.matches("outside the cut").count(), 1, "{text}");
    let mut paused = cut_off();
    paused.faults[0].kind = FaultKind::Pause;
    paused.detection.deaths_in_reach = Some(DeathsInReach {
        nodes: 1,
        fault: Some(0),
        from_us: 30_000_000,
        to_us: 30_000_000,
        ..DeathsInReach::default()
    });
    let text = first(paused);
    let expected = "1 live node that a fault had hit was declared dead, 30.0 s into the measurement";
    assert!(text.starts_with(expected), "{text}");
}

#[test]
fn a_protocol_that_misses_all_crashes_has_an_answer_too() {
    let mut blind = cut_off();
    blind.unsupported = vec![Gap::Family(Family::Detection)];
    blind.detection.failures = 1;
    let page = page(vec![blind]);
    assert!(answers(&page).contains(&("Detection".into(), "never".into(), 0)), "{page}");
    assert!(page.contains("serf does not detect dead nodes"));
}

#[test]
fn variants_are_compared_by_bars() {
    let mut quick = cut_off();
    quick.convergence.writes = 3;
    quick.convergence.t100_us = Summary { count: 3, p50: 5_000, ..Summary::default() };
    let mut slow = quick.clone();
    slow.name = "foca".into();
    slow.convergence.t100_us.p50 = 700_000;
    let answers = answers(&page(vec![quick, slow]));
    assert!(answers.contains(&("Convergence".into(), String::new(), 2)), "{answers:?}");
    // Both variants send the same bytes.
    assert!(answers.contains(&("Bandwidth".into(), "5.59 kB/s".into(), 0)), "{answers:?}");
}

/// The strong colour marks the best variant.
#[test]
fn each_variant_has_its_own_colour_and_none_is_marked_as_the_best() {
    let mut cheap = cut_off();
    cheap.name = "foca".into();
    cheap.bandwidth.wire_bytes_per_node_per_second.mean = 300.0;
    let page = page(vec![cut_off(), cheap]);
    let (_, body) = page.split_once("<main>").expect("a page");
    assert!(!body.contains("bar main"));
    for (name, colour) in [("serf", "fill s15"), ("foca", "fill s2")] {
        let bars: Vec<_> = body.lines().filter(|line| line.contains(&format!("<title>{name}: "))).collect();
        assert!(bars.len() > 1 && bars.iter().all(|bar| bar.contains(colour)), "{bars:?}");
    }
}

#[test]
fn a_chart_uses_only_what_every_program_can_draw() {
    let chart = Picture::default()
        .of_result(&result(vec![cut_off(), VariantResult { name: "other".into(), ..cut_off() }]), &[])
        .expect("a chart");
    for needed in ["5.59 kB/s", "sans-serif"] {
        assert!(chart.contains(needed), "no {needed} in {chart}");
    }
    for special in ["<style", "class=", "var(", "@media", "foreignObject", "currentColor"] {
        assert!(!chart.contains(special), "{special} in {chart}");
    }
    assert_eq!(chart.matches("<svg").count(), 1);
}
