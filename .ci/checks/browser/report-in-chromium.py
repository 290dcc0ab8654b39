#!/usr/bin/env python3
"""Checks the layout of HTML reports in headless Chromium, at two widths and in light and dark mode.

usage: report-in-chromium.py [--screenshots DIR] [--charts KIND,...] [--one-screen] DIR...

The script checks that

- the console shows no error or warning, and the page requests nothing from the network;
- the status, the answer and the leading card start on the first screen;
- with --one-screen, a wide window shows all leading cards without scrolling, and the folded page is short;
- no card is empty, every chart is drawn, and the kinds of --charts exist;
- nothing is wider than the page, and no text overlaps another one or is cut off;
- the status and the embedded summary agree with the JSON file. The laws compare the numbers in the
  table.

It needs Chromium and the Python package websocket-client.
"""

import argparse
import json
import pathlib
import sys

from chromium import Browser

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from results import read_json

VIEWS = [(width, scheme) for width in (1280, 390) for scheme in ("light", "dark")]
MAX_FOLDED_HEIGHT = 1300

# This script runs in the page. It returns layout errors, the kinds of charts, the status and the embedded
# summary.
INSPECTION = r"""
(() => {
  const problems = [];
  for (const part of ['#status', 'h1', 'main .card']) {
    if (!(document.querySelector(part)?.getBoundingClientRect().top < innerHeight / 2)) {
      problems.push(`${part} does not start in the upper half of the first screen`);
    }
  }
  if (!/simulated|modeled|real/.test(document.getElementById('conditions').textContent)) {
    problems.push('the report names no backend');
  }
  const height = document.documentElement.scrollHeight;
  const leadEnd = document.getElementById('lead').getBoundingClientRect().bottom / innerHeight;
  if ([...document.querySelectorAll('.card')].some(card => !card.textContent.trim())) {
    problems.push('a card is empty');
  }
  document.querySelectorAll('details').forEach(part => { part.open = true; });
  const shown = element => element.checkVisibility();
  const over = document.documentElement.scrollWidth - innerWidth;
  if (over > 0) problems.push(`the page is ${over} px wider than the window`);
  const charts = [...document.querySelectorAll('figure[data-chart]')].map(figure => {
    const drawn = [...figure.querySelectorAll('svg')].filter(shown);
    const marks = drawn.length === 1 ? drawn[0].querySelectorAll('path, rect, circle').length : 0;
    if (drawn.length !== 1) problems.push(`${figure.dataset.chart}: ${drawn.length} drawings are shown`);
    else if (marks === 0) problems.push(`${figure.dataset.chart}: nothing is drawn`);
    for (const mark of drawn.flatMap(svg => [...svg.querySelectorAll('.line, .solid, .dashed, .fill')])) {
      const style = getComputedStyle(mark);
      const paint = mark.classList.contains('fill') ? style.fill : style.stroke;
      if (paint === 'none' || paint === style.getPropertyValue('--page')) {
        problems.push(`${figure.dataset.chart}: an invisible mark`);
      }
    }
    return figure.dataset.chart;
  });
  // Each line of text has its own box.
  const boxes = [];
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (walker.nextNode()) {
    const node = walker.currentNode, parent = node.parentElement;
    if (!node.data.trim() || !shown(parent) || parent.closest('script, style, title, metadata')) continue;
    const range = document.createRange();
    range.selectNodeContents(node);
    for (const box of range.getClientRects()) {
      // Glyphs are less high than their line box.
      const trim = box.height * 0.22;
      boxes.push({node, text: node.data.trim().slice(0, 40), left: box.left, right: box.right,
        top: box.top + scrollY + trim, bottom: box.bottom + scrollY - trim,
        scrolls: !!parent.closest('.scroll'), svg: parent.closest('svg')});
    }
  }
  boxes.sort((one, two) => one.top - two.top);
  boxes.forEach((one, place) => {
    if (!one.scrolls && (one.left < -0.5 || one.right > innerWidth + 0.5)) {
      problems.push(`clipped at the side: ${one.text}`);
    }
    if (one.svg) {
      const frame = one.svg.getBoundingClientRect();
      if (one.left < frame.left - 1 || one.right > frame.right + 1) {
        problems.push(`outside of its chart: ${one.text}`);
      }
    }
    for (let next = place + 1; next < boxes.length && boxes[next].top < one.bottom; next++) {
      const two = boxes[next];
      if (two.node === one.node) continue;
      if (Math.min(one.right, two.right) - Math.max(one.left, two.left) > 0.5
          && Math.min(one.bottom, two.bottom) - two.top > 0.5) {
        problems.push(`overlapping texts: ${one.text} | ${two.text}`);
      }
    }
  });
  const text = id => document.getElementById(id)?.textContent;
  return {problems, charts, height, leadEnd, summary: text('summary'), status: text('status')};
})()
"""


def data_errors(page: dict, directory: pathlib.Path) -> list[str]:
    """Returns the differences between a report and the JSON file next to it."""
    expected = read_json(directory / "summary.json")
    if json.loads(page["summary"]) != expected:
        return ["the embedded summary differs from summary.json"]
    return (
        []
        if page["status"] == expected["status"]
        else [f"the page shows {page['status']} instead of {expected['status']}"]
    )


def check(browser: Browser, directory: pathlib.Path, given: argparse.Namespace) -> list[str]:
    kinds = [kind for kind in given.charts.split(",") if kind]
    screenshots = given.screenshots
    url = (directory / "report.html").resolve().as_uri()
    problems = []
    for width, scheme in VIEWS:
        browser.open(url, width, scheme)
        if screenshots:
            browser.screenshot(screenshots / f"{directory.name}-{width}-{scheme}.png", width)
        page = browser.evaluate(INSPECTION)
        found = page["problems"] + browser.errors(url) + data_errors(page, directory)
        found += [f"there is no chart {kind}" for kind in kinds if kind not in page["charts"]]
        if given.one_screen and width > 1000 and (page["leadEnd"] > 1 or page["height"] > MAX_FOLDED_HEIGHT):
            found.append(f"{page['height']} px tall, and the histograms need {page['leadEnd']:.1f} screens")
        problems += [f"{directory.name} at {width} px, {scheme}: {problem}" for problem in found]
        print(
            f"{directory.name} at {width} px, {scheme}: {len(page['charts'])} charts, {len(found)} problems"
        )
    if screenshots:
        browser.print(screenshots / f"{directory.name}.pdf")
    return problems


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    arguments.add_argument(
        "--screenshots", type=pathlib.Path, help="save screenshots, and the page as PDF, in this directory"
    )
    arguments.add_argument(
        "--charts", default="", help="kinds of charts that must exist, separated by commas"
    )
    arguments.add_argument("--one-screen", action="store_true", help="limit the height of the pages")
    arguments.add_argument("directories", nargs="+", type=pathlib.Path)
    given = arguments.parse_args()

    if given.screenshots:
        given.screenshots.mkdir(parents=True, exist_ok=True)

    browser = Browser()
    try:
        problems = [p for directory in given.directories for p in check(browser, directory, given)]
    finally:
        browser.close()

    for problem in problems:
        print(problem, file=sys.stderr)
    sys.exit(1 if problems else 0)


if __name__ == "__main__":
    main()
