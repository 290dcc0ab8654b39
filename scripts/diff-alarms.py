#!/usr/bin/env python3
"""Counts how often `rumormill diff` raises a false alarm, and how often it finds a rise of 10% in all bytes.

    cargo build --release -p rumormill
    scripts/diff-alarms.py target/release/rumormill [TRIES]

Each of the TRIES [10] simulates a scenario with two seeds and 3 repetitions. `diff` compares both results, and also the
first repetition of each. A regression is a false alarm, because the programs are equal. Then the script adds 10% to each
byte count of the second result. `diff` must find this rise.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

SCENARIOS = {
    "idle": "--preset idle",
    "writes": "--preset writes",
    "writes, 50 nodes, 5% loss": "--preset writes --nodes 50 --set network.loss=0.05 --seconds 20",
    "crash": "--preset crash",
    "crash, 500 nodes": "--preset crash --nodes 500",
    "crash, memberlist": "--preset crash --protocol memberlist --set node.preset=serf",
    "churn, 50 nodes": "--preset churn --nodes 50",
    "new-address": "--preset new-address",
    "join-storm, 50 nodes": "--preset join-storm --nodes 50",
    "rolling-restart": "--preset rolling-restart",
}
REPETITIONS = 3
RISE = 1.1


def heavier(result):
    for variant in result["variants"]:
        bandwidth = variant["bandwidth"]
        for rates in (bandwidth["wire_bytes_per_node_per_second"], bandwidth["by_cause_bytes_per_node_per_second"]):
            rates.update({key: rate * RISE for key, rate in rates.items()})
        errors = variant["standard_errors"]
        errors.update({key: error * RISE for key, error in errors.items() if "bytes" in key})
        variant["wire_parts"] = [part * RISE for part in variant.get("wire_parts", [])]
    return result


def simulate(program, options, seed, out):
    """Simulates all repetitions on one core, and returns the files of their results."""
    line = [program, "run", *options.split(), "--on", "sim", "--threads", "1", "--seed", str(seed), "--quiet"]
    subprocess.run([*line, "--repetitions", str(REPETITIONS), "--out", out], check=True, stdout=subprocess.DEVNULL)
    runs = json.loads((out / "summary.json").read_text())["runs"]
    return [out / run["directory"] / "result.json" for run in runs]


def worse(program, old, new):
    """The metrics that `diff` reports as regressions."""
    found = subprocess.run([program, "diff", old, new, "--json"], capture_output=True, text=True)
    rows = json.loads(found.stdout)["diff"]["rows"]
    return [row["metric"] for row in rows if row["finding"] == "worse"]


def attempt(program, options, number):
    """Compares two results of equal programs. Returns the regressions without and with the rise, by repetitions."""
    with tempfile.TemporaryDirectory() as home:
        sides = [Path(home) / side for side in ("old", "new")]
        # Repetitions have consecutive seeds.
        runs = [simulate(program, options, 1000 * (2 * number + side), out) for side, out in enumerate(sides)]
        pairs = {1: [files[0] for files in runs], REPETITIONS: sides}
        alarms = {repetitions: worse(program, *pair) for repetitions, pair in pairs.items()}
        for file in runs[1]:
            file.write_text(json.dumps(heavier(json.loads(file.read_text()))))
        return alarms, {repetitions: worse(program, *pair) for repetitions, pair in pairs.items()}


def main():
    program = str(Path(sys.argv[1]).resolve())
    tries = int(sys.argv[2]) if len(sys.argv) > 2 else 10
    alarms_total, found_total, total = 0, 0, 0
    print("| scenario | repetitions | false alarms | rises of 10% found | metrics of the false alarms |\n|---|---|---|---|---|")
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for name, options in SCENARIOS.items():
            attempts = list(pool.map(lambda number: attempt(program, options, number), range(1, tries + 1)))
            for repetitions in (1, REPETITIONS):
                alarms = [alarms[repetitions] for alarms, _ in attempts if alarms[repetitions]]
                found = sum(bool(found[repetitions]) for _, found in attempts)
                metrics = ", ".join(f"{metric} {count}" for metric, count in Counter(sum(alarms, [])).items())
                print(f"| {name} | {repetitions} | {len(alarms)} of {tries} | {found} of {tries} | {metrics} |", flush=True)
                alarms_total, found_total, total = alarms_total + len(alarms), found_total + found, total + tries
    print(f"| all | | {alarms_total} of {total} | {found_total} of {total} | |")


if __name__ == "__main__":
    main()
