#!/usr/bin/env python3
"""Runs random scenarios in virtual time and checks rules that always hold.

    .ci/checks/random-scenarios.py [--from SEED] [--count N] [--jobs J] [--keep DIR]

A scenario is a small cluster with random settings, network, workload and up to three faults. One in five has a long fault: a cut
of several minutes, a rolling restart, or a stall of all nodes. The cool-down is long enough for the cluster to recover.

Two in five scenarios have a short cool-down and conditions that can keep a cluster from recovering: rate limits, every kind of fault, and
other protocols. Their rules are the ones about bytes and error counts, and that two threads give the same result.

The rules are:

- every live node has every write, knows every member's present generation, and knows all dead nodes;
- all live nodes have equal values, and no key is lost;
- every proposed value is settled, and no slot has two values;
- the reported conflicts on shared keys are exactly the concurrent writes, and there were never two leaders;
- no healthy node declared a healthy node dead, if a protocol period is at least three round trips. If packets are lost, this needs
  indirect probes and suspicions that wait for confirmations (plain SWIM has false positives then);
- every scheduled write was made, refused, or reported as never made;
- no metric is negative, the bytes by cause add up to the wire bytes, and each layer contains the one before;
- result.json, the summary, `--threshold` and `explain` agree on false positives, undetected crashes and undelivered writes;
- in one of four scenarios: the run is the same on two threads;
- without faults and loss, no message was dropped. If a protocol period is at least three round trips, the probes suspected nobody.

A seed always gives the same scenario, until this file changes. RUMORMILL names the program [target/release/rumormill]. Exit code 1
means that a rule was broken.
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
# The limit of CPU time for one run. Other load on the machine does not count.
LIMIT_SECONDS = 300

# The default strategy is drawn twice as often as the others.
STRATEGIES = ["full", "digest", "delta", "delta-push", "delta-tree", "delta-tree", "rumor"]
NODE = {
    "protocol_period": (0.5, ["200ms", "500ms", "1s", "2s"]),
    "partners": (0.3, [4, 8, 12]),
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
    "burst": (0.1, [3.0]),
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
    "in_turn": (0.15, [True]),
    "hot_keys": (0.4, [1, 5]),
    "shared": (0.3, [0.1, 0.5, 1.0]),
    "deletes": (0.3, [0.1, 0.5]),
    "proposals_per_second": (0.3, [0.2, 1.0]),
    "proposers": (0.2, [1, 3]),
    "joins_per_second": (0.2, [0.1, 0.5]),
    "leaves_per_second": (0.1, [0.1]),
}
# Only scenarios in which the cluster may not recover have these keys of the network and the workload.
HARD_NETWORK = {
    "rate": (0.6, ["100kbit", "300kbit", "1mbit", "10mbit"]),
    "down": (0.6, ["100kbit", "300kbit", "1mbit", "10mbit"]),
    "congestion_control": (0.3, ["cubic", "bbr"]),
    "real_loss_max": (0.1, [0.0, 0.01]),
}
PROTOCOLS = ["rumormill", "rumormill", "all-to-all", "cassandra", "memberlist", "foca", "central"]
# The values of each key of a fault, and how often a fault has it. The program says which kinds of faults have the key.
FAULT_KEYS = {
    "for": (1.0, ["1s", "3s", "8s", "15s", "25s"]),
    "over": (0.3, ["4s"]),
    "direction": (1.0, ["both", "in", "out"]),
    "loss": (1.0, [0.3, 0.9]),
    "delay": (1.0, ["50ms", "500ms"]),
    "longest": (1.0, [0, 500, 1_200]),
    "drift": (1.0, [0.2, -0.3]),
    "reading": (0.3, ["0s", "1ms"]),
    "host": (0.3, ["up"]),
}
# Only scenarios in which the cluster may not recover have these keys.
HARD_FAULT_KEYS = {
    "address": (0.2, ["new"]),
    "between": (0.2, [[[0, 1], [2]], [[3], [4, 5, 6]]]),
    "every": (0.2, ["3s"]),
}
# After these faults, a cluster can need longer than the cool-down to recover.
HARD_FAULTS = {"filter", "rekey"}


def drawn(chance, keys):
    return {key: chance.choice(values) for key, (share, values) in keys.items() if chance.random() < share}


@functools.cache
def fault_kinds():
    """The keys of each kind of fault, from the program. So a new kind is drawn too. Ends the script if it does not draw a key that exists."""
    listed = subprocess.run([PROGRAM, "keys", "--json"], capture_output=True, text=True, check=True).stdout
    keys = {key["path"]: key for key in json.loads(listed)}
    fault_keys = FAULT_KEYS | HARD_FAULT_KEYS
    drawn_keys = {
        # The keys matrix and trace have tables as values.
        "network": {*NETWORK, *HARD_NETWORK, "matrix"},
        # With counted = "healthy", the number of writes depends on the faults. A name only sets other keys.
        "workload": {*WORKLOAD, "counted", "trace", "name"},
        "fault": {*fault_keys, "at", "kind", "nodes", "during", "timing"},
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


def sync_settings(chance):
    """A sync strategy, and the kind of peers if the strategy supports both."""
    settings = {"sync": chance.choice(STRATEGIES)}
    if settings["sync"] in ("full", "digest"):
        settings["peers"] = chance.choice(["auto", "sticky", "uniform"])
    return settings


def fault(chance, kinds, keys):
    kind = chance.choice(kinds)
    one = {"at": f"{chance.randint(0, 25)}s", "kind": kind, "nodes": chance.choice([1, 2, "10%", "30%"])}
    one |= drawn(chance, {key: keys[key] for key in fault_kinds()[kind] if key in keys})
    if kind == "leave":
        one.pop("for")
    if kind == "rekey":
        one |= {"nodes": "100%", "over": "4s"}
    if "between" in one:
        one.pop("nodes")
    if "every" in one:
        one.pop("over", None)
        one |= {"for": "1s", "during": "5s", "timing": chance.choice(["apart", "together"])}
    return one


def long_fault(chance):
    """A fault that operators report: it lasts for minutes, or hits all nodes."""
    return chance.choice([
        {"at": "10s", "kind": "partition", "nodes": chance.choice([1, [4], 2, "30%", "50%"]), "for": chance.choice(["2m", "5m"])},
        {"at": "5s", "kind": "restart", "nodes": chance.choice(["50%", "80%"]), "over": "2m", "for": "3s"},
        {"at": "20s", "kind": "pause", "nodes": "100%", "for": chance.choice(["1s", "5s", "20s"])},
    ])


def hard_scenario(seed, chance):
    """A scenario in which the cluster may not recover."""
    protocol = chance.choice(PROTOCOLS)
    faults = [fault(chance, list(fault_kinds()), FAULT_KEYS | HARD_FAULT_KEYS) for _ in range(chance.choice([0, 1, 1, 2]))]
    return {
        "name": "random",
        "seed": seed,
        "protocol": protocol,
        "fault": [one | {"at": f"{chance.randint(0, 5)}s"} for one in faults],
        "group": [{"nodes": "30%", "down": "300kbit"}] if chance.random() < 0.2 else [],
        # With initial values as large as the writes, a boot over a slow link would not end.
        "cluster": {"nodes": chance.choice([8, 13, 20]), "boot": chance.choice(["warm", "warm", "join"]), "value_bytes": 128},
        "network": drawn(chance, NETWORK | HARD_NETWORK),
        "workload": {
            "writes_per_second": chance.choice([1.0, 10.0]),
            "write_bytes": chance.choice([100, 300] if protocol in ("memberlist", "foca") else [128, 4_000, 20_000]),
        },
        "phases": {"warm_up": "2s", "measure": "10s", "cool_down": "5s"},
    }


def is_hard(scenario):
    return "protocol" in scenario


def scenario(seed):
    chance = random.Random(seed)
    if chance.random() < 0.4:
        return hard_scenario(seed, chance)
    lasts_long = chance.random() < 0.2
    kinds = [kind for kind in fault_kinds() if kind not in HARD_FAULTS]
    faults = [long_fault(chance)] if lasts_long else [fault(chance, kinds, FAULT_KEYS) for _ in range(chance.choice([0, 1, 1, 2, 3]))]
    workload = drawn(chance, WORKLOAD)
    if lasts_long:
        # A long run with many writes or keys takes minutes.
        workload["writes_per_second"] = min(workload.get("writes_per_second", 0), 1.0)
    return {
        "name": "random",
        "seed": seed,
        "fault": faults,
        "cluster": {
            "nodes": chance.choice([13, 20, 33, 50, 80]),
            "boot": chance.choice(["warm", "warm", "join"]),
            "keys_per_node": chance.choice([1, 8] if lasts_long else [1, 8, 100]),
        },
        "node": sync_settings(chance) | drawn(chance, NODE),
        "network": drawn(chance, NETWORK),
        "workload": workload,
        "phases": {"warm_up": "5s", "measure": "330s" if lasts_long else "30s", "cool_down": "5m"},
    }


# These parts of the result must not depend on the number of threads.
SAME = ["event_hash", "bandwidth", "convergence", "staleness", "detection", "membership", "faults", "churn"]
# The counts that should be 0, with their places in result.json.
ERROR_COUNTS = {
    "false-positives": ("detection", "false_positives"),
    "unnoticed": ("detection", "undetected"),
    "undelivered": ("convergence", "unconverged_writes"),
}


def carry_out(command, *codes):
    """Runs the program, and returns its exit code and output. Raises an error for other exit codes than these."""
    done = subprocess.run([PROGRAM, *command], capture_output=True, text=True)
    if done.returncode == -signal.SIGXCPU:
        raise RuntimeError(f"the run took more than {LIMIT_SECONDS} s of processor time")
    if done.returncode not in codes:
        raise RuntimeError(f"exit code {done.returncode}: {done.stderr.strip()[-500:]}")
    return done


def run(folder, *options):
    """Returns the measured variant, and the summary. `None` if rumormill rejected the scenario."""
    command = ["run", folder / "scenario.toml", "--on", "sim", "--repetitions", "1", "--quiet", "--overwrite", "--out", folder / "result"]
    command += [f"--threshold={name} <= 0" for name in ERROR_COUNTS]
    # Exit code 1 means that a threshold failed.
    done = carry_out([*command, *options], 0, 1, 2)
    if done.returncode == 2:
        return None
    return results.variants(folder / "result")[0], results.summary(folder / "result")


def contradictions(variant, summary, explained):
    """Returns a text for each disagreement about an error count. `explained` is the finished `explain`, if it ran."""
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
        if count and explained and "nothing went wrong" in explained.stderr:
            found.append(f"{name} is {count}, but explain finds no anomaly")
    if explained and "nothing happened" in explained.stdout:
        found.append(f"explain knows no event: {explained.stdout.strip()}")
    return found


def wrong_writes(scenario, variant):
    """The number of scheduled writes is a Poisson number. A deviation of six standard deviations is an error."""
    expected = scenario["workload"].get("writes_per_second", 0) * variant["measured_seconds"]
    counts = [variant["convergence"][key] for key in ("writes", "refused_writes", "unmade_writes")]
    if abs(sum(counts) - expected) <= 6 * expected**0.5:
        return []
    return [f"{expected:.0f} writes expected, but {counts} made, refused and never made"]


def milliseconds(duration):
    number, unit = re.fullmatch(r"([\d.]+)(ms|s|m)", duration).groups()
    return float(number) * {"ms": 1, "s": 1000, "m": 60_000}[unit]


def leaves_time_for_probes(scenario):
    """SWIM needs a protocol period of at least three round trips (Das, Gupta, Motivala, 2002, section 3.1)."""
    network = scenario["network"]
    one_way = sum(milliseconds(network.get(key, "0ms")) for key in ("latency", "jitter"))
    # A reordered packet takes up to twice as long.
    round_trip = 2 * one_way * (2 if "reorder" in network else 1)
    return milliseconds(scenario["node"].get("protocol_period", "1s")) >= 3 * round_trip


def negative(name, value):
    """The names of all negative metrics."""
    if isinstance(value, dict):
        return [found for key, of in value.items() for found in negative(f"{name}.{key}", of)]
    if isinstance(value, list):
        return [found for of in value for found in negative(name, of)]
    return [f"{name} is {value}"] if isinstance(value, (int, float)) and value < 0 else []


def wrong_bytes(variant):
    found = negative("variant", variant)[:3]
    bandwidth = variant["bandwidth"]
    by_cause = sum(bandwidth["by_cause_bytes_per_node_per_second"].values())
    wire = bandwidth["layers_bytes_per_node_per_second"]["wire"]
    layers = [bandwidth["layers_bytes_per_node_per_second"][layer] for layer in ("payload", "quic", "wire")]
    if layers != sorted(layers):
        found.append(f"the bytes by layer are {layers}")
    if abs(by_cause - wire) > 1e-6 * wire:
        found.append(f"the bytes by cause add up to {by_cause}, but the wire bytes are {wire}")
    return found


def wrong(scenario, variant):
    """Returns a text for each broken rule."""
    if is_hard(scenario):
        return wrong_bytes(variant)
    counts = {f"membership.{key}": variant["membership"][key] for key in ("unknown_pairs", "phantom_pairs", "old_life_pairs")}
    counts["undetected"] = variant["detection"]["undetected"]
    # The writes of a node that has left can expire before a cut of several minutes ends.
    if "leaves_per_second" not in scenario["workload"] or not any(fault.get("for", "").endswith("m") for fault in scenario["fault"]):
        counts["unconverged_writes"] = variant["convergence"]["unconverged_writes"]
    counts |= {key: variant["content"][key] for key in ("diverged", "lost_keys")}
    node = scenario["node"]
    confirms = node.get("lifeguard", "all") in ("all", "suspicion") and node.get("indirect_probes") != 0
    if leaves_time_for_probes(scenario) and (confirms or "loss" not in scenario["network"]):
        counts["healthy nodes declared dead by healthy nodes"] = variant["detection"]["false_positives_of_healthy_at_healthy"]
    if conflicts := variant.get("conflicts"):
        counts |= {key: conflicts[key] for key in ("missed_pairs", "invented_pairs")}
    kinds = {fault["kind"] for fault in scenario["fault"]}
    if consensus := variant.get("consensus"):
        counts["acted_on_two"] = consensus["acted_on_two"]
        # A node can end before another node has received its proposal.
        if not kinds & {"crash", "leave", "restart"} and "leaves_per_second" not in scenario["workload"]:
            counts["unsettled"] = consensus["proposals"] - consensus["settled"]
    if (election := variant.get("election")) and "skew" not in kinds:
        counts["two_leaders_us"] = election["two_leaders_us"]
    if kinds <= {"join_storm", "leave"} and "loss" not in scenario["network"]:
        counts["messages_dropped"] = variant["transport"]["messages_dropped"]
        if leaves_time_for_probes(scenario):
            counts["false_suspicions"] = variant["detection"]["false_suspicions"]
    found = [f"{key} {count}" for key, count in counts.items() if count]
    return found + wrong_writes(scenario, variant) + wrong_bytes(variant)


def check(seed, home):
    """Runs the scenario of this seed, and returns a text for each broken rule. `None` if rumormill rejected the scenario."""
    folder = home / str(seed)
    folder.mkdir(parents=True, exist_ok=True)
    one = scenario(seed)
    (folder / "scenario.toml").write_text(toml(one))
    # Single QUIC packets take several times as long. Only they can be too long for a filter.
    has_packets = seed % 3 == 0 or any(fault["kind"] == "filter" for fault in one["fault"])
    fidelity = ["--fidelity", "quic"] if one.get("protocol") == "rumormill" and has_packets else []
    try:
        measured = run(folder, "--threads", "1", *fidelity)
        if measured is None:
            return None
        variant, summary = measured
        # Without an anomaly, there is nothing to simulate again. Others take as long as the run.
        explained = None
        if seed % 4 == 1 or not variant.get("anomalies"):
            explained = carry_out(["explain", folder / "result"], 0, 2)
        found = wrong(one, variant) + contradictions(variant, summary, explained)
        if seed % 4:
            return found
        again, _ = run(folder, "--threads", "2", *fidelity)
        found += [f"{key} differs on two threads" for key in SAME if again.get(key) != variant.get(key)]
        return found
    except RuntimeError as error:
        return [str(error)]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--from", dest="first", type=int, default=1, metavar="SEED", help="the first seed [1]")
    parser.add_argument("--count", type=int, default=50, help="the number of scenarios [50]")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="the number of simultaneous runs [one per core]")
    parser.add_argument("--keep", type=pathlib.Path, metavar="DIR", help="keep scenarios and results in this directory")
    options = parser.parse_args()
    # Each run inherits the limit, which counts only its own CPU time.
    resource.setrlimit(resource.RLIMIT_CPU, (LIMIT_SECONDS, resource.RLIM_INFINITY))
    seeds = range(options.first, options.first + options.count)
    refused = bad = 0
    with tempfile.TemporaryDirectory() as temporary, concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        home = options.keep or pathlib.Path(temporary)
        for seed, found in zip(seeds, pool.map(lambda seed: check(seed, home), seeds)):
            refused += found is None
            if found:
                bad += 1
                print(f"seed {seed}: {', '.join(found)}", flush=True)
    print(f"{options.count} scenarios: {refused} rejected as contradictory, {bad} with broken rules")
    return 1 if bad else 0


if __name__ == "__main__":
    sys.exit(main())
