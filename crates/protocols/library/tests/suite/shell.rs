//! Tests the stdin/stdout protocol, with tiny shell scripts standing in for gossip libraries.

use std::sync::Arc;

use expect_test::expect;
use rumormill_coordinator::{Interrupted, NoProgress, Registry, Variant};
use rumormill_protocol::{Error, ErrorKind};
use rumormill_results::{AnomalyKind, Metric, NotChecked, Run, metric};

/// Simulates three nodes of a library for 10 s, with one write.
fn simulate(command: &str) -> Result<Run, Error> {
    let registry = registry(command);
    variant(&registry)?.measure_with_origin(&registry, &mut NoProgress)
}

fn registry(command: &str) -> Registry {
    let interrupted: Interrupted = Arc::new(|| false);
    Registry::new([rumormill_library::all(
        &[command.to_owned()],
        rumormill_library::Purpose::Test,
        &interrupted,
    )])
}

fn variant(registry: &Registry) -> Result<Variant, Error> {
    variant_with(registry, &[])
}

fn variant_with(registry: &Registry, more: &[&str]) -> Result<Variant, Error> {
    let mut builder = registry.builder();
    builder.apply_preset("idle").expect("a preset");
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
    rumormill_sim::build_variant(builder.finish()?, registry)
}

/// Node 0 sends a packet to node 1 each second, and node 1 acks it.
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
    let variant = simulate(ONE_PER_SECOND).expect("the run succeeds");
    // Two 5-byte packets per second plus UDP and IP headers, averaged over three nodes.
    let expected = 2.0 * (5.0 + 28.0) / 3.0;
    let bytes = variant.metrics.or_zero(metric::BANDWIDTH);
    assert!((bytes / expected - 1.0).abs() < 0.11, "{bytes} instead of {expected}");
}

#[test]
fn settings_of_a_library_are_not_reported_as_unused() {
    let warnings = simulate(ONE_PER_SECOND).expect("the run succeeds").verdict.warnings;
    assert!(warnings.iter().all(|warning| warning.code != "settings-without-effect"), "{warnings:?}");
}

/// The first fragment of a 1,800-byte datagram fills a 1,500-byte packet (RFC 791, RFC 8200).
#[test]
fn a_path_with_a_small_mtu_drops_fragmented_datagrams() {
    let word = "AAAA".repeat(600);
    let registry = registry(&ONE_PER_SECOND.replace("aGVsbG8=", &word));
    for (ip, max_udp_bytes, is_acked) in [(4, 1_400, false), (6, 1_400, false), (4, 1_472, true)] {
        let settings = [
            format!("node.word={word}"),
            format!("network.ip={ip}"),
            format!(
                "fault=[{{at='0s', kind='filter', nodes=[1], max_udp_bytes={max_udp_bytes}, for='10s'}}]"
            ),
        ];
        let variant = variant_with(&registry, &settings.each_ref().map(String::as_str)).expect("valid");
        let result = variant.measure_with_origin(&registry, &mut NoProgress).expect("the run succeeds");

        let acks = result.metrics.or_zero(metric::BANDWIDTH_FOR.of_type("ack"));
        assert_eq!(acks > 0.0, is_acked, "IPv{ip}, {max_udp_bytes} bytes");
    }
}

#[test]
fn library_without_failure_detector_need_not_report_crashes() {
    let silent =
        r#"sh -c 'echo lacks dead; while read -r what time; do [ "$what" = run ] && echo "at $time"; done'"#;
    let variant = simulate(silent).expect("the run succeeds");
    assert!(!variant.reports_failures(), "{:?}", variant.metrics);
    let kinds: Vec<_> = variant.details.anomalies.iter().map(|anomaly| anomaly.kind).collect();
    assert_eq!(kinds, [AnomalyKind::MissingWrite], "only the undelivered write is an anomaly");
}

#[test]
fn metrics_that_a_library_lacks_are_not_reported() {
    let metric = |variant: &Run, name: &str| variant.metrics.number(Metric::find(name).expect("a metric"));
    let baseline = simulate(ONE_PER_SECOND).expect("the run succeeds");
    assert_eq!(
        ["false-suspicions", "writes", "dropped"].map(|name| metric(&baseline, name)),
        [Some(0.0), Some(1.0), None]
    );

    let lacks =
        format!("for word in suspected received repeatability; do echo lacks $word; done; {ONE_PER_SECOND}");
    let variant = simulate(&format!("sh -c {}", quoted(&lacks))).expect("the run succeeds");
    assert_eq!(
        ["false-suspicions", "writes", "false-positives"].map(|name| metric(&variant, name)),
        [None, None, Some(0.0)]
    );
    assert!(variant.verdict.status.is_valid(), "{:?}", variant.verdict);

    assert!(variant.conditions.is_nondeterministic);
}

/// UDP carries at most 65,507 B.
#[test]
fn oversized_datagrams_are_dropped_with_a_warning() {
    let long = r#"long=$(head -c 65508 /dev/zero | base64 | tr -d "\n")"#;
    let both =
        ONE_PER_SECOND.replace("echo \"packet 0 1", "echo \"packet 0 1 other $long\"; echo \"packet 0 1");
    let variant =
        simulate(&both.replace("    next=", &format!("    {long}; next="))).expect("the run succeeds");
    let baseline = simulate(ONE_PER_SECOND).expect("the run succeeds");
    assert_eq!(variant.metrics.get(metric::BANDWIDTH), baseline.metrics.get(metric::BANDWIDTH));
    let warnings = &variant.verdict.warnings;
    assert!(warnings.iter().any(|warning| warning.code == "oversized-datagrams"), "{warnings:?}");
}

/// A library can write any bytes to stderr, and more than a pipe holds.
#[test]
fn noisy_stderr_is_harmless() {
    let noisy = format!("(printf \"\\377\\n\"; head -c 200000 /dev/zero) >&2; {ONE_PER_SECOND}");
    simulate(&format!("sh -c {}", quoted(&noisy))).expect("the run succeeds");
}

/// A library in which all nodes receive node 0's write, and node 2 then loses it. Later runs in the
/// same process lose nothing.
fn losing() -> String {
    let script = r#"
        echo reports lost; echo reusable; loss="lost 2 0 1"
        while read -r what time rest; do
            case $what in
                version) runs=$((runs + 1)); step=; [ $runs = 1 ] || loss= ;;
                put) step=made ;;
                run)
                    case $step in
                        made) echo "received 1 0 1"; echo "received 2 0 1"; step=has ;;
                        has) [ -z "$loss" ] || echo "$loss"; step= ;;
                    esac
                    echo "at $time" ;;
            esac
        done"#;
    format!("sh -c {}", quoted(script))
}

#[test]
fn a_write_that_disappears_is_counted() {
    let registry = registry(&losing());
    let variant = variant(&registry).expect("a valid scenario");
    let result = variant.measure_with_origin(&registry, &mut NoProgress).expect("the run succeeds");

    let variant = &result;
    assert_eq!(variant.metrics.number(metric::DISAPPEARED), Some(1.0));
    let anomaly = variant.details.anomalies[0].clone();
    assert_eq!(
        (anomaly.kind, anomaly.write, anomaly.node, anomaly.first_observer, anomaly.nodes),
        (AnomalyKind::LostWrite, Some(1), 0, 2, 1)
    );

    let baseline = simulate(ONE_PER_SECOND).expect("the run succeeds");
    assert_eq!(
        baseline.metrics.number(metric::DISAPPEARED),
        None,
        "this library doesn't declare `reports lost`"
    );
}

#[test]
fn a_reusable_process_serves_the_next_run() {
    let registry = registry(&losing());
    let variant = variant(&registry).expect("a valid scenario");
    let losses = [(); 2].map(|()| {
        let result = variant.measure_with_origin(&registry, &mut NoProgress).expect("the run succeeds");
        result.metrics.number(metric::DISAPPEARED)
    });
    assert_eq!(losses, [Some(1.0), Some(0.0)]);
}

/// A library that prints these comma-separated lines after the write. `$crc` is the value's checksum, taken
/// from a gzip trailer so that it doesn't depend on our own implementation.
fn delivering(lines: &str) -> String {
    let script = r#"
        while read -r what time count key value; do
            case $what in
                put) crc=$(echo "$value" | base64 -d | gzip | tail -c 8 | od -An -N4 -tu4) ;;
                run) [ -z "$crc" ] || echo "LINES" | tr , "\n"; crc=; echo "at $time" ;;
            esac
        done"#;
    format!("sh -c {}", quoted(&script.replace("LINES", lines)))
}

#[test]
fn nodes_that_receive_a_wrong_value_have_diverged() {
    for (lines, diverged) in [
        ("received 1 0 1 $crc,applied 2 0 1 $crc", Some(0)),
        ("received 1 0 1 0,applied 2 0 1 0", Some(2)),
        // Node 2 never gets the write, which neither is a mismatch nor hides one.
        ("received 1 0 1 $crc", Some(0)),
        ("received 1 0 1 0,received 1 0 1 7,received 1 0 1 $crc", Some(1)),
        // Nobody issued this write.
        ("received 1 0 1001 $crc", Some(1)),
        // Only `applied` may omit the checksum without making the run unchecked.
        ("applied 1 0 1 $crc,applied 2 0 1", Some(0)),
        ("received 1 0 1 $crc,received 2 0 1", None),
        ("received 1 0 1 0,received 2 0 1", Some(1)),
        ("applied 1 0 1,applied 2 0 1", None),
    ] {
        let run = simulate(&delivering(lines)).expect("the run succeeds");
        assert_eq!(run.metrics.number(metric::DIVERGED), diverged.map(f64::from), "{lines}");
        assert_eq!(run.details.not_checked, diverged.is_none().then_some(NotChecked::NoChecksums), "{lines}");
    }
}

/// Quotes `text` as a single shell word.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "'\\''"))
}

#[test]
fn a_misbehaving_library_fails_the_run() {
    let printing = |line: &str| {
        format!("sh -c 'while read -r what time rest; do if [ $what = run ]; then echo {line}; fi; done'")
    };
    let commands = [
        "echo no such module >&2".to_owned(),
        printing("\"hello\"; echo at $time"),
        printing("at 5000000000000"),
        printing("dead 0 7; echo at $time"),
        printing("at 0"),
        printing("alive 0 1; echo at 0"),
    ];

    let failures = commands.map(|command| {
        let error = simulate(&command).expect_err(&command);
        let kind = match &error.kind {
            ErrorKind::Library(failure) => format!("{:?}", failure.kind),
            other => format!("{other:?}"),
        };
        format!("{kind}: {}", error.to_string().replace(&command, "COMMAND"))
    });
    expect![[r#"
        Crash(None): library `COMMAND` exited unexpectedly; stderr: no such module
        Failed: library `COMMAND` printed an invalid line: `hello`
        hint: see docs/reference/line-protocol.md, and send logs to stderr
        Failed: library `COMMAND` reported time 5000000000000, outside the range 0 to 100000
        hint: see docs/reference/line-protocol.md, and send logs to stderr
        Failed: library `COMMAND` printed an invalid line: `dead 0 7`
        hint: see docs/reference/line-protocol.md, and send logs to stderr
        Hang: library `COMMAND` is stuck: it responded 10301 times without advancing past time 0
        Hang: library `COMMAND` is stuck: it responded 10301 times without advancing past time 0"#]]
    .assert_eq(&failures.join("\n"));
}
