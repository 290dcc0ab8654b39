//! Small libraries speak the lines in a shell.

use std::sync::Arc;

use rumormill_explain::{Subject, explain};
use rumormill_harness::{Error, Experiment, Interrupted, Registry, Silent};
use rumormill_metrics::{AnomalyKind, Family, Gap, Metric, VariantResult};
use rumormill_protocol::Unreported;

/// Simulates three nodes of a library for 10 s, with one write.
fn simulate(command: &str) -> Result<VariantResult, Error> {
    let registry = registry(command);
    let (mut result, _) = experiment(&registry)?.measure(0, &registry, &mut Silent)?;
    Ok(result.variants.swap_remove(0))
}

fn registry(command: &str) -> Registry {
    let interrupted: Interrupted = Arc::new(|| false);
    Registry::new([rumormill_external::all(&[command.to_owned()], &interrupted)])
}

fn experiment(registry: &Registry) -> Result<Experiment, Error> {
    experiment_with(registry, &[])
}

fn experiment_with(registry: &Registry, more: &[&str]) -> Result<Experiment, Error> {
    let mut builder = registry.builder();
    let settings = [
        "protocol=library",
        "on=sim",
        "cluster.nodes=3",
        "phases.measure=10s",
        "node.word=aGVsbG8=",
        "phases.warm_up=0s",
        r#"write=[{at = "1s", node = 0}]"#,
    ];
    for setting in settings.iter().chain(more) {
        builder.set(setting)?;
    }
    rumormill_sim::simulated(builder.finish()?, registry)
}

/// Node 0 sends a packet to node 1 each second, and node 1 answers it.
const ONE_PER_SECOND: &str = r#"sh -c '
    next=1000000000
    while read -r what one two three; do
        case "$what $one $two $three" in
            "set word "*) word=$two ;;
            "packet 1 0 aGVsbG8=") answer="packet 1 0 ack $word" ;;
            "run "*)
                if [ -n "$answer" ]; then
                    echo "$answer"; echo "at $one"; answer=
                elif [ "$one" -ge $next ]; then
                    echo "packet 0 1 probe $word"; echo "at $next"; next=$((next + 1000000000))
                else
                    echo "at $one"
                fi ;;
        esac
    done'"#;

#[test]
fn packets_arrive_and_are_counted() {
    let variant = simulate(ONE_PER_SECOND).expect("it runs");
    // Two packets of 5 bytes per second, with the headers of UDP and IP, from three nodes.
    let expected = 2.0 * (5.0 + 28.0) / 3.0;
    let bytes = variant.bandwidth.wire_bytes_per_node_per_second.mean;
    assert!((bytes / expected - 1.0).abs() < 0.11, "{bytes} instead of {expected}");
    assert_eq!(variant.model_of.as_deref(), Some(ONE_PER_SECOND));
}

/// The first fragment of a 1,800-byte datagram fills a 1,500-byte packet (RFC 791, RFC 8200).
#[test]
fn a_path_with_a_small_mtu_drops_fragmented_datagrams() {
    let word = "AAAA".repeat(600);
    let registry = registry(&ONE_PER_SECOND.replace("aGVsbG8=", &word));
    for (ip, longest, is_answered) in [(4, 1_400, false), (6, 1_400, false), (4, 1_472, true)] {
        let settings = [
            format!("node.word={word}"),
            format!("network.ip={ip}"),
            format!("fault=[{{at='0s', kind='filter', nodes=[1], max_udp_bytes={longest}, for='10s'}}]"),
        ];
        let experiment = experiment_with(&registry, &settings.each_ref().map(String::as_str)).expect("valid");
        let (result, _) = experiment.measure(0, &registry, &mut Silent).expect("it runs");

        let acks = result.variants[0].bandwidth.by_cause_bytes_per_node_per_second.get("ack");
        assert_eq!(acks.is_some_and(|bytes| *bytes > 0.0), is_answered, "IPv{ip}, {longest} bytes");
    }
}

#[test]
fn a_library_without_a_failure_detector_can_be_silent_and_misses_no_crash() {
    let silent =
        r#"sh -c 'echo lacks dead; while read -r what time; do [ "$what" = run ] && echo "at $time"; done'"#;
    let variant = simulate(silent).expect("it runs");
    assert!(
        variant.lacks(Unreported::Deaths) && variant.unsupported.contains(&Gap::Family(Family::Membership)),
        "{:?}",
        variant.unsupported
    );
    let kinds: Vec<_> = variant.anomalies.iter().map(|anomaly| anomaly.kind).collect();
    assert_eq!(kinds, [AnomalyKind::MissingWrite], "only the write reaches nobody");
}

#[test]
fn metrics_that_a_library_lacks_are_not_reported() {
    let metric = |variant: &VariantResult, name: &str| Metric::find(name).expect("a metric").value(variant);
    let usual = simulate(ONE_PER_SECOND).expect("it runs");
    assert_eq!(
        ["false-suspicions", "writes", "dropped"].map(|name| metric(&usual, name)),
        [Some(0.0), Some(1.0), None]
    );
    let lacks =
        format!("for word in suspected received repeatability; do echo lacks $word; done; {ONE_PER_SECOND}");
    let variant = simulate(&format!("sh -c {}", quoted(&lacks))).expect("it runs");
    assert_eq!(
        ["false-suspicions", "writes", "false-positives"].map(|name| metric(&variant, name)),
        [None, None, Some(0.0)]
    );
    assert!(variant.verdict.status.is_valid(), "{:?}", variant.verdict);
    assert!(
        variant.verdict.warnings.iter().any(|warning| warning.code == "nondeterministic-library"),
        "{:?}",
        variant.verdict
    );
}

/// UDP carries at most 65,507 B.
#[test]
fn longer_datagrams_are_dropped_with_a_warning() {
    let long = r#"long=$(head -c 65508 /dev/zero | base64 | tr -d "\n")"#;
    let both =
        ONE_PER_SECOND.replace("echo \"packet 0 1", "echo \"packet 0 1 other $long\"; echo \"packet 0 1");
    let variant = simulate(&both.replace("    next=", &format!("    {long}; next="))).expect("it runs");
    let usual = simulate(ONE_PER_SECOND).expect("it runs");
    assert_eq!(
        variant.bandwidth.wire_bytes_per_node_per_second,
        usual.bandwidth.wire_bytes_per_node_per_second
    );
    let warnings = &variant.verdict.warnings;
    assert!(warnings.iter().any(|warning| warning.code == "oversized-datagrams"), "{warnings:?}");
}

/// A library can write any bytes to stderr, and more than a pipe holds.
#[test]
fn stderr_does_not_end_a_library() {
    let noisy = format!("(printf \"\\377\\n\"; head -c 200000 /dev/zero) >&2; {ONE_PER_SECOND}");
    simulate(&format!("sh -c {}", quoted(&noisy))).expect("it runs");
}

/// All nodes receive the write of node 0, and node 2 loses it again.
/// A later run in the same process loses nothing if `later` is empty.
fn losing(later: &str) -> String {
    let script = r#"
        echo reports lost; echo reusable; loss="lost 2 0 1"
        while read -r what time rest; do
            case $what in
                version) runs=$((runs + 1)); step=; [ $runs = 1 ] || loss=LATER ;;
                put) step=made ;;
                run)
                    case $step in
                        made) echo "received 1 0 1"; echo "received 2 0 1"; step=has ;;
                        has) [ -z "$loss" ] || echo "$loss"; step= ;;
                    esac
                    echo "at $time" ;;
            esac
        done"#;
    format!("sh -c {}", quoted(&script.replace("LATER", later)))
}

#[test]
fn a_write_that_disappears_is_counted_and_explained() {
    let registry = registry(&losing(r#""$loss""#));
    let experiment = experiment(&registry).expect("a valid scenario");
    let (result, _) = experiment.measure(0, &registry, &mut Silent).expect("it runs");
    let variant = &result.variants[0];
    assert_eq!(variant.convergence.disappeared, Some(1));
    let anomaly = variant.anomalies[0].clone();
    assert_eq!(anomaly.to_string(), "write 1 of n0 disappeared from n2");
    let subject = Subject::Anomaly(anomaly);
    let (story, _) =
        explain(&experiment.variants[0], &subject, &registry, &mut Silent).expect("it runs again");
    let steps: Vec<_> = story.steps.iter().map(|step| step.text.as_str()).collect();
    assert_eq!(steps, ["n0 makes write 1", "n2 has write 1", "n2 loses write 1", "n2 still lacks write 1"]);
    let usual = simulate(ONE_PER_SECOND).expect("it runs");
    assert_eq!(usual.convergence.disappeared, None, "it does not say that it reports them");
}

/// Both runs take place in the same process, and only the first one has the loss.
#[test]
fn what_did_not_happen_again_has_no_story() {
    let registry = registry(&losing(""));
    let experiment = experiment(&registry).expect("a valid scenario");
    let (result, _) = experiment.measure(0, &registry, &mut Silent).expect("it runs");
    let subject = Subject::Anomaly(result.variants[0].anomalies[0].clone());
    let story = explain(&experiment.variants[0], &subject, &registry, &mut Silent);
    let problem = story.expect_err("the second run has no loss").to_string();
    assert!(problem.contains("did not happen when this run was repeated"), "{problem}");
}

/// The text as one word of a shell.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "'\\''"))
}

#[test]
fn a_broken_library_ends_the_run_with_its_last_lines() {
    let says = |line: &str| {
        format!("sh -c 'while read -r what time rest; do if [ $what = run ]; then echo {line}; fi; done'")
    };
    for (command, problem) in [
        ("echo no such module >&2".to_owned(), "has ended; its last lines: no such module"),
        (says("\"hello\"; echo at $time"), "said a line that has no meaning: hello"),
        (says("at 5000000000000"), "said the time 5000000000000, not one from 0"),
        (says("dead 0 7; echo at $time"), "no meaning: dead 0 7"),
        (says("at 0"), "does not let time pass"),
        (says("alive 0 1; echo at 0"), "does not let time pass"),
    ] {
        let failure = simulate(&command).expect_err(&command).to_string();
        assert!(failure.contains(problem), "{command}: {failure}");
    }
}
