#!/usr/bin/env python3
"""Prints a synthetic trace for `rumormill --trace`. See docs/guide/traces.md."""

import argparse
import itertools
import json
import random


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter
    )
    parser.add_argument("--nodes", type=int, default=20, help="cluster size")
    parser.add_argument("--keys", type=int, default=50, help="initial keys per node")
    parser.add_argument("--bytes", type=int, default=128, help="size of each value")
    parser.add_argument("--rate", type=float, default=100, help="writes per second across the cluster")
    parser.add_argument("--seconds", type=float, default=40, help="duration")
    parser.add_argument("--zipf", type=float, default=0, help="skew of the overwrites, 0.99 in YCSB")
    parser.add_argument("--inserts", type=float, default=0, help="fraction of writes that add a new key")
    parser.add_argument("--seed", type=int, default=1, help="random seed")
    args = parser.parse_args()
    if min(args.nodes, args.keys, args.bytes, args.rate) <= 0 or not 0 <= args.inserts <= 1:
        parser.error("the sizes and the rate must be positive, and --inserts from 0 to 1")

    # The key of rank r has the weight 1 / r^zipf, and consecutive ranks belong to different nodes.
    nodes = [f"node-{number}" for number in range(args.nodes)]
    keys = [(node, f"k{number}") for number in range(args.keys) for node in nodes]
    weights = list(itertools.accumulate(rank**-args.zipf for rank in range(1, len(keys) + 1)))
    for node, key in keys:
        print(json.dumps({"node": node, "key": key, "bytes": args.bytes}))

    random.seed(args.seed)
    for number in range(round(args.rate * args.seconds)):
        if random.random() < args.inserts:
            node, key = random.choice(nodes), f"new{number}"
        else:
            [(node, key)] = random.choices(keys, cum_weights=weights)
        print(
            json.dumps({"time": round(number / args.rate, 6), "node": node, "key": key, "bytes": args.bytes})
        )


if __name__ == "__main__":
    main()
