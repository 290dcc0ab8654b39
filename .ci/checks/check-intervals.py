#!/usr/bin/env python3
"""Checks the 95% intervals in result.json, which `diff` uses for single runs, against many seeds, in virtual time.

    .ci/checks/check-intervals.py [--from SEED] [--count N] [OPTION OF COMPARE...]

At least 88% of all intervals must contain the mean of all seeds. No median interval may be more than twice as wide as the range of its
values. RUMORMILL names the program [target/release/rumormill]. Exit code 1 means that a rule is broken.
"""

import argparse
import collections
import math
import os
import statistics
import subprocess
import sys
import tempfile

import results

PROGRAM = os.environ.get("RUMORMILL", "target/release/rumormill")
BANDWIDTH = "bandwidth.wire_bytes_per_node_per_second.mean"


def estimates(seed: int, options: list[str]) -> dict[str, tuple[float, float]]:
    """Returns each headline of one run, with half of the width of its interval."""
    with tempfile.TemporaryDirectory() as home:
        command = [PROGRAM, "compare", "--on", "sim", "--seed", str(seed), "--quiet", "--out", home, *options]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        variants = results.variants(home)
    found = {
        f"{variant['name']} {path}": (interval["mean"], interval["high"] - interval["mean"])
        for variant in variants
        for path, interval in variant["intervals"].items()
    }
    if (full := found.get(f"full {BANDWIDTH}")) and (delta := found.get(f"delta {BANDWIDTH}")):
        ratio = full[0] / delta[0]
        found["ratio"] = (ratio, ratio * math.hypot(full[1] / full[0], delta[1] / delta[0]))
    return found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--from", dest="first", type=int, default=1)
    parser.add_argument("--count", type=int, default=20)
    args, options = parser.parse_known_args()
    by_name = collections.defaultdict(list)
    for seed in range(args.first, args.first + args.count):
        for name, estimate in estimates(seed, options).items():
            by_name[name].append(estimate)
    hits, too_wide = [], []
    for name, runs in by_name.items():
        values, halves = zip(*runs)
        mean, spread, width = statistics.mean(values), max(values) - min(values), 2 * statistics.median(halves)
        contain = [abs(value - mean) <= half for value, half in runs]
        hits += contain
        if width > 2 * spread:
            too_wide.append(name)
        print(f"{name:58} mean {mean:9.0f}  range {spread / mean:6.2%}  width {width / mean:6.2%}  {sum(contain)} of {len(runs)} contain the mean")
    print(f"{statistics.mean(hits):.1%} of all intervals contain the mean. Too wide: {', '.join(too_wide) or 'none'}")
    return 0 if statistics.mean(hits) >= 0.88 and not too_wide else 1


sys.exit(main())
