#!/usr/bin/env python3
"""Measures how scheduler lag and packet loss change the bytes of real nodes. The verdict takes its limits for bytes from this table.

    scripts/byte-limits.py [--busy-loops N,...] [--loss SHARE,...]

Each row runs the four variants of `rumormill compare` at the same time, without crashes, and compares their bandwidth with a quiet run.
Busy loops cause the lag. The modelled network causes the loss, which nodes cannot tell from packets that the kernel drops. A row takes 35 s.
RUMORMILL names the program [target/release/rumormill].
"""

import argparse
import json
import os
import subprocess
import tempfile

PROGRAM = os.environ.get("RUMORMILL", "target/release/rumormill")
VARIANTS = ["full", "digest", "delta", "delta-tree"]


def measure(busy_loops=0, loss=0.0):
    """Runs each variant in its own process, and returns their results."""
    loops = [subprocess.Popen(["sh", "-c", "while :; do :; done"]) for _ in range(busy_loops)]
    try:
        with tempfile.TemporaryDirectory() as home:
            settings = ["--set", "fault=[]", "--set", "phases.cool_down=0s", "--set", f"network.loss={loss}"]
            command = [PROGRAM, "compare", "--quiet", "--json", *settings, "--variants"]
            runs = [subprocess.Popen([*command, name, "--out", f"{home}/{name}"], stdout=subprocess.PIPE) for name in VARIANTS]
            return [json.loads(run.communicate()[0])["variants"][0] for run in runs]
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()


def bandwidth(variant):
    return variant["bandwidth"]["wire_bytes_per_node_per_second"]["mean"]


def row(label, variants, quiet):
    cells = [
        f"{bandwidth(variant) / bandwidth(usual) - 1:+.1%} at {variant['scheduler_lag_us']['p99'] / 1e3:.0f} ms"
        for variant, usual in zip(variants, quiet)
    ]
    print(f"| {label} | {' | '.join(cells)} |", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--busy-loops", default="2,16,64,128")
    parser.add_argument("--loss", default="0.003,0.01,0.03")
    options = parser.parse_args()
    quiet = measure()
    print(f"| change of bytes, at the lag (p99) | {' | '.join(VARIANTS)} |\n|---|--:|--:|--:|--:|")
    for count in filter(None, options.busy_loops.split(",")):
        row(f"{count} busy loops", measure(busy_loops=int(count)), quiet)
    for share in filter(None, options.loss.split(",")):
        row(f"{float(share):.1%} loss", measure(loss=float(share)), quiet)


if __name__ == "__main__":
    main()
