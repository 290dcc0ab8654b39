"""Converts the pages of the league to a static site."""

import os
import re
import shutil

from . import page, programs
from .common import ROOT, LeagueError

GUIDE = ROOT / "docs/guide/league.md"
PANDOC = [
    "pandoc",
    "--from=gfm",
    "--standalone",
    "-Vlang=en",
    "-Vmaxwidth=60em",
    "-Vfontsize=16px",
    "-Vmainfont=system-ui, sans-serif",
]


def write(directory, entries):
    if not shutil.which("pandoc"):
        raise LeagueError("the site needs the program pandoc: install it")

    names = {page.PAGE: "index.html", GUIDE: "submit.html"} | {
        page.entry_file(entry): f"entry-{entry.name}.html" for entry in entries
    }
    directory.mkdir(parents=True, exist_ok=True)
    for source, name in names.items():
        text = re.sub(
            r"(?<=\]\()(?!https://)[^)#]+",
            lambda link, base=source.parent: address(base / link[0], names, directory),
            source.read_text(),
        )
        title = text.partition("\n")[0].removeprefix("# ")
        (directory / name).write_text(
            programs.output(name, [*PANDOC, f"--metadata=pagetitle:{title}"], text=text)
        )
    print(f"Wrote {directory / 'index.html'}")


def address(path, names, directory):
    """A file's URL within the site. Charts are copied, and other files link to the repository."""
    path = path.resolve()
    if path in names:
        return names[path]
    if path.parent == ROOT / "docs/images":
        shutil.copy(path, directory)
        return path.name
    if repository := os.environ.get("GITHUB_REPOSITORY"):
        return f"https://github.com/{repository}/blob/main/{os.path.relpath(path, ROOT)}"
    return os.path.relpath(path, directory)
