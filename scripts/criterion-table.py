#!/usr/bin/env python3
"""Prints the times that criterion has saved, as one table.

    scripts/criterion-table.py DIR                 prints the times in DIR, such as target/criterion
    scripts/criterion-table.py DIR --expect PAGE   also requires every benchmark listed in this Markdown page

A slow benchmark never fails this script. It exits with code 1 only if DIR is empty or a benchmark is missing.
"""

import argparse
import json
import pathlib
import re
import sys

# A row of the page's table of benchmarks: the program, and the names of its benchmarks.
LISTED = re.compile(r"^\| `--bench \w+` \| (.*?) \|", re.M)
UNITS = [("s", 1e9), ("ms", 1e6), ("µs", 1e3), ("ns", 1)]


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("directory", type=pathlib.Path)
    parser.add_argument("--expect", type=pathlib.Path)
    options = parser.parse_args()

    times = times_ns(options.directory)
    if not times:
        return f"criterion-table: {options.directory} has no times"

    print(f"{'benchmark':<40}{'time':>10}")
    for name in sorted(times):
        print(f"{name:<40}{duration(times[name]):>10}")
    if options.expect:
        return find_missing(options.expect, times)
    return None


def times_ns(directory):
    """Maps each benchmark to its median time per iteration."""
    times = {}
    for description in directory.glob("**/new/benchmark.json"):
        estimates = json.loads(description.with_name("estimates.json").read_text())
        times[json.loads(description.read_text())["full_id"]] = estimates["median"]["point_estimate"]
    return times


def find_missing(page, times):
    """An error message, or None if each listed name is a benchmark or a group of them."""
    listed = [name for cell in LISTED.findall(page.read_text()) for name in re.findall("`(.*?)`", cell)]
    if not listed:
        return f"criterion-table: {page} lists no benchmarks"
    measured = set(times) | {name.split("/")[0] for name in times}
    missing = [name for name in listed if name not in measured]
    return (
        f"criterion-table: {page} lists benchmarks that have no time: {', '.join(missing)}"
        if missing
        else None
    )


def duration(nanoseconds):
    unit, size = next((unit for unit in UNITS if nanoseconds >= unit[1]), UNITS[-1])
    value = nanoseconds / size
    return f"{value:.{2 if value < 10 else 1 if value < 100 else 0}f} {unit}"


if __name__ == "__main__":
    sys.exit(main())
