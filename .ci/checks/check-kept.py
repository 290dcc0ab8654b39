#!/usr/bin/env python3
"""Checks that the kept values in docs/results/papers.md fit the program.

    .ci/checks/check-kept.py                  checks all
    .ci/checks/check-kept.py --renew [NAME...]  measures these results again, or all, and makes the page from them

Measuring again takes an hour. The check takes seconds, because the same simulated run always has the same packets, events and metrics. A small
run of each scenario has a fingerprint in bench-results/fingerprints.json. If it differs, the code has changed since then.
Then measure the result again. If there is no time for it, delete the fingerprint: the check then lists the result as outdated, until somebody
measures it.

RUMORMILL names the program [target/release/rumormill]. Without the feature `iroh`, the results of this protocol are left out. Exit code 1 means that a
kept result does not fit.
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
KEPT = ROOT / "bench-results"
FINGERPRINTS = KEPT / "fingerprints.json"
PAGE = ROOT / "docs/results/papers.md"
# The size of the small runs, and the repetitions of an epidemic.
NODES, REPETITIONS = 50, 20
# The tables of a file that are not about a single run.
SWEEP_TABLES = {"paper", "matrix", "repetitions"}
# The metrics that a fingerprint covers, with their paths in result.json. CPU time and memory depend on the machine.
PATHS = {
    "control": "bandwidth.control_messages_per_write",
    "write-copies": "bandwidth.copies_per_write",
    "duplicates": "bandwidth.duplicates_per_write",
    "messages": "bandwidth.messages_per_node_per_second",
    "packets": "bandwidth.packets_per_node_per_second",
    "bandwidth-p50": "bandwidth.sent_bytes_per_second.p50",
    "bandwidth-p99": "bandwidth.sent_bytes_per_second.p99",
    "tcp": "bandwidth.tcp_bytes_per_node_per_second",
    "bandwidth": "bandwidth.wire_bytes_per_node_per_second.mean",
    "bandwidth-node-p99": "bandwidth.wire_bytes_per_node_per_second.p99",
    "write-multiple": "bandwidth.wire_bytes_per_write_byte",
    "diverged": "content.diverged",
    "lost-keys": "content.lost_keys",
    "hops": "convergence.last_hops",
    "delivery-mean": "convergence.pairs_us.mean",
    "delivery": "convergence.pairs_us.p50",
    "delivery-p99": "convergence.pairs_us.p99",
    "reliability": "convergence.reliability",
    "convergence-max": "convergence.t100_us.max",
    "convergence": "convergence.t100_us.p50",
    "convergence-p99": "convergence.t100_us.p99",
    "convergence-50": "convergence.t50_us.p50",
    "convergence-95": "convergence.t95_us.p50",
    "convergence-95-p99": "convergence.t95_us.p99",
    "convergence-99": "convergence.t99_us.p50",
    "undelivered": "convergence.unconverged_writes",
    "unmade": "convergence.unmade_writes",
    "writes": "convergence.writes",
    "detection": "detection.all_dead_us.p50",
    "failures": "detection.failures",
    "false-positives": "detection.false_positives",
    "false-positives-several": "detection.false_positives_by_several",
    "false-positives-healthy": "detection.false_positives_of_healthy",
    "false-suspect": "detection.false_suspicions",
    "first-dead": "detection.first_dead_us.p50",
    "first-suspect": "detection.first_suspect_us.p50",
    "detection-one": "detection.pairs_us.p50",
    "detection-one-p99": "detection.pairs_us.p99",
    "unnoticed": "detection.undetected",
    "complete": "epidemic.complete",
    "copies": "epidemic.copies_per_node",
    "residue": "epidemic.residue",
    "rounds": "epidemic.rounds_to_100.mean",
    "rounds-50": "epidemic.rounds_to_50.mean",
    "rounds-99": "epidemic.rounds_to_99.mean",
    "delay-last": "epidemic.rounds_to_last.mean",
    "delay": "epidemic.rounds_to_learn.mean",
    "traffic": "epidemic.traffic",
    "stale": "staleness.share",
    "arrived": "throughput.arrived_share",
    "backlog-growth": "throughput.backlog_growth",
    "delivered": "throughput.delivered_per_second",
    "offered": "throughput.offered_per_second",
    "superseded": "throughput.superseded_share",
    "state-changes": "workload.changed_share_per_second",
}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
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
        text = json.dumps({key: value for key, value in sorted((known | measured).items()) if key in runs}, indent=2)
        FINGERPRINTS.write_text(text + "\n")
        return 0
    outdated = [key for key, value in found.items() if value and key not in known]
    if outdated:
        print(f"NOT RUN: kept results: older code measured {', '.join(outdated)}")
    if lacking := [key for key, value in found.items() if not value]:
        print(f"NOT RUN: kept results: this program cannot run {', '.join(lacking)} without the feature iroh")
    changed = [key for key, value in found.items() if value and key in known and known[key] != value]
    for key in changed:
        print(f"{key}: the kept values come from other code. Run .ci/checks/check-kept.py --renew {key}")
    print(f"{len(found) - len(outdated) - len(lacking)} kept results checked, {len(changed)} do not fit")
    return 1 if changed else 0


def small_runs():
    """A small scenario for each published result."""
    runs = {path.stem: tomllib.loads(path.read_text()) for path in sorted((ROOT / "scenarios/papers").glob("*.toml"))}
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


def kept_metrics(name):
    """The paths of the metrics that the kept result has."""
    run = json.loads((KEPT / "papers" / name / "summary.json").read_text())["runs"][0]
    return sorted(PATHS[key] for key in run["metrics"].keys() & PATHS.keys())


def metric(variant, path):
    for key in path.split("."):
        variant = variant.get(key) if isinstance(variant, dict) else None
    return variant


def fingerprint(name, scenario):
    """A hash of the packets, events and metrics of a run, or the reason why it does not run. `None` if the program lacks the protocol."""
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
    measured = [metric(variant, path) for path in ("packet_hash", "event_hash", *kept_metrics(name))]
    return hashlib.sha256(json.dumps(measured).encode()).hexdigest()[:16]


def measure(names):
    """Measures results again, and writes the page that shows them."""
    reproduce(*names, "--out", KEPT / "papers", "--overwrite")
    PAGE.write_text(reproduce("--all", "--markdown", "--kept", KEPT / "papers"))


def reproduce(*arguments):
    done = subprocess.run([PROGRAM, "reproduce", *arguments], stdout=subprocess.PIPE, text=True, check=False)
    # Exit code 1: a value differs from the published one. The document shows it.
    if done.returncode not in (0, 1):
        sys.exit(f"rumormill reproduce ended with exit code {done.returncode}")
    return done.stdout


if __name__ == "__main__":
    sys.exit(main())
