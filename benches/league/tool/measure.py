"""Measures points with `rumormill run`, one on each core."""

import concurrent.futures
import json
import os
import pathlib
import queue
import tempfile
import time

from . import entries, programs, results, scenarios
from .common import LeagueError

# Exit codes with a result: done, a threshold failed, and a run is invalid.
WITH_RESULT = (0, 1, 3)


def renew(points):
    """Replaces each results file once all its points are measured. A failure leaves the file untouched."""
    for point in points:
        if not entries.is_pinned(point.entry):
            raise LeagueError(f"{point}: {entries.not_pinned(point.entry)}")

    measured = {}
    for point, runs in measure_all(points):
        measured[point] = runs
        siblings = point.entry.points([point.scenario])
        if all(sibling in measured for sibling in siblings):
            results.write(
                point.entry, point.scenario, [run for sibling in siblings for run in measured[sibling]]
            )


def measure_all(points):
    """Yields each point with its runs. Failures are raised only after all other points have finished."""
    programs.rumormill()
    toolchains = {entry: build(entry) for entry in dict.fromkeys(point.entry for point in points)}

    started_at = time.monotonic()
    failed = []
    pool = pool_of_cores()
    try:
        futures = {pool.submit(measure, point, toolchains[point.entry]): point for point in points}
        for number, future in enumerate(concurrent.futures.as_completed(futures), 1):
            point = futures[future]
            progress = f"[{number}/{len(points)}, {(time.monotonic() - started_at) / 60:.1f} min]"
            try:
                runs = future.result()
            except LeagueError as error:
                print(progress, error, flush=True)
                failed.append(point)
            else:
                print(progress, point, flush=True)
                yield point, runs
    finally:
        pool.shutdown(wait=False, cancel_futures=True)

    if failed:
        raise LeagueError(
            f"{len(failed)} of {len(points)} points failed, first {failed[0]}: "
            "fix the entry, or give a reason in `cannot`"
        )


def pool_of_cores():
    """Pins one thread to each core. rumormill and a library run in lockstep, which is faster on one core."""
    if not hasattr(os, "sched_getaffinity"):
        return concurrent.futures.ThreadPoolExecutor(os.cpu_count())
    cores = queue.SimpleQueue()
    for core in os.sched_getaffinity(0):
        cores.put(core)
    return concurrent.futures.ThreadPoolExecutor(
        cores.qsize(), initializer=lambda: os.sched_setaffinity(0, [cores.get()])
    )


def build(entry):
    """Builds the adapter, and returns the version of its toolchain."""
    if entry.build:
        print(f"Building {entry.name}", flush=True)
        programs.output(f"the build of {entry.name}", ["sh", "-c", entry.build], entry.folder)
    return programs.output(
        f"the toolchain of {entry.name}", ["sh", "-c", entry.toolchain], entry.folder
    ).strip()


def measure(point, toolchain):
    origin = {
        "setting": point.setting,
        "version": point.entry.version,
        "toolchain": toolchain,
        "scenario_hash": point.scenario_hash(),
    }

    with tempfile.TemporaryDirectory() as home:
        out = pathlib.Path(home, "result")
        arguments = ["run", scenarios.file(point.scenario), *point.options(), "--jobs=1", "-q", "--out", out]
        programs.output(point, [programs.rumormill(), *arguments], point.entry.folder, WITH_RESULT)
        return [results.Run(**origin, **fields) for fields in read_runs(point, out)]


def read_runs(point, directory):
    summary = json.loads((directory / "summary.json").read_text())
    names = scenarios.ALL[point.scenario]
    if any(row["conditions"] and row["conditions"]["model_of"] for row in summary["rows"]):
        raise LeagueError(
            f"{point}: {point.entry.protocol} is a model, but the league needs real code: use `command`"
        )

    for run in summary["runs"]:
        if run["verdict"] != "valid":
            raise LeagueError(
                f"{point}: the run is {run['verdict'] or 'unfinished'}. {run['warnings'][0]['text']}"
            )
        metrics = {
            name: to_saved_unit(name, run["metrics"][name]) for name in names if name in run["metrics"]
        }
        for name in {"detection-p50", "convergence-p50"}.intersection(names) - metrics.keys():
            raise LeagueError(f"{point}: the run has no {name}")
        yield {
            "loss": float(run["point"].get("network.loss", 0)),
            "seed": run["seed"],
            "commit": summary["machine"]["commit"],
            "event_hash": run["event_hash"],
            "verdict": run["verdict"],
            "warnings": sorted({warning["code"] for warning in run["warnings"]}),
            "metrics": metrics,
            "bounds": [name for name in names if name in run.get("lower_bounds", [])],
        }


def to_saved_unit(name, value):
    """summary.json has seconds and floats, whereas the league saves microseconds and counts as integers."""
    unit = scenarios.METRICS[name]
    if unit == "us":
        return round(value * 1e6)
    return round(value, 4) if unit else round(value)
