#!/usr/bin/env python3
"""Checks that two builds of rumormill give the same results, for use after a refactoring.

    .ci/checks/same-results.py OLD NEW [--count N] [--presets NAME,...] [--cache DIR]

Both builds simulate all presets on small clusters, plus N random scenarios. The check compares exit codes,
terminal output and every result file, ignoring machine-dependent values such as CPU time. With --cache, OLD
is only measured once. Exits with code 1 if a result differs.
"""

import argparse
import concurrent.futures
import difflib
import importlib
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

from scenario_file import toml

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Keys of result.json that describe the machine, and the labels of their rows in tables.
KEYS = (
    "wall_seconds cpu_seconds machine_busy_fraction other_cpu_fraction swapped_in_pages "
    "memory_stalled_fraction memory_available_bytes "
    "peak_rss_bytes commit compiler started_at"
).split()
LABELS = ["on the wall clock", "CPU time", "Cores busy", "Peak memory", "<dt>machine<"]
# The same metrics in summary.json and the CSV files.
NAMES = ["cpu", "memory"]
PATTERNS = [
    "rumormill_(cpu|peak|wall|machine|other_cpu|memory|busy)",
    r"\d{4}-\d\d-\d\dT[\d:]+Z",
    *(f'^{name}$|"{name}":' for name in NAMES),
]
MACHINE_METRICS = re.compile("|".join(KEYS + LABELS + PATTERNS))
FIGURE = re.compile(r"<figure.*?</figure>", re.S)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("old", type=pathlib.Path)
    parser.add_argument("new", type=pathlib.Path)
    parser.add_argument("--count", type=int, default=100, help="the number of random scenarios [100]")
    parser.add_argument("--presets", help="only these presets [all]")
    parser.add_argument("--cache", type=pathlib.Path, help="keeps the results of OLD in this directory")
    options = parser.parse_args()

    os.environ["RUMORMILL"] = str(options.old.resolve())
    cases = dict(presets(options.presets)) | dict(random_scenarios(options.count))

    def compare(name):
        old = cached(
            options.cache and options.cache / f"{name}.json", lambda: outputs(options.old, *cases[name])
        )
        return differences(name, old, outputs(options.new, *cases[name]))

    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        different = [text for text in pool.map(compare, cases) if text]
    print("\n".join([*different, f"{len(cases)} scenarios compared, {len(different)} differ"]))
    return 1 if different else 0


def presets(chosen):
    """The name of each preset, with the arguments that run it and no scenario file."""
    yield "compare-variants", (["compare", "--on", "sim", "--repetitions", "1", "--nodes", "30"], None)
    yield (
        "compare-protocols",
        (
            [
                "compare", "--on", "sim", "--repetitions", "1", "--nodes", "30", "--all-metrics",
                "--protocols", "rumormill,memberlist,cassandra,foca",
            ],
            None,
        ),
    )  # fmt: skip
    for path in sorted((ROOT / "scenarios").glob("*.toml")):
        if chosen is None or path.stem in chosen.split(","):
            yield (
                path.stem,
                (["run", "--preset", path.stem, "--repetitions", "1", "--on", "sim", "--nodes", "60"], None),
            )


def random_scenarios(count):
    generator = importlib.import_module("random-scenarios")
    for seed in range(1, count + 1):
        yield (
            f"random-{seed}",
            (["run", "scenario.toml", "--on", "sim", "--repetitions", "1"], toml(generator.scenario(seed))),
        )


def outputs(program, arguments, scenario):
    """Everything that a run prints and writes, by name."""
    with tempfile.TemporaryDirectory() as home:
        if scenario:
            pathlib.Path(home, "scenario.toml").write_text(scenario)
        done = subprocess.run(
            [program.resolve(), *arguments, "--quiet", "--out", "out"],
            cwd=home,
            capture_output=True,
            text=True,
        )
        found = {"exit code": str(done.returncode), "terminal": done.stdout + done.stderr}
        found |= {
            str(path.relative_to(home)): path.read_text()
            for path in pathlib.Path(home, "out").rglob("*")
            if path.is_file()
        }
    return {name: without_machine(name, text) for name, text in found.items()}


def without_machine(name, text):
    # The description of the machine includes the commit, and wraps in the terminal.
    lines = re.sub(r"^machine  .*\n(?: .*\n)*", "", text, flags=re.M).splitlines()

    if name.endswith(".csv") and lines:
        head = lines[0].split(",")
        kept = [
            index
            for index, column in enumerate(head)
            if column != "wall_s" and not MACHINE_METRICS.search(column)
        ]
        if len(kept) < len(head):
            return [
                ",".join(cell for index, cell in enumerate(line.split(",")) if index in kept)
                for line in lines
            ]
    if name.endswith(".html"):
        text = FIGURE.sub(lambda figure: "" if MACHINE_METRICS.search(figure[0]) else figure[0], text)
        # One line for each block, whatever line breaks the page has between its tags.
        text = re.sub(r">\n+", ">", text.replace("&#39;", "'").replace("<!doctype", "<!DOCTYPE"))
        lines = re.sub(r"</(tr|div|p|li|dd|h\d|svg|style|pre)>", "\\g<0>\n", text).splitlines()

    # Wide numbers change the width of their column.
    return [re.sub(r" +", " ", line) for line in lines if not MACHINE_METRICS.search(line)]


def cached(path, measure):
    if path and path.exists():
        return json.loads(path.read_text())
    measured = measure()
    if path:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(measured))
    return measured


def differences(case, old, new):
    """The first different lines of each output. Empty if all are the same."""
    lines = []
    for name in sorted(old.keys() | new.keys()):
        if old.get(name) != new.get(name):
            changed = difflib.unified_diff(old.get(name, []), new.get(name, []), n=0, lineterm="")
            lines += [f"{case}: {name}", *[f"    {line[:200]}" for line in list(changed)[2:8]]]
    return "\n".join(lines[:30])


if __name__ == "__main__":
    sys.exit(main())
