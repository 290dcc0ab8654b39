"""Writes the page of the league from league/page.template, and a page with all figures of each entry."""

import os
import string

from . import charts, results, scenarios, tables
from .common import LEAGUE, ROOT, LeagueError
from .entries import assignments
from .tables import plain

PAGE = ROOT / "docs/results/comparison.md"


def entry_file(entry):
    return entry.folder / "results/README.md"


def plot_file(name):
    return ROOT / f"docs/images/league-{name}.svg"


def write(entries):
    if problems := outdated_results(entries):
        raise LeagueError("\n".join(problems))
    for path, text in files(entries).items():
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
    print(f"Made {PAGE.relative_to(ROOT)}, its charts, and results/README.md of each entry")


def write_if_complete(entries):
    """Writes all pages. While results are missing, it writes only the pages of the entries, with the results that they have."""
    if problems := outdated_results(entries):
        for entry in entries:
            if entry_file(entry).parent.exists():
                entry_file(entry).write_text(entry_page(entry))
        print("results/README.md of each entry has its figures. The page of the league needs more runs:", *problems, sep="\n  ")
    else:
        write(entries)


def outdated_files(entries):
    """A sentence for each result or page that does not fit the entries."""
    return outdated_results(entries) or [
        f"{path.relative_to(ROOT)} does not fit the results. Run league/run page"
        for path, text in files(entries).items()
        if not path.exists() or path.read_text() != text
    ]


def outdated_results(entries):
    return results.outdated(results.skip_pending([cell for entry in entries for cell in entry.cells(scenarios.ALL)]))


def files(entries):
    plots = {plot_file(name): charts.draw(name, entries) for name in charts.PLOTS}
    return {PAGE: league_page(entries)} | plots | {entry_file(entry): entry_page(entry) for entry in entries}


def blocks(*texts):
    return "\n\n".join(filter(None, texts))


def settings(keys):
    return ", ".join(f"`{pair}`" for pair in assignments(keys)) or "none"


def league_page(entries):
    parts = {}
    for scenario in scenarios.ALL:
        plots = [
            f"![{title}]({os.path.relpath(plot_file(name), PAGE.parent)})"
            for name, (source, _, _, title) in charts.PLOTS.items()
            if source == scenario
        ]
        defaults = "" if scenario in scenarios.WORKLOADS else tables.of_defaults(scenario, entries)
        parts[scenario.replace("-", "_")] = blocks(*plots, defaults, tables.left_out(scenario, entries))
    rows = [
        [
            f"[{entry.name}]({os.path.relpath(entry_file(entry), PAGE.parent)})",
            *map(plain, [entry.version, entry.transport, entry.tuned_by]),
            "hashes" if entry.repeats_exactly else "figures",
            settings(entry.node),
        ]
        for entry in entries
    ]
    parts["entries"] = tables.table(["entry", "version", "transport", "tuned by", "checked by", "fixed keys"], rows, "---")
    return string.Template((LEAGUE / "page.template").read_text()).substitute(parts)


def entry_page(entry):
    parts = [
        f"# {entry.name} {plain(entry.version)}",
        f"`league/run page` makes this page. [The league]({os.path.relpath(PAGE, entry_file(entry).parent)}) explains scenarios and metrics.",
        entry.link and f"The library is at <{entry.link}>.",
        "\n".join(f"- {plain(note)}" for note in entry.notes),
        entry.node and f"All settings begin with {settings(entry.node)}.",
        tables.table(["setting", "changes"], [[name, settings(keys)] for name, keys in entry.grid.items()], "---"),
    ]
    for scenario in scenarios.ALL:
        cells = [(cell.setting, cell) for cell in entry.cells([scenario]) if results.is_current(cell)]
        parts.append(f"## {scenario}")
        parts.append(tables.of_cells(scenario, "setting", cells) if cells else plain(entry.cannot.get(scenario, "Not yet measured.")))
    return blocks(*parts) + "\n"
