#!/usr/bin/env python3
"""Checks that all outputs of random sweeps, comparisons, repeated runs and load tests agree.

    .ci/checks/check-summaries.py [--count N] [--seed FIRST] [--jobs J]

The expected warnings and numbers are recomputed from each run's result.json. A load test saves no such files,
so its numbers come from the steps in load.json, and its warnings from simulating the steps at the reported
rate again.

- Every warning appears once in the terminal, HTML, Markdown and JSON, and marks exactly the affected
  rows, also in the CSV files.
- The main metrics in these outputs agree with the recomputed ones, and every number in the CSV files agrees
  with the JSON.
- A row that lost data, fell behind or is invalid has no ratio and no headline.
- The terminal output fits in 80 columns, and every output has the status that matches the exit code.

RUMORMILL names the program [target/release/rumormill]. Exits with code 1 if a check fails.
"""

import argparse
import collections
import concurrent.futures
import csv
import dataclasses
import html
import json
import math
import os
import pathlib
import random
import re
import shlex
import statistics
import subprocess
import sys
import tempfile

import results

PROGRAM = pathlib.Path(__file__).resolve().parents[2] / os.environ.get(
    "RUMORMILL", "target/release/rumormill"
)
COLUMNS = 80
# From best to worst.
EXIT_CODES = {"OK": 0, "PASS": 0, "FAIL": 1, "INVALID": 3}
STRATEGIES = ["full", "digest", "delta", "delta-tree", "delta-push", "rumor"]
SWEEPS = ["--nodes 4,7", "--rate 2,40", "--set network.jitter=0ms,20ms"]
# Settings that provoke warnings, usually in only some rows.
STRESSORS = [
    "",
    "network.rate=100kbit workload.write_bytes=4000 workload.values=random cluster.value_bytes=128",
    "network.downlink_rate=50kbit workload.write_bytes=4000 workload.values=random cluster.value_bytes=128",
    "network.rate=50kbit workload.write_bytes=1000 workload.values=random",
    "network.latency=400ms",
    "network.latency=100ms network.loss=0.2 workload.write_bytes=8000 workload.values=random",
    "phases.warm_up=0s phases.cool_down=0s",
    "cluster.value_bytes=16 workload.write_bytes=1000",
    "cluster.cpu_per_packet=100ms",
    "network.loss=0.4",
    'fault=[{at="1s",kind="partition",nodes="50%",for="1m"}] node.election=majority phases.cool_down=30s',
    'fault=[{at="1s",kind="crash",nodes=[0,1]}] cluster.seeds=[0,1] phases.cool_down=30s',
    'fault=[{at="0s",kind="pause",nodes="100%",for="1m"}]',
]
LOAD_STRESSORS = [
    "network.latency=400ms",
    "network.rate=50kbit",
    "network.downlink_rate=20kbit",
    "cluster.value_bytes=16",
]
# A replayed load step has other write times and a longer measured phase, which changes these warnings. They
# come from load.json instead.
NOT_REPLAYABLE = {"drift", "not-converged", "short-warm-up", "handshake-overhead"}

# Each metric's path in result.json, its factor to the base unit, and its table heading.
METRICS = {
    "bandwidth": ("bandwidth.wire_bytes_per_node_per_second.mean", 1, "bandwidth sent per node"),
    "convergence": ("convergence.reach_all_us.p50", 1e-6, "convergence p50"),
    "convergence-p99": ("convergence.reach_all_us.p99", 1e-6, "convergence p99"),
    "detection": ("detection.all_dead_us.p50", 1e-6, "detection p50"),
    "undelivered": ("convergence.undelivered_writes", 1, "undelivered writes"),
    "false-positives": ("detection.false_positives", 1, "false positives"),
    "undetected": ("detection.undetected", 1, "undetected crashes"),
    "lost-keys": ("consistency.lost_keys", 1, "lost keys"),
    "diverged": ("consistency.diverged", 1, "diverged nodes"),
}
ERROR_COUNTS = ["undelivered", "false-positives", "undetected", "lost-keys", "diverged"]
UNITS = {"": 1, "×": 1, "%": 0.01, "µs": 1e-6, "ms": 1e-3, "s": 1, "B/s": 1, "kB/s": 1e3, "MB/s": 1e6}


class CheckFailed(Exception):
    """A failed check."""


@dataclasses.dataclass
class Row:
    """What every output must show for one variant at one sweep point."""

    codes: set
    # Numbers by heading. `None` means that the cell must be empty or absent.
    cells: dict


@dataclasses.dataclass
class View:
    """A human-readable output. A table is a list of lines, starting with the headings."""

    status: str
    tables: list
    facts: dict
    # Pairs of a marker and a code.
    warnings: list


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--count", type=int, default=100, help="number of commands [100]")
    parser.add_argument("--seed", type=int, default=1, help="seed of the first command [1]")
    parser.add_argument(
        "--jobs", type=int, default=os.cpu_count(), help="number of simultaneous commands [one per core]"
    )
    options = parser.parse_args()

    seen, failures = collections.Counter(), 0
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        checks = {
            seed: pool.submit(check, command(seed))
            for seed in range(options.seed, options.seed + options.count)
        }
        for seed, outcome in checks.items():
            try:
                seen.update(outcome.result())
            except CheckFailed as error:
                failures += 1
                print(f"seed {seed}: {error}\n    rumormill {shlex.join(command(seed))}", flush=True)
    print("covered:", ", ".join(f"{name} ({count})" for name, count in sorted(seen.items())))
    print(f"{options.count} commands, {failures} failed")
    return 1 if failures else 0


def command(seed):
    """Random arguments. Command kinds and stressors rotate, so that a few seeds cover all of them."""
    rng = random.Random(seed)
    kind = ["load", "sweep", "comparison", "sweep", "repetitions"][seed % 5]
    variants = ",".join(rng.sample(STRATEGIES, 2) if rng.random() < 0.5 else ["full", "delta"])

    if kind == "load":
        line = f"load --sync {rng.choice([variants, 'delta-tree'])} --nodes {rng.choice(['3', '3,4'])}"
        line += " --rate 4 --max-rate 8 --duration 3s"
        line += f" --threshold convergence-p99<={rng.choice([1, 20, 20])}s"
        settings = f"cluster.keys_per_node=32 {LOAD_STRESSORS[seed // 5 % len(LOAD_STRESSORS)]}"
    else:
        line = (
            f"run --sync {rng.choice(STRATEGIES)}" if kind == "repetitions" else f"compare --sync {variants}"
        )
        line += f" --duration {rng.choice([5, 10])}s"
        line += f" --repetitions {3 if kind == 'repetitions' else rng.choice([1, 2])}"
        if kind == "sweep":
            line = " ".join([line, *rng.sample(SWEEPS, rng.choice([1, 2]))])
        for option, values in (("--nodes", [5, 10]), ("--rate", [5, 30, 100])):
            if option not in line:
                line += f" {option} {rng.choice(values)}"
        if rng.random() < 0.5:
            line += f" --threshold bandwidth<{rng.choice([3, 30, 3000])}kB/s"
        settings = f"phases.cool_down=10s {STRESSORS[seed % len(STRESSORS)]}"

    last_values = dict(setting.split("=", 1) for setting in settings.split())
    return [
        *line.split(), *(f"--set={key}={value}" for key, value in last_values.items()), "--on", "sim",
        "--seed", str(seed),
    ]  # fmt: skip


def rumormill(arguments, out):
    env = {name: value for name, value in os.environ.items() if name != "COLUMNS"}
    line = [PROGRAM, *arguments, "--threads", "1", "--quiet", "--out", out.name]
    done = subprocess.run(line, cwd=out.parent, env=env, capture_output=True, text=True, check=False)
    expect(done.returncode in EXIT_CODES.values(), f"exit code {done.returncode}: {done.stderr.strip()}")
    return done


def check(arguments):
    """Checks one command. Returns its status and warning codes."""
    with tempfile.TemporaryDirectory() as home:
        out = pathlib.Path(home, "out")
        done = rumormill(arguments, out)
        summary, rows = check_load(out) if arguments[0] == "load" else check_runs(out, arguments)
        views = {
            "terminal": terminal_view(done.stdout),
            "HTML": html_view(out),
            "Markdown": markdown_view(out),
        }

    codes = sorted(set().union(*(row.codes for row in rows)))
    # A code is listed once per severity, possibly with the same message.
    listed = sorted(warning["code"] for warning in summary["warnings"])
    same("JSON warnings", sorted(set(listed)), codes)
    distinct = {(warning["code"], warning["invalidates"]) for warning in summary["warnings"]}
    same("distinct warnings", len(distinct), len(listed))
    same("exit code", done.returncode, EXIT_CODES[summary["status"]])
    same("overlong lines", [line for line in done.stdout.splitlines() if len(line) > COLUMNS], [])
    for name, view in views.items():
        same(f"{name} status", view.status, summary["status"])
        same(f"{name} warnings", sorted(code for _, code in view.warnings), listed)
        check_table(name, view, rows)
    return [summary["status"], *codes]


def check_runs(out, arguments):
    """Checks the JSON and CSV files of `run` or `compare`. Returns the summary and the expected rows."""
    summary = results.summary(out)
    embedded = re.search(
        r'id="summary">(.*?)</script>', (out / "report.html").read_text(encoding="utf-8"), re.S
    )
    expect(json.loads(embedded[1]) == summary, "the HTML embeds another summary")
    measured = {file.parent.name: results.variant(file.parent) for file in out.glob("*/result.json")}
    same("runs", sorted(run["directory"] for run in summary["runs"]), sorted(measured))

    for run, line in zip(summary["runs"], read_csv(out / "runs.csv"), strict=True):
        result = measured[run["directory"]]
        same(
            "a run's JSON warnings", {warning["code"] for warning in run["warnings"]}, warning_codes([result])
        )
        same("runs.csv", (line["event_hash"], line["status"]), (result["event_hash"], status([result], [])))
        check_metrics(run, line, [result])

    def runs_of(row):
        return [
            measured[run["directory"]]
            for run in summary["runs"]
            if (run["variant"], run["point"]) == (row["variant"], row["point"])
        ]

    rows = []
    for row, line in zip(summary["rows"], read_csv(out / "summary.csv"), strict=True):
        runs = runs_of(row)
        check_metrics(row, line, runs)
        same("a row's JSON warnings", set(row["warnings"]), warning_codes(runs))
        same("a row's status", {row["status"], line["status"]}, {status(runs, arguments)})

        peers = {
            other["variant"]: runs_of(other) for other in summary["rows"] if other["point"] == row["point"]
        }
        relative = ratio(runs, peers.get("delta") or next(iter(peers.values()))) if len(peers) > 1 else None
        same("ratio", row["relative"], relative)
        if row["variant"] == "full" and "delta" in peers and len(peers) == len(summary["rows"]):
            same("headline", summary["headline"] and summary["headline"]["ratio"], relative)

        metrics = row["metrics"]
        cells = {
            heading: metrics.get(name)
            for name, (*_, heading) in METRICS.items()
            if name not in ERROR_COUNTS or metrics.get(name)
        }
        if len(peers) > 1 and metrics.get("superseded", 0) > 0.05:
            cells["superseded writes"] = metrics["superseded"]
        rows.append(Row(warning_codes(runs), cells | {"relative": relative}))
    same(
        "status",
        summary["status"],
        max((row["status"] for row in summary["rows"]), key=list(EXIT_CODES).index),
    )
    return summary, rows


def check_metrics(entry, line, runs):
    """Compares a row or a run of summary.json with its CSV line and its result.json files."""
    same("CSV variant", line["variant"], runs[0]["name"])
    same("CSV warnings", set(line["warnings"].split()), warning_codes(runs))
    inexact = {*entry.get("lower_bounds", []), *entry.get("invalid", [])}
    for name in line.keys() - {"variant", "seed", "event_hash", "status", "warnings", *entry["point"]}:
        same(f"CSV {name}", number(line[name]), None if name in inexact else entry["metrics"].get(name))

    for name in METRICS:
        reported = entry["metrics"].get(name)
        values = values_of(name, runs if name in ERROR_COUNTS else list(filter(is_valid, runs)) or runs)
        if name in ERROR_COUNTS:
            same(name, reported or 0, sum(values))
        elif name.endswith("-p99") and len(values) > 1:
            # A percentile of merged samples lies between those of the parts.
            expect(
                min(values) * 0.999 <= reported <= max(values) * 1.001,
                f"{name} is {reported}, but the runs have {values}",
            )
        else:
            same(name, reported, statistics.fmean(values) if values else None)
            same(
                f"deviation of {name}",
                entry.get("stddev", {}).get(name),
                statistics.stdev(values) if len(values) > 1 else None,
            )


def check_load(out):
    """Checks the JSON and CSV files of `load`. Returns load.json and the expected rows."""
    load, rows = results.read_json(out / "load.json"), []
    for row, line in zip(load["variants"], read_csv(out / "summary.csv"), strict=True):
        sustained = row["sustained_writes_per_second"]
        rate = sustained or min(step["offered_per_second"] for step in row["steps"] if not step["passed"])
        steps = [
            step
            for step in row["steps"]
            if step["offered_per_second"] == rate and step["passed"] == bool(sustained)
        ]
        runs = [replay(out, row, step) for step in steps]
        codes = (warning_codes(runs) - NOT_REPLAYABLE) | (set(row["warnings"]) & NOT_REPLAYABLE)
        # If only some replays overflow a queue, the steps, which are shorter, may not have.
        if "link-drops" not in row["warnings"] and any("link-drops" not in warning_codes([r]) for r in runs):
            codes.discard("link-drops")
        if any(step["undelivered_writes"] for step in steps):
            codes.add("not-converged")
        same("a row's JSON warnings", set(row["warnings"]), codes)
        same("CSV warnings", set(line["warnings"].split()), codes)
        same("CSV sustained", number(line["sustained"]), sustained)
        same("a row's status", {row["status"], line["status"]}, {"PASS" if sustained else "FAIL"})
        expect(
            not (row["is_comparable"] and (row["errors"]["undelivered"] or "sync-behind" in codes)),
            "a row that lost data or fell behind has a headline",
        )

        cells = {"sustained writes/s": sustained}
        reported = {
            "bandwidth": steps[-1]["bandwidth_bytes_per_second"],
            "convergence-p99": steps[-1]["convergence_p99"]["us"] / 1e6,
        }
        for name, value in reported.items():
            cells[METRICS[name][2]] = value if sustained else None
            same(f"CSV {name}", number(line[name]), value if sustained else None)
        for key, count in row["errors"].items():
            cells[METRICS[key.replace("_", "-")][2]] = count or None
        same("undelivered", row["errors"]["undelivered"], sum(step["undelivered_writes"] for step in steps))
        rows.append(Row(codes, cells))
    same(
        "status", load["status"], max((row["status"] for row in load["variants"]), key=list(EXIT_CODES).index)
    )
    return load, rows


def replay(out, row, step):
    """Replays a load step. The measurements include its warm-up and cool-down, so the numbers differ."""
    point = "".join(f"-{key.rpartition('.')[2]}_{value}" for key, value in row["point"].items())
    name = f"{row['name']}{point}-boot-{step['boot_number']}"
    rumormill(["run", out / f"{name}.toml"], out.parent / name)
    return results.variants(out.parent / name)[0]


def warning_codes(runs):
    return {
        diagnostic["code"]
        for run in runs
        for kind in ("reasons", "warnings")
        for diagnostic in run["verdict"].get(kind, [])
    }


def values_of(name, runs):
    """A metric in each run that has it, in its base unit."""
    path, factor, _ = METRICS[name]
    *parents, key = path.split(".")
    values = []
    for section in runs:
        for parent in parents:
            section = section[parent]
        # These percentiles include the events that hadn't finished when the run ended.
        section = section.get("lower_bounds") or section
        if section.get("count") != 0 and section.get(key) is not None:
            values.append(section[key] * factor)
    return values


def is_valid(run):
    return run["verdict"]["status"] == "valid"


def status(runs, arguments):
    if not all(map(is_valid, runs)):
        return "INVALID"
    if threshold := re.search(r"bandwidth<(\d+)kB/s", " ".join(arguments)):
        return (
            "PASS" if statistics.fmean(values_of("bandwidth", runs)) < 1_000 * int(threshold[1]) else "FAIL"
        )
    return "OK"


def is_comparable(runs):
    losses = [count for name in ("undelivered", "lost-keys", "diverged") for count in values_of(name, runs)]
    losses += [
        run["convergence"].get(key) for run in runs for key in ("rejected_writes", "deliveries_lost_later")
    ]
    return all(map(is_valid, runs)) and not any(losses) and "sync-behind" not in warning_codes(runs)


def ratio(runs, baseline):
    if not is_comparable(runs + baseline):
        return None
    return statistics.fmean(
        ours / theirs for ours, theirs in zip(values_of("bandwidth", runs), values_of("bandwidth", baseline))
    )


def check_table(name, view, rows):
    shown_rows = table_rows(view)
    same(f"{name} rows", len(shown_rows), len(rows))
    for shown, row in zip(shown_rows, rows):
        label = shown["variant"]
        markers = re.findall(r"\d+", label.partition("[")[2])
        same(f"{name} markers of {label}", {dict(view.warnings).get(marker) for marker in markers}, row.codes)
        for heading, value in row.cells.items():
            cell = shown.get(heading, "–")
            expect(shows(cell, value), f"{name} shows {cell} for {heading} of {label}, expected {value}")


def table_rows(view):
    """The cells of each row by heading, gathered from the main table and its continuations."""
    rows = collections.defaultdict(dict)
    for headings, *lines in view.tables:
        if headings[0] == "variant":
            for index, line in enumerate(lines):
                rows[index].update(zip(headings, line, strict=True))
        elif headings[1] in ("mean", "p50", "p90", "p99", "max"):
            # A single row has a line per metric and a column per statistic. Only its first table has a title.
            rows[0] |= {
                f"{line[0]} {heading}": cell for line in lines for heading, cell in zip(headings, line)
            }
            rows[0] |= view.facts | {
                "variant": rows[0].get("variant", headings[0]),
                "bandwidth sent per node": rows[0].get("bandwidth sent/node mean", "–"),
            }
    return list(rows.values())


def shows(cell, value):
    """Whether a cell is this value, rounded to the cell's last digit."""
    if cell == "–" or value is None:
        return cell == "–" and value is None
    figure = cell.replace(",", "").partition(" in ")[0]
    digits, unit = re.match(r"(?:[>≥] )?([\d.]+) ?([^ ±!]*)", figure).groups()
    return abs(float(digits) - value / UNITS[unit]) <= 0.501 * 10 ** -len(digits.partition(".")[2])


def terminal_view(text):
    tables = []
    for block in text.split("\n\n"):
        lines = block.splitlines()
        start = next(
            (
                index
                for index, line in enumerate(lines[:2])
                if re.match(r"variant  |.*  (p50  +p90|p90  +p99|max|1 s peak|samples)(  |$)", line)
            ),
            None,
        )
        if start is None:
            continue
        # Columns are right-aligned, so the two lines of a heading end in the same place.
        cells = [{cell.end(): cell[0] for cell in re.finditer(r"\S+(?: \S+)*", line)} for line in lines]
        upper = cells[0] if start else {}
        headings = [f"{upper.get(end, '')} {lower}".strip() for end, lower in cells[start].items()]
        if lines[start].startswith(" "):
            headings.insert(0, "")
        tables.append([headings, *(list(line.values()) for line in cells[start + 1 :])])
    facts = dict(re.findall(r"^(\S.*?)  +(.*)", text, re.M))
    return View(
        text.splitlines()[-1].split()[0], tables, facts, re.findall(r"^\[(\d+)\] +([\w-]+)", text, re.M)
    )


def html_view(out):
    page = (out / "report.html").read_text(encoding="utf-8")

    def inside(tag, text):
        return re.findall(rf"<{tag}\b[^>]*>(.*?)</{tag}>", text, re.S)

    def texts(tag, text):
        return list(map(html.unescape, inside(tag, text)))

    warnings = "".join(re.findall(r'id="(?:errors|warnings)"(.*?)</ul>', page, re.S))
    figures = re.search(r'id="figures"(.*?)id="details"', page, re.S)[1]
    tables = [[texts("t[hd]", line) for line in inside("tr", table)] for table in inside("table", figures)]
    facts = dict(zip(texts("dt", figures), texts("dd", figures)))
    return View(
        re.search(r'id="status"[^>]*>(\w+)', page)[1],
        tables,
        facts,
        re.findall(r"\[(\d+)\]</span> ([\w-]+)", warnings),
    )


def markdown_view(out):
    text = html.unescape((out / "summary.md").read_text(encoding="utf-8")).replace("\\", "")
    blocks = [block.splitlines() for block in text.split("\n\n") if block.startswith("|")]
    tables = [[line[2:-2].split(" | ") for line in (headings, *lines)] for headings, _, *lines in blocks]
    facts = dict(re.findall(r"^- \*\*(.*?)\*\* (.*)", text, re.M))
    return View(
        text.splitlines()[0].split()[-1],
        tables,
        facts,
        re.findall(r"^- \*\*\[(\d+)\]\*\* ([\w-]+)", text, re.M),
    )


def read_csv(path):
    with open(path, encoding="utf-8", newline="") as file:
        return list(csv.DictReader(file))


def number(field):
    return float(field) if field else None


def same(what, found, expected):
    are_close = (
        isinstance(found, float)
        and isinstance(expected, float)
        and math.isclose(found, expected, abs_tol=1e-9)
    )
    expect(are_close or found == expected, f"{what}: found {found}, expected {expected}")


def expect(condition, message):
    if not condition:
        raise CheckFailed(message)


if __name__ == "__main__":
    sys.exit(main())
