#!/usr/bin/env python3
"""Lints the files that were added after release 0.1.0, and type-checks those that aren't tests.

    .ci/checks/structure/check-new-files.py [--self-test]

Older files are exempt, also after a move. This needs the history since that release, and ruff, mypy, tsc, go
and rustfmt. NODE_TYPES names the directory that contains @types/node's `node`.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[3]
RELEASE = "a282fa310c49660b006bc1c10f53d91efe5d65c0"
HELPERS = ROOT / "examples/library"

TEST = re.compile(r"(^|/)(tests?/|test_[^/]*$)|[_.]test\.\w+$")
# tsc can't find the packages that an example installs for itself.
MISSING_PACKAGE = re.compile(r"error TS(2307|7016): .* module '[^.]")


def main() -> int:
    if sys.argv[1:] == ["--self-test"]:
        return self_test()

    os.chdir(ROOT)
    files = new_files(RELEASE)
    problems = [problem for file in files for problem in check(file)]
    print(*problems, f"Checked {len(files)} new files.", sep="\n")
    return 1 if problems else 0


def new_files(base: str) -> list[pathlib.Path]:
    """Follows moves commit by commit, because git no longer recognizes a file after enough edits."""
    options = ["--name-status", "--find-renames", "-l0", "-z"]
    history = git("log", "--reverse", "--first-parent", "--format=", *options, f"{base}..HEAD")
    changes = iter(history + git("diff", *options, "HEAD"))

    older = set(git("ls-tree", "-r", "--name-only", "-z", base))
    for status in changes:
        path = next(changes)
        target = next(changes) if status.startswith("R") else None
        if path in older and status[0] in "DR":
            older.remove(path)
            if target:
                older.add(target)

    present = git("ls-files", "--cached", "--others", "--exclude-standard", "-z")
    files = [pathlib.Path(name) for name in sorted(set(present) - older)]
    return [file for file in files if file.is_file()]


def git(*arguments: str) -> list[str]:
    fields = subprocess.check_output(["git", *arguments], text=True).split("\0")
    return [field for field in fields if field]


def check(file: pathlib.Path) -> list[str]:
    is_source = not TEST.search(file.as_posix())
    if file.suffix == ".py" or re.match(rb"#!.*\bpython", file.read_bytes()):
        return check_python(file, is_source)
    if file.suffix in (".js", ".cjs", ".mjs"):
        return check_javascript(file, is_source)
    if file.suffix == ".go":
        return check_go(file)
    # `cargo fmt` and Clippy see only the workspace.
    if file.suffix == ".rs" and file.parts[0] != "crates":
        return errors("rustfmt", "--check", "--edition=2024", str(file))
    return []


def errors(*command: str, cwd: str | None = None) -> list[str]:
    """The output of a command if it fails."""
    done = subprocess.run(command, cwd=cwd, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode == 0:
        return []
    return done.stdout.splitlines() or [f"`{' '.join(command)}` failed"]


def check_python(file: pathlib.Path, is_source: bool) -> list[str]:
    problems = errors("ruff", "check", "--no-cache", str(file))
    problems += errors("ruff", "format", "--no-cache", "--check", str(file))
    if is_source:
        # Older modules have no annotations, and their own errors don't count.
        older = ["--allow-untyped-calls", "--no-warn-return-any", "--follow-imports=silent"]
        imports = ["--ignore-missing-imports", "--allow-subclassing-any", f"--cache-dir={ROOT}/target/mypy"]
        problems += errors("env", f"MYPYPATH={HELPERS}", "mypy", "--strict", *older, *imports, str(file))
    return problems


def check_javascript(file: pathlib.Path, is_source: bool) -> list[str]:
    command = ["tsc", "--allowJs", "--checkJs", "--noEmit", "--noUnusedLocals", "--skipLibCheck"]
    command += ["--target", "esnext", "--module", "nodenext", "--strict", str(is_source).lower()]
    command += ["--typeRoots", os.environ["NODE_TYPES"], "--types", "node", str(file)]

    # tsc also reports on the files that this one imports. The details of an error are indented.
    problems = []
    for line in errors(*command):
        is_elsewhere = re.match(r"\s|.*\(\d+,\d+\): error", line) and not line.startswith(f"{file}(")
        if not is_elsewhere and not MISSING_PACKAGE.search(line):
            problems.append(line)
    return problems


def check_go(file: pathlib.Path) -> list[str]:
    problems = errors("gofmt", "-d", str(file))
    with tempfile.TemporaryDirectory() as module:
        copy_go_package(file.parent, pathlib.Path(module))
        others = {path.name for path in pathlib.Path(module).iterdir()} - {file.name}
        vetted = errors("go", "mod", "tidy", cwd=module) or errors("go", "vet", cwd=module)

    # An error that stops the analysis starts with `vet:`, so it counts in any file.
    for line in vetted:
        if not line.startswith("#") and line.removeprefix("./").partition(":")[0] not in others:
            problems.append(f"{file}: {line}")
    return problems


def copy_go_package(directory: pathlib.Path, module: pathlib.Path) -> None:
    """Makes a module of a directory. An adapter gets the helpers that build.sh would add."""
    sources = list(directory.glob("*.go"))
    code = "".join(source.read_text() for source in sources)
    if re.search(r"(?<![\w.])Run\(", code):
        sources.insert(0, HELPERS / "go/rumormill.go")
        if "github.com/hashicorp/memberlist" in code:
            sources.insert(0, HELPERS / "go/transport.go")

    # `go mod tidy` adds the version of the installed Go.
    (module / "go.mod").write_text("module vetted\n")
    for path in [*sources, *directory.glob("go.mod"), *directory.glob("go.sum")]:
        shutil.copy(path, module)


UNTYPED_PYTHON = "def double(number):\n    return 2 * number\n"
UNTYPED_JAVASCRIPT = "exports.double = (number) => 2 * number;\n"
GO = 'package main\n\nimport "fmt"\n\nfunc main() {\n\tfmt.Printf("%d", 1)\n}\n'

ACCEPTED = {
    "typed.py": "import moved\n\n\ndef four() -> int:\n    return moved.double(2)\n",
    "test/untyped.py": UNTYPED_PYTHON,
    "typed.js": 'require("./old.js");\nrequire("ws");\n/** @param {number} n */\nexports.same = (n) => n;\n',
    "test/untyped.js": UNTYPED_JAVASCRIPT,
    "good/main.go": GO,
}
REJECTED = {
    "untyped.py": UNTYPED_PYTHON,
    "mistyped": '#!/usr/bin/env python3\ncount: int = "one"\n',
    "test/unused.py": "import os\n",
    "untyped.js": UNTYPED_JAVASCRIPT + "exports.half = (number) => number / 2;\n",
    "test/undefined.mjs": "export const value = missing + 1;\n",
    "unformatted/main.go": GO.replace("\t", "  "),
    "suspicious/main_test.go": GO.replace("1", '"one"'),
    "unformatted.rs": "fn main(){}",
}


def self_test() -> int:
    def commit(files: dict[str, str]) -> None:
        for name, content in files.items():
            pathlib.Path(name).parent.mkdir(exist_ok=True)
            pathlib.Path(name).write_text(content)
        git("add", "--all")
        git("-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "--quiet", "--message=test")

    with tempfile.TemporaryDirectory() as repository:
        os.chdir(repository)
        git("init", "--quiet")
        commit({"old.py": UNTYPED_PYTHON, "old.js": UNTYPED_JAVASCRIPT})
        git("tag", "release")
        git("mv", "old.py", "moved.py")
        commit({})
        commit({"moved.py": "def double(x):\n    return x + x\n"})
        commit(ACCEPTED | REJECTED)

        outcomes = {file.as_posix(): check(file) for file in new_files("release")}
        assert outcomes.keys() == (ACCEPTED | REJECTED).keys(), outcomes
        assert {name for name, problems in outcomes.items() if problems} == REJECTED.keys(), outcomes
    print("The check rejects bad new files, and ignores older ones.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
