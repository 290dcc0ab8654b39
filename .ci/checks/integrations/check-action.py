#!/usr/bin/env python3
"""Tests action.yml, which must pass for equal versions and fail for 20% more bytes.

    .ci/checks/integrations/check-action.py [cache-key] [comments] [library] [recipe] [inputs]

RUMORMILL names the program [target/release/rumormill]. The `recipe` check reports NOT RUN without network
namespaces, or if the machine is too busy for `diff` to evaluate real nodes.
"""

import concurrent.futures
import dataclasses
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import textwrap

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
import results

ROOT = pathlib.Path(__file__).resolve().parents[3]
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")
ACTION = (ROOT / "action.yml").read_text(encoding="utf-8")
BANDWIDTH = " bandwidth-mean |"
# CPU time depends on the machine's load, so it must not decide these checks.
ANY_CPU = "cpu-per-node <= +100000%"
# Pads a JSON message by 20% of its wire size, which includes 28 B of IP and UDP headers.
PADDED = '(lambda data: data + b" " * ((len(data) + 28) // 5))({})'


@dataclasses.dataclass
class Outcome:
    """The result of the step."""

    code: int
    log: str
    summary: str
    outputs: dict

    def status(self):
        """The status at the end of the comment's heading."""
        return self.summary.partition("\n")[0].removesuffix(" (with problems)").rpartition(" ")[2]

    def is_saturated(self):
        """Whether the machine was too busy for some run."""
        summaries = [
            results.summary(pathlib.Path(self.outputs["out"], version)) for version in ("old", "new")
        ]
        return any(run["verdict"] == "saturated" for summary in summaries for run in summary["runs"])

    def bandwidth(self, version):
        """The mean over the repetitions of a version, in B/s."""
        variants = results.runs(pathlib.Path(self.outputs["out"], version))
        return statistics.mean(variant["metrics"]["bandwidth-mean"] for variant in variants)


def main(names):
    checks = {
        "cache-key": cache_key,
        "comments": comments,
        "library": library,
        "recipe": recipe,
        "inputs": inputs,
    }
    for name in names or checks:
        with tempfile.TemporaryDirectory() as home:
            checks[name](pathlib.Path(home))


def cache_key(home):
    outputs = home / "outputs"
    done = run_step(find_step("source"), home, {"GITHUB_OUTPUT": outputs})
    assert done.returncode == 0 and re.fullmatch(r"sum=[0-9a-f]{16}\n", outputs.read_text()), done.stdout
    assert ACTION.index("actions/cache/save") < ACTION.index("id: compare"), "a failure would lose the build"
    print("ok: derives a cache key from the sources, and saves the build before it compares")


def comments(home):
    """Runs the step with a `gh` that keeps each comment in a file."""
    (home / "gh").write_text("""#!/bin/bash
body=${*: -1}
case $* in
    *--paginate*) grep -lF -- "$MARK" posted/* | cut -d/ -f2 ;;
    *PATCH*) cp "${body#body=@}" "posted/${5##*/}" ;;
    *) cp "${body#body=@}" "posted/$(ls posted | wc -l)" ;;
esac
""")
    (home / "gh").chmod(0o755)
    (home / "posted").mkdir()
    usual = dict.fromkeys(
        ["GITHUB_WORKFLOW", "GITHUB_JOB", "MATRIX", "OLD", "NEW", "SCENARIO", "OPTIONS"], "usual"
    )
    jobs = [usual, *({**usual, name: "--set node.token=hunter2"} for name in usual)]

    for push in ("first", "second"):
        for job in jobs:
            (home / "comment.md").write_text(push)
            variables = {"COMMENT": "comment.md", "PATH": f"{home}:{os.environ['PATH']}"}
            done = run_step(find_step("comment"), home, job | variables)
            assert done.returncode == 0, done.stdout

    posted = [file.read_text() for file in (home / "posted").iterdir()]
    assert len(posted) == len(jobs) and all(text.startswith("second") for text in posted), posted
    assert not any("hunter2" in text for text in posted), posted
    print("ok: keeps one comment per scenario")

    (home / "comment.md").write_text("| ✗ a row of a large sweep |\n" * 5_000, encoding="utf-8")
    done = run_step(find_step("comment"), home, usual | variables)
    texts = [file.read_text(encoding="utf-8") for file in (home / "posted").iterdir()]
    assert done.returncode == 0 and len(texts) == len(jobs), done.stdout
    longest = max(texts, key=len)
    assert 50_000 < len(longest) <= 65_536 and "<!-- rumormill" in longest, len(longest)
    print("ok: shortens a comment to GitHub's limit")


def library(home):
    source = ROOT / "examples/library/heartbeat.py"
    shutil.copy(source.with_name("rumormill.py"), home)
    shutil.copy(source, home / "old.py")
    shutil.copy(source, home / "same.py")
    copy_with_change(
        source,
        home / "more.py",
        "self.send(member, payload,",
        f"self.send(member, {PADDED.format('payload')},",
    )

    given = {"kind": "library", "old": "python3 old.py"}
    same = compare(home, **given, new="python3 same.py")
    passes("equal libraries", same)
    summary = results.summary(pathlib.Path(same.outputs["out"], "new"))
    assert (summary["scenario"], len(summary["runs"])) == ("gate", 10), summary
    more = compare(home, **given, new="python3 more.py")
    fails("a library", more)
    thresholds = "bandwidth <= +30%\ndetection <= +10%\n"
    passes(
        "a library within its thresholds", compare(home, **given, new="python3 more.py", threshold=thresholds)
    )

    # Only more.py misses this threshold of `run`. Both gossip only their last ten writes, and lose some.
    options = f"--threshold bandwidth<={1.1 * more.bandwidth('old'):.0f}B/s --threshold undelivered<=1000"
    given = {"kind": "library", "old": "python3 more.py", "options": options, "repetitions": "3"}
    passes("the fix for a missed threshold", compare(home, **given, new="python3 old.py"))
    unfixed = compare(home, **given, new="python3 more.py")
    assert (unfixed.code, unfixed.status()) == (1, "FAIL") and BANDWIDTH in unfixed.summary, unfixed
    print("ok: fails if the new version misses a threshold, even without a regression")


def recipe(home):
    source = ROOT / "crates/backends/programs/examples/gossip.py"
    for name in ("old", "same", "more"):
        (home / name).mkdir()
        shutil.copy(source, home / name)
        shutil.copy(source.with_suffix(".toml"), home / name / f"{name}.toml")
    message = "json.dumps(message).encode()"
    copy_with_change(source, home / "more/gossip.py", message, PADDED.format(message))

    # A single run has no variance, so `diff` needs a threshold.
    given = {
        "kind": "recipe",
        "old": "old/old.toml",
        "scenario": "idle",
        "repetitions": "1",
        "threshold": "bandwidth <= +10%",
    }
    given["options"] = "--nodes 5 --duration 4s --set phases.warm_up=1s"

    # Real nodes mostly wait, so both comparisons run at the same time.
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        same, more = pool.map(
            lambda new: compare(home, **given, new=new), ["same/same.toml", "more/more.toml"]
        )
    for outcome, expect, what in ((same, passes, "equal recipes"), (more, fails, "a recipe")):
        if outcome.code == 2 and "namespaces" in outcome.log:
            print(f"NOT RUN: {what}: {outcome.log}", file=sys.stderr)
        elif outcome.code == 3 and outcome.is_saturated():
            print(f"NOT RUN: {what}: {outcome.summary}", file=sys.stderr)
        else:
            expect(what, outcome)


def inputs(home):
    scripts = re.findall(r"^( +)run:(.*\n(?:\1 .*\n)*)", ACTION, re.M)
    assert scripts and not any("${{" in script for _, script in scripts), (
        "an expression in a script lets an input run commands"
    )

    command = f"python3 {ROOT}/examples/library/heartbeat.py"
    given = {"kind": "library", "old": command, "new": command, "scenario": "idle", "options": "--nodes 3"}
    passes("harmless inputs", compare(home, **given))

    attack = "$(touch hacked) `touch hacked` ; touch hacked ; \" ; touch hacked ; ' ; touch hacked"
    for name in defaults().keys() - {"comment"}:
        # A library's versions are commands by design, but a recipe's are paths.
        kind = "recipe" if name in ("old", "new") else "library"
        outcome = compare(home, **{**given, "kind": kind, name: attack})
        assert outcome.code == 2 and not (home / "hacked").exists(), f"{name}: {outcome}"
    print("ok: bad inputs fail, and run no commands")


def passes(what, outcome):
    assert outcome.code == 0 and outcome.status() in ("OK", "PASS"), (
        f"{what}: exit code {outcome.code}\n{outcome.log}"
    )
    assert BANDWIDTH in outcome.summary, f"{what}: the comment has no bandwidth row\n{outcome.summary}"
    print(f"ok: passes for {what}")


def fails(what, outcome):
    is_named = any(
        BANDWIDTH in line and "WORSE" in line or "bandwidth-mean" in line and "✗" in line
        for line in outcome.summary.splitlines()
    )
    assert outcome.code == 1 and outcome.status() == "FAIL" and is_named, (
        f"{what}: exit code {outcome.code}\n{outcome.log}"
    )
    growth = outcome.bandwidth("new") / outcome.bandwidth("old") - 1
    assert 0.15 < growth < 0.25, f"{what}: the change must cost about 20%, but costs {growth:.1%}"
    print(f"ok: fails for {what} with {growth:.1%} more bytes")


def defaults():
    """The inputs of the action with their defaults. A required input is empty."""
    found = re.findall(
        r'^  (\w+):\n    description: .*\n    (?:default: "(.*)"|required: true)$', ACTION, re.M
    )
    return dict(found)


def compare(home, **given):
    """Runs the step `compare` as GitHub does, with `home` as the workspace."""
    step = find_step("compare")
    values = defaults()
    assert given.keys() <= values.keys(), f"the action has only the inputs {list(values)}"
    values.update(given)
    values["threshold"] += f"\n{ANY_CPU}"
    variables = {
        variable: values[name] for variable, name in re.findall(r"(\w+): \$\{\{ inputs\.(\w+) \}\}", step)
    }

    runner = pathlib.Path(tempfile.mkdtemp(dir=home))
    summary = runner / "summary"
    outputs = runner / "outputs"
    summary.touch()
    outputs.touch()
    github = {
        "GITHUB_STEP_SUMMARY": summary,
        "GITHUB_OUTPUT": outputs,
        "RUNNER_TEMP": runner,
    }

    done = run_step(step, home, variables | github)
    return Outcome(
        done.returncode,
        done.stdout,
        summary.read_text(),
        dict(line.split("=", 1) for line in outputs.read_text().splitlines()),
    )


def find_step(name):
    return re.search(rf"^      id: {name}\n(?:      .*\n)+", ACTION, re.M)[0]


def run_step(step, home, variables):
    return subprocess.run(
        ["bash", "-eo", "pipefail", "-c", textwrap.dedent(step.partition("run: |\n")[2])],
        cwd=home,
        env={**os.environ, **variables, "GITHUB_ACTION_PATH": ROOT, "RUMORMILL": PROGRAM},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )


def copy_with_change(source, target, old, new):
    text = source.read_text(encoding="utf-8")
    assert text.count(old) == 1, f"expected exactly one match in {source}: {old}"
    target.write_text(text.replace(old, new), encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])
