"""Reads the estimates that criterion saves."""

import json
from dataclasses import dataclass

UNITS = [("s", 1e9), ("ms", 1e6), ("µs", 1e3), ("ns", 1)]


@dataclass
class Estimate:
    """A point estimate and its 95% confidence interval."""

    value: float
    low: float
    high: float


@dataclass
class Timing:
    """One benchmark's mean time per iteration."""

    time_ns: Estimate
    # The work per iteration, such as {"Bytes": 100} or {"Elements": 10}.
    work: dict | None
    # The change from the baseline, as a fraction.
    change: Estimate | None


def measurements(home):
    """Maps the directory of each benchmark under `home` to the time of its latest measurement."""
    return {file.parents[1]: file.stat().st_mtime_ns for file in home.glob("**/new/estimates.json")}


def read(directories):
    """Maps the name of each of these benchmarks to its latest timing."""
    timings = {}
    for directory in directories:
        benchmark = json.loads((directory / "new/benchmark.json").read_text())
        change = directory / "change/estimates.json"
        timings[benchmark["full_id"]] = Timing(
            time_ns=read_mean(directory / "new/estimates.json"),
            work=benchmark["throughput"],
            change=read_mean(change) if change.exists() else None,
        )
    return dict(sorted(timings.items()))


def read_mean(file):
    mean = json.loads(file.read_text())["mean"]
    interval = mean["confidence_interval"]
    return Estimate(mean["point_estimate"], interval["lower_bound"], interval["upper_bound"])


def duration(nanoseconds):
    unit, size = next((unit for unit in UNITS if nanoseconds >= unit[1]), UNITS[-1])
    value = nanoseconds / size
    return f"{value:.{2 if value < 10 else 1 if value < 100 else 0}f} {unit}"
