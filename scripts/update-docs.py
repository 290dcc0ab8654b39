#!/usr/bin/env python3
"""Regenerates the tables, sample output and plot that the documentation takes from bench-results/.

    scripts/update-docs.py           rewrites them
    scripts/update-docs.py --check   exits with code 1 if any of them is out of date

A page marks a generated block with `<!-- generated: NAME [ARGUMENT...] -->` and `<!-- end -->`, where NAME is
a key of BLOCKS. RUMORMILL names the program [target/release/rumormill].
"""

import argparse
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import optimizations
import result_tables

ROOT = pathlib.Path(__file__).resolve().parents[1]
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")
PAGES = [
    *ROOT.glob("*.md"),
    ROOT / "benches/README.md",
    *ROOT.glob("docs/**/*.md"),
    *ROOT.glob("bench-results/*/README.md"),
]
PLOTS = {
    "sizes": "Bandwidth vs. cluster size",
    "strategies/sizes": "Bandwidth vs. cluster size",
    "strategies/rates": "Bandwidth vs. write rate",
}
MARKERS = re.compile(r"(<!-- generated: (.+?) -->\n?).*?(<!-- end -->)", re.S)


def report(result, *options):
    """Runs `rumormill report` on a copy of a saved result, because it writes files."""
    result_tables.read_valid(result)
    with tempfile.TemporaryDirectory() as home:
        shutil.copytree(result_tables.SAVED / result, pathlib.Path(home, "result"))
        command = [PROGRAM, "report", "result", *options]
        return subprocess.check_output(command, cwd=home, env={"LANG": "C.UTF-8"}, encoding="utf-8")


def output(result):
    """A result's summary without the status line."""
    lines = report(result).splitlines()[:-1]
    return "\n".join(["```text", *lines, "```"])


def plot(result, title):
    with tempfile.TemporaryDirectory() as home:
        file = pathlib.Path(home, "plot.svg")
        report(result, "--plot", file, "--metric", "bandwidth", "--title", title)
        return file.read_text()


BLOCKS = {"output": output} | result_tables.TABLES | optimizations.TABLES


def block(markers):
    name, *arguments = markers[2].split()
    newline = "\n" if markers[1].endswith("\n") else ""
    return markers[1] + BLOCKS[name](*arguments) + newline + markers[3]


def regenerate(page):
    old = page.read_text()
    new, blocks = MARKERS.subn(block, old)
    if blocks != old.count("<!-- generated:"):
        sys.exit(f"{page.relative_to(ROOT)}: a generated block has no <!-- end -->")
    return new


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--check", action="store_true", help="write nothing")
    options = parser.parse_args()

    files = {page: regenerate(page) for page in PAGES}
    for result, title in PLOTS.items():
        files[ROOT / f"docs/images/{result.replace('/', '-')}.svg"] = plot(result, title)
    files[ROOT / "docs/images/optimizations.svg"] = optimizations.chart()
    changed = [path for path, text in files.items() if not path.exists() or path.read_text() != text]

    for path in changed:
        if options.check:
            print(f"{path.relative_to(ROOT)} is out of date. Run scripts/update-docs.py")
        else:
            path.write_text(files[path])
    return 1 if changed and options.check else 0


if __name__ == "__main__":
    sys.exit(main())
