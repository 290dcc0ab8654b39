"""Reads the result directory of `run` or `compare`."""

import json
import pathlib


def read_json(path):
    return json.loads(pathlib.Path(path).read_text(encoding="utf-8"))


def summary(directory):
    return read_json(pathlib.Path(directory, "summary.json"))


def run_directories(directory):
    """The subdirectories of the runs that have a result, in the order in which they were planned."""
    return [pathlib.Path(directory, run["directory"]) for run in summary(directory)["runs"] if run["verdict"]]


def runs(directory):
    """The result.json of every run that has one."""
    return [read_json(run / "result.json") for run in run_directories(directory)]


def reasons(run):
    """The warnings that make a run invalid."""
    return [warning for warning in run["warnings"] if warning["invalidates"]]
