#!/usr/bin/env python3
"""Simulates random scenarios and checks invariants.

    .ci/checks/random-scenarios.py [--from SEED] [--count N] [--jobs J] [--keep DIR]

Each scenario is a small cluster with random settings, network and workload, and up to three faults. One in
five has a long fault: a partition of several minutes, a rolling restart, or a cluster-wide stall. The
cool-down leaves enough time to recover.

Two in five scenarios are "hard" instead. They have a short cool-down and conditions that can prevent recovery
(rate limits, every kind of fault, other protocols), so only the invariants about bytes, error counts and
threads apply to them.

The invariants are:

- every live node has every write, knows every member's current generation, and has detected every failure;
- all live nodes hold the same values, and no key is lost;
- every proposal is decided, and no slot has two values;
- the reported conflicts on hot keys are exactly the concurrent writes, and there were never two leaders;
- there are no false positives among healthy nodes if the protocol period is at least three round trips. Under
  packet loss, this also takes indirect probes and Lifeguard's suspicion;
- every scheduled write was issued, rejected, or reported as unissued;
- no metric is negative, the bytes by category add up to the wire bytes, and each layer contains the one
  before;
- result.json, the summary and `--threshold` agree on false positives, undetected crashes and
  undelivered writes;
- two threads give the same result as one (checked for every fourth seed);
- without faults or loss, no message is dropped and, given a long enough protocol period, no node is
  suspected.

Seeds are reproducible until this file changes. RUMORMILL names the program [target/release/rumormill]. Exits
with code 1 if an invariant is violated.
"""

import argparse
import concurrent.futures
import functools
import json
import os
import pathlib
import random
import re
import resource
import signal
import subprocess
import sys
import tempfile

import results
from scenario_file import toml

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAM = os.environ.get("RUMORMILL", str(ROOT / "target/release/rumormill"))
# Limits CPU time rather than wall time, so that a busy machine can't fail a run.
TIMEOUT_SECONDS = 300

# The default strategy is drawn twice as often as the others.
STRATEGIES = ["full", "digest", "delta", "delta-push", "delta-tree", "delta-tree", "rumor"]
NODE = {
    "protocol_period": (0.5, ["200ms", "500ms", "1s", "2s"]),
    "neighbors": (0.3, [4, 8, 12]),
    "fanout": (0.3, [1, 2, 3]),
    "gossip_fanout": (0.3, [1, 2, 3, 5]),
    "indirect_probes": (0.3, [0, 1, 3]),
    "lifeguard": (0.3, ["off", "probe", "suspicion", "buddy", "all"]),
    "gossip_interval": (0.3, ["50ms", "200ms", "1s"]),
    "rotate_every": (0.3, ["5s", "20s", "3m"]),
    "compression": (0.2, ["none", "zstd"]),
    "election": (0.3, ["off", "majority"]),
}
NETWORK = {
    "latency": (0.6, ["1ms", "10ms", "50ms"]),
    "jitter": (0.4, ["1ms", "10ms", "40ms"]),
    "loss": (0.4, [0.01, 0.05]),
    "loss_burst": (0.1, [3.0]),
    "reorder": (0.2, [0.01, 0.2]),
    "duplicate": (0.2, [0.01, 0.2]),
    "ip": (0.1, [6]),
}
WORKLOAD = {
    "writes_per_second": (0.7, [0.5, 2.0, 10.0, 100.0]),
    "write_bytes": (0.3, [1, 128, 4000]),
    "values": (0.3, ["json"]),
    "writers": (0.2, [1, "50%"]),
    "burst_interval": (0.15, ["2s"]),
    "round_robin": (0.15, [True]),
    "hot_keys": (0.4, [1, 5]),
    "hot_fraction": (0.3, [0.1, 0.5, 1.0]),
    "delete_fraction": (0.3, [0.1, 0.5]),
    "proposals_per_second": (0.3, [0.2, 1.0]),
    "proposers": (0.2, [1, 3]),
    "joins_per_second": (0.2, [0.1, 0.5]),
    "leaves_per_second": (0.1, [0.1]),
}
# Network keys that only hard scenarios use.
HARD_NETWORK = {
    "rate": (0.6, ["100kbit", "300kbit", "1mbit", "10mbit"]),
    "downlink_rate": (0.6, ["100kbit", "300kbit", "1mbit", "10mbit"]),
    "congestion_control": (0.3, ["cubic", "bbr"]),
    "real_loss_max": (0.1, [0.0, 0.01]),
}
PROTOCOLS = ["rumormill", "rumormill", "all-to-all", "cassandra", "memberlist", "foca", "central"]
# Each fault key's probability and values. `rumormill keys` reports which kinds of faults accept it.
FAULT_KEYS = {
    "for": (1.0, ["1s", "3s", "8s", "15s", "25s"]),
    "over": (0.3, ["4s"]),
    "direction": (1.0, ["both", "in", "out"]),
    "loss": (1.0, [0.3, 0.9]),
    "delay": (1.0, ["50ms", "500ms"]),
    "max_udp_bytes": (1.0, [0, 500, 1_200]),
    "drift": (1.0, [0.2, -0.3]),
    "drain_per_packet": (0.3, ["0s", "1ms"]),
    "host": (0.3, ["up"]),
}
# Fault keys that only hard scenarios use.
HARD_FAULT_KEYS = {
    "address": (0.2, ["new"]),
    "between": (0.2, [[[0, 1], [2]], [[3], [4, 5, 6]]]),
    "every": (0.2, ["3s"]),
}
# After these faults, a cluster can need longer than the cool-down to recover.
HARD_FAULTS = {"filter", "rekey"}


def draw(rng, keys):
    return {
        key: rng.choice(values) for key, (probability, values) in keys.items() if rng.random() < probability
    }


@functools.cache
def fault_kinds():
    """Queries the program for each fault kind's keys, so that new kinds are covered automatically.

    Exits if the program has a key for which this script has no values.
    """
    listed = subprocess.run([PROGRAM, "keys", "--json"], capture_output=True, text=True, check=True).stdout
    keys = {key["path"]: key for key in json.loads(listed)}
    fault_keys = FAULT_KEYS | HARD_FAULT_KEYS
    drawn_keys = {
        # The keys matrix and trace have tables as values.
        "network": {*NETWORK, *HARD_NETWORK, "matrix"},
        # With measured_nodes = "healthy", the write count depends on the faults. `name` only sets other keys.
        "workload": {*WORKLOAD, "measured_nodes", "trace", "name"},
        "fault": {*fault_keys, "at", "kind", "nodes", "repeat_for", "timing"},
    }

    for path in keys:
        table, _, name = path.rpartition(".")
        if name not in drawn_keys.get(table, {name}):
            sys.exit(f".ci/checks/random-scenarios.py has no values for the key {path}")

    kinds = {kind: [] for kind, _ in keys["fault.kind"]["values"]}
    for key in fault_keys:
        for kind, _ in keys[f"fault.{key}"]["kinds"]:
            kinds[kind].append(key)
    return kinds


def sync_settings(rng):
    """A sync strategy, and the kind of peers if the strategy supports both."""
    settings = {"sync": rng.choice(STRATEGIES)}
    if settings["sync"] in ("full", "digest"):
        settings["peers"] = rng.choice(["auto", "sticky", "uniform"])
    return settings


def fault(rng, kinds, keys):
    kind = rng.choice(kinds)
    one = {"at": f"{rng.randint(0, 25)}s", "kind": kind, "nodes": rng.choice([1, 2, "10%", "30%"])}
    one |= draw(rng, {key: keys[key] for key in fault_kinds()[kind] if key in keys})

    if kind == "leave":
        one.pop("for")
    if kind == "rekey":
        one |= {"nodes": "100%", "over": "4s"}
    if "between" in one:
        one.pop("nodes")
    if "every" in one:
        one.pop("over", None)
        one |= {"for": "1s", "repeat_for": "5s", "timing": rng.choice(["staggered", "synchronized"])}
    return one


def long_fault(rng):
    """A fault of the sort that operators report, which takes minutes or affects all nodes."""
    return rng.choice(
        [
            {
                "at": "10s",
                "kind": "partition",
                "nodes": rng.choice([1, [4], 2, "30%", "50%"]),
                "for": rng.choice(["2m", "5m"]),
            },
            {"at": "5s", "kind": "restart", "nodes": rng.choice(["50%", "80%"]), "over": "2m", "for": "3s"},
            {"at": "20s", "kind": "pause", "nodes": "100%", "for": rng.choice(["1s", "5s", "20s"])},
        ]
    )


def hard_scenario(seed, rng):
    """A scenario in which the cluster may not recover."""
    protocol = rng.choice(PROTOCOLS)
    faults = [
        fault(rng, list(fault_kinds()), FAULT_KEYS | HARD_FAULT_KEYS) for _ in range(rng.choice([0, 1, 1, 2]))
    ]
    return {
        "name": "random",
        "seed": seed,
        "protocol": protocol,
        "fault": [one | {"at": f"{rng.randint(0, 5)}s"} for one in faults],
        "group": [{"nodes": "30%", "downlink_rate": "300kbit"}] if rng.random() < 0.2 else [],
        # With initial values as large as the writes, a boot over a slow link would not end.
        "cluster": {
            "nodes": rng.choice([8, 13, 20]),
            "boot": rng.choice(["warm", "warm", "join"]),
            "value_bytes": 128,
        },
        "network": draw(rng, NETWORK | HARD_NETWORK),
        "workload": {
            "writes_per_second": rng.choice([1.0, 10.0]),
            "write_bytes": rng.choice(
                [100, 300] if protocol in ("memberlist", "foca") else [128, 4_000, 20_000]
            ),
        },
        "phases": {"warm_up": "2s", "measure": "10s", "cool_down": "5s"},
    }


def is_hard(scenario):
    return "protocol" in scenario


def scenario(seed):
    rng = random.Random(seed)
    if rng.random() < 0.4:
        return hard_scenario(seed, rng)

    is_long = rng.random() < 0.2
    kinds = [kind for kind in fault_kinds() if kind not in HARD_FAULTS]
    faults = (
        [long_fault(rng)]
        if is_long
        else [fault(rng, kinds, FAULT_KEYS) for _ in range(rng.choice([0, 1, 1, 2, 3]))]
    )
    workload = draw(rng, WORKLOAD)
    if is_long:
        # A long run with many writes or keys takes minutes.
        workload["writes_per_second"] = min(workload.get("writes_per_second", 0), 1.0)

    return {
        "name": "random",
        "seed": seed,
        "fault": faults,
        "cluster": {
            "nodes": rng.choice([13, 20, 33, 50, 80]),
            "boot": rng.choice(["warm", "warm", "join"]),
            "keys_per_node": rng.choice([1, 8] if is_long else [1, 8, 100]),
        },
        "node": sync_settings(rng) | draw(rng, NODE),
        "network": draw(rng, NETWORK),
        "workload": workload,
        "phases": {"warm_up": "5s", "measure": "330s" if is_long else "30s", "cool_down": "5m"},
    }


# These parts of the result must not depend on the number of threads.
SAME = [
    "event_hash", "bandwidth", "convergence", "detection", "membership", "faults", "churn",
    "catch_up",
]  # fmt: skip
# The counts that should be 0, with their paths in result.json.
ERROR_COUNTS = {
    "false-positives": ("detection", "false_positives"),
    "undetected": ("detection", "undetected"),
    "undelivered": ("convergence", "undelivered_writes"),
}


def rumormill(command, *codes):
    """Runs the program, and raises an error unless it exits with one of `codes`."""
    done = subprocess.run([PROGRAM, *command], capture_output=True, text=True)
    if done.returncode == -signal.SIGXCPU:
        raise RuntimeError(f"the run took more than {TIMEOUT_SECONDS} s of processor time")
    if done.returncode not in codes:
        raise RuntimeError(f"exit code {done.returncode}: {done.stderr.strip()[-500:]}")
    return done


def run(folder, *options):
    """Returns the measured variant, and the summary. `None` if rumormill rejected the scenario."""
    command = [
        "run", folder / "scenario.toml", "--on", "sim", "--repetitions", "1", "--quiet", "--overwrite",
        "--out", folder / "result",
    ]  # fmt: skip
    command += [f"--threshold={name} <= 0" for name in ERROR_COUNTS]
    # Exit code 1 means that a threshold failed.
    done = rumormill([*command, *options], 0, 1, 2)
    if done.returncode == 2:
        return None
    return results.variants(folder / "result")[0], results.summary(folder / "result")


def contradictions(variant, summary):
    """Describes each disagreement about an error count."""
    found = []
    passed = {result["threshold"]: result["passed"] for result in summary["thresholds"]}
    for name, (section, key) in ERROR_COUNTS.items():
        count, reported = variant[section][key], summary["rows"][0]["metrics"].get(name)
        # The summary omits metrics that don't apply, such as undelivered writes in a run without writes.
        if reported is None and not count:
            continue
        if reported != count:
            found.append(f"{name} is {count}, but {reported} in the summary")
        if passed[f"{name} <= 0"] != (count == 0):
            found.append(f"{name} is {count}, but its threshold says otherwise")
    return found


def write_violations(scenario, variant):
    """The write count is Poisson-distributed, so it must be within six standard deviations of its mean."""
    expected = scenario["workload"].get("writes_per_second", 0) * variant["measured_seconds"]
    counts = [variant["convergence"][key] for key in ("writes", "rejected_writes", "unissued_writes")]
    if abs(sum(counts) - expected) <= 6 * expected**0.5:
        return []
    return [f"{expected:.0f} writes expected, but {counts} issued, rejected and unissued"]


def milliseconds(duration):
    number, unit = re.fullmatch(r"([\d.]+)(ms|s|m)", duration).groups()
    return float(number) * {"ms": 1, "s": 1000, "m": 60_000}[unit]


def leaves_time_for_probes(scenario):
    """SWIM needs a protocol period of at least three round trips (Das et al., 2002, section 3.1)."""
    network = scenario["network"]
    one_way = sum(milliseconds(network.get(key, "0ms")) for key in ("latency", "jitter"))
    # A reordered packet takes up to twice as long.
    round_trip = 2 * one_way * (2 if "reorder" in network else 1)
    return milliseconds(scenario["node"].get("protocol_period", "1s")) >= 3 * round_trip


def negative(name, value):
    """The names of all negative metrics."""
    if isinstance(value, dict):
        return [found for key, item in value.items() for found in negative(f"{name}.{key}", item)]
    if isinstance(value, list):
        return [found for item in value for found in negative(name, item)]
    return [f"{name} is {value}"] if isinstance(value, (int, float)) and value < 0 else []


def byte_violations(variant):
    found = negative("variant", variant)[:3]
    bandwidth = variant["bandwidth"]
    by_category = sum(bandwidth["by_category_bytes_per_node_per_second"].values())
    wire = bandwidth["layers_bytes_per_node_per_second"]["wire"]
    layers = [bandwidth["layers_bytes_per_node_per_second"][layer] for layer in ("payload", "quic", "wire")]
    if layers != sorted(layers):
        found.append(f"the bytes by layer are {layers}")
    if abs(by_category - wire) > 1e-6 * wire:
        found.append(f"the bytes by category add up to {by_category}, but the wire bytes are {wire}")
    return found


def violations(scenario, variant):
    """Returns a message for each violated invariant."""
    if is_hard(scenario):
        return byte_violations(variant)

    counts = {
        f"membership.{key}": variant["membership"][key]
        for key in ("unknown_entries", "undetected_dead_entries", "stale_generation_entries")
    }
    counts["undetected"] = variant["detection"]["undetected"]
    # A departed node's writes can expire before a partition of several minutes heals.
    if "leaves_per_second" not in scenario["workload"] or not any(
        fault.get("for", "").endswith("m") for fault in scenario["fault"]
    ):
        counts["undelivered_writes"] = variant["convergence"]["undelivered_writes"]
    counts |= {key: variant["consistency"][key] for key in ("diverged", "lost_keys")}

    node = scenario["node"]
    confirms = node.get("lifeguard", "all") in ("all", "suspicion") and node.get("indirect_probes") != 0
    if leaves_time_for_probes(scenario) and (confirms or "loss" not in scenario["network"]):
        counts["healthy nodes declared dead by healthy nodes"] = variant["detection"][
            "false_positives_of_healthy_at_healthy"
        ]

    if conflicts := variant.get("conflicts"):
        counts |= {key: conflicts[key] for key in ("missed_pairs", "spurious_pairs")}
    kinds = {fault["kind"] for fault in scenario["fault"]}
    if consensus := variant.get("consensus"):
        counts["conflicting_decisions"] = consensus["conflicting_decisions"]
        # A node can stop before any peer has received its proposal.
        if not kinds & {"crash", "leave", "restart"} and "leaves_per_second" not in scenario["workload"]:
            counts["undecided"] = consensus["proposals"] - consensus["decided"]
    if (election := variant.get("election")) and "skew" not in kinds:
        counts["two_leaders_us"] = election["two_leaders_us"]

    if kinds <= {"join_storm", "leave"} and "loss" not in scenario["network"]:
        counts["messages_dropped"] = variant["transport"]["messages_dropped"]
        if leaves_time_for_probes(scenario):
            counts["false_suspicions"] = variant["detection"]["false_suspicions"]

    found = [f"{key} {count}" for key, count in counts.items() if count]
    return found + write_violations(scenario, variant) + byte_violations(variant)


def check(seed, home):
    """Runs this seed's scenario and returns its violations, or `None` if rumormill rejects it."""
    folder = home / str(seed)
    folder.mkdir(parents=True, exist_ok=True)
    one = scenario(seed)
    (folder / "scenario.toml").write_text(toml(one))

    # Packet fidelity is several times slower, but a size filter only works on packets.
    has_packets = seed % 3 == 0 or any(fault["kind"] == "filter" for fault in one["fault"])
    fidelity = ["--fidelity", "quic" if one.get("protocol") == "rumormill" and has_packets else "message"]

    try:
        measured = run(folder, "--threads", "1", *fidelity)
        if measured is None:
            return None
        variant, summary = measured

        found = violations(one, variant) + contradictions(variant, summary)
        if seed % 4:
            return found

        again, _ = run(folder, "--threads", "2", *fidelity)
        found += [f"{key} differs on two threads" for key in SAME if again.get(key) != variant.get(key)]
        return found
    except RuntimeError as error:
        return [str(error)]


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--from", dest="first", type=int, default=1, metavar="SEED", help="the first seed [1]"
    )
    parser.add_argument("--count", type=int, default=50, help="the number of scenarios [50]")
    parser.add_argument(
        "--jobs", type=int, default=os.cpu_count(), help="the number of simultaneous runs [one per core]"
    )
    parser.add_argument(
        "--keep", type=pathlib.Path, metavar="DIR", help="keep scenarios and results in this directory"
    )
    options = parser.parse_args()

    # Each run inherits the limit, which counts only its own CPU time.
    resource.setrlimit(resource.RLIMIT_CPU, (TIMEOUT_SECONDS, resource.RLIM_INFINITY))

    seeds = range(options.first, options.first + options.count)
    rejected = bad = 0
    with (
        tempfile.TemporaryDirectory() as temporary,
        concurrent.futures.ThreadPoolExecutor(options.jobs) as pool,
    ):
        home = options.keep or pathlib.Path(temporary)
        for seed, found in zip(seeds, pool.map(lambda seed: check(seed, home), seeds)):
            rejected += found is None
            if found:
                bad += 1
                print(f"seed {seed}: {', '.join(found)}", flush=True)

    print(f"{options.count} scenarios: {rejected} rejected as contradictory, {bad} with violations")
    return 1 if bad else 0


if __name__ == "__main__":
    sys.exit(main())
