"""Judges the measurements of scripts/bench-compare, and formats them as Markdown."""

import enum
import fnmatch
import re
import sys
from dataclasses import dataclass, field

from criterion_data import Timing, duration

INSTRUCTION_THRESHOLD = 0.03
# A timing is only pointed out if its whole confidence interval lies beyond this factor.
TIMING_NOISE = 1.25
TRAILER = "Accept-Regression"
# A squash merge moves trailers into the body and may indent them, so git's own parser would miss them. Lines
# that are indented further continue the value.
TRAILER_LINES = re.compile(rf"^([ \t]*){TRAILER}:(.*(?:\n\1[ \t]+\S.*)*)", re.M | re.I)


class Finding(enum.Enum):
    """What happened to a benchmark, in the order of the table."""

    REGRESSED = "❌ regressed"
    ACCEPTED = "⚠️ accepted"
    UNCOUNTED = "⚠️ no longer counted"
    IMPROVED = "✅ improved"
    ADDED = "added"
    REMOVED = "removed"
    SLOWER = "slower (not gated)"
    FASTER = "faster (not gated)"
    UNCHANGED = "unchanged"


@dataclass
class Measurement:
    """One benchmark at one commit, per iteration. Some benchmarks can only be timed."""

    instructions: float | None = None
    timing: Timing | None = None


@dataclass
class Row:
    name: str
    base: Measurement | None
    head: Measurement | None
    # The reasons in the trailers that name this benchmark.
    reasons: list[str] = field(default_factory=list)

    @property
    def instruction_change(self):
        if self.base and self.head and self.base.instructions and self.head.instructions:
            return self.head.instructions / self.base.instructions - 1
        return None

    @property
    def time_change(self):
        return self.head.timing.change if self.head and self.head.timing else None

    @property
    def finding(self):
        if not self.base:
            return Finding.ADDED
        if not self.head:
            return Finding.REMOVED
        if self.base.instructions and not self.head.instructions:
            return Finding.UNCOUNTED

        change = self.instruction_change or 0
        if change >= INSTRUCTION_THRESHOLD:
            return Finding.ACCEPTED if self.reasons else Finding.REGRESSED
        if change <= -INSTRUCTION_THRESHOLD:
            return Finding.IMPROVED

        if self.time_change and 1 + self.time_change.low > TIMING_NOISE:
            return Finding.SLOWER
        if self.time_change and 1 + self.time_change.high < 1 / TIMING_NOISE:
            return Finding.FASTER
        return Finding.UNCHANGED


def compare(base, head, commit_messages):
    """Pairs the measurements of two commits by name, worst finding first."""
    rows = [Row(name, base.get(name), head.get(name)) for name in sorted(base | head)]
    for patterns, reason in trailers(commit_messages):
        for row in rows:
            if any(fnmatch.fnmatchcase(row.name, pattern) for pattern in patterns):
                row.reasons.append(reason)
    return sorted(rows, key=lambda row: list(Finding).index(row.finding))


def trailers(commit_messages):
    """Yields the benchmark patterns and the reason of each trailer."""
    for match in TRAILER_LINES.finditer(commit_messages):
        names, _, reason = " ".join(match[2].split()).partition(": ")
        if reason not in ("", "REASON"):
            yield [name.strip() for name in names.split(",")], reason
        else:
            print(f"warning: ignoring `{TRAILER}: {names}`, which gives no reason", file=sys.stderr)


def regressions(rows):
    return [row.name for row in rows if row.finding is Finding.REGRESSED]


def has_no_counts_in_common(rows: list[Row]) -> bool:
    """Whether no instruction count can be compared, although some exist. Other benchmarks are only timed."""
    is_counted = any(side and side.instructions for row in rows for side in (row.base, row.head))
    return is_counted and all(row.instruction_change is None for row in rows)


def comparison(rows, base_commit):
    """The verdict, the rows that changed, and the other rows folded away."""
    changed = [row for row in rows if row.finding is not Finding.UNCHANGED]
    unchanged = [row for row in rows if row.finding is Finding.UNCHANGED]
    paragraphs = [f"### Benchmarks vs. {base_commit[:8]}", verdict(rows)]

    if changed:
        paragraphs.append(table(map(cells, changed)))
    if names := regressions(rows):
        paragraphs.append("If the increase is intended, add this trailer to a commit message:")
        paragraphs.append(f"```text\n{TRAILER}: {', '.join(names)}: REASON\n```")
    if unchanged:
        paragraphs.append(f"<details><summary>{len(unchanged)} unchanged</summary>")
        paragraphs.append(f"Timings can differ by {TIMING_NOISE - 1:.0%} between runs of the same code.")
        paragraphs.append(table(map(cells, unchanged)))
        paragraphs.append("</details>")
    return "\n\n".join(paragraphs)


def head_alone(head):
    rows = [
        {"Benchmark": f"`{name}`", "Time": time(head[name]), "Instructions": instructions(head[name])}
        for name in sorted(head)
    ]
    return f"### Benchmarks\n\nThere is no base commit to compare with.\n\n{table(rows)}"


def verdict(rows):
    gated = sum(row.instruction_change is not None for row in rows)
    if not gated:
        return "**Nothing was gated**, because no benchmark has an instruction count at both commits."

    failed = len(regressions(rows))
    accepted = sum(row.finding is Finding.ACCEPTED for row in rows)
    return (
        f"**{'Failed' if failed else 'Passed'}:** {failed + accepted or 'none'} of {gated} "
        f"instruction counts rose by {INSTRUCTION_THRESHOLD:.0%} or more"
        f"{f' ({accepted} accepted)' if accepted else ''}. All figures are per iteration."
    )


def cells(row):
    finding = row.finding.value
    if row.finding is Finding.ACCEPTED:
        # Commit messages are untrusted, so keep them from being read as Markdown or HTML.
        finding += ": " + re.sub(r"[\\`*_~|<>\[\]&]", r"\\\g<0>", "; ".join(row.reasons))

    time_change = ""
    if change := row.time_change:
        time_change = f"{percent(change.value)} ({percent(change.low)} to {percent(change.high)})"

    return {
        "Benchmark": f"`{row.name}`",
        "Finding": finding,
        "Base instructions": instructions(row.base),
        "Head instructions": instructions(row.head),
        "Change": "" if row.instruction_change is None else percent(row.instruction_change),
        "Base time": time(row.base),
        "Head time": time(row.head),
        "Time change (95% CI)": time_change,
    }


def instructions(measurement):
    return f"{measurement.instructions:,.0f}" if measurement and measurement.instructions else ""


def time(measurement):
    return duration(measurement.timing.time_ns.value) if measurement and measurement.timing else ""


def percent(fraction):
    return f"{fraction:+.1%}" if round(fraction, 3) else "0.0%"


def table(rows):
    """Aligns the cells so that the table is readable in a terminal too, and drops empty columns."""
    rows = list(rows)
    columns = []
    for title in rows[0]:
        values = [row[title] for row in rows]
        if not any(values):
            continue

        width = max(map(len, [title, *values]))
        if title in ("Benchmark", "Finding"):
            columns.append([text.ljust(width) for text in [title, ":".ljust(width, "-"), *values]])
        else:
            columns.append([text.rjust(width) for text in [title, ":".rjust(width, "-"), *values]])
    return "\n".join(f"| {' | '.join(line)} |" for line in zip(*columns))
