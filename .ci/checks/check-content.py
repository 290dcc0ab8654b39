#!/usr/bin/env python3
"""Simulates random scenarios to check that our node loses no data.

    .ci/checks/check-content.py [--from SEED] [--count N] [--jobs J] [--keep DIR]

Each scenario has 3 to 50 nodes and one of the four sync strategies of `compare`. It combines overload, large
values, crashes, restarts, churn, partitions and loss, followed by a quiet period. By the end, all live nodes
must hold the same values and no key may be lost. "Not checked" counts as a failure.

Seeds are reproducible until this file changes. RUMORMILL names the program [target/release/rumormill]. Exits
with code 1 if a scenario fails.
"""

import argparse
import concurrent.futures
import os
import pathlib
import random
import subprocess
import sys
import tempfile

import results
from scenario_file import toml

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")
STRATEGIES = ["full", "digest", "delta", "delta-tree"]
BUSY_SECONDS = 20
# The longest fault ends 110 s after the start.
QUIET_SECONDS = 220
# Caps on the total value size. Full state is sent every second, which makes a large one slow to simulate.
STATE_BYTES_MAX = 3_000_000
FULL_STATE_BYTES_MAX = 400_000


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--from", dest="first", type=int, default=1, metavar="SEED", help="the first seed [1]"
    )
    parser.add_argument("--count", type=int, default=100, help="the number of scenarios [100]")
    parser.add_argument(
        "--jobs", type=int, default=os.cpu_count(), help="the number of simultaneous runs [one per core]"
    )
    parser.add_argument(
        "--keep", type=pathlib.Path, metavar="DIR", help="keep the scenarios that fail in this directory"
    )
    options = parser.parse_args()

    seeds = range(options.first, options.first + options.count)
    failures = 0
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        for seed, problem in zip(seeds, pool.map(check, seeds)):
            if problem:
                failures += 1
                print(f"seed {seed}: {problem}", flush=True)
            if problem and options.keep:
                options.keep.mkdir(parents=True, exist_ok=True)
                (options.keep / f"{seed}.toml").write_text(toml(scenario(seed)))

    print(f"{options.count} scenarios, {failures} failed")
    return 1 if failures else 0


def scenario(seed):
    rng = random.Random(seed)
    strategy = STRATEGIES[seed % len(STRATEGIES)]
    state_bytes_max = FULL_STATE_BYTES_MAX if strategy == "full" else STATE_BYTES_MAX
    nodes = rng.choice([3, 4, 5, 7, 10, 10, 14, 20, 30, 50])
    value_bytes = rng.choice(
        [size for size in (16, 128, 2_000, 20_000, 20_000, 60_000) if 2 * nodes * size <= state_bytes_max]
    )
    keys = min(rng.choice([2, 8, 8, 64, 200]), max(2, state_bytes_max // (nodes * (value_bytes + 50))))
    writes_per_second = rng.choice([2.0, 25.0, 100.0])

    network = {"latency": rng.choice(["1ms", "1ms", "40ms"]), "loss": rng.choice([0.0, 0.0, 0.01, 0.05])}
    if rng.random() < 0.7:
        network["rate"] = rng.choice(["1mbit", "2mbit", "10mbit"])

    workload = {"write_bytes": value_bytes, "writes_per_second": 0.0}
    if rng.random() < 0.25:
        workload["delete_fraction"] = 0.5
    if rng.random() < 0.15 and value_bytes <= 2_000:
        workload |= {"hot_keys": 3, "hot_fraction": 0.3}

    return {
        "seed": seed,
        "stage": [
            {"duration": f"{BUSY_SECONDS}s", "writes_per_second": writes_per_second},
            {"duration": f"{QUIET_SECONDS}s", "writes_per_second": 0.0},
        ],
        "fault": faults(rng, nodes),
        "cluster": {"nodes": nodes, "keys_per_node": keys},
        "node": {"sync": strategy},
        "network": network,
        "workload": workload,
        "phases": {"warm_up": "1s", "cool_down": "5m"},
    }


def faults(rng, nodes):
    """Draws random faults. No node stops twice, and at least two nodes keep running."""
    stoppable = rng.sample(range(nodes), nodes - 2)
    drawn = []
    for kind in rng.choices(
        ["crash", "crash", "restart", "restart", "leave", "join_storm", "partition", "loss"],
        k=rng.randint(1, 5),
    ):
        count = rng.randint(1, max(1, nodes // 3))
        fault = {"at": f"{rng.randrange(BUSY_SECONDS * 1000)}ms", "kind": kind}
        if kind == "join_storm":
            fault |= {"nodes": count, "over": rng.choice(["1s", "80s"])}
        elif kind in ("partition", "loss"):
            fault |= {
                "nodes": sorted(rng.sample(range(nodes), count)),
                "for": rng.choice(["3s", "15s", "40s", "90s"]),
            }
        else:
            fault["nodes"] = sorted(stoppable[:count])
            del stoppable[:count]

        if kind == "loss":
            fault["loss"] = rng.choice([0.3, 0.9])
        if kind == "restart" or kind == "leave" and rng.random() < 0.4:
            fault["for"] = rng.choice(["100ms", "1s", "5s", "60s", "90s"])

        if fault["nodes"]:
            drawn.append(fault)
            # A node that restarts in isolation has to write without its earlier keys.
            if kind == "restart" and rng.random() < 0.4:
                drawn.append(fault | {"kind": "partition", "for": "20s"})
    return drawn


def check(seed):
    """Runs the scenario of this seed, and returns its problem, if any."""
    with tempfile.TemporaryDirectory() as home:
        file = pathlib.Path(home, "scenario.toml")
        file.write_text(toml(scenario(seed)))
        command = [
            PROGRAM, "run", file, "--on", "sim", "--fidelity", "message", "--repetitions", "1", "--quiet",
            "--out", f"{home}/result",
        ]  # fmt: skip
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        # Full state can overload a slow link during boot. That invalidates the result, but the content must
        # still converge.
        if done.returncode not in (0, 3):
            return f"exit code {done.returncode}: {done.stderr.strip()[-300:]}"
        consistency = results.variants(f"{home}/result")[0]["consistency"]
    return None if consistency["diverged"] == consistency["lost_keys"] == 0 else str(consistency)


if __name__ == "__main__":
    sys.exit(main())
