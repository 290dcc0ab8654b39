#!/usr/bin/env python3
"""Opens reports in a headless Chromium and checks how they look, at two widths, in light and dark colours.

usage: report-in-chromium.py [--screenshots DIR] [--charts KIND,...] RUN_DIRECTORY...

The page is report.html, or index.html for a matrix. The script checks that

- the console shows no error or warning, and the page requests nothing from the network;
- the answer stands on the first screen;
- every chart is drawn, and the kinds of --charts exist;
- nothing is wider than the page, and no text overlaps another one or is cut off;
- every metric agrees with result.json, or with the mean over the valid runs of a matrix in index.json.

It needs Chromium and the Python package websocket-client.
"""

import argparse
import json
import math
import pathlib
import statistics
import sys

from chromium import Browser

VIEWS = [(width, scheme) for width in (1280, 390) for scheme in ("light", "dark")]

# This script runs in the page. It returns layout errors, the kinds of charts, and all metrics.
INSPECTION = r"""
(() => {
  const problems = [];
  const answers = document.getElementById('answer'), isReport = document.getElementById('laboratory');
  if (isReport && innerWidth > 1000 && !(answers?.getBoundingClientRect().top < 400)) problems.push('the first screen has no answers');
  if (!/simulated|real nodes/.test(document.getElementById('conditions').textContent)) problems.push('the page names no backend');
  document.querySelectorAll('details').forEach(part => { part.open = true; });
  const shown = element => element.checkVisibility();
  const over = document.documentElement.scrollWidth - innerWidth;
  if (over > 0) problems.push(`the page is ${over} px wider than the window`);
  const charts = [...document.querySelectorAll('figure[data-chart]')].map(figure => {
    const drawn = [...figure.querySelectorAll('svg')].filter(shown);
    const marks = drawn.length === 1 ? drawn[0].querySelectorAll('path, rect, circle').length : 0;
    if (drawn.length !== 1) problems.push(`${figure.dataset.chart}: ${drawn.length} drawings are shown`);
    else if (marks === 0) problems.push(`${figure.dataset.chart}: nothing is drawn`);
    for (const mark of drawn.flatMap(svg => [...svg.querySelectorAll('.line, .fill')])) {
      const style = getComputedStyle(mark);
      const paint = mark.classList.contains('line') ? style.stroke : style.fill;
      if (paint === 'none' || paint === style.getPropertyValue('--page')) problems.push(`${figure.dataset.chart}: an invisible mark`);
    }
    return figure.dataset.chart;
  });
  // Each line of a text has its own box.
  const boxes = [];
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (walker.nextNode()) {
    const node = walker.currentNode, parent = node.parentElement;
    if (!node.data.trim() || !shown(parent) || parent.closest('script, style, title')) continue;
    const range = document.createRange();
    range.selectNodeContents(node);
    for (const box of range.getClientRects()) {
      // Glyphs are less high than their line box.
      const trim = box.height * 0.22;
      boxes.push({node, text: node.data.trim().slice(0, 40), left: box.left, right: box.right,
        top: box.top + scrollY + trim, bottom: box.bottom + scrollY - trim, scrolls: !!parent.closest('.scroll'),
        svg: parent.closest('svg')});
    }
  }
  boxes.sort((one, two) => one.top - two.top);
  boxes.forEach((one, place) => {
    if (!one.scrolls && (one.left < -0.5 || one.right > innerWidth + 0.5)) problems.push(`cut off at the side: ${one.text}`);
    if (one.svg) {
      const frame = one.svg.getBoundingClientRect();
      if (one.left < frame.left - 1 || one.right > frame.right + 1) problems.push(`outside of its chart: ${one.text}`);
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
  const metrics = [...document.querySelectorAll('[data-path]')].map(element => ({...element.dataset, text: element.textContent}));
  return {text: document.body.innerText, problems, charts, metrics, result: document.getElementById('result')?.textContent,
    status: document.getElementById('verdict')?.dataset.status};
})()
"""

UNITS = {"": 1, "B": 1, "B/s": 1, "bit/s": 1, "s": 1, "ms": 1e-3, "µs": 1e-6, "%": 0.01}
for power, prefix in enumerate("kMGTP", start=1):
    for unit in ("B", "B/s", "bit/s"):
        UNITS[prefix + unit] = 1000**power
# The factors from units of result.json to the units above.
OWN = {"micros": 1e-6}


def wrong_metrics(metrics: list[dict], result: dict) -> list[str]:
    """Returns an error for each metric of the page that differs from result.json."""
    wrong = []
    for metric in metrics:
        names = [variant["name"] for variant in result["variants"]]
        value = result["variants"][names.index(metric["variant"]) if "cell" in metric else int(metric["variant"])]
        where = f"{value['name']} {metric['path']}"
        for key in metric["path"].split("."):
            value = value[int(key)] if isinstance(value, list) else value[key]
        if float(metric["value"]) != float(value):
            wrong.append(f"{where} is {metric['value']}, but {value} in result.json")
        if "unit" in metric:
            number, _, unit = metric["text"].partition("±")[0].replace("!", "").replace(">", "").strip().replace(",", "").partition(" ")
            shown, expected = float(number) * UNITS[unit], value * OWN.get(metric["unit"], 1)
            # The page shows three significant digits, or three decimals.
            if abs(shown - expected) > max(0.0051 * abs(expected), 0.00051 * UNITS[unit]):
                wrong.append(f"{where} reads {metric['text']}, but is {value} in result.json")
    return wrong


def wrong_means(metrics: list[dict], index: dict) -> list[str]:
    """Returns an error for each metric that is not the mean over the valid runs of its cell, or over all runs if none is valid."""
    wrong = []
    for metric in metrics:
        own = [variant for run in index["runs"] if run["cell"] == metric["cell"]
               for variant in run["variants"] if variant["name"] == metric["variant"]]
        valid = [variant for variant in own if variant["verdict"] == "valid"] or own
        expected = statistics.fmean(v["metrics"][metric["path"]] for v in valid if metric["path"] in v["metrics"])
        if not math.isclose(float(metric["value"]), expected, rel_tol=1e-12):
            wrong.append(f"{metric['cell']} {metric['path']} is {metric['value']}, but {expected} by index.json")
    return wrong


def wrong_in_result(page: dict, result: dict) -> list[str]:
    """Returns the differences between a report and its result."""
    wrong = wrong_metrics(page["metrics"], result)
    if json.loads(page["result"]) != result:
        wrong.append("the embedded result differs from result.json")
    if page["status"] != result["verdict"]["status"]:
        wrong.append(f"the page shows the verdict {page['status']}")
    return wrong


def wrong_rates(page: dict, load: dict) -> list[str]:
    """Returns an error for each sustained rate that the page of a load test lacks."""
    rates = [f"{variant['sustained_writes_per_second']:,g} writes/s" for variant in load["variants"]]
    return [f"the page lacks {rate}" for rate in rates if rate not in page["text"]]


def check(browser: Browser, directory: pathlib.Path, kinds: list[str], screenshots: pathlib.Path | None) -> list[str]:
    many = (directory / "index.json").exists()
    shown, source, wrong = ("index.html", "index.json", lambda page, index: wrong_means(page["metrics"], index)) if many \
        else ("report.html", "result.json", wrong_in_result)
    if (directory / "load.json").exists():
        source, wrong = "load.json", wrong_rates
    url = (directory / shown).resolve().as_uri()
    data = json.loads((directory / source).read_text(encoding="utf-8"))
    problems = []
    for width, scheme in VIEWS:
        browser.open(url, width, scheme)
        page = browser.evaluate(INSPECTION)
        found = page["problems"] + browser.complaints(url) + wrong(page, data)
        found += [f"there is no chart {kind}" for kind in kinds if kind not in page["charts"]]
        if len(page["metrics"]) < 5 and source != "load.json" and "diff_answer" not in data:
            found.append(f"the page has only {len(page['metrics'])} metrics")
        problems += [f"{directory.name} at {width} px, {scheme}: {problem}" for problem in found]
        print(f"{directory.name} at {width} px, {scheme}: {len(page['charts'])} charts, {len(page['metrics'])} metrics, "
              f"{len(found)} problems")
        if screenshots:
            browser.screenshot(screenshots / f"{directory.name}-{width}-{scheme}.png", width)
    if screenshots:
        browser.print(screenshots / f"{directory.name}.pdf")
    return problems


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    arguments.add_argument("--screenshots", type=pathlib.Path, help="save screenshots, and the page as PDF, in this directory")
    arguments.add_argument("--charts", default="", help="kinds of charts that must exist, separated by commas")
    arguments.add_argument("directories", nargs="+", type=pathlib.Path)
    given = arguments.parse_args()
    if given.screenshots:
        given.screenshots.mkdir(parents=True, exist_ok=True)
    kinds = [kind for kind in given.charts.split(",") if kind]
    browser = Browser()
    try:
        problems = [p for directory in given.directories for p in check(browser, directory, kinds, given.screenshots)]
    finally:
        browser.close()
    for problem in problems:
        print(problem, file=sys.stderr)
    sys.exit(1 if problems else 0)


if __name__ == "__main__":
    main()
