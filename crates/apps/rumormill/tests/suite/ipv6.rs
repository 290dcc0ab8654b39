//! Clusters on IPv6 differ from those on IPv4 only by longer headers and addresses.

use std::{
    net::{Ipv6Addr, UdpSocket},
    path::Path,
};

use rumormill_results::{Run, Statistic, metric};

use crate::{
    common::Json,
    measured::{Measured, Simulated},
    process::clean_command,
    support::{self, binary, report_skipped, result},
};

/// Runs a simulation and returns its measurements.
fn simulated(dir: &Path, name: &str, options: &str) -> Run {
    let output = support::output(dir, &format!("run --on sim --quiet --out {name} {options}"));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    result(&dir.join(name))
}

const NODE_SECONDS: f64 = 20.0 * 10.0;

#[test]
fn a_simulated_packet_is_20_bytes_longer_and_nothing_else_changes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for fidelity in ["message", "quic"] {
        let run_with_ip = |ip: u8| {
            let options = format!("--preset writes --nodes 20 --seconds 10 --fidelity {fidelity}");
            simulated(dir.path(), &format!("{fidelity}-{ip}"), &format!("{options} --set network.ip={ip}"))
        };
        let four = run_with_ip(4);
        let six = run_with_ip(6);

        let packets = four.number(metric::PACKETS) * NODE_SECONDS;
        assert!(packets > 1_000.0, "{packets}");
        assert_eq!(
            six.number(metric::BANDWIDTH_TOTAL) - four.number(metric::BANDWIDTH_TOTAL),
            20.0 * packets.round(),
            "{fidelity}"
        );

        // QUIC uses packets of 1,200 bytes with both versions.
        for metric in [metric::CONVERGENCE.at(Statistic::Mean), metric::PAYLOAD] {
            assert_eq!(four.number(metric), six.number(metric), "{fidelity}: {metric}");
        }
        assert_eq!(four.event_hash(), six.event_hash(), "{fidelity}");
        assert_eq!(four.details.packet_hash.is_some(), fidelity == "quic");
        assert_eq!(four.details.packet_hash, six.details.packet_hash, "{fidelity}");
    }

    let compared =
        support::normalized_stdout(&mut support::command(dir.path(), "diff message-4 message-6 --json"), 4);
    support::assert_setting_differs(&Json::parse(compared), "network.ip", "4", "6");
    assert!(support::output(dir.path(), "diff message-6 message-6").status.success());
}

#[test]
fn addresses_in_messages_are_longer() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let run_with_ip = |ip: u8| {
        let options = format!("--preset new-node --nodes 20 --set network.ip={ip}");
        simulated(dir.path(), &ip.to_string(), &options).number(metric::BANDWIDTH_FOR.of_type("members"))
    };
    // Each address has 12 more bytes before compression.
    let four = run_with_ip(4);
    let six = run_with_ip(6);
    assert!(six > four, "{six} B, and {four} B on IPv4");
}

#[test]
fn results_with_different_ip_versions_are_not_compared() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    simulated(dir.path(), "four", "--preset writes --nodes 5 --seconds 5");
    simulated(dir.path(), "six", "--preset writes --nodes 5 --seconds 5 --set network.ip=6");
    assert!(support::output(dir.path(), "diff four four").status.success());
    assert_eq!(support::output(dir.path(), "diff four six").status.code(), Some(4));
}

/// Runs rumormill in its own network namespace and returns the kernel's traffic counters, or `None` if
/// namespaces are unavailable.
fn run_in_network_namespace(dir: &Path, options: &str) -> Option<String> {
    let unshared = |script: &str| {
        let unshare = ["--user", "--map-root-user", "--net", "sh", "-c", script];
        clean_command("unshare").current_dir(dir).args(unshare).output().ok()
    };
    unshared("ip link set lo up").filter(|output| output.status.success())?;

    let script = format!(
        "ip link set lo up; '{}' run --repetitions 1 --preset idle --nodes 10 --seconds 5 \
         --quiet --out result {options} >&2; \
         code=$?; cat /proc/net/snmp6 /proc/net/snmp; exit $code",
        binary()
    );
    let output = unshared(&script)?;
    // Also accept exit code 3, which a run returns if the test machine is overloaded.
    let code = output.status.code();
    assert!(matches!(code, Some(0 | 3)), "{code:?}: {}", String::from_utf8_lossy(&output.stderr));
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn has_ipv6() -> bool {
    UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok()
}

#[test]
#[ignore = "requires unshare and iproute2; run by .ci/run"]
fn the_kernel_counts_the_same_bytes_for_real_nodes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // `--force` skips the machine calibration, which would send IPv4 packets.
    let counted = has_ipv6()
        .then(|| run_in_network_namespace(dir.path(), "--set network.ip=6 --force --clock stepped"))
        .flatten();
    let Some(counted) = counted else {
        report_skipped("there is no IPv6 here, or network namespaces are unavailable");
        return;
    };

    let variant = result(&dir.path().join("result"));

    let kernel = variant.number(metric::KERNEL_TOTAL);
    let own = variant.details.transport.submitted_wire_bytes as f64;
    // Allow 5% for packets in flight when the counters are read. Counting IPv4 headers by mistake would cause
    // an error of about 15%, and still fail.
    assert!((own / kernel - 1.0).abs() < 0.05, "{own} B, and the kernel counted {kernel} B");

    let column = |name: &str| {
        let line = counted.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
        line.unwrap_or_else(|| panic!("{name} in {counted}"))
    };
    let packets = variant.number(metric::PACKETS) * variant.conditions.measured_seconds * 10.0;
    assert!(column("Udp6OutDatagrams") as f64 >= packets, "{packets} packets, {counted}");
    let ipv4_lines: Vec<_> = counted.lines().filter(|line| line.starts_with("Udp: ")).collect();
    assert!(ipv4_lines.last().is_some_and(|line| line.starts_with("Udp: 0 0 0 0 ")), "{ipv4_lines:?}");
}

#[test]
fn a_dry_run_fails_without_ipv6_support() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let output = support::output(dir.path(), "run --nodes 2 --set network.ip=6 --dry-run");
    assert_eq!(output.status.code(), Some(if has_ipv6() { 0 } else { 2 }), "{output:?}");
}

#[test]
fn other_ip_versions_are_rejected() {
    support::assert_errors(
        "ip-version",
        &[
            ("run --preset idle --set network.ip=5", "network.ip"),
            ("run --preset idle --set network.ip=46", "network.ip"),
            ("run --preset idle --set network.ip=-6", "network.ip"),
            ("run --preset idle --set network.ip=4.0", "network.ip"),
            ("run --preset idle --set network.ip=v6", "network.ip"),
        ],
    );
}
