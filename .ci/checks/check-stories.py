#!/usr/bin/env python3
"""Tests the proofs of `rumormill explain` again, with `rumormill run` and scenario files alone.

    .ci/checks/check-stories.py [--from SEED] [--count N] [--jobs J] [--keep DIR]

Each scenario is a small cluster with up to two faults and some writes. If something goes wrong in it, `explain` names causes. For each
cause, this script writes a scenario file without it, and the trouble must be gone:

- a fault or a write is left out, or the fault spares a node;
- a partition pauses for two microseconds around a lost message, so that it arrives;
- a partition between two nodes drops a message that arrived.

Messages that were lost by chance cannot be changed in a scenario file. Their proofs are counted as not tested.

Two laws hold for each story:

- A node that is down receives no message.
- A message that left before a write existed does not carry it, and is no cause of its trouble.

A seed always gives the same scenario, until this file changes. RUMORMILL names the program [target/release/rumormill]. Exit code 1
means that a story breaks a law, or that more than 2 % of the proofs are false.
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
PROTOCOLS = [("memberlist", "consul"), ("memberlist", None), ("foca", None), ("cassandra", None), ("central", None), ("all-to-all", None),
             ("rumormill", None)]
FAULTS = ["partition", "partition", "partition", "pause", "block", "crash", "restart", "leave", "loss", "slow"]
DEATHS = {"false-positive", "death-by-fault", "death-by-partition"}
ENDS_LIFE = {"crash", "restart", "leave"}
# The scenarios have no means to test the proofs of these anomalies.
NOT_TESTABLE = {"slowest-write", "restart-missing"}
# A node that leaves still sends its goodbye, and receives answers.
LEAVING_US = 5_000_000


@dataclasses.dataclass
class Checked:
    """The check of one story, or the sum of several."""

    stories: int = 0
    proofs: int = 0
    tested: int = 0
    false: list = dataclasses.field(default_factory=list)
    broken: list = dataclasses.field(default_factory=list)

    def add(self, other):
        self.stories += other.stories
        self.proofs += other.proofs
        self.tested += other.tested
        self.false += other.false
        self.broken += other.broken


def scenario(seed):
    """A random scenario. All nodes have numbers, so that a change of one fault does not move the others."""
    chance = random.Random(seed)
    nodes = chance.choice([3, 5, 8, 12, 20, 50])
    faults = []
    for _ in range(chance.choice([1, 1, 2])):
        kind = chance.choice(FAULTS)
        hit = chance.choice([1, 1, 1, 2]) if nodes > 4 else 1
        fault = {"at": chance.randrange(5_000_000, 15_000_000), "kind": kind, "nodes": sorted(chance.sample(range(1, nodes), hit))}
        if kind not in ("crash", "leave"):
            fault["for"] = chance.choice([1, 2, 3, 8, 15, 30]) * 1_000_000
        if kind == "loss":
            fault["loss"] = 0.8
        if kind == "slow":
            fault["delay"] = 1_000_000
        if kind not in ENDS_LIFE or not any(other["kind"] in ENDS_LIFE for other in faults):
            faults.append(fault)
    writes = [{"at": at * 1_000_000, "node": 0} for at in sorted(chance.sample(range(4, 55), 3))]
    protocol, preset = chance.choice(PROTOCOLS)
    return {
        "protocol": protocol,
        "preset": preset,
        "seed": seed,
        "loss": chance.choice([0, 0, 0.02]),
        "nodes": nodes,
        "fault": faults,
        "write": writes,
    }


def to_toml(settings):
    """The scenario file. Times are in microseconds."""

    def table(values):
        shown = {key: f'"{value}us"' if key in ("at", "for", "delay") else json.dumps(value) for key, value in values.items()}
        return "{" + ", ".join(f"{key} = {value}" for key, value in shown.items()) + "}"

    node = {"preset": settings["preset"]} if settings["preset"] else {}
    return f"""on = "sim"
protocol = "{settings['protocol']}"
node = {table(node)}
seed = {settings['seed']}
cluster = {{nodes = {settings['nodes']}, seeds = [0]}}
network.loss = {settings['loss']}
phases = {{measure = "60s", cool_down = "60s"}}
fault = [{', '.join(map(table, settings['fault']))}]
write = [{', '.join(map(table, settings['write']))}]
"""


def run(settings, home, name):
    """Runs a scenario, and returns the directory of its only run. `None` if it is refused, such as a fault of less than 1 ms."""
    file, out = home / f"{name}.toml", home / name
    file.write_text(to_toml(settings))
    command = [PROGRAM, "run", file, "--quiet", "--overwrite", "--repetitions", "1", "--out", out]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode == 2:
        return None
    return results.run_directories(out)[0]


def counts(scope, settings, row):
    """Whether the death in a row of events.csv is among those that a proof is about."""
    at, pair = float(row[1]) * 1e6, {int(row[2]), int(row[4])}
    cuts = [fault for fault in settings["fault"] if fault["kind"] == "partition" and "nodes" in fault]
    is_across = any(cut["at"] <= at < cut["at"] + cut["for"] and len(pair & set(cut["nodes"])) == 1 for cut in cuts)
    return scope.get("from_us", 0) <= at < scope.get("until_us", float("inf")) and not (scope["in_reach"] and is_across)


def has_trouble(anomaly, proof, settings, out):
    """Whether the result of these settings has the anomaly of another one."""
    variant = results.variant(out)
    anomalies = variant.get("anomalies", [])
    if anomaly["kind"] in DEATHS:
        with open(out / "events.csv", encoding="utf-8") as events:
            deaths = [row for row in list(csv.reader(events))[1:] if row[3] == "dead" and row[4] == str(anomaly["node"])]
        if "deaths" in proof:
            return any(counts(proof["deaths"], settings, row) for row in deaths)
        return any(other["kind"] in DEATHS and other["node"] == anomaly["node"] for other in anomalies) or bool(deaths)
    keys = ("kind", "at_us") if "write" in anomaly else ("kind", "node")
    return any(all(other[key] == anomaly[key] for key in keys) for other in anomalies)


def changed(settings, proof):
    """Scenarios without a cause. Each of them must prevent the trouble. Empty if no scenario file can do this."""
    scenarios = []
    if "fault" in proof:
        order = sorted(range(len(settings["fault"])), key=lambda index: settings["fault"][index]["at"])
        for node in proof.get("spared") or [None]:
            other = copy.deepcopy(settings)
            fault = other["fault"][order[proof["fault"]]]
            fault["nodes"] = [] if node is None else [hit for hit in fault["nodes"] if hit != node]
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
                # A fault lasts at least 1 ms.
                lasts = max(proof.get("lasts_us", 0) + 20, 1_000)
                cut = {"at": sent - 10, "kind": "partition", "between": between, "direction": "out", "for": lasts}
                other["fault"].append(cut)
            elif "lasts_us" in proof:
                continue
            else:
                cuts = [
                    fault
                    for fault in other["fault"]
                    if fault["kind"] == "partition"
                    and fault["at"] <= sent < fault["at"] + fault["for"]
                    and len(ends & set(fault["nodes"])) == 1
                ]
                if not cuts:
                    continue
                rest = {**cuts[0], "at": sent + 1, "for": cuts[0]["at"] + cuts[0]["for"] - sent - 1}
                cuts[0]["for"] = sent - cuts[0]["at"] - 1
                other["fault"].append(rest)
            scenarios.append(other)
    return scenarios


def is_down(settings, node, at):
    """Whether a fault has stopped a node at this time."""
    for fault in settings["fault"]:
        stops = fault["at"] + (LEAVING_US if fault["kind"] == "leave" else 0)
        if fault["kind"] in ENDS_LIFE and node in fault["nodes"] and stops < at < fault["at"] + fault.get("for", float("inf")):
            return True
    return False


def broken_laws(settings, anomaly, steps):
    """Yields a line for each step that cannot be true."""
    for step in steps:
        message = step.get("message")
        if message and not message["is_lost"] and is_down(settings, message["to"], step["at_us"]):
            yield f"the receiver is down: {step['text']}"
        about_write = step.get("proof", {}).get("messages", []) + ([message] if message and " receives write " in step["text"] else [])
        if "write" in anomaly and any(early["sent_us"] < anomaly["at_us"] for early in about_write):
            yield f"the message is older than the write: {step['text']}"


def check(seed, keep):
    """Checks the story of one scenario, if it has one."""
    settings = scenario(seed)
    name = f"{seed} ({settings['protocol']}, {settings['nodes']} nodes)"
    with tempfile.TemporaryDirectory() as scratch:
        home = pathlib.Path(keep or scratch, str(seed))
        home.mkdir(parents=True, exist_ok=True)
        out = run(settings, home, "usual")
        anomalies = results.variant(out).get("anomalies", []) if out else []
        if not anomalies:
            return Checked()
        explained = subprocess.run([PROGRAM, "explain", out.parent, "--json"], capture_output=True, text=True, check=False)
        if explained.returncode != 0:
            return Checked(broken=[f"{name}: explain ends with exit code {explained.returncode}: {explained.stderr}"])
        steps = json.loads(explained.stdout)["steps"]
        broken = [f"{name}: {line}" for line in broken_laws(settings, anomalies[0], steps)]
        if anomalies[0]["kind"] in NOT_TESTABLE:
            return Checked(broken=broken)
        proofs = [step for step in steps if "proof" in step]
        tested, false = 0, []
        for number, step in enumerate(proofs):
            others = changed(settings, step["proof"])
            reruns = [(other, run(other, home, f"{number}-{index}")) for index, other in enumerate(others)]
            reruns = [(other, result) for other, result in reruns if result]
            tested += bool(reruns)
            # A message that passes the pause can still be lost by chance.
            allowed = len(reruns) // 2 if settings["loss"] and any(lost["is_lost"] for lost in step["proof"].get("messages", [])) else 0
            if sum(has_trouble(anomalies[0], step["proof"], other, result) for other, result in reruns) > allowed:
                false.append(f"{name}: {step['text']} → {step['proof']['text']}")
        return Checked(1, len(proofs), tested, false, broken)


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--from", dest="first", type=int, default=1)
    arguments.add_argument("--count", type=int, default=20, help="number of scenarios in which something goes wrong [20]")
    arguments.add_argument("--jobs", type=int, default=os.cpu_count())
    arguments.add_argument("--keep", help="directory for the files of all runs")
    asked = arguments.parse_args()
    total = Checked()
    seed = asked.first
    with concurrent.futures.ThreadPoolExecutor(asked.jobs) as pool:
        # Something goes wrong in more than one of 20 scenarios.
        while total.stories < asked.count and seed < asked.first + 20 * asked.count:
            seeds = range(seed, seed + asked.jobs)
            for found in pool.map(lambda number: check(number, asked.keep), seeds):
                if total.stories < asked.count:
                    total.add(found)
            seed += asked.jobs
    summary = f"{total.stories} stories have {total.proofs} proofs. {total.tested} were tested, {len(total.false)} are false."
    print("\n".join([*total.false, *total.broken, f"{summary} {len(total.broken)} steps break a law."]))
    # Most stories have a proof that can be tested again.
    is_too_little = 2 * total.tested < asked.count or total.stories < asked.count
    return 1 if total.broken or len(total.false) > FALSE_MAX * total.tested or is_too_little else 0


if __name__ == "__main__":
    sys.exit(main())
