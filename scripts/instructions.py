#!/usr/bin/env python3
"""Counts each benchmark's instructions with valgrind, and compares them with the saved baseline.

    scripts/instructions.py                      fails (exit code 1) if a benchmark is 3% above the baseline
    scripts/instructions.py --move-baseline WHY  makes the current commit the baseline
    scripts/instructions.py --self-test          checks that 5% more work fails, and that the same work passes

The baselines are in bench-results/instructions. If this machine's toolchain differs from the baseline's, the
script rebuilds and recounts the baseline commit. Exits with code 2 if it cannot count.
"""

import argparse
import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

from instructions_chart import chart

ROOT = pathlib.Path(__file__).resolve().parent.parent
BASELINES = ROOT / "bench-results/instructions/baselines.json"
CHART = BASELINES.with_name("history.svg")
# The baseline's checkout and build are cached, so only the first count takes minutes.
BASELINE_TREE = ROOT / "target/instructions/baseline"
# The folder for callgrind's profiles, in each counted tree.
PROFILES = "target/instructions/profiles"
# The function of benches/benches/instructions.rs that runs the iterations.
COUNTED_FUNCTION = "instructions::counted"
RISE_PERCENT_MAX = 3
MOVE = 'commit your change, run scripts/instructions.py --move-baseline "WHY", and commit its files'


class CannotCount(Exception):
    """A tool, a commit or a benchmark is missing or broken."""


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument(
        "--move-baseline", metavar="WHY", help="one sentence that says why the counts have changed"
    )
    choice.add_argument("--self-test", action="store_true")
    options = parser.parse_args()

    try:
        # Git hooks set these variables, which would redirect commands for BASELINE_TREE to the user's
        # repository.
        for name in output("git", "rev-parse", "--local-env-vars").split():
            os.environ.pop(name, None)
        if options.self_test:
            return self_test()
        if options.move_baseline is not None:
            return move_baseline(options.move_baseline)
        return check()
    except CannotCount as error:
        print(f"instructions: {error}", file=sys.stderr)
        return 2


def check():
    baseline = read_baselines()[-1]
    print(f"The baseline is commit {baseline['commit'][:8]} of {baseline['date']}.", flush=True)
    before = baseline_counts(baseline)
    now = count_tree(ROOT)
    print_table(before, now)

    if found := problems(before, now):
        print("\n".join(found))
        print(
            f"To see a benchmark's functions, run `callgrind_annotate --auto=no` on its file in {PROFILES}."
        )
        print(f"If this is deliberate, {MOVE}.")
        return 1

    print(f"None of {len(now)} benchmarks needs {RISE_PERCENT_MAX}% more instructions than at the baseline.")
    if any(rise_percent(before[name], now[name]) <= -RISE_PERCENT_MAX for name in now):
        print(f"Some need fewer. To protect this gain, {MOVE}.")
    return 0


def problems(before, now):
    """Describes each failing benchmark. New and removed ones fail too, as their code would be unguarded."""
    found = [f"{name} has no baseline." for name in now if name not in before]
    for name in before:
        if name not in now:
            found.append(f"{name} is in the baseline, but the benchmark is missing.")
        elif (rise := rise_percent(before[name], now[name])) >= RISE_PERCENT_MAX:
            found.append(f"{name} needs {rise:.1f}% more instructions. The threshold is {RISE_PERCENT_MAX}%.")
    return found


def rise_percent(before, now):
    return 100 * (now - before) / before


def print_table(before, now):
    print(f"{'instructions per iteration':<40}{'baseline':>13}{'now':>13}{'change':>10}")
    for name in sorted(before.keys() & now.keys()):
        rise = rise_percent(before[name], now[name])
        print(f"{name:<40}{before[name]:>13,.0f}{now[name]:>13,.0f}{rise:>+9.1f}%")


def read_baselines():
    """All baselines, the oldest first."""
    try:
        baselines = json.loads(BASELINES.read_text())
    except (OSError, ValueError) as error:
        raise CannotCount(f"cannot read {BASELINES.relative_to(ROOT)}: {error}") from error
    if not isinstance(baselines, list) or not baselines or not all(map(is_baseline, baselines)):
        raise CannotCount(f"{BASELINES.relative_to(ROOT)} is not a list of baselines: restore it with git")
    return baselines


def is_baseline(value):
    match value:
        case {"commit": str(commit), "date": str(), "why": str(), "tools": dict(), "counts": dict(counts)}:
            are_counts = all(
                isinstance(count, int | float) and 0 < count < 2**64 for count in counts.values()
            )
            return are_counts and re.fullmatch("[0-9a-f]{40}", commit)
    return False


def baseline_counts(baseline):
    """The baseline's counts under this machine's toolchain."""
    different = {name: version for name, version in tools().items() if baseline["tools"].get(name) != version}
    is_shallow = output("git", "rev-parse", "--is-shallow-repository") == "true"
    if not is_shallow and baseline["commit"] not in output("git", "rev-list", "HEAD").split():
        raise CannotCount(
            "the baseline commit is not in this branch's history: "
            f"run git fetch origin {baseline['commit']} and merge it. "
            "After a rebase or a squash, use --move-baseline"
        )

    if not different:
        return baseline["counts"]

    for name, version in different.items():
        print(f'{name} is "{version}" here, and was "{baseline["tools"].get(name)}".')
    print("Rebuilding and recounting the baseline.", flush=True)
    check_out(baseline["commit"])
    return count_tree(BASELINE_TREE)


def tools():
    """Everything outside the repository that changes a count."""
    if not shutil.which("valgrind"):
        raise CannotCount("valgrind is missing: install it, for example with apt-get install valgrind")
    # A program sees valgrind's emulated CPU, which depends only on the real CPU's instruction sets.
    start = output("valgrind", "--tool=none", "--verbose", "--log-fd=1", "true")
    flags = re.compile(r"RUSTFLAGS$|CFLAGS|^CC$|^CARGO_PROFILE_(RELEASE|BENCH)_")
    return {
        "rustc": output("rustc", "--version"),
        "cc": output("cc", "--version").splitlines()[0],
        "libc": output("ldd", "--version").splitlines()[0],
        "valgrind": output("valgrind", "--version"),
        "cpu": re.search("Arch and hwcaps: (.*)", start)[1],
        "flags": " ".join(
            f"{name}={value}" for name, value in sorted(os.environ.items()) if flags.search(name)
        ),
    }


def check_out(commit):
    """Puts the files of a commit into BASELINE_TREE."""
    try:
        output("git", "cat-file", "-e", commit)
    except CannotCount as error:
        raise CannotCount(
            f"the baseline commit is missing from this clone: run git fetch origin {commit}"
        ) from error
    output("git", "init", "--quiet", BASELINE_TREE)
    output("git", "fetch", "--quiet", "--depth=1", ROOT.as_uri(), commit, directory=BASELINE_TREE)
    output("git", "checkout", "--quiet", "--force", "--detach", commit, directory=BASELINE_TREE)


def count_tree(tree):
    """Maps each benchmark to its instructions per iteration."""
    program = build(tree)
    iterations = list_benchmarks(program)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        totals = {
            name: pool.submit(count, tree, program, name, iterations[name]) for name in sorted(iterations)
        }
    return {name: total.result() / iterations[name] for name, total in totals.items()}


def build(tree):
    """Builds the benchmark executable and returns its path."""
    # Each tree gets its own target directory because cargo would confuse their crates. Incremental builds
    # generate different code.
    command = [
        "env", "CARGO_INCREMENTAL=0", "cargo", "bench", "--locked", "--no-run", "--bench", "instructions",
    ]  # fmt: skip
    lines = output(
        *command, "--target-dir=target", "--message-format=json-render-diagnostics", directory=tree
    )
    messages = [json.loads(line) for line in lines.splitlines()]
    return next(
        message["executable"]
        for message in messages
        if message.get("target", {}).get("name") == "instructions"
    )


def list_benchmarks(program):
    """Maps each benchmark to its iteration count."""
    rows = [line.split(" ", 1) for line in output(program).splitlines()]
    return {name: int(iterations) for iterations, name in rows}


def count(tree, program, name, iterations):
    """Counts the instructions of all iterations, in a fresh process so that the heap is always the same."""
    profile = tree / PROFILES / re.sub(r"\W", "-", name)
    profile.parent.mkdir(parents=True, exist_ok=True)
    options = [
        "--tool=callgrind",
        "--quiet",
        f"--toggle-collect={COUNTED_FUNCTION}",
        f"--callgrind-out-file={profile}",
    ]
    output("valgrind", *options, program, str(iterations), name)
    instructions = int(re.search(r"^totals: (\d+)", profile.read_text(), re.M)[1])
    if instructions == 0:
        raise CannotCount(
            f"valgrind did not find the function {COUNTED_FUNCTION}: build without stripping symbols"
        )
    return instructions


def output(*command, directory=ROOT):
    """The standard output of a command. Its progress and its errors go to the terminal."""
    try:
        done = subprocess.run(command, cwd=directory, stdout=subprocess.PIPE, text=True, check=False)
    except OSError as error:
        raise CannotCount(f"cannot start {command[0]}: {error.strerror}") from error
    if done.returncode:
        raise CannotCount(f"`{' '.join(map(str, command))}` exited with code {done.returncode}")
    return done.stdout.strip()


def move_baseline(why):
    if not why.strip():
        raise CannotCount("--move-baseline needs the reason why the counts have changed")
    if output("git", "status", "--porcelain", "--", "Cargo.*", ".cargo", "benches", "crates", "scenarios"):
        raise CannotCount("a baseline is a commit, and the code has changes: commit them first")

    baselines = read_baselines() if BASELINES.exists() else []
    commit, date = output("git", "show", "--no-patch", "--format=%H %cs").split()
    baseline = {"commit": commit, "date": date, "why": why, "tools": tools(), "counts": count_tree(ROOT)}
    if baselines and baselines[-1]["tools"] == baseline["tools"]:
        print_table(baselines[-1]["counts"], baseline["counts"])

    baselines.append(baseline)
    CHART.write_text(chart(baselines), encoding="utf-8")
    BASELINES.write_text(json.dumps(baselines, indent=2) + "\n")
    print(f"The baseline is commit {commit[:8]}. Commit the files in {BASELINES.parent.relative_to(ROOT)}.")
    return 0


def self_test():
    """Simulates slower code with extra iterations."""
    program = build(ROOT)
    name = min(name for name, iterations in list_benchmarks(program).items() if iterations > 1)
    before = {name: count(ROOT, program, name, 100)}
    cases = [
        ("5% more work", {name: count(ROOT, program, name, 105)}, True),
        ("2% more work", {name: count(ROOT, program, name, 102)}, False),
        ("the same work", {name: count(ROOT, program, name, 100)}, False),
        ("a removed benchmark", {}, True),
        ("a new benchmark", before | {"new": 1}, True),
    ]
    for case, now, must_fail in cases:
        if bool(problems(before, now)) != must_fail:
            return f"instructions: {case} must {'fail' if must_fail else 'pass'}: {before} vs. {now}"
    print("The instruction check passes and fails as it should.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
