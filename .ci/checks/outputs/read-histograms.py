#!/usr/bin/env python3
"""Reads histograms with an independent HdrHistogram implementation, and compares them with result.json.

usage: read-histograms.py RESULT_DIRECTORY...

The results must have one run per variant. Each histogram in a run's log must have the same count, mean and
percentiles as its metric in result.json. Each line of a percentile distribution (*.hgrm) must agree
with the same histogram. The samples of bandwidth must add up to the bytes of the run within 1%.

rumormill's percentile is the smallest value that at least this fraction of all samples does not exceed. The
independent implementation uses the nearest rank instead, so its percentiles are compared only if both ranks
are equal. The script needs the Python package hdrhistogram.
"""

import math
import pathlib
import sys

from hdrh.histogram import HdrHistogram
from hdrh.log import HistogramLogReader

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
import results

# The metric behind each percentile file.
PLOTTED = {
    "bandwidth": "bandwidth",
    "convergence": "convergence",
    "delivery": "delivery",
    "detection": "detection-per-observer",
    "lag": "lag",
}
PERCENTILES = {"p50": 50, "p90": 90, "p99": 99, "p999": 99.9, "max": 100}
# The percentiles in thousandths, so that ranks are computed with integers.
THOUSANDTHS = {"p50": 500, "p90": 900, "p99": 990, "p999": 999, "max": 1000}


def read_log(path: pathlib.Path) -> dict[str, HdrHistogram]:
    reader = HistogramLogReader(str(path), HdrHistogram(1, 86_400_000_000, 3))
    histograms = {}
    while (histogram := reader.get_next_interval_histogram()) is not None:
        histograms[histogram.get_tag()] = histogram
    reader.close()
    return histograms


def summary_of(run: dict, name: str) -> dict:
    """A distribution's statistics in the unit of its histogram, which is bytes or microseconds."""
    scale = 1 if name in ("bandwidth", "catch-up-bytes") else 1e6
    metrics = run["metrics"]
    summary = {key: round(metrics[f"{name}-{key}"] * scale) for key in [*PERCENTILES, "mean"]}
    return summary | {"count": run["samples"][name]["observed"]}


def steps_of(histogram: HdrHistogram) -> list[tuple[int, int]]:
    """Returns each bucket's highest value and cumulative count."""
    steps, reached = [], 0
    for item in histogram.get_recorded_iterator():
        reached += item.count_at_value_iterated_to
        steps.append((histogram.get_highest_equivalent_value(item.value_iterated_to), reached))
    return steps


def value_at_rank(steps: list[tuple[int, int]], rank: int) -> int:
    return next(value for value, reached in steps if reached >= rank)


def summary_errors(summary: dict, histogram: HdrHistogram) -> list[str]:
    """Returns the differences between a summary and its histogram."""
    total, steps = histogram.get_total_count(), steps_of(histogram)
    found = {"count": total}
    errors = []
    for key, thousandths in THOUSANDTHS.items():
        rank = max(-(-thousandths * total // 1000), 1)
        found[key] = value_at_rank(steps, rank)
        if int(thousandths * total / 1000 + 0.5) == rank:
            own = histogram.get_highest_equivalent_value(histogram.get_value_at_percentile(PERCENTILES[key]))
            if own != found[key]:
                errors.append(f"{key} is {own} in the independent implementation, not {found[key]}")

    errors += [
        f"{key} is {value} in the histogram, but {summary[key]} in result.json"
        for key, value in found.items()
        if value != summary[key]
    ]
    # A histogram's mean is accurate to 3 significant digits, but `bandwidth` isn't computed from its samples.
    if (
        abs(histogram.get_mean_value() - summary["mean"])
        > 1 + (0.01 if histogram.get_tag() == "bandwidth" else 0.001) * summary["mean"]
    ):
        mean = histogram.get_mean_value()
        errors.append(f"mean is {mean} in the histogram, but {summary['mean']} in result.json")
    return errors


def distribution_errors(text: str, histogram: HdrHistogram, scale: int) -> list[str]:
    """Returns up to three lines that disagree with the histogram, whose values are divided by `scale`."""
    total, steps = histogram.get_total_count(), steps_of(histogram)
    lines = [line.split() for line in text.splitlines()]
    lines = [line for line in lines if line and line[0][0].isdigit()]

    errors = []
    for value, percentile, reached, *inverse in lines:
        us, fraction = round(float(value) * scale), float(percentile)
        rank = max(math.ceil(fraction * total - 1e-6), 1)
        matches = (us, int(reached)) in steps and value_at_rank(steps, rank) == us
        if fraction < 1:
            exact = 1 / (1 - fraction)
            # The file has two decimals here, and twelve decimals of the percentile.
            matches = matches and abs(float(inverse[0]) - exact) < 0.006 + 1e-12 * exact**2
        if not matches:
            errors.append(f"wrong line: {value} {percentile} {reached}")

    if not lines or int(lines[-1][2]) != total:
        errors.append("the last line does not include all times")
    return errors[:3]


def check(directory: pathlib.Path) -> tuple[int, list[str]]:
    """Returns the number of histograms, and all errors in them."""
    read, problems = 0, []
    for run_directory, run in zip(results.run_directories(directory), results.runs(directory), strict=True):
        name = run["labels"]["variant"]
        log = read_log(run_directory / "histograms.hlog")
        if not run["samples"].keys() & PLOTTED.values() <= log.keys() <= run["samples"].keys():
            problems.append(f"{name}: the log has {list(log)}, but result.json has {list(run['samples'])}")
            continue
        for metric, histogram in log.items():
            read += 1
            problems += [
                f"{name}: {metric}: {error}" for error in summary_errors(summary_of(run, metric), histogram)
            ]

        sampled_bytes = log["bandwidth"].get_mean_value() * log["bandwidth"].get_total_count()
        if not math.isclose(sampled_bytes, sent_bytes := run["metrics"]["bandwidth-total"], rel_tol=0.01):
            problems.append(
                f"{name}: the bandwidth samples add up to {sampled_bytes} B, but the run sent {sent_bytes} B"
            )

        for file, metric in PLOTTED.items():
            path = directory / f"histograms/{name}.{file}.hgrm"
            if path.exists() != (metric in log):
                problems.append(f"only one of {path.name} and the log has {metric}")
            elif path.exists():
                read += 1
                errors = distribution_errors(
                    path.read_text(encoding="utf-8"), log[metric], 1 if metric == "bandwidth" else 1000
                )
                problems += [f"{path.name}: {line}" for line in errors]
    return read, problems


def main() -> None:
    failed = False
    for argument in sys.argv[1:]:
        read, problems = check(pathlib.Path(argument))
        print(f"{argument}: {read} histograms read, {len(problems)} problems")
        for problem in problems:
            print(f"{argument}: {problem}", file=sys.stderr)
        failed |= bool(problems) or read == 0
    sys.exit(1 if failed or len(sys.argv) < 2 else 0)


if __name__ == "__main__":
    main()
