#!/usr/bin/env python3
"""Verifies the proofs of `rumormill explain` independently, using only `rumormill run` and scenario files.

    .ci/checks/check-explain.py [--from SEED] [--count N] [--jobs J] [--keep DIR]

Each scenario is a small cluster with up to two faults and a few writes. If it has an anomaly, `explain` names
the causes. This script then removes each cause from the scenario and expects the anomaly to disappear:

- it omits a fault or a write, or spares a node from a fault;
- it lifts a partition for two microseconds so that a lost message arrives;
- it partitions two nodes to drop a message that arrived.

A scenario file can't undo random packet loss, so those proofs count as untested.

Every explanation must also satisfy two invariants:

- A node that is down receives no messages.
- A message sent before a write was issued neither carries that write nor causes its anomaly.

Seeds are reproducible until this file changes. RUMORMILL names the program [target/release/rumormill]. Exits
with code 1 if an invariant is violated or more than 2% of the proofs are false.
"""

import argparse
import concurrent.futures
import copy
import csv
import dataclasses
import json
import os
import pathlib
import random
import subprocess
import sys
import tempfile

import results

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAM = os.environ.get("RUMORMILL", str(ROOT / "target/release/rumormill"))
FALSE_MAX = 0.02

# Each protocol with its `node.preset`, if it needs one.
PROTOCOLS = [
    ("memberlist", "consul"),
    ("memberlist", None),
    ("foca", None),
    ("cassandra", None),
    ("central", None),
    ("all-to-all", None),
    ("rumormill", None),
]
FAULTS = [
    "partition",
    "partition",
    "partition",
    "pause",
    "block",
    "crash",
    "restart",
    "leave",
    "loss",
    "slow",
]
DECLARED_DEAD = {"false-positive", "declared-dead-by-fault", "declared-dead-by-partition"}
STOPS_NODE = {"crash", "restart", "leave"}
# Scenario files can't express the proofs of these anomalies.
NOT_TESTABLE = {"slowest-write", "restart-missing"}
# How long a leaving node may still send its leave message and receive replies.
LEAVING_US = 5_000_000


@dataclasses.dataclass
class Tally:
    """The outcome for one explanation, or the sum of several."""

    explanations: int = 0
    proofs: int = 0
    tested: int = 0
    false: list = dataclasses.field(default_factory=list)
    violations: list = dataclasses.field(default_factory=list)

    def add(self, other):
        self.explanations += other.explanations
        self.proofs += other.proofs
        self.tested += other.tested
        self.false += other.false
        self.violations += other.violations


def scenario(seed):
    """A random scenario. Faults list explicit node IDs, so that changing one doesn't affect the others."""
    rng = random.Random(seed)
    nodes = rng.choice([3, 5, 8, 12, 20, 50])

    faults = []
    for _ in range(rng.choice([1, 1, 2])):
        kind = rng.choice(FAULTS)
        affected = rng.choice([1, 1, 1, 2]) if nodes > 4 else 1
        fault = {
            "at": rng.randrange(5_000_000, 15_000_000),
            "kind": kind,
            "nodes": sorted(rng.sample(range(1, nodes), affected)),
        }
        if kind not in ("crash", "leave"):
            fault["for"] = rng.choice([1, 2, 3, 8, 15, 30]) * 1_000_000
        if kind == "loss":
            fault["loss"] = 0.8
        if kind == "slow":
            fault["delay"] = 1_000_000
        if kind not in STOPS_NODE or not any(other["kind"] in STOPS_NODE for other in faults):
            faults.append(fault)

    writes = [{"at": at * 1_000_000, "node": 0} for at in sorted(rng.sample(range(4, 55), 3))]
    protocol, preset = rng.choice(PROTOCOLS)
    return {
        "protocol": protocol,
        "preset": preset,
        "seed": seed,
        "loss": rng.choice([0, 0, 0.02]),
        "nodes": nodes,
        "fault": faults,
        "write": writes,
    }


def to_toml(settings):
    """The scenario file. Times are in microseconds."""

    def table(values):
        shown = {
            key: f'"{value}us"' if key in ("at", "for", "delay") else json.dumps(value)
            for key, value in values.items()
        }
        return "{" + ", ".join(f"{key} = {value}" for key, value in shown.items()) + "}"

    node = {"preset": settings["preset"]} if settings["preset"] else {}
    return f"""on = "sim"
fidelity = "message"
protocol = "{settings["protocol"]}"
node = {table(node)}
seed = {settings["seed"]}
cluster = {{nodes = {settings["nodes"]}, seeds = [0]}}
network.loss = {settings["loss"]}
phases = {{measure = "60s", cool_down = "60s"}}
fault = [{", ".join(map(table, settings["fault"]))}]
write = [{", ".join(map(table, settings["write"]))}]
"""


def run(settings, home, name):
    """Returns the run's directory, or `None` if the scenario is rejected (say, for a fault under 1 ms)."""
    file, out = home / f"{name}.toml", home / name
    file.write_text(to_toml(settings))
    command = [PROGRAM, "run", file, "--quiet", "--overwrite", "--repetitions", "1", "--out", out]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode == 2:
        return None
    return results.run_directories(out)[0]


def is_in_scope(scope, settings, row):
    """Whether a `dead` row of events.csv is within a proof's scope."""
    at, pair = float(row[1]) * 1e6, {int(row[2]), int(row[4])}
    partitions = [fault for fault in settings["fault"] if fault["kind"] == "partition" and "nodes" in fault]
    is_across = any(
        partition["at"] <= at < partition["at"] + partition["for"]
        and len(pair & set(partition["nodes"])) == 1
        for partition in partitions
    )
    return scope.get("from_us", 0) <= at < scope.get("until_us", float("inf")) and not (
        scope["excludes_partitioned"] and is_across
    )


def has_anomaly(anomaly, proof, settings, out):
    """Whether the run in `out` still shows the original run's anomaly."""
    variant = results.variant(out)
    anomalies = variant.get("anomalies", [])
    if anomaly["kind"] in DECLARED_DEAD:
        with open(out / "events.csv", encoding="utf-8") as events:
            dead_rows = [
                row
                for row in list(csv.reader(events))[1:]
                if row[3] == "dead" and row[4] == str(anomaly["node"])
            ]
        if "scope" in proof:
            return any(is_in_scope(proof["scope"], settings, row) for row in dead_rows)
        return any(
            other["kind"] in DECLARED_DEAD and other["node"] == anomaly["node"] for other in anomalies
        ) or bool(dead_rows)
    keys = ("kind", "at_us") if "write" in anomaly else ("kind", "node")
    return any(all(other[key] == anomaly[key] for key in keys) for other in anomalies)


def counterfactuals(settings, proof):
    """Scenarios that remove a cause and so must prevent the anomaly. Empty if that can't be expressed."""
    scenarios = []
    if "fault" in proof:
        order = sorted(range(len(settings["fault"])), key=lambda index: settings["fault"][index]["at"])
        for node in proof.get("spared") or [None]:
            other = copy.deepcopy(settings)
            fault = other["fault"][order[proof["fault"]]]
            fault["nodes"] = (
                [] if node is None else [affected for affected in fault["nodes"] if affected != node]
            )
            other["fault"] = [fault for fault in other["fault"] if fault["nodes"]]
            scenarios.append(other)
    elif "write" in proof:
        other = copy.deepcopy(settings)
        write = other["write"].pop(proof["write"])
        if "later_us" in proof:
            other["write"].append({**write, "at": write["at"] + proof["later_us"]})
        scenarios.append(other)
    else:
        for message in proof["messages"][:3]:
            other = copy.deepcopy(settings)
            ends, sent = {message["from"], message["to"]}, message["sent_us"]
            if not message["is_lost"]:
                between = [[message["from"]], [message["to"]]]
                # The minimum fault duration is 1 ms.
                duration = max(proof.get("duration_us", 0) + 20, 1_000)
                partition = {
                    "at": sent - 10,
                    "kind": "partition",
                    "between": between,
                    "direction": "out",
                    "for": duration,
                }
                other["fault"].append(partition)
            elif "duration_us" in proof:
                continue
            else:
                partitions = [
                    fault
                    for fault in other["fault"]
                    if fault["kind"] == "partition"
                    and fault["at"] <= sent < fault["at"] + fault["for"]
                    and len(ends & set(fault["nodes"])) == 1
                ]
                if not partitions:
                    continue
                rest = {
                    **partitions[0],
                    "at": sent + 1,
                    "for": partitions[0]["at"] + partitions[0]["for"] - sent - 1,
                }
                partitions[0]["for"] = sent - partitions[0]["at"] - 1
                other["fault"].append(rest)
            scenarios.append(other)
    return scenarios


def is_down(settings, node, at):
    """Whether a fault has stopped a node at this time."""
    for fault in settings["fault"]:
        stops = fault["at"] + (LEAVING_US if fault["kind"] == "leave" else 0)
        if (
            fault["kind"] in STOPS_NODE
            and node in fault["nodes"]
            and stops < at < fault["at"] + fault.get("for", float("inf"))
        ):
            return True
    return False


def invariant_violations(settings, anomaly, steps):
    """Yields a line for each step that cannot be true."""
    for step in steps:
        message = step.get("message")
        if message and not message["is_lost"] and is_down(settings, message["to"], step["at_us"]):
            yield f"the receiver is down: {step['text']}"
        about_write = step.get("proof", {}).get("messages", []) + (
            [message] if message and " receives write " in step["text"] else []
        )
        if "write" in anomaly and any(early["sent_us"] < anomaly["at_us"] for early in about_write):
            yield f"the message is older than the write: {step['text']}"


def check(seed, keep):
    """Checks the explanation of a scenario's first anomaly, if it has one."""
    settings = scenario(seed)
    name = f"{seed} ({settings['protocol']}, {settings['nodes']} nodes)"
    with tempfile.TemporaryDirectory() as scratch:
        home = pathlib.Path(keep or scratch, str(seed))
        home.mkdir(parents=True, exist_ok=True)
        out = run(settings, home, "original")
        anomalies = results.variant(out).get("anomalies", []) if out else []
        if not anomalies:
            return Tally()

        explained = subprocess.run(
            [PROGRAM, "explain", out.parent, "--json"], capture_output=True, text=True, check=False
        )
        if explained.returncode != 0:
            return Tally(
                violations=[f"{name}: explain exited with code {explained.returncode}: {explained.stderr}"]
            )

        steps = json.loads(explained.stdout)["steps"]
        violations = [f"{name}: {line}" for line in invariant_violations(settings, anomalies[0], steps)]
        if anomalies[0]["kind"] in NOT_TESTABLE:
            return Tally(violations=violations)

        proofs = [step for step in steps if "proof" in step]
        tested, false = 0, []
        for number, step in enumerate(proofs):
            others = counterfactuals(settings, step["proof"])
            reruns = [(other, run(other, home, f"{number}-{index}")) for index, other in enumerate(others)]
            reruns = [(other, result) for other, result in reruns if result]
            tested += bool(reruns)
            # A message that gets through the lifted partition can still fall to random loss.
            allowed = (
                len(reruns) // 2
                if settings["loss"] and any(lost["is_lost"] for lost in step["proof"].get("messages", []))
                else 0
            )
            if (
                sum(has_anomaly(anomalies[0], step["proof"], other, result) for other, result in reruns)
                > allowed
            ):
                false.append(f"{name}: {step['text']} → {step['proof']['text']}")
        return Tally(1, len(proofs), tested, false, violations)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--from", dest="first", type=int, default=1)
    parser.add_argument("--count", type=int, default=20, help="number of scenarios with an anomaly [20]")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    parser.add_argument("--keep", help="directory for the files of all runs")
    options = parser.parse_args()

    total = Tally()
    seed = options.first
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        # More than one scenario in 20 has an anomaly, which bounds the search.
        while total.explanations < options.count and seed < options.first + 20 * options.count:
            seeds = range(seed, seed + options.jobs)
            for found in pool.map(lambda number: check(number, options.keep), seeds):
                if total.explanations < options.count:
                    total.add(found)
            seed += options.jobs

    for line in total.false + total.violations:
        print(line)
    print(f"{total.explanations} explanations, {len(total.violations)} invariant violations")
    print(f"{total.proofs} proofs, {total.tested} tested, {len(total.false)} false")

    # Most explanations have a testable proof, so a low count means that this check has stopped working.
    has_low_coverage = 2 * total.tested < options.count or total.explanations < options.count
    return 1 if total.violations or len(total.false) > FALSE_MAX * total.tested or has_low_coverage else 0


if __name__ == "__main__":
    sys.exit(main())
