#!/usr/bin/env python3
"""Checks two laws with random workloads in virtual time, without faults.

    .ci/checks/check-workloads.py --count 100 --seed 1

1. The stated state of a node is that of the stores. The witness is a run in which nodes send their whole store without compression.
2. Three times the duration gives the same bandwidth within chance, or one of both results has the warning `drift`.

No named workload may have this warning. RUMORMILL names the program [target/release/rumormill]. Exit code 1 means that a law is broken.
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
# The protocols, each with its options. The first ones keep a state.
WITH_STATE = ["", "--sync full", "--sync digest", "--sync delta", "--protocol all-to-all", "--protocol central"]
WITHOUT_STATE = ["--protocol memberlist", "--protocol cassandra", "--protocol foca"]
# Smaller relative differences do not count.
STATE_TOLERANCE = 0.05
TOLERANCE = 0.1
# The seeds that tell a difference from chance.
SEEDS = 6
# The most bytes that a full state needs for each key and each writer, besides the values.
KEY_BYTES = 12


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=100, help="number of random scenarios")
    parser.add_argument("--seed", type=int, default=1, help="seed of the first one")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as home, concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        values = pathlib.Path(home, "values")
        chance = random.Random(options.seed)
        values.write_text("".join(f"{line} {'ok ' * int(chance.expovariate(1 / 30))}\n" for line in range(20_000)))
        seeds = range(options.seed, options.seed + options.count)
        outcomes = list(pool.map(lambda seed: check_random(seed, values), seeds))
        named = list(pool.map(lambda name: check_named(name, options.seed), WORKLOADS))
    problems = [problem for found in [*(found for _, found in outcomes), *named] for problem in found]
    for problem in problems:
        print(problem)
    print(f"{options.count} scenarios, {sum(drifts for drifts, _ in outcomes)} with drift, {len(problems)} problems")
    return 1 if problems else 0


def workload(chance, values, has_state):
    """The options of a random workload."""
    options = [f"--nodes {chance.choice([5, 12, 30, 60])}", f"--rate {chance.choice(['2', '10', '40', '0.3/node', '1/node'])}"]
    kind = chance.choice(["json", "random", str(values)])
    options.append(f"--values {kind}")
    sizes = [32, 128, 400, 1000]
    if kind != str(values):
        options.append(f"--set workload.write_bytes={chance.choice(sizes)}")
        if has_state and chance.random() < 0.3:
            options.append(f"--set cluster.value_bytes={chance.choice(sizes)}")
    choices = [(0.25, f"--writers {chance.choice(['1', '20%'])}"), (0.15, f"--set workload.burst_interval={chance.choice([2, 5])}s"),
               (0.15, "--set workload.in_turn=true")]
    if has_state:
        choices += [(0.6, f"--set cluster.keys_per_node={chance.choice([1, 3, 20])}"), (0.15, "--set cluster.constant_bytes=300"),
                    (0.2, "--set cluster.owners=writers"), (0.2, "--set cluster.age=30d")]
    return " ".join(options + [option for share, option in choices if chance.random() < share])


def check_random(seed, values):
    """Returns whether a run of this scenario drifts, and the broken laws."""
    chance = random.Random(seed)
    nodes = chance.choice(WITH_STATE + WITHOUT_STATE)
    load = workload(chance, values, nodes in WITH_STATE)
    if "--protocol" not in nodes and chance.random() < 0.3:
        load += chance.choice([" --set workload.deletes=0.3", " --set workload.hot_keys=20 --set workload.shared=0.5"])
    seconds = chance.choice([10, 20, 30])
    options = f"{load} {nodes}"
    short = measure("run", options, seconds, seed)[0]
    long = measure("run", options, 3 * seconds, seed)[0]
    problems = check_state(short, load, seconds, seed) if nodes in WITH_STATE else []
    drifts = has_drift(short) or has_drift(long)
    if not drifts and abs(bandwidth(long) / bandwidth(short) - 1) > TOLERANCE:
        problems += check_chance(options, seconds, seed)
    return drifts, [f"seed {seed}, {options} --duration {seconds}s: {problem}" for problem in problems]


def check_state(variant, load, seconds, seed):
    stated = variant["workload"]["state_bytes_per_node"]
    witness = measure("run", f"{load} --sync full --set node.compression=none --set node.sync_interval=200ms", seconds, seed)[0]
    # Each node sends the state of all nodes in ten exchanges per second, so the copies of other nodes are recent.
    sent = witness["bandwidth"]["by_cause_bytes_per_node_per_second"]["full-state"] / witness["nodes"] / 10
    keys = 1 + int(option(load, "cluster.keys_per_node") or 8) + int(option(load, "workload.hot_keys") or 0)
    if sent * (1 - STATE_TOLERANCE) - keys * KEY_BYTES <= stated <= sent * (1 + STATE_TOLERANCE):
        return []
    return [f"the result states {stated:.0f} B per node, but a full state has {sent:.0f} B"]


def check_chance(options, seconds, seed):
    """Compares the means of several seeds."""
    short, long = ([bandwidth(measure("run", options, duration, seed + 1000 * number)[0]) for number in range(SEEDS)]
                   for duration in (seconds, 3 * seconds))
    difference = abs(statistics.mean(long) - statistics.mean(short))
    # Two single runs differ by up to this much in 95 % of all cases.
    chance = 2 * math.hypot(statistics.stdev(short), statistics.stdev(long))
    if difference <= max(chance, TOLERANCE * statistics.mean(short)):
        return []
    return [f"{statistics.mean(short):.0f} B/s, but {statistics.mean(long):.0f} B/s in three times the duration, and no warning"]


def check_named(name, seed):
    variants = measure("compare", f"--workload {name}", 10, seed) + measure("run", f"--workload {name}", 30, seed)
    return [f"seed {seed}, --workload {name}: {variant['name']} drifts" for variant in variants if has_drift(variant)]


def measure(command, options, seconds, seed):
    """The variants of a result."""
    with tempfile.TemporaryDirectory() as home:
        line = [PROGRAM, command, *options.split(), "--on", "sim", "--duration", f"{seconds}s", "--seed", str(seed)]
        line += ["--repetitions", "1", "--set", "phases.crash_rounds=0"]
        done = subprocess.run([*line, "--quiet", "--out", f"{home}/result"], capture_output=True, text=True, check=False)
        if done.returncode:
            sys.exit(f"{' '.join(map(str, line))} ended with exit code {done.returncode}: {done.stderr}")
        return results.variants(f"{home}/result")


def option(options, key):
    return next((word.split("=")[1] for word in options.split() if word.startswith(f"{key}=")), None)


def bandwidth(variant):
    """Without handshakes. Nodes replace their partners at the same times with each seed, so seeds do not show the chance in these bytes."""
    handshakes = variant["bandwidth"]["by_cause_bytes_per_node_per_second"].get("quic-handshake", 0)
    return variant["bandwidth"]["wire_bytes_per_node_per_second"]["mean"] - handshakes


def has_drift(variant):
    return any(warning["code"] == "drift" for warning in variant["verdict"].get("warnings", []))


if __name__ == "__main__":
    sys.exit(main())
