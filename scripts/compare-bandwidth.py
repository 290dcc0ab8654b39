#!/usr/bin/env python3
"""Fails unless two results are valid and each variant's bandwidth agrees within 5%."""

import argparse
import json
import pathlib
import sys

TOLERANCE = 0.05


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("reference", type=pathlib.Path)
    parser.add_argument("result", type=pathlib.Path)
    args = parser.parse_args()

    measured = bandwidths(args.result)
    changes = []
    for variant, expected in bandwidths(args.reference).items():
        changes.append(measured[variant] / expected - 1)
        print(f"{variant}: {measured[variant]:,.1f} vs. {expected:,.1f} B/s per node ({changes[-1]:+.1%})")

    if max(map(abs, changes)) > TOLERANCE:
        sys.exit(f"error: the bandwidths differ by more than {TOLERANCE:.0%}")


def bandwidths(directory):
    summary = json.loads((directory / "summary.json").read_text(encoding="utf-8"))
    if any(run["verdict"] != "valid" for run in summary["runs"]):
        sys.exit(f"error: {directory} is not valid\nhint: `rumormill report {directory}` shows why")
    return {row["variant"]: row["metrics"]["bandwidth-mean"] for row in summary["rows"]}


if __name__ == "__main__":
    main()
