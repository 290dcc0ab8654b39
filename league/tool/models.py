"""The measured error of a model."""

import functools
import json
import math
import statistics

from .common import ROOT, LeagueError

# Bandwidth, convergence and detection. The median of convergence jumps by a whole hop, so its mean counts.
PATHS = ["bandwidth.wire_bytes_per_node_per_second.mean", "convergence.t100_us.mean", "detection.all_dead_us.p50"]


def label(entry):
    """The name of an entry in charts and tables."""
    if not entry.model_evidence:
        return entry.name
    error = max(largest_error(directory) for directory in entry.model_evidence)
    return f"{entry.name.removesuffix('-model')} (model, error up to {math.ceil(100 * error)} %)"


def largest_error(directory):
    """The largest relative difference between the simulated and the real nodes, in the means of the results in a directory."""
    try:
        runs = [variants_by_backend(file) for file in (ROOT / directory).rglob("result.json")]
        pairs = [[statistics.mean(metric(run[side], path) for run in runs) for side in ("sim", "programs")] for path in PATHS]
        return max(abs(model / real - 1) for model, real in pairs if real)
    except (KeyError, TypeError, ValueError) as error:
        raise LeagueError(f"model_evidence: {directory} has no result of `compare --protocols NAME --programs NAME`") from error


def variants_by_backend(file):
    return {variant["backend"]: variant for variant in json.loads(file.read_text())["variants"]}


def metric(variant, path):
    return functools.reduce(dict.get, path.split("."), variant)
