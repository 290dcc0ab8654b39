"""Repeats runs, and compares them with the saved ones."""

import os
import statistics

from . import measure, results, scenarios

# If runs do not repeat exactly, two means can differ by this share, plus twice the range of the new runs.
TOLERANCE = 0.15
# Rare events, such as a lost write, can also differ by this number.
COUNT_TOLERANCE = 1


def repeat(cells):
    """Returns a sentence for each difference."""
    cells = results.skip_pending(cells)
    if problems := results.outdated(cells):
        return problems
    for cell, runs in measure.measure_all(cells):
        saved = results.read(cell)
        difference = next(exact_differences(saved, runs), None)
        if difference and not must_repeat(cell, saved[0].toolchain, runs[0].toolchain):
            difference = next(large_differences(saved, runs), None)
        if difference:
            problems.append(f"{cell}: {difference}. The saved runs have the commit {saved[0].commit[:8]}. {results.advice(cell)}")
    print(f"{len(cells) - len(problems)} of {len(cells)} cells agree with their results")
    return problems


def must_repeat(cell, saved_toolchain, toolchain):
    """Whether the hashes must agree. An entry names its toolchain itself, so the workflow accepts no other toolchain as an excuse."""
    is_excused = cell.entry.toolchain and saved_toolchain != toolchain and os.environ.get("RUMORMILL_CI_REQUIRE") != "all"
    if cell.entry.repeats_exactly and is_excused:
        print(f"NOT RUN: the hashes of {cell}: they need {saved_toolchain}, not {toolchain}. The check compares the figures")
        return False
    return cell.entry.repeats_exactly


def exact_differences(saved, runs):
    for old, new in zip(saved, runs, strict=True):
        for field in ("seed", "loss", "event_hash", "verdict", "metrics", "bounds"):
            if getattr(old, field) != getattr(new, field):
                yield f"seed {new.seed} has the {field} {getattr(new, field)} instead of {getattr(old, field)}"


def large_differences(saved, runs):
    if [(run.seed, run.verdict) for run in saved] != [(run.seed, run.verdict) for run in runs]:
        yield "the seeds or the verdicts differ"
    for loss in sorted({run.loss for run in runs}):
        # The other metrics of a load test depend on its distance from the edge.
        for name in ["sustained"] if "sustained" in runs[0].metrics else runs[0].metrics:
            old, new = ([run.metrics.get(name, 0) for run in side if run.loss == loss] for side in (saved, runs))
            is_count = name in scenarios.METRICS and not scenarios.METRICS[name]
            allowed = TOLERANCE * statistics.mean(new) + 2 * (max(new) - min(new)) + (COUNT_TOLERANCE if is_count else 0)
            old_bounds, new_bounds = ([name in run.bounds for run in side if run.loss == loss] for side in (saved, runs))
            if all(new_bounds) and not any(old_bounds):
                yield f"{name} is only a lower bound"
            if abs(statistics.mean(old) - statistics.mean(new)) > allowed or all(new) and not any(old):
                yield f"the mean of {name} is {statistics.mean(new):g} instead of {statistics.mean(old):g}"
