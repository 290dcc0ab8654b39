#!/usr/bin/env python3
"""Tests why the mean delays in tables 1 and 2 of Demers et al. (PODC 1987) are longer than ours.

With push, several copies of an update can reach a susceptible node in the same round. This simulation, which
shares no code with rumormill, adds up the arrival times once per node and once per copy, and divides both
sums by the number of nodes reached. Only the second matches the paper. With pull (table 3) the two are the
same, because a node receives at most one copy per round.

Exits with code 1 if a per-copy delay is more than 3% from the published one.
"""

import pathlib
import random
import statistics
import sys
import tomllib

PAPERS = pathlib.Path(__file__).resolve().parents[1] / "scenarios/papers"
NODES = 1_000
REPETITIONS = 300
TOLERANCE = 0.03


def mean_delays(rng, is_blind, k):
    """Spreads one update, and returns its mean delay in rounds, summed per node and per copy."""
    informed = {0}
    # Each spreading node, with its number of redundant pushes.
    spreading = {0: 0}
    round_number = per_node = per_copy = 0

    while spreading:
        round_number += 1
        arrivals = []
        for node in list(spreading):
            peer = (node + rng.randrange(1, NODES)) % NODES
            if peer in informed:
                spreading[node] += 1
            else:
                arrivals.append(peer)

            stops = rng.random() < 1 / k if is_blind else spreading[node] == k
            if stops:
                del spreading[node]

        per_node += round_number * len(set(arrivals))
        per_copy += round_number * len(arrivals)
        informed.update(arrivals)
        spreading.update(dict.fromkeys(arrivals, 0))

    return per_node / len(informed), per_copy / len(informed)


def main():
    rng = random.Random(1)
    errors = []

    print("| result | k | published | per node | per copy |\n|---|--:|--:|--:|--:|")
    for name in ("demers-push", "demers-blind"):
        scenario = tomllib.loads((PAPERS / f"{name}.toml").read_text())
        for published in scenario["paper"]["published"]:
            if published["metric"] != "delay":
                continue

            k = published["cell"]["k"]
            runs = [mean_delays(rng, scenario["stop"] == "blind-coin", k) for _ in range(REPETITIONS)]
            per_node, per_copy = map(statistics.mean, zip(*runs))
            print(f"| {name} | {k} | {published['value']} | {per_node:.1f} | {per_copy:.1f} |")
            errors.append(abs(per_copy / published["value"] - 1))

    return int(max(errors) > TOLERANCE)


if __name__ == "__main__":
    sys.exit(main())
