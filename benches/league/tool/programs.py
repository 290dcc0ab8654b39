"""Starts rumormill and other programs."""

import contextlib
import functools
import os
import shutil
import signal
import subprocess
import threading

from .common import ROOT, LeagueError

running = set()
stopped = threading.Event()
lock = threading.Lock()


@functools.cache
def rumormill():
    """The absolute path of the program."""
    name = os.environ.get("RUMORMILL")
    if not name:
        print("Building rumormill with the feature iroh. The first build takes about 10 minutes", flush=True)
        output("cargo", ["cargo", "build", "--quiet", "--release", "--locked", "--features", "iroh"])
        name = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "release/rumormill"
    path = shutil.which(name)
    if not path:
        raise LeagueError(f"{name} is not an executable: set RUMORMILL to the path of rumormill")
    return os.path.abspath(path)


def output(subject, arguments, directory=ROOT, codes=(0,)):
    """Runs a program and returns its output. Its exit code must be in `codes`."""
    pipe = subprocess.PIPE
    with lock:
        if stopped.is_set():
            raise LeagueError("interrupted")
        process = subprocess.Popen(
            arguments, cwd=directory, stdin=pipe, stdout=pipe, stderr=pipe, errors="replace", process_group=0
        )
        running.add(process)

    printed, errors = process.communicate()
    with lock:
        running.remove(process)
    if process.returncode not in codes:
        raise LeagueError(f"{subject}: exit code {process.returncode}\n{(errors or printed).strip()}")
    return printed


def stop_all():
    """Terminates all running programs and prevents new ones from starting."""
    with lock:
        stopped.set()
        for process in running:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)
