#!/usr/bin/env python3
"""Plants mistakes in a copy of the foca entry, and expects `benches/league/run check` to find each one.

RUMORMILL names the program [target/release/rumormill].
"""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[3]
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")
ENTRY = "entries/foca/entry.toml"
RESULTS = "entries/foca/results/crash.jsonl"

# An edit is (file, old string, new string), where `None` deletes the file.
OTHER_HASH = (RESULTS, '"event_hash": "', '"event_hash": "0')
OTHER_METRIC = (RESULTS, '"bandwidth-mean": ', '"bandwidth-mean": 1')
INEXACT = (ENTRY, "notes =", "repeats_exactly = false\nnotes =")
NO_RESULTS = (RESULTS, "", None)
# The edits, the exit code, and a part of the message.
CASES = [
    ([OTHER_HASH], 1, "event_hash"),
    ([OTHER_METRIC], 1, "metrics"),
    ([OTHER_HASH, (ENTRY, "notes =", 'toolchain = "echo other"\nnotes =')], 1, "event_hash"),
    ([INEXACT, OTHER_HASH], 0, ""),
    ([INEXACT, OTHER_METRIC], 1, "the mean of bandwidth"),
    ([("scenarios/crash.toml", 'latency = "', 'latency = "1')], 1, "outdated"),
    ([(ENTRY, "[grid]", "[node]\ngossip_members = 2\n[grid]")], 1, "outdated"),
    ([(ENTRY, "[grid]", "[grid]\nseventh = {}")], 2, "at most 6"),
    ([(ENTRY, "default = {}", "default = { gossip_members = 2 }")], 2, "default = {}"),
    ([(ENTRY, 'version = "', 'version = "1')], 2, "does not pin"),
    ([(RESULTS, '"seed"', "seed")], 2, "damaged"),
    ([NO_RESULTS], 1, "missing"),
]


def run_in_copy(edits, *arguments):
    with tempfile.TemporaryDirectory() as home:
        league = pathlib.Path(home, "benches/league")
        shutil.copytree(
            ROOT / "benches/league", league, ignore=shutil.ignore_patterns("target", "node_modules")
        )
        shutil.copy(ROOT / "Cargo.lock", home)
        pathlib.Path(home, "examples").symlink_to(ROOT / "examples")

        for name, old, new in edits:
            text = (league / name).read_text()
            assert old in text, f"{name} does not contain {old}"
            if new is None:
                (league / name).unlink()
            else:
                (league / name).write_text(text.replace(old, new))

        command = [league / "run", *arguments]
        as_in_workflow = os.environ | {"RUMORMILL": str(PROGRAM), "RUMORMILL_CI_REQUIRE": "all"}
        return subprocess.run(command, env=as_in_workflow, capture_output=True, text=True, check=False)


for edits, code, message in CASES:
    done = run_in_copy(edits, "check", "foca", "--scenario=crash", "--setting=default")
    if done.returncode != code or message not in (done.stderr if code else done.stdout):
        sys.exit(f"{edits}: expected exit code {code} and {message!r}, got {done.returncode}:\n{done.stderr}")

print(f"check-league: {len(CASES)} cases passed")
