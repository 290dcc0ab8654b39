#!/usr/bin/env python3
"""Finds dead links and paths in tracked files. It works offline, so it doesn't follow URLs.

- A link in Markdown must lead to a file or folder, and its anchor to a heading.
- A path in code, help or documents must exist, if it begins with a folder of the repository such as docs/ or
  scripts/.
- A document that is named without its folder, such as method.md, must exist somewhere.

    .ci/checks/check-links.py               checks this repository
    .ci/checks/check-links.py --self-test   checks that each kind of dead link is found
"""

import collections
import pathlib
import posixpath
import re
import subprocess
import sys
import urllib.parse

ROOT = pathlib.Path(__file__).resolve().parents[2]
FOLDERS = r"\.ci|\.github|bench-results|benches|crates|docs|examples|fuzz|scenarios|scripts|tests"
PATH = re.compile(rf"(?<![\w./$}}-])(?:\.\./)*((?:{FOLDERS})/[\w./=*{{$-]*)(?:#([\w-]+))?")
# Placeholders such as crates/NAME.rs, and build output.
NOT_TRACKED = re.compile(r"[*{$]|\b(NAME|GROUP|FILE|DIR|target|node_modules)\b")
DOCUMENT = re.compile(r"(?<![\w/.-])([A-Za-z][\w-]{2,}\.md)\b")
LINK = re.compile(r"\]\(([^)\s]+)[^)]*\)|\b(?:href|src)=\"([^\"]+)\"|^\[[^\]]+\]: +(\S+)")
FENCE = re.compile(r"^ *```.*?^ *```", re.M | re.S)
# A fragment becomes a part of a generated page, so its links start there.
FRAGMENTS = {"league/page.template": "docs/results/comparison.md"}
# Documents that the program, a script or a test writes.
WRITTEN_DOCUMENTS = {"comment.md", "index.md", "notes.md", "report.md", "result.md", "summary.md"}
# Paths in other repositories.
EXTERNAL = {
    ".github/workflows/gossip.yml",  # in the repository of the reader
}


def main(arguments):
    if arguments == ["--self-test"]:
        return self_test()
    if arguments:
        print(__doc__, file=sys.stderr)
        return 2

    files = tracked_files()
    # The examples of the self-test are dead on purpose.
    files[".ci/checks/check-links.py"] = ""
    errors = Repository(files).errors()
    print(
        "\n".join(errors) or f"no dead links in {len(files)} files", file=sys.stderr if errors else sys.stdout
    )
    return 1 if errors else 0


def tracked_files():
    """Maps each path to its contents, which are left empty for binary files and saved measurements."""
    listed = subprocess.run(
        ["git", "ls-files", "-z"], cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True
    ).stdout
    files = {}
    for name in listed.split("\0")[:-1]:
        is_data = name.endswith((".png", ".csv", ".hlog", ".hex", ".lock", "/result.json", "/index.json"))
        if (ROOT / name).is_file():
            files[name] = "" if is_data else (ROOT / name).read_text(encoding="utf-8", errors="replace")
    return files


class Repository:
    def __init__(self, files):
        self.files = files
        self.paths = set(files) | {
            str(folder) for name in files for folder in pathlib.PurePosixPath(name).parents
        }
        self.base_names = {posixpath.basename(name) for name in files}

    def errors(self):
        """Returns one line for each dead link or path."""
        errors = []
        for name, text in self.files.items():
            if name.endswith(".md"):
                for number, line in enumerate(without_code_blocks(text).split("\n"), 1):
                    errors += [f"{name}:{number}: {error}" for error in self.dead_links(name, line)]
            for number, line in enumerate(text.split("\n"), 1):
                errors += [f"{name}:{number}: {error}" for error in self.dead_paths(name, line)]
        return errors

    def dead_links(self, name, line):
        page = FRAGMENTS.get(name, name)
        for groups in LINK.findall(re.sub(r"`[^`]*`", "", line)):
            link = "".join(groups)
            if re.match(r"\w+:", link):
                continue
            path, _, anchor = urllib.parse.unquote(link).partition("#")
            target = posixpath.normpath(posixpath.join(posixpath.dirname(page), path)) if path else page
            if target not in self.paths:
                yield f"the link {link} leads to no file"
            elif not self.has_anchor(target, anchor):
                yield f"the link {link} leads to no heading"

    def dead_paths(self, name, line):
        # The targets of links are checked as links.
        if name.endswith(".md"):
            line = LINK.sub("]", line)
        for path, anchor in PATH.findall(line):
            path = path.rstrip("./")
            if NOT_TRACKED.search(path) or path in EXTERNAL:
                continue
            # A path can also start in a folder above the file, such as its crate.
            candidates = [str(folder / path) for folder in pathlib.PurePosixPath(name).parents]
            targets = [candidate for candidate in candidates if candidate in self.paths]
            if not targets:
                yield f"{path} does not exist"
            elif not self.has_anchor(targets[0], anchor):
                yield f"{path} has no heading #{anchor}"
        for document in DOCUMENT.findall(line):
            if document not in self.base_names | WRITTEN_DOCUMENTS:
                yield f"no document is called {document}"

    def has_anchor(self, target, anchor):
        return not anchor or not target.endswith(".md") or anchor in anchors(self.files[target])


def without_code_blocks(text):
    """Blanks out code blocks, preserving line numbers."""
    return FENCE.sub(lambda block: "\n" * block[0].count("\n"), text)


def anchors(text):
    """The anchors that GitHub gives to the headings of a page. A repeated heading gets a number."""
    found = set()
    seen = collections.Counter()
    for heading in re.findall(r"^#+ +(.*)", without_code_blocks(text), re.M):
        words = re.sub(r"\]\([^)]*\)", "", heading).strip().lower()
        anchor = re.sub(r"[^\w -]", "", words).replace(" ", "-")
        found.add(f"{anchor}-{seen[anchor]}" if seen[anchor] else anchor)
        seen[anchor] += 1
    return found


def self_test():
    """Tries valid and dead links, one at a time, in a small repository."""
    files = {
        "docs/guide/PAGE.md": "# A `b`, c\n## Twice\n## Twice\n```\n# comment\n```\n",
        "crates/a/tests/data.txt": "",
    }
    alive = [
        (
            "docs/README.md",
            "[a](guide/PAGE.md#a-b-c) [b](guide/PAGE.md#twice-1) [c](../crates/) [d](https://example.org/x.md)",
        ),
        ("docs/README.md", "`[a](gone)`\n```\n[a](gone)\n```"),
        ("crates/a/src/lib.rs", "// tests/data.txt, docs/guide/PAGE.md#twice, crates/NAME.rs and PAGE.md."),
    ]
    dead = [
        ("docs/README.md", "[a](PAGE.md)"),
        ("docs/README.md", "![a](gone.svg)"),
        ("docs/README.md", '<img src="gone.svg">'),
        ("docs/README.md", "[a]: gone.md"),
        ("docs/README.md", "[a](#twice)"),
        ("docs/README.md", "[a](guide/PAGE.md#twice-2)"),
        ("docs/README.md", "[a](guide/PAGE.md#comment)"),
        ("docs/README.md", "```\nscripts/gone.sh\n```"),
        ("crates/a/src/lib.rs", "/// docs/PAGE.md explains it."),
        ("crates/a/src/lib.rs", "/// GONE.md explains it."),
        ("action.yml", "# docs/guide/PAGE.md#gone"),
    ]

    for name, text in alive + dead:
        errors = Repository(files | {name: text}).errors()
        if len(errors) != ((name, text) in dead):
            print(f"the check is wrong about {text!r} in {name}: {errors}", file=sys.stderr)
            return 1
    print(f"the check finds all {len(dead)} kinds of dead links")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
