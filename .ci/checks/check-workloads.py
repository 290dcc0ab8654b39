#!/usr/bin/env python3
"""Checks two invariants by simulating random workloads without faults.

    .ci/checks/check-workloads.py --count 100 --seed 1

1. The reported state size per node matches what nodes send when they sync their full, uncompressed store.
2. Tripling the duration changes the bandwidth only by noise, unless one of the runs warns of `drift`.

No named workload may drift. RUMORMILL names the program [target/release/rumormill]. Exits with code 1 if an
invariant is violated.
"""

import argparse
import concurrent.futures
import math
import os
import pathlib
import random
import statistics
import subprocess
import sys
import tempfile

import results

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")
WORKLOADS = sorted(path.stem for path in (ROOT / "scenarios/workloads").glob("*.toml"))
# The options that select each protocol, grouped by whether it replicates state.
WITH_STATE = [
    "",
    "--sync full",
    "--sync digest",
    "--sync delta",
    "--protocol all-to-all",
    "--protocol central",
]
WITHOUT_STATE = ["--protocol memberlist", "--protocol cassandra", "--protocol foca"]
# Smaller relative differences do not count.
STATE_TOLERANCE = 0.05
TOLERANCE = 0.1
# Enough seeds to distinguish a difference from noise.
SEEDS = 6
# An upper bound on the full-state overhead per key and per writer.
KEY_BYTES = 12


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--count", type=int, default=100, help="number of random scenarios")
    parser.add_argument("--seed", type=int, default=1, help="seed of the first one")
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as home, concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        values = pathlib.Path(home, "values")
        rng = random.Random(options.seed)
        values.write_text(
            "".join(f"{line} {'ok ' * int(rng.expovariate(1 / 30))}\n" for line in range(20_000))
        )
        seeds = range(options.seed, options.seed + options.count)
        outcomes = list(pool.map(lambda seed: check_random(seed, values), seeds))
        named = list(pool.map(lambda name: check_named(name, options.seed), WORKLOADS))

    problems = [problem for found in [*(found for _, found in outcomes), *named] for problem in found]
    for problem in problems:
        print(problem)
    print(
        f"{options.count} scenarios, {sum(drifts for drifts, _ in outcomes)} with drift, "
        f"{len(problems)} problems"
    )
    return 1 if problems else 0


def workload(rng, values, has_state):
    """The options of a random workload."""
    options = [
        f"--nodes {rng.choice([5, 12, 30, 60])}",
        f"--rate {rng.choice(['2', '10', '40', '0.3/node', '1/node'])}",
    ]
    kind = rng.choice(["json", "random", str(values)])
    options.append(f"--values {kind}")
    sizes = [32, 128, 400, 1000]
    if kind != str(values):
        options.append(f"--set workload.write_bytes={rng.choice(sizes)}")
        if has_state and rng.random() < 0.3:
            options.append(f"--set cluster.value_bytes={rng.choice(sizes)}")

    choices = [
        (0.25, f"--writers {rng.choice(['1', '20%'])}"),
        (0.15, f"--set workload.burst_interval={rng.choice([2, 5])}s"),
        (0.15, "--set workload.round_robin=true"),
    ]
    if has_state:
        choices += [
            (0.6, f"--set cluster.keys_per_node={rng.choice([1, 3, 20])}"),
            (0.15, "--set cluster.constant_bytes=300"),
            (0.2, "--set cluster.owners=writers"),
            (0.2, "--set cluster.age=30d"),
        ]
    return " ".join(options + [option for probability, option in choices if rng.random() < probability])


def check_random(seed, values):
    """Returns whether this scenario drifts, and its invariant violations."""
    rng = random.Random(seed)
    nodes = rng.choice(WITH_STATE + WITHOUT_STATE)
    load = workload(rng, values, nodes in WITH_STATE)
    if "--protocol" not in nodes and rng.random() < 0.3:
        load += rng.choice(
            [
                " --set workload.delete_fraction=0.3",
                " --set workload.hot_keys=20 --set workload.hot_fraction=0.5",
            ]
        )

    seconds = rng.choice([10, 20, 30])
    options = f"{load} {nodes}"
    short = measure("run", options, seconds, seed)[0]
    long = measure("run", options, 3 * seconds, seed)[0]

    problems = check_state(short, load, seconds, seed) if nodes in WITH_STATE else []
    drifts = has_drift(short) or has_drift(long)
    if not drifts and abs(bandwidth(long) / bandwidth(short) - 1) > TOLERANCE:
        problems += check_across_seeds(options, seconds, seed)
    return drifts, [f"seed {seed}, {options} --duration {seconds}s: {problem}" for problem in problems]


def check_state(variant, load, seconds, seed):
    stated = variant["workload"]["state_bytes_per_node"]
    reference = measure(
        "run", f"{load} --sync full --set node.compression=none --set node.sync_interval=200ms", seconds, seed
    )[0]
    # Each node sends the state of all nodes in ten exchanges per second, so the copies of other nodes are
    # recent.
    sent = (
        reference["bandwidth"]["by_category_bytes_per_node_per_second"]["full-state"]
        / reference["nodes"]
        / 10
    )
    keys = 1 + int(option(load, "cluster.keys_per_node") or 8) + int(option(load, "workload.hot_keys") or 0)
    if sent * (1 - STATE_TOLERANCE) - keys * KEY_BYTES <= stated <= sent * (1 + STATE_TOLERANCE):
        return []
    return [f"the result states {stated:.0f} B per node, but a full state has {sent:.0f} B"]


def check_across_seeds(options, seconds, seed):
    """Compares the means of several seeds."""
    short, long = (
        [bandwidth(measure("run", options, duration, seed + 1000 * number)[0]) for number in range(SEEDS)]
        for duration in (seconds, 3 * seconds)
    )
    difference = abs(statistics.mean(long) - statistics.mean(short))
    # Two single runs differ by less than this 95% of the time.
    noise = 2 * math.hypot(statistics.stdev(short), statistics.stdev(long))
    if difference <= max(noise, TOLERANCE * statistics.mean(short)):
        return []
    return [
        f"{statistics.mean(short):.0f} B/s vs. {statistics.mean(long):.0f} B/s at three times the duration, "
        "without a warning"
    ]


def check_named(name, seed):
    variants = measure("compare", f"--workload {name}", 10, seed) + measure(
        "run", f"--workload {name}", 30, seed
    )
    return [
        f"seed {seed}, --workload {name}: {variant['name']} drifts"
        for variant in variants
        if has_drift(variant)
    ]


def measure(command, options, seconds, seed):
    """The variants of a result."""
    with tempfile.TemporaryDirectory() as home:
        line = [
            PROGRAM, command, *options.split(), "--on", "sim", "--duration", f"{seconds}s",
            "--fidelity", "message", "--seed", str(seed),
        ]  # fmt: skip
        line += ["--repetitions", "1", "--set", "phases.crash_rounds=0"]
        done = subprocess.run(
            [*line, "--quiet", "--out", f"{home}/result"], capture_output=True, text=True, check=False
        )
        if done.returncode:
            sys.exit(f"{' '.join(map(str, line))} exited with code {done.returncode}: {done.stderr}")
        return results.variants(f"{home}/result")


def option(options, key):
    return next((word.split("=")[1] for word in options.split() if word.startswith(f"{key}=")), None)


def bandwidth(variant):
    """Excludes handshakes, whose variance doesn't show across seeds: neighbors rotate at fixed times."""
    handshakes = variant["bandwidth"]["by_category_bytes_per_node_per_second"].get("quic-handshake", 0)
    return variant["bandwidth"]["wire_bytes_per_node_per_second"]["mean"] - handshakes


def has_drift(variant):
    return any(warning["code"] == "drift" for warning in variant["verdict"].get("warnings", []))


if __name__ == "__main__":
    sys.exit(main())
