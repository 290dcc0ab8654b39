"""Measures cells with `rumormill run` and `rumormill load`, one on each core."""

import concurrent.futures
import json
import os
import pathlib
import queue
import tempfile
import time

from . import programs, results, scenarios
from .common import LeagueError, short_hash

# Exit codes with a result: done, a threshold failed, and a run is invalid.
WITH_RESULT = (0, 1, 3)


def renew(cells):
    """Replaces each file of results as soon as all its cells are measured. A failed cell leaves its file as it is."""
    measured = {}
    for cell, runs in measure_all(cells):
        measured[cell] = runs
        siblings = cell.entry.cells([cell.scenario])
        if all(sibling in measured for sibling in siblings):
            results.write(cell.entry, cell.scenario, [run for sibling in siblings for run in measured[sibling]])


def measure_all(cells):
    """Yields each cell with its runs. If cells fail, it raises an error after all others."""
    programs.rumormill()
    toolchains = {entry: build(entry) for entry in dict.fromkeys(cell.entry for cell in cells)}
    begun = time.monotonic()
    failed = []
    pool = pool_of_cores()
    try:
        futures = {pool.submit(measure, cell, toolchains[cell.entry]): cell for cell in cells}
        for number, future in enumerate(concurrent.futures.as_completed(futures), 1):
            cell = futures[future]
            progress = f"[{number}/{len(cells)}, {(time.monotonic() - begun) / 60:.1f} min]"
            try:
                runs = future.result()
            except LeagueError as error:
                print(progress, error, flush=True)
                failed.append(cell)
            else:
                print(progress, cell, flush=True)
                yield cell, runs
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
    if failed:
        raise LeagueError(f"{len(failed)} of {len(cells)} cells failed, first {failed[0]}: repair the entry, or give a reason in `cannot`")


def pool_of_cores():
    """A thread on each core. rumormill and a library answer each other in turn, which is faster on one core."""
    if not hasattr(os, "sched_getaffinity"):
        return concurrent.futures.ThreadPoolExecutor(os.cpu_count())
    cores = queue.SimpleQueue()
    for core in os.sched_getaffinity(0):
        cores.put(core)
    return concurrent.futures.ThreadPoolExecutor(cores.qsize(), initializer=lambda: os.sched_setaffinity(0, [cores.get()]))


def build(entry):
    """Builds the adapter, and returns the version of its toolchain."""
    if entry.build:
        print(f"Building {entry.name}", flush=True)
        programs.output(f"the build of {entry.name}", ["sh", "-c", entry.build], entry.folder)
    return programs.output(f"the toolchain of {entry.name}", ["sh", "-c", entry.toolchain], entry.folder).strip()


def measure(cell, toolchain):
    command, read = (["load"], read_load_test) if cell.scenario == scenarios.LOAD_TEST else (["run", "--jobs=1"], read_runs)
    origin = dict(setting=cell.setting, version=cell.entry.version, toolchain=toolchain, scenario_hash=cell.scenario_hash())
    with tempfile.TemporaryDirectory() as home:
        out = pathlib.Path(home, "result")
        arguments = [*command, scenarios.file(cell.scenario), *cell.options(), "--quiet", "--out", out]
        programs.output(cell, [programs.rumormill(), *arguments], cell.entry.folder, WITH_RESULT)
        return [results.Run(**origin, **fields) for fields in read(cell, out)]


def read_runs(cell, directory):
    summary = json.loads((directory / "summary.json").read_text())
    names = scenarios.ALL[cell.scenario]
    if any(row["conditions"] and row["conditions"]["model_of"] for row in summary["rows"]):
        raise LeagueError(f"{cell}: the protocol {cell.entry.protocol} is a model, but the league only measures real code: use `command`")
    for run in summary["runs"]:
        if run["verdict"] != "valid":
            raise LeagueError(f"{cell}: the run is {run['verdict'] or 'unfinished'}. {run['warnings'][0]['text']}")
        metrics = {name: to_saved_unit(name, run["metrics"][name]) for name in names if name in run["metrics"]}
        for name in {"detection", "convergence"}.intersection(names) - metrics.keys():
            raise LeagueError(f"{cell}: the run has no {name}")
        yield dict(
            loss=float(run["point"].get("network.loss", 0)),
            seed=run["seed"],
            commit=summary["machine"]["commit"],
            event_hash=run["event_hash"],
            verdict=run["verdict"],
            warnings=sorted({warning["code"] for warning in run["warnings"]}),
            metrics=metrics,
            bounds=[name for name in names if name in run.get("lower_bounds", [])],
        )


def to_saved_unit(name, value):
    """summary.json has seconds and floats, whereas the league saves microseconds and counts as integers."""
    unit = scenarios.METRICS[name]
    if unit == "us":
        return round(value * 1e6)
    return round(value, 4) if unit else round(value)


def steps_hash(steps):
    """Hashes `superseded` under its former name. The steps aren't saved, so another key would mean repeating every load test."""
    return short_hash([{"skipped" if name == "superseded" else name: value for name, value in step.items()} for step in steps])


def read_load_test(_cell, directory):
    result = json.loads((directory / "load.json").read_text())
    [variant] = result["variants"]
    rate = variant["sustained_writes_per_second"]
    steps = [
        {
            "sustained": step["offered_per_second"],
            "convergence-p99": (step["convergence_p99"] or {"us": 0})["us"],
            "bandwidth": round(step["bandwidth_bytes_per_second"], 4),
            "superseded": round(step["superseded_share"] or 0, 4),
        }
        for step in variant["steps"]
    ]
    yield dict(
        loss=0.0,
        seed=result["seed"],
        commit=result["machine"]["commit"],
        event_hash=steps_hash(steps),
        verdict=variant["limited_by"],
        warnings=[] if variant["confirmed"] else ["unconfirmed"],
        metrics=next((step for step in reversed(steps) if step["sustained"] == rate), {"sustained": rate}),
        bounds=[],
    )
