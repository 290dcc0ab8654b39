#!/usr/bin/env python3
"""Regenerates the tables, sample output, plots and reports that the book takes from bench-results/.

    scripts/docs/update-docs.py           rewrites them
    scripts/docs/update-docs.py --check   exits with code 1 if any of them is out of date

A page marks a generated block with `<!-- generated: NAME [ARGUMENT...] -->` and `<!-- end -->`, where NAME is
a key of BLOCKS. A table ends with its results' warnings, and with the command and the CPU that measured them.
RUMORMILL names the program [target/release/rumormill].
"""

import argparse
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import comparisons
import optimizations
import result_tables

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")
PAGES = [
    *ROOT.glob("*.md"),
    *ROOT.glob("docs/**/*.md"),
]
# The results whose real software is measured separately.
SCRIPT_NAMES = {name: f"{name} {name}-real" for name in ("cassandra", "memberlist")}
PLOTS = {
    "sizes": "Bandwidth vs. cluster size",
    "strategies/sizes": "Bandwidth vs. cluster size",
    "strategies/rates": "Bandwidth vs. write rate",
    "load": "Load test of full-state and delta gossip on 10 Mbit/s links",
}
HTML_REPORTS = ["compare-10000", "real-10000-per-node"]
MARKERS = re.compile(r"(<!-- generated: (.+?) -->\n?).*?(<!-- end -->)", re.S)


def rumormill(directory, *arguments):
    command = [PROGRAM, *arguments]
    return subprocess.check_output(command, cwd=directory, env={"LANG": "C.UTF-8"}, encoding="utf-8")


def report(result):
    """A saved result's summary and HTML report. `rumormill report` writes files, so it gets a copy."""
    result_tables.read_valid(result)
    with tempfile.TemporaryDirectory() as home:
        copy = shutil.copytree(result_tables.SAVED / result, pathlib.Path(home, "result"))
        return rumormill(home, "report", "result"), (copy / "report.html").read_text()


def output(result):
    """A result's summary without the status line."""
    summary, _ = report(result)
    return "\n".join(["```text", *summary.splitlines()[:-1], "```"])


def plot(result, title):
    summary = result_tables.all_sizes() if result == "sizes" else result_tables.read_valid(result)
    metric = [] if result == "load" else ["--metric=bandwidth"]
    with tempfile.TemporaryDirectory() as home:
        pathlib.Path(home, "summary.json").write_text(json.dumps(summary))
        rumormill(home, "report", ".", "--plot=plot.svg", *metric, "--title", title)
        return pathlib.Path(home, "plot.svg").read_text()


BLOCKS = {"output": output} | result_tables.TABLES | optimizations.TABLES | comparisons.TABLES


def block(markers):
    name, *arguments = markers[2].split()
    newline = "\n" if markers[1].endswith("\n") else ""
    result_tables.sources.clear()
    text = BLOCKS[name](*arguments)
    if text.endswith("|"):
        text += footer(list(dict.fromkeys(result_tables.sources)))
    return markers[1] + text + newline + markers[3]


def footer(files):
    summaries = {
        file.removesuffix("/summary.json"): result_tables.read_json(file)
        for file in files
        if file.endswith("summary.json")
    }
    by_code = {}
    for result, summary in summaries.items():
        for warning in summary["warnings"]:
            prefix = f"{result}, " if len(summaries) > 1 else ""
            rows = by_code.setdefault(warning["code"], (warning["text"], []))[1]
            rows += [prefix + row for row in warning["rows"] or ["all rows"]]
    lines = [warning_line(code, text, rows) for code, (text, rows) in by_code.items()]

    folders = [result_tables.SAVED / name for name in dict.fromkeys(file.split("/")[0] for file in files)]
    machines = {summary["machine"]["cpu_model"] for summary in summaries.values()}
    machines |= {file.read_text().strip() for folder in folders for file in folder.glob("machine.txt")}
    where = f" ({'; '.join(sorted(machines))})" if machines else ""
    names = " ".join(SCRIPT_NAMES.get(folder.name, folder.name) for folder in folders)
    lines.append(f"Measured by `scripts/regenerate-results.sh {names}`{where}.")
    return "\n\n<sub>" + "<br>\n".join(lines) + "</sub>"


def warning_line(code, text, rows):
    first, *others = rows
    where = f"{first} and {len(others)} more" if others else first
    sentence = re.split(r"(?<=\.) (?=[A-Z])", text)[0]
    return f"Warning `{code}` ({where}): {sentence}"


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
    for result in HTML_REPORTS:
        _, files[ROOT / f"docs/results/{result}.html"] = report(result)
    files[ROOT / "docs/images/optimizations.svg"] = optimizations.chart()
    changed = [path for path, text in files.items() if not path.exists() or path.read_text() != text]

    for path in changed:
        if options.check:
            print(f"{path.relative_to(ROOT)} is out of date. Run scripts/docs/update-docs.py")
        else:
            path.write_text(files[path])
    return 1 if changed and options.check else 0


if __name__ == "__main__":
    sys.exit(main())
