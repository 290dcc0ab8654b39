#!/usr/bin/env python3
"""Checks that the saved results in docs/results/papers.md still match the program.

    .ci/checks/check-saved.py                    checks all results
    .ci/checks/check-saved.py --renew [NAME...]  reruns these results, or all, and regenerates the page

Rerunning everything takes an hour, but the check takes seconds: simulations are deterministic, so it only
compares a small run of each scenario with its fingerprint in bench-results/fingerprints.json. If one differs,
renew that result.

RUMORMILL names the program [target/release/rumormill]. Results that need the `iroh` feature are skipped
without it. Exits with code 1 if a saved result doesn't match.
"""

import argparse
import concurrent.futures
import hashlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import tomllib

from scenario_file import toml

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")
SAVED = ROOT / "bench-results"
FINGERPRINTS = SAVED / "fingerprints.json"
PAGE = ROOT / "docs/results/papers.md"
# The size of the small runs, and the repetitions of an epidemic.
NODES, REPETITIONS = 50, 20
# The tables of a file that are not about a single run.
SWEEP_TABLES = {"paper", "matrix", "repetitions"}
# The metrics that a fingerprint covers, with their paths in result.json. CPU time and memory depend on the
# machine. Reordering the entries changes the fingerprints.
PATHS = {
    "control-messages": "bandwidth.control_messages_per_write",
    "write-copies": "bandwidth.copies_per_write",
    "duplicates": "bandwidth.duplicates_per_write",
    "messages": "bandwidth.messages_per_node_per_second",
    "packets": "bandwidth.packets_per_node_per_second",
    "bandwidth-p50": "bandwidth.sent_bytes_per_second.p50",
    "bandwidth-p99": "bandwidth.sent_bytes_per_second.p99",
    "tcp": "bandwidth.tcp_bytes_per_node_per_second",
    "bandwidth": "bandwidth.wire_bytes_per_node_per_second.mean",
    "bandwidth-node-p99": "bandwidth.wire_bytes_per_node_per_second.p99",
    "write-amplification": "bandwidth.wire_bytes_per_write_byte",
    "diverged": "consistency.diverged",
    "lost-keys": "consistency.lost_keys",
    "hops": "convergence.hops_to_last_node",
    "delivery-mean": "convergence.delivery_latency_us.mean",
    "delivery": "convergence.delivery_latency_us.p50",
    "delivery-p99": "convergence.delivery_latency_us.p99",
    "reliability": "convergence.reliability",
    "convergence-max": "convergence.reach_all_us.max",
    "convergence": "convergence.reach_all_us.p50",
    "convergence-p99": "convergence.reach_all_us.p99",
    "convergence-50": "convergence.reach_50_us.p50",
    "convergence-95": "convergence.reach_95_us.p50",
    "convergence-95-p99": "convergence.reach_95_us.p99",
    "convergence-99": "convergence.reach_99_us.p50",
    "undelivered": "convergence.undelivered_writes",
    "unissued-writes": "convergence.unissued_writes",
    "writes": "convergence.writes",
    "detection": "detection.all_dead_us.p50",
    "failures": "detection.failures",
    "false-positives": "detection.false_positives",
    "false-positives-multi-observer": "detection.false_positives_multi_observer",
    "false-positives-healthy": "detection.false_positives_of_healthy",
    "false-suspicions": "detection.false_suspicions",
    "first-dead": "detection.first_dead_us.p50",
    "first-suspect": "detection.first_suspect_us.p50",
    "detection-per-observer": "detection.detection_latency_us.p50",
    "detection-per-observer-p99": "detection.detection_latency_us.p99",
    "undetected": "detection.undetected",
    "complete": "epidemic.fully_informed_fraction",
    "copies": "epidemic.copies_per_node",
    "residue": "epidemic.residue",
    "rounds": "epidemic.rounds_to_100.mean",
    "rounds-50": "epidemic.rounds_to_50.mean",
    "rounds-99": "epidemic.rounds_to_99.mean",
    "delay-last": "epidemic.rounds_to_last.mean",
    "delay": "epidemic.rounds_to_learn.mean",
    "traffic": "epidemic.traffic",
    "stale": "staleness.fraction",
    "arrived": "throughput.arrived_fraction",
    "backlog-growth": "throughput.backlog_growth",
    "delivered": "throughput.delivered_per_second",
    "offered": "throughput.offered_per_second",
    "superseded": "throughput.superseded_fraction",
    "state-changes": "workload.changed_fraction_per_second",
}


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--renew", action="store_true", help="measure again")
    parser.add_argument("names", nargs="*", metavar="NAME", help="a result of rumormill reproduce")
    options = parser.parse_args()

    runs = small_runs()
    names = options.names or list(runs)
    if unknown := set(names) - runs.keys():
        parser.error(f"unknown results: {', '.join(sorted(unknown))}")
    chosen = {name: runs[name] for name in names}

    known = json.loads(FINGERPRINTS.read_text()) if FINGERPRINTS.exists() else {}
    if options.renew:
        measure(names)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        found = dict(zip(chosen, pool.map(fingerprint, chosen, chosen.values())))

    if options.renew:
        measured = {key: value for key, value in found.items() if value}
        text = json.dumps(
            {key: value for key, value in sorted((known | measured).items()) if key in runs}, indent=2
        )
        FINGERPRINTS.write_text(text + "\n")
        return 0

    if unsupported := [key for key, value in found.items() if not value]:
        print(f"NOT RUN: saved results: {', '.join(unsupported)} cannot run without the iroh feature")

    changed = [key for key, value in found.items() if value and known.get(key) != value]
    for key in changed:
        print(f"{key}: the saved result is outdated. Run .ci/checks/check-saved.py --renew {key}")
    print(f"{len(found) - len(unsupported)} saved results checked, {len(changed)} outdated")
    return 1 if changed else 0


def small_runs():
    """A small scenario for each published result."""
    runs = {
        path.stem: tomllib.loads(path.read_text())
        for path in sorted((ROOT / "scenarios/papers").glob("*.toml"))
    }
    for scenario in runs.values():
        for key, values in scenario.get("matrix", {}).items():
            if "." in key and key != "cluster.nodes" and not key.startswith("fault."):
                table, name = key.split(".", 1)
                scenario.setdefault(table, {})[name] = values[0]
        for key in SWEEP_TABLES & scenario.keys():
            del scenario[key]

        scenario.setdefault("cluster", {})["nodes"] = NODES
        if "spread" in scenario:
            scenario["repetitions"] = REPETITIONS
    return runs


def saved_metrics(name):
    """The paths of the saved result's metrics. Their order is part of the fingerprint."""
    run = json.loads((SAVED / "papers" / name / "summary.json").read_text())["runs"][0]
    return [path for key, path in PATHS.items() if key in run["metrics"]]


def metric(variant, path):
    for key in path.split("."):
        variant = variant.get(key) if isinstance(variant, dict) else None
    return variant


def fingerprint(name, scenario):
    """Hashes a run's packets, events and metrics.

    Returns the error message if the run fails, or `None` if the protocol isn't compiled in.
    """
    with tempfile.TemporaryDirectory() as home:
        file = pathlib.Path(home, "scenario.toml")
        file.write_text(toml(scenario))
        backend = [] if "spread" in scenario else ["--on", "sim", "--repetitions", "1"]
        command = [PROGRAM, "run", file, *backend, "--quiet", "--json", "--out", f"{home}/result"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            return None if scenario.get("protocol") == "iroh" else done.stderr.strip()

        [run] = json.loads(done.stdout)["runs"]
        result = json.loads(pathlib.Path(home, "result", run["directory"], "result.json").read_text())
    [variant] = [result] if "epidemic" in result else result["variants"]
    measured = [metric(variant, path) for path in ("packet_hash", "event_hash", *saved_metrics(name))]
    return hashlib.sha256(json.dumps(measured).encode()).hexdigest()[:16]


def measure(names):
    """Measures results again, and writes the page that shows them."""
    reproduce(*names, "--out", SAVED / "papers", "--overwrite")
    PAGE.write_text(reproduce("--all", "--markdown", "--kept", SAVED / "papers"))


def reproduce(*arguments):
    done = subprocess.run([PROGRAM, "reproduce", *arguments], stdout=subprocess.PIPE, text=True, check=False)
    # Exit code 1: a value differs from the published one. The document shows it.
    if done.returncode not in (0, 1):
        sys.exit(f"rumormill reproduce exited with code {done.returncode}")
    return done.stdout


if __name__ == "__main__":
    sys.exit(main())
