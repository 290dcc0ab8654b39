//! Clusters on IPv6 differ from those on IPv4 only by longer headers and addresses.

use std::{
    net::{Ipv6Addr, UdpSocket},
    path::Path,
    process::Command,
};

use serde_json::Value;

use crate::support::{self, BINARY, not_run, variant};

/// The only variant of a simulated run.
fn simulated(home: &Path, name: &str, options: &str) -> Value {
    let output = support::output(home, &format!("run --on sim --quiet --out {name} {options}"));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    variant(&home.join(name))
}

fn number(value: &Value, pointer: &str) -> f64 {
    value.pointer(pointer).and_then(Value::as_f64).unwrap_or_else(|| panic!("{pointer} is a number"))
}

const NODE_SECONDS: f64 = 20.0 * 10.0;
const WIRE: &str = "/bandwidth/reported_wire_bytes";
const PACKETS: &str = "/bandwidth/packets_per_node_per_second";

#[test]
fn a_simulated_packet_is_20_bytes_longer_and_nothing_else_changes() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for fidelity in ["message", "quic"] {
        let run_with_ip = |ip: u8| {
            let options = format!("--preset writes --nodes 20 --seconds 10 --fidelity {fidelity}");
            simulated(home.path(), &format!("{fidelity}-{ip}"), &format!("{options} --set network.ip={ip}"))
        };
        let four = run_with_ip(4);
        let six = run_with_ip(6);
        assert_eq!([&four["ip"], &six["ip"]], [4, 6]);
        let packets = number(&four, PACKETS) * NODE_SECONDS;
        assert!(packets > 1_000.0, "{packets}");
        assert_eq!(number(&six, WIRE) - number(&four, WIRE), 20.0 * packets.round(), "{fidelity}");
        // QUIC uses packets of 1,200 bytes with both versions.
        for same in ["convergence", "transport", "event_hash", "packet_hash"] {
            assert_eq!(four[same], six[same], "{fidelity}: {same}");
        }
        for layer in ["payload", "compressed", "quic"] {
            let layer = format!("/bandwidth/layers_bytes_per_node_per_second/{layer}");
            assert_eq!(number(&four, &layer), number(&six, &layer), "{fidelity}");
        }
    }
    let compared = support::output(home.path(), "diff message-4 message-6");
    let text = String::from_utf8_lossy(&compared.stdout).into_owned();
    assert_eq!(compared.status.code(), Some(4), "{text}");
    assert!(text.contains("network.ip is 4 in OLD and 6 in NEW"), "{text}");
    assert!(support::output(home.path(), "diff message-6 message-6").status.success());
}

#[test]
fn addresses_in_messages_are_longer() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let run_with_ip = |ip: u8| {
        let options = format!("--preset join --nodes 20 --seconds 1 --set network.ip={ip}");
        number(&simulated(home.path(), &ip.to_string(), &options), "/boot/by_cause_bytes/members")
    };
    // Each address has 12 more bytes before compression.
    let four = run_with_ip(4);
    let six = run_with_ip(6);
    assert!(six > four, "{six} B, and {four} B on IPv4");
}

#[test]
fn results_with_different_ip_versions_are_not_compared() {
    let home = tempfile::tempdir().expect("a temporary directory");
    simulated(home.path(), "four", "--preset writes --nodes 5 --seconds 5");
    simulated(home.path(), "six", "--preset writes --nodes 5 --seconds 5 --set network.ip=6");
    assert!(support::output(home.path(), "diff four four").status.success());
    assert_eq!(support::output(home.path(), "diff four six").status.code(), Some(4));
}

/// The kernel's counters in a network namespace that only this program uses. `None` if no namespace can be
/// created.
fn alone(home: &Path, options: &str) -> Option<String> {
    let unshared = |script: &str| {
        let unshare = ["--user", "--map-root-user", "--net", "sh", "-c", script];
        Command::new("unshare").current_dir(home).args(unshare).output().ok()
    };
    unshared("ip link set lo up").filter(|output| output.status.success())?;
    let script = format!(
        "ip link set lo up; {BINARY} run --repetitions 1 --preset idle --nodes 10 --seconds 5 --quiet --out result {options} >&2; \
         code=$?; cat /proc/net/snmp6 /proc/net/snmp; exit $code"
    );
    let output = unshared(&script)?;
    // The machine may be busy and saturate.
    let code = output.status.code();
    assert!(matches!(code, Some(0 | 3)), "{code:?}: {}", String::from_utf8_lossy(&output.stderr));
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn has_ipv6() -> bool {
    UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok()
}

#[test]
fn the_kernel_counts_the_same_bytes_for_real_nodes() {
    let home = tempfile::tempdir().expect("a temporary directory");
    // With --force, the program does not measure the machine with IPv4 packets.
    let counted =
        has_ipv6().then(|| alone(home.path(), "--set network.ip=6 --force --clock stepped")).flatten();
    let Some(counted) = counted else {
        not_run("there is no IPv6 here, or no network namespace can be made");
        return;
    };
    let variant = variant(&home.path().join("result"));
    assert_eq!(variant["ip"], 6);
    let kernel = number(&variant, "/bandwidth/kernel_wire_bytes");
    let own = number(&variant, "/bandwidth/submitted_wire_bytes");
    // With IPv4 headers the difference would be about 15 %. Some packets are on their way when the counters are read.
    assert!((own / kernel - 1.0).abs() < 0.05, "{own} B, and the kernel counted {kernel} B");
    let column = |name: &str| {
        let line = counted.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
        line.unwrap_or_else(|| panic!("{name} in {counted}"))
    };
    let packets = number(&variant, PACKETS) * number(&variant, "/measured_seconds") * 10.0;
    assert!(column("Udp6OutDatagrams") as f64 >= packets, "{packets} packets, {counted}");
    let ipv4_lines: Vec<_> = counted.lines().filter(|line| line.starts_with("Udp: ")).collect();
    assert!(ipv4_lines.last().is_some_and(|line| line.starts_with("Udp: 0 0 0 0 ")), "{ipv4_lines:?}");
}

#[test]
fn check_looks_for_ipv6() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let output = support::output(home.path(), "check --nodes 2 --set network.ip=6");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let row: Vec<&str> = text
        .lines()
        .find(|line| line.trim().starts_with("IPv6"))
        .expect("a row")
        .split_whitespace()
        .collect();
    if has_ipv6() {
        assert_eq!(row, ["IPv6", "yes", "yes", "fits"]);
    } else {
        assert_eq!(row, ["IPv6", "yes", "no", "too", "little"]);
        assert_eq!(output.status.code(), Some(2));
    }
}

#[test]
fn other_ip_versions_are_refused() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for wrong in ["5", "46", "-6", "4.0", "v6"] {
        let output = support::output(home.path(), &format!("run --preset idle --set network.ip={wrong}"));
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{text}");
        assert!(text.contains("network.ip is ") && text.contains("but must be 4 or 6"), "{text}");
        assert_eq!(text.lines().count(), 1, "{text}");
    }
}
