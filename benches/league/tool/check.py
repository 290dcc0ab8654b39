"""Reruns entries and compares them with their saved results."""

import os
import statistics

from . import measure, results, scenarios

# For nondeterministic entries, two means may differ by this fraction plus twice the range of the new runs.
TOLERANCE = 0.15
# Rare events, such as a lost write, can also differ by this number.
COUNT_TOLERANCE = 1


def repeat(points):
    """Returns a message for each difference."""
    if problems := results.outdated(points):
        return problems

    for point, runs in measure.measure_all(points):
        saved = results.read(point)
        difference = next(exact_differences(saved, runs), None)
        if difference and not must_repeat(point, saved[0].toolchain, runs[0].toolchain):
            difference = next(large_differences(saved, runs), None)
        if difference:
            problems.append(
                f"{point}: {difference} (saved at commit {saved[0].commit[:8]}). {results.hint(point)}"
            )

    print(f"{len(points) - len(problems)} of {len(points)} points agree with their results")
    return problems


def must_repeat(point, saved_toolchain, toolchain):
    """Whether the hashes must match.

    A different toolchain excuses a mismatch locally, but not in CI, because entries report their own
    toolchain.
    """
    is_excused = (
        point.entry.toolchain
        and saved_toolchain != toolchain
        and os.environ.get("RUMORMILL_CI_REQUIRE") != "all"
    )
    if point.entry.repeats_exactly and is_excused:
        print(f"NOT RUN: hashes of {point}: they need {saved_toolchain}, not {toolchain}. Comparing metrics")
        return False
    return point.entry.repeats_exactly


def exact_differences(saved, runs):
    for old, new in zip(saved, runs, strict=True):
        for field in ("seed", "loss", "event_hash", "verdict", "metrics", "bounds"):
            if getattr(old, field) != getattr(new, field):
                yield f"seed {new.seed}: {field} is {getattr(new, field)}, expected {getattr(old, field)}"


def large_differences(saved, runs):
    if [(run.seed, run.verdict) for run in saved] != [(run.seed, run.verdict) for run in runs]:
        yield "the seeds or the verdicts differ"

    for loss in sorted({run.loss for run in runs}):
        for name in runs[0].metrics:
            old, new = (
                [run.metrics.get(name, 0) for run in side if run.loss == loss] for side in (saved, runs)
            )
            is_count = not scenarios.METRICS[name]
            allowed = (
                TOLERANCE * statistics.mean(new)
                + 2 * (max(new) - min(new))
                + (COUNT_TOLERANCE if is_count else 0)
            )
            old_bounds, new_bounds = (
                [name in run.bounds for run in side if run.loss == loss] for side in (saved, runs)
            )
            if all(new_bounds) and not any(old_bounds):
                yield f"{name} is only a lower bound"
            if abs(statistics.mean(old) - statistics.mean(new)) > allowed or all(new) and not any(old):
                yield f"the mean of {name} is {statistics.mean(new):g} instead of {statistics.mean(old):g}"
