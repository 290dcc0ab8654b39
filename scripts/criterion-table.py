#!/usr/bin/env python3
"""Prints the times that criterion has saved, as one table.

    scripts/criterion-table.py DIR                 prints the times in DIR, such as target/criterion
    scripts/criterion-table.py DIR --expect PAGE   also requires every benchmark listed in this Markdown page
    scripts/criterion-table.py DIR --json          prints JSON, with confidence intervals

A slow benchmark never fails this script. It exits with code 1 only if DIR is empty or a benchmark is missing.
"""

import argparse
import dataclasses
import json
import pathlib
import re
import sys

import criterion_data

# A row of the page's table of benchmarks: the program, and the names of its benchmarks.
LISTED = re.compile(r"^\| `--bench \w+` \| (.*?) \|", re.M)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("directory", type=pathlib.Path)
    parser.add_argument("--expect", type=pathlib.Path)
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()

    times = criterion_data.read(criterion_data.measurements(options.directory))
    if not times:
        return f"criterion-table: {options.directory} has no times"

    if options.json:
        print(json.dumps(times, default=dataclasses.asdict, indent=2))
    else:
        print(f"{'benchmark':<40}{'time':>10}")
        for name, timing in times.items():
            print(f"{name:<40}{criterion_data.duration(timing.time_ns.value):>10}")
    if options.expect:
        return find_missing(options.expect, times)
    return None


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


if __name__ == "__main__":
    sys.exit(main())
