#!/usr/bin/env python3
"""Runs the commands in README.md, docs/guide/ and docs/reference/results.md on small clusters.

    .ci/checks/check-documents.py [PAGE...]

A code block is executed if it begins with `rumormill` or `cargo`. A `text` block that follows it is
sample output, whose rows must appear in the real output. Words after the language, which readers don't see,
change how a block is treated:

    ```sh skip        a block that isn't checked
    ```sh needs serf  commands that run only if the program serf is installed and may run
    ```toml wan.toml  a TOML, CSV or YAML file for the following commands. >>wan.toml appends to it
    ```yaml steps     a GitHub workflow. The commands of its steps run

The blocks of one section (##) share a directory and run in order. RUMORMILL names the program
[target/release/rumormill]. Exits with code 1 if a command fails or its output doesn't match the document.
"""

import concurrent.futures
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")
# The commands of these pages need hosts, several terminals or your own code. Other checks run their examples.
SKIPPED = {"hosts.md", "library.md", "node.md", "programs.md"}
# Generous, because it only guards against hangs.
TIMEOUT_SECONDS = 900
# Thresholds and regressions (1) depend on the size, and verdicts (3) on the machine. Any other failure ends
# the block.
PRELUDE = """
set -eo pipefail
rumormill() {
    local code=0
    "$RUMORMILL" "$@" || code=$?
    ((code == 1 || code == 3)) || return "$code"
}
# Other checks build the program and run its tests.
cargo() { :; }
git() { :; }
GITHUB_SHA=HEAD GITHUB_STEP_SUMMARY=summary.md RUNNER_TEMP=runner
"""


def main() -> int:
    guide = [
        ROOT / "README.md",
        *sorted(page for page in (ROOT / "docs/guide").glob("*.md") if page.name not in SKIPPED),
    ]
    documents = [pathlib.Path(path) for path in sys.argv[1:]] or [*guide, ROOT / "docs/reference/results.md"]

    # A section begins with its heading. Sections of real nodes mostly wait, so several run at the same time.
    sections = [
        (f"{document.name}: {section.splitlines()[0]}", section)
        for document in documents
        for section in re.split(r"^## ", document.read_text(encoding="utf-8"), flags=re.M)
    ]

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        reports = list(pool.map(lambda section: check(*section), sections))
    problems = [line for report in reports for line in report if line.startswith("FAIL")]
    print("\n".join(line for report in reports for line in report))
    return 1 if problems else 0


def check(heading: str, section: str) -> list[str]:
    """Runs the blocks of a section, and returns a line for each command."""
    report, output = [], ""
    with tempfile.TemporaryDirectory() as home:
        for name in ("bench-results", "scenarios", "crates", "examples"):
            pathlib.Path(home, name).symlink_to(ROOT / name)
        for info, text in re.findall(r"^```([^\n]*)\n(.*?)^```$", section, re.M | re.S):
            language, *hints = info.split() or [""]
            if language in ("toml", "csv", "yaml") and hints and hints[0] not in ("steps", "skip"):
                name = hints[0].removeprefix(">>")
                with open(
                    pathlib.Path(home, name), "a" if name != hints[0] else "w", encoding="utf-8"
                ) as file:
                    file.write(small(text))
            elif text.startswith(("rumormill ", "cargo ")) or hints == ["steps"]:
                commands = steps(text) if hints == ["steps"] else text
                is_skipped = hints == ["skip"] or hints[:1] == ["needs"] and not shutil.which(hints[1])
                code, output = (0, "") if is_skipped else run(small(commands), home)
                # Running programs as nodes takes privileges that some machines don't grant.
                is_skipped = is_skipped or code == 2 and "namespaces" in output
                if is_skipped and hints != ["skip"]:
                    report.append(f"NOT RUN: {heading}: a required program or privilege is missing")
                state = "skip" if is_skipped else "ok  " if code == 0 else "FAIL"
                report.append(f"{state} {heading}: {commands.splitlines()[0]}")
                report += output.splitlines() if state == "FAIL" else []
            elif info == "text" and output:
                missing = [label for label in labels(text) if label not in output]
                report += [f'FAIL {heading}: the output has no row "{label}"' for label in missing]
    return report


def run(commands: str, home: str) -> tuple[int, str]:
    """Runs commands in a directory, and returns their exit code and output."""
    done = subprocess.run(
        ["timeout", str(TIMEOUT_SECONDS), "bash", "-c", PRELUDE + commands],
        cwd=home,
        env={**os.environ, "RUMORMILL": str(PROGRAM)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    return done.returncode, done.stdout


def small(text: str) -> str:
    """Scales commands or a file down to at most 20 nodes, keeping different sizes distinct.

    Real nodes run for 6 s, and load tests stop early.
    """
    text = re.sub(r"--nodes \S+", lambda nodes: nodes[0].replace("k", "000"), text)
    text = re.sub(r"nodes[ =]+[\d\[][\d, ]*", lambda nodes: re.sub(r"\d{2,}", few, nodes[0]), text)
    lines = text.replace("cargo run --release -- ", "rumormill ").split("\n")
    lines = [line if re.search("--on sim|epidemic|--print", line) else quick(line) for line in lines]
    return "\n".join(lines).replace("rumormill load", "rumormill load --max-rate 20")


def few(number: re.Match) -> str:
    return number[0] if int(number[0]) <= 20 else str(10 + 2 * len(number[0]))


def quick(line: str) -> str:
    line = re.sub(r" --duration \S+", "", line)
    size = "--duration 6s" if "--nodes" in line else "--duration 6s --nodes 20"
    return re.sub(r"rumormill (run|compare|load)", rf"\g<0> {size}", line)


def steps(workflow: str) -> str:
    """The commands of a GitHub workflow."""
    variables = re.findall(r"^ +([A-Z]+): (.+)$", workflow, re.M)
    found = re.findall(r"^( *)(?:- )?run: (?:\|\n((?:\1 .*\n)+)|(.*\n))", workflow, re.M)
    lines = [f"{name}='{value}'\n" for name, value in variables] + [
        several or one for _, several, one in found
    ]
    return re.sub(r"\$\{\{.*?\}\}", "HEAD", "".join(lines))


def labels(output: str) -> list[str]:
    """A table's row labels, without the size-dependent percentiles, warning markers and load steps."""
    output = re.sub(r" \[[\d,]+\]", "", output)
    return [
        row[1] for row in re.finditer(r"^ *([A-Za-z]\S*(?: [^\s,]+)*)(?:, p\d+)?.*? {2,}[\d<>]", output, re.M)
    ]


if __name__ == "__main__":
    sys.exit(main())
