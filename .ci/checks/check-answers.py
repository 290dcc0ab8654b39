#!/usr/bin/env python3
"""Makes random studies and pairs, and checks each word of comparison in their answers against summary.csv and the results of their runs.

    .ci/checks/check-answers.py [--count N] [--seed FIRST]

A word of comparison that no rule has checked is an error too. RUMORMILL names the program [target/release/rumormill].
"""

import argparse
import collections
import concurrent.futures
import csv
import json
import os
import pathlib
import random
import re
import subprocess
import sys
import tempfile

PROGRAM = pathlib.Path(__file__).resolve().parents[2] / os.environ.get("RUMORMILL", "target/release/rumormill")
STRATEGIES = ["full", "digest", "delta", "delta-tree", "delta-push", "rumor"]
NAME = "(" + "|".join(sorted([*STRATEGIES, "foca", "memberlist", "cassandra"], key=len, reverse=True)) + ")"
LISTS = {
    "cluster.nodes": [4, 6, 9, 14, 20, 30],
    "workload.writes_per_second": [1, 3, 10, 30, 100, 300],
    "cluster.keys_per_node": [1, 2, 8, 32],
    "node.partners": [4, 6, 8, 12],
}
WORDS = r"slower|faster|cheapest|fewest|the same|constant|proportion|grows|falls|varies|crosses|less than|save|later|times the|wins|\bties?\b"
# The limits of the words, as docs/guide/lists.md has them.
SAME_BYTES, SAME_TIME, CONSTANT, PROPORTIONAL = 1.05, 1.2, 1.15, 1.25
RULES = []


def rule(pattern):
    def add(check):
        RULES.append((pattern, check))
    return add


def spread(values):
    return max(values) / min(values)


def number(text):
    return float(text.replace(",", ""))


class Study:
    """The numbers of summary.csv."""

    def __init__(self, directory):
        self.directory = directory
        self.rows = list(csv.DictReader((directory / "summary.csv").read_text().splitlines()))
        self.keys = [key for key in self.rows[0] if key in LISTS]
        self.rows.sort(key=self.cell)

    def cell(self, row):
        return tuple(float(row[key]) for key in self.keys)

    def line(self, name, metric="bandwidth"):
        variant = name or self.rows[0]["variant"]
        return [float(row[metric]) for row in self.rows if row["variant"] == variant]

    def positions(self):
        return sorted({self.cell(row)[0] for row in self.rows})

    def runs(self):
        """The cell and the variants of each run."""
        for run in json.loads((self.directory / "index.json").read_text())["runs"]:
            yield self.cell(run["values"]), json.loads((self.directory / run["directory"] / "result.json").read_text())["variants"]

    def winners(self):
        """The variant of each cell whose lead exceeds the intervals, and 5 % with one seed. None for a tie."""
        cells = collections.defaultdict(list)
        for row in csv.DictReader((self.directory / "intervals.csv").read_text().splitlines()):
            if row["metric"] == "bandwidth.wire_bytes_per_node_per_second.mean":
                mean = float(row["mean"])
                cells[self.cell(row)].append((mean, float(row["high"] or mean) - mean, row["variant"], row["runs"] == "1"))
        winners = {}
        for cell, rows in cells.items():
            (least, margin, name, is_single), *others = sorted(rows)
            leads = all((mean - least) ** 2 > margin**2 + own**2 and (mean > SAME_BYTES * least or not is_single) for mean, own, *_ in others)
            winners[cell] = name if leads else None
        return winners

    def changes_side(self, one, other, factor, place):
        """Whether `one` goes from above to below a multiple of `other`, between the two positions around a place."""
        ratios = [a / b / factor for a, b in zip(self.line(one), self.line(other))]
        at = self.positions()
        return any(at[i] <= number(place) <= at[i + 1] and (ratios[i] - 1) * (ratios[i + 1] - 1) <= 0 and ratios[i] > ratios[i + 1]
                   for i in range(len(at) - 1))


@rule(rf"{NAME} needs (?:about the same bandwidth as|([\d.]+) times the bandwidth of) {NAME}(?:.*?(Convergence is about the same))?")
def ratio(study, more, times, less, same_time):
    found = study.line(more)[0] / study.line(less)[0]
    times_agree = not same_time or spread(study.line(more, "convergence") + study.line(less, "convergence")) <= SAME_TIME
    return times_agree and (abs(found / float(times) - 1) < 0.006 if times else 1 <= found <= SAME_BYTES)


@rule(rf"{NAME} needs the fewest bytes, but (?:skips [\d.]+ % of the deliveries)?(?: and )?(?:converges later than {NAME})?")
def price(study, name, faster):
    is_later = not faster or study.line(name, "convergence") > study.line(faster, "convergence")
    return is_later and study.line(name)[0] == min(float(row["bandwidth"]) for row in study.rows)


@rule(rf"(bandwidth|that|convergence|detection)(?: of {NAME})? (is constant|is about constant|grows in proportion|grows|falls|varies)")
def growth(study, metric, name, words):
    line = study.line(name, metric.lower().replace("that", "bandwidth"))
    return {
        "is constant": spread(line) <= 1.01,
        "is about constant": spread(line) <= CONSTANT,
        "grows in proportion": line[-1] > line[0] and spread([y / x for x, y in zip(study.positions(), line)]) <= PROPORTIONAL,
        "grows": line[-1] > line[0],
        "falls": line[-1] < line[0],
        "varies": line not in (sorted(line), sorted(line, reverse=True)),
    }[words]


@rule(rf"{NAME} crosses below {NAME} near \D*([\d,]+(?:\.\d+)?)")
def crossing(study, lower, higher, place):
    return study.changes_side(lower, higher, 1, place)


@rule(r"(Above|Below) about \D*([\d,]*\d(?:\.\d+)?)\D*, delta saves less than half")
def half(study, side, place):
    return study.changes_side("full", "delta", 2, place) if side == "Above" else study.changes_side("delta", "full", 0.5, place)


@rule(r"(\S+ needs the fewest bytes in \d+ of [^.]*|All \d+ cells are ties)")
def cheapest(study, sentence):
    said = {name: int(cells) for name, cells in re.findall(r"(\S+)(?: needs the fewest bytes)? in (\d+)", sentence)}
    said.update({None: int(ties) for ties in re.findall(r"(\d+)(?: cells are)? tie", sentence)})
    return said == collections.Counter(study.winners().values())


@rule(r"Compared with full, delta saves at least (\d+) %")
def saving(study, percent):
    return int(100 * min(1 - delta / full for full, delta in zip(study.line("full"), study.line("delta")))) == int(percent)


@rule(rf"{NAME} is never the cheapest, and comes closest with [^(]*\(([\d.]+)×\)")
def loser(study, name, times):
    lowest = [min(cell) for cell in zip(*(study.line(row["variant"]) for row in study.rows))]
    closest = min(own / least for own, least in zip(study.line(name), lowest))
    return closest > 1 and abs(closest / float(times) - 1) < 0.006


@rule(rf"{NAME} wins only with ([^.]*)")
def region(study, name, ranges):
    won = [cell for cell, winner in study.winners().items() if winner == name]
    ends = [{min(values), max(values)} for values in zip(*won)]
    return all(set(map(float, re.findall(r"\d+", words))) in ends for words in ranges.split(" and "))


@rule(r"The cheapest settings that keep all limits are node.partners=(\d+) .*?per node(?:, in a tie)?|No settings keep all limits")
def choice(study, partners):
    broken = {cell for cell, variants in study.runs() if not all(limit["kept"] for limit in variants[0]["limits"])}
    kept = sorted((float(row["bandwidth"]), study.cell(row)) for row in study.rows if study.cell(row) not in broken)
    return (kept[0][0], (float(partners),)) in kept if partners else not kept


@rule(r"NEW has (?:the same|([\d.]+)(?: ±\S+)? times the) (\S+)(?: time)? (?:as|of) OLD")
def pair(study, times, metric):
    old, new = (Study(study.directory.parent / side).line(None, metric)[0] for side in ("old", "new"))
    return abs(new / old / float(times or 1) - 1) < 0.006


def commands(seed):
    """The commands of a case. The last one writes the directory `study`."""
    dice = random.Random(seed)
    common = f"--on sim -q --seed {seed} -d {dice.choice([6, 12, 20])}s --values {dice.choice(['json', 'random'])}"
    common += f" -n {dice.randint(5, 20)} --rate {dice.choice([2, 10, 50])}"

    def values(key, most=4):
        return f" --set {key}={','.join(map(str, dice.sample(LISTS[key], dice.randint(2, most))))}"

    study = f"{common} --repetitions {dice.choice([1, 1, 3])} -o study"
    variants = "--sync " + ",".join(dice.sample(STRATEGIES, dice.randint(2, 4)))
    first, second = dice.sample(list(LISTS), 2)
    change = dice.choice(["node.compression=none", "node.sync=digest", "protocol=foca", "cluster.nodes=23", "workload.writes_per_second=7", "name=b"])
    return dice.choice([
        [f"compare {study} {variants}"],
        [f"compare {study} --protocols {','.join(dice.sample(['rumormill', 'foca', 'memberlist', 'cassandra'], 2))}"],
        [f"compare {study} {variants}{values(first)}"],
        [f"compare {study} --sync full,delta,delta-tree{values('workload.writes_per_second')}"],
        [f"run {study}{values(first)}"],
        [f"compare {study} {variants}{values(first, 3)}{values(second, 2)}"],
        [f"run {study}{values('node.partners')} --threshold convergence<={dice.randint(3, 7)}ms"],
        [f"run {common} -o old", f"run {common} -o new --set {change}", "diff old new -o study"],
    ])


def check(seed):
    """Returns the rules that applied, and the problems."""
    with tempfile.TemporaryDirectory() as home:
        for command in commands(seed):
            done = subprocess.run([PROGRAM, *command.split()], cwd=home, capture_output=True, text=True, timeout=300, check=False)
            if done.returncode not in (0, 1, 4):
                return [], [f"seed {seed}: {command}: exit code {done.returncode}: {done.stderr}"]
        study = Study(pathlib.Path(home, "study"))
        page = next(study.directory.glob("*.html")).read_text()
        finding, remarks = re.search(r'<h1>(.*?)</h1>.*?<p id="answer">(.*?)</p>', page).groups()
        answer = rest = f"{finding}. {remarks}"
        applied, problems = [], []
        for pattern, holds in RULES:
            for found in re.finditer(pattern, answer, re.I):
                applied.append(holds.__name__)
                problems += [] if holds(study, *found.groups()) else [f"wrong: {found[0]}"]
            rest = re.sub(pattern, "", rest, flags=re.I)
        problems += [f"not checked: {word}" for word in re.findall(WORDS, rest)]
        if not " ".join(done.stdout.split()).startswith(finding.replace("&gt;", ">")):
            problems.append("the terminal has another finding than the page")
        return applied, [f"seed {seed}: {command}: {problem}\n  {answer}" for problem in problems]


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--count", type=int, default=200)
    parser.add_argument("--seed", type=int, default=1)
    given = parser.parse_args()
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        cases = list(pool.map(check, range(given.seed, given.seed + given.count)))
    applied = collections.Counter(name for names, _ in cases for name in names)
    problems = [problem for _, found in cases for problem in found]
    print(*problems, f"{given.count} cases, {applied.total()} claims {dict(applied)}, {len(problems)} problems", sep="\n")
    return 1 if problems or not applied else 0


if __name__ == "__main__":
    sys.exit(main())
