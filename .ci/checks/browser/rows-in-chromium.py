#!/usr/bin/env python3
"""Opens a row of a sweep in headless Chromium and goes back, by mouse and by keyboard, at two widths.

usage: rows-in-chromium.py [--screenshots DIR] DIR

DIR is the result of `run --on sim -n 10,20 --sync full,delta --preset partition`. It needs Chromium and
the Python package websocket-client.
"""

import argparse
import contextlib
import pathlib
import sys

from chromium import Browser

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from results import read_json

NAME = "delta, 20 nodes"
LINK = f'a[aria-label="{NAME}"]'
PAGE = "document.querySelector('.row:target')"
MAX_TABS = 40


def expect(condition: object, problem: str) -> None:
    if not condition:
        sys.exit(problem)


def tab_to(browser: Browser, selector: str) -> None:
    for _ in range(MAX_TABS):
        browser.press("Tab")
        if browser.evaluate(f"document.activeElement.matches(`{selector}`)"):
            return
    sys.exit(f"the tab key doesn't reach {selector}")


def peak_node(directory: pathlib.Path) -> int:
    """The node that sent the most in any second of the row's runs."""
    summary = read_json(directory / "summary.json")
    runs = [run for run in summary["runs"] if run["directory"].startswith("delta-nodes=20-")]
    return int(max(runs, key=lambda run: run["metrics"]["bandwidth-max"])["evidence"]["peak"]["node"])


def expect_row(browser: Browser, node: int) -> None:
    browser.wait_until(f"{PAGE}?.querySelector('[data-chart=timeline]')")
    text = browser.evaluate("document.body.innerText")
    for part in (NAME, "partition of 10 nodes, 0 s to 20 s", f"n{node} peaks at", "Outstanding deliveries"):
        expect(part in text, f"the row's page lacks {part!r}:\n{text}")
    expect("All metrics" not in text, "the overview is still shown")
    expect(browser.evaluate("document.documentElement.scrollWidth <= innerWidth"), "the page is too wide")


def expect_overview(browser: Browser) -> None:
    browser.wait_until(f"!{PAGE} && document.activeElement.matches(`{LINK}`)")
    expect(browser.evaluate("document.getElementById('lead').checkVisibility()"), "the overview is hidden")


def check_keyboard(browser: Browser, node: int) -> None:
    tab_to(browser, "[data-color]")
    browser.press("Enter")
    expect(browser.evaluate("document.querySelector('svg .off')?.nodeName"), "the legend hides no line")
    browser.press("Enter")

    tab_to(browser, LINK)
    browser.press("Enter")
    expect_row(browser, node)
    tab_to(browser, ".row:target .back")
    browser.press("Enter")
    expect_overview(browser)


def check_mouse(browser: Browser, node: int) -> None:
    for place in ("table", "#lead svg"):
        browser.click(f"{place} {LINK}")
        expect_row(browser, node)
        browser.evaluate("history.back()")
        expect_overview(browser)


def check_all_metrics(browser: Browser) -> None:
    """The first value of every metric is visible without scrolling sideways."""
    hidden = browser.evaluate("""(() => {
      const parts = [...document.querySelectorAll('details')];
      const part = parts.find(part => part.textContent.startsWith('All metrics'));
      part.open = true;
      const edge = part.querySelector('.scroll').getBoundingClientRect().right;
      const cells = [...part.querySelectorAll('th[scope=row] + td')];
      return cells.filter(cell => cell.getBoundingClientRect().right > edge).length;
    })()""")
    expect(hidden == 0, f"{hidden} values of all metrics are cut off")


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    arguments.add_argument("--screenshots", type=pathlib.Path, help="save screenshots in this directory")
    arguments.add_argument("directory", type=pathlib.Path)
    given = arguments.parse_args()

    url = (given.directory / "report.html").resolve().as_uri()
    node = peak_node(given.directory)
    with contextlib.closing(Browser()) as browser:
        for width in (1280, 390):
            browser.open(url, width, "light")
            check_keyboard(browser, node)
            check_mouse(browser, node)
            check_all_metrics(browser)
            expect(not browser.errors(url), "\n".join(browser.errors(url)))

            # The address of a row can be shared.
            browser.open("about:blank", width, "light")
            browser.open(f"{url}#row-4", width, "light")
            expect_row(browser, node)
            if given.screenshots:
                browser.screenshot(given.screenshots / f"row-{width}.png", width)
            print(f"at {width} px, a row opens and closes by keyboard and by mouse")


if __name__ == "__main__":
    main()
