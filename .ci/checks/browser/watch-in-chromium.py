#!/usr/bin/env python3
"""Tests the `--watch` page in headless Chromium.

usage: watch-in-chromium.py [--screenshots DIR] [--program RUMORMILL]

Requires Chromium and the Python package websocket-client.
"""

import argparse
import contextlib
import csv
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import time

from chromium import Browser

# The `name` key rejects this, but it can name a scenario file or come from a stranger's result.
HOSTILE = "<img src=x onerror=hacked=1>"

CRASH = """
name = "watched"
cluster.nodes = 10
workload.writes_per_second = 20
phases = { warm_up = "1s", measure = "20s" }
fault = [{ at = "8s", kind = "crash", nodes = [7] }]
"""

TIMELINE = "[data-chart=timeline] .wide svg"
# The time, phase and values of each sample on the timeline.
SAMPLES = f"JSON.parse(document.querySelector('{TIMELINE} metadata').textContent).tracks[0].rows"

CARDS = ["bandwidth-mean", "convergence-p50", "detection-p50"]
UNITS = {"": 1, "B/s": 1, "kB/s": 1e3, "s": 1, "ms": 1e-3, "µs": 1e-6}


def wait_for_text(browser: Browser, selector: str, pattern: str) -> None:
    browser.wait_until(f"/{pattern}/.test(document.querySelector('{selector}').textContent)")


def expect(condition, problem: str) -> None:
    if not condition:
        sys.exit(problem)


@contextlib.contextmanager
def watch(program: str, scenario: str, *options: str):
    """Runs a scenario with --watch, and yields the page's URL and the result directory."""
    with tempfile.TemporaryDirectory() as home:
        file, out = pathlib.Path(home, f"{HOSTILE}.toml"), pathlib.Path(home, "result")
        file.write_text(scenario, encoding="utf-8")
        command = [program, "run", file, *options, "--quiet", "--watch", "--out", out]
        with subprocess.Popen(
            command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True
        ) as process:
            try:
                for line in process.stderr:
                    if url := re.search(r"http://\S+/", line):
                        yield url[0], out
                        return
                    print(line, end="", file=sys.stderr)
                sys.exit("rumormill did not serve a page")
            finally:
                process.kill()


def history(browser: Browser) -> list:
    return [row[2:] for row in browser.evaluate(SAMPLES) if row[3] == "measure"]


def check_live_run(browser: Browser, url: str, screenshots: pathlib.Path | None) -> None:
    browser.open(url, 1280, "light")
    browser.wait_until(f"{SAMPLES}.some(row => row[3] === 'measure')")
    early = history(browser)
    wait_for_text(browser, TIMELINE, "crash of 1 node at 8 s")
    later = history(browser)
    expect(len(later) > len(early), "the timeline did not grow")

    browser.open(url, 1280, "light")
    expect(history(browser)[: len(later)] == later, "the reload lost history")
    expect(HOSTILE in browser.evaluate("document.querySelector('header').textContent"), "the name is missing")

    browser.click(TIMELINE)
    wait_for_text(browser, "#tooltip:not([hidden])", "offered.*p99.*bandwidth.*peak.*suspected.*CPU.*memory")
    if screenshots:
        browser.screenshot(screenshots / "watch.png", 1280)
    print("the timeline grows, shows the crash, survives a reload and has a tooltip")


def check_final_report(browser: Browser, url: str, out: pathlib.Path) -> None:
    wait_for_text(browser, "#status", "OK|INVALID")
    with open(out / "summary.csv", encoding="utf-8") as file:
        (row,) = csv.DictReader(file)

    for column in CARDS:
        text = browser.evaluate(f"document.querySelector('[data-metric={column}] .big').textContent")
        number, unit = re.search(r"([\d.]+) (k?B/s|[mµ]?s|)", text).groups()
        shown = float(number) * UNITS[unit]
        expect(abs(shown - float(row[column])) <= 0.01 * shown, f"{column} is {shown}, not {row[column]}")

    expect(
        str(out / "report.html") in browser.evaluate("document.body.innerText"),
        "the page doesn't say where it is",
    )
    expect(browser.evaluate("typeof hacked") == "undefined", "the scenario's name ran a script")
    expect(not browser.errors(url), "\n".join(browser.errors(url)))
    print("the tab ends with the numbers of summary.csv, and the hostile name runs no script")


def check_hostile_result(browser: Browser, program: str, out: pathlib.Path) -> None:
    name = f"</title></metadata></svg></script>{HOSTILE}"
    for file in [out / "summary.json", *out.glob("*/result.json")]:
        text = file.read_text(encoding="utf-8")
        file.write_text(re.sub('"(watched|delta)"', json.dumps(name), text), encoding="utf-8")
    (out / "report.html").unlink()
    subprocess.run([program, "report", out], check=True, stdout=subprocess.DEVNULL)

    url = (out / "report.html").as_uri()
    browser.open(url, 1280, "light")
    browser.click(TIMELINE)
    wait_for_text(browser, "#tooltip", "onerror")
    expect(name in browser.evaluate("document.title"), "the name is missing")
    expect(browser.evaluate("document.images.length") == 0, "the name became an element")
    expect(not browser.errors(url), "\n".join(browser.errors(url)))
    print("hostile names in a saved result stay text")


def check_legend(browser: Browser, url: str, screenshots: pathlib.Path | None) -> None:
    def is_drawn(color):
        return f"document.querySelector('{TIMELINE} path.{color}').checkVisibility()"

    browser.open(url, 1280, "dark")
    browser.wait_until(f"{is_drawn('s2')} && {is_drawn('s0')}")
    if screenshots:
        browser.screenshot(screenshots / "watch-parallel.png", 1280)

    # Updates arrive while the mouse button is down.
    browser.click(".legend button", hold_seconds=2.5)
    browser.evaluate("window.clicked = document.activeElement")
    browser.evaluate("getSelection().selectAllChildren(document.querySelector('#conditions dd'))")
    selected = browser.evaluate("getSelection().toString()")

    for is_offline, status in ((True, "DISCONNECTED"), (False, "RUNNING")):
        browser.call(
            "Network.emulateNetworkConditions",
            offline=is_offline,
            latency=0,
            downloadThroughput=-1,
            uploadThroughput=-1,
        )
        wait_for_text(browser, "#status", status)
        time.sleep(2)

    browser.wait_until(f"!{is_drawn('s2')} && {is_drawn('s0')}")
    expect(
        browser.evaluate("document.activeElement === clicked && clicked.matches('button')"), "the focus moved"
    )
    expect(selected and browser.evaluate("getSelection().toString()") == selected, "the selection is gone")
    print("a click, the focus and selected text survive updates and two seconds offline")


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    arguments.add_argument("--screenshots", type=pathlib.Path, help="save screenshots in this directory")
    arguments.add_argument("--program", default="target/release/rumormill", help="the binary to test")
    given = arguments.parse_args()

    if given.screenshots:
        given.screenshots.mkdir(parents=True, exist_ok=True)
    with contextlib.closing(Browser()) as browser:
        with watch(given.program, CRASH, "--clock", "real") as (url, out):
            check_live_run(browser, url, given.screenshots)
            check_final_report(browser, url, out)
            check_hostile_result(browser, given.program, out)

        # This is killed long before it ends.
        options = "--sync digest,delta --on sim --nodes 200 --rate 5 --duration 8h --repetitions 1 --jobs 2"
        with watch(given.program, "", *options.split()) as (url, _):
            check_legend(browser, url, given.screenshots)
        wait_for_text(browser, "#status", "DISCONNECTED")


if __name__ == "__main__":
    main()
