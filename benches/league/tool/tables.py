"""Markdown tables of saved runs."""

import statistics

from . import results, scenarios
from .entries import DEFAULT

# For each unit: the factors of its multiples, with their symbols.
MULTIPLES = {
    "B/s": [(1, "B/s"), (1e3, "kB/s"), (1e6, "MB/s")],
    "us": [(1e3, "ms"), (1e6, "s")],
    "%": [(0.01, "%")],
    "": [(1, "")],
}


def plain(text):
    """Flattens untrusted text to one line, and escapes HTML, links and column separators."""
    return " ".join(text.split()).replace("<", "&lt;").replace("[", "&#91;").replace("|", "&#124;")


def table(head, rows, alignment="--:"):
    lines = [head, ["---", *[alignment] * (len(head) - 1)], *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def figure(runs, name):
    """Formats a metric's mean to three digits, with its standard deviation or, for counts, its range."""
    values = [run.metrics[name] for run in runs if name in run.metrics]
    if not values:
        return "–"

    unit = scenarios.METRICS[name]
    mean = float(f"{statistics.mean(values):.3g}")
    factor, symbol = max(
        (multiple for multiple in MULTIPLES[unit] if multiple[0] <= mean), default=MULTIPLES[unit][0]
    )
    text = f"{mean / factor:,g} {symbol}".strip().replace(" %", "%")

    if any(name in run.bounds for run in runs):
        return f"&gt; {text}"
    if unit == "%" or len(set(values)) == 1:
        return text
    if not unit:
        return f"{text} ({min(values)} to {max(values)})"
    percent = round(100 * statistics.stdev(values) / mean)
    return f"{text} ±{percent}%" if percent else text


def of_points(scenario, heading, named_points):
    """A table with one row per (name, point) pair and loss rate."""
    metrics = scenarios.ALL[scenario]
    rows = []
    for loss in scenarios.losses(scenario):
        for name, point in named_points:
            runs = [run for run in results.read(point) if run.loss == loss]
            figures = [figure(runs, metric) for metric in metrics]
            rows.append([f"{name}, {100 * loss:g}% loss" if loss else name, *figures])
    return table([heading, *metrics], rows)


def of_defaults(scenario, entries):
    points = [point for entry in entries for point in entry.points([scenario]) if point.setting == DEFAULT]
    return of_points(scenario, "default settings", [(point.entry.name, point) for point in points])


def omitted(scenario, entries):
    """A list of the entries that have no results for a scenario, with their reasons."""
    names = {}
    for entry in entries:
        if scenario in entry.cannot:
            names.setdefault(plain(entry.cannot[scenario]), []).append(entry.name)
    return "\n".join(f"- Not measured for {' and '.join(group)}. {reason}" for reason, group in names.items())
