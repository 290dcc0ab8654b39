#!/usr/bin/env python3
"""Tests the `--watch` page in headless Chromium.

usage: watch-in-chromium.py [--screenshots DIR] [--program RUMORMILL]

Requires Chromium and the Python package websocket-client.
"""

import argparse
import contextlib
import pathlib
import re
import subprocess
import sys
import tempfile
import time

from chromium import Browser

# The test stops this run as soon as it has seen enough.
FAULTS = """
cluster.nodes = 10
topology = "three-zones"
phases = { warm_up = "0s", measure = "120s" }
write = [{ at = "100ms" }]
fault = [
    { at = "3s", kind = "crash", nodes = [7] },
    { at = "4s", kind = "partition", nodes = [1, 2, 3], for = "100s" },
]
"""

WRITES = """
phases = { warm_up = "0s", measure = "5s" }
write = [{ at = "100ms" }]
"""


def wait_for(browser: Browser, expression: str) -> None:
    """Fails unless a JavaScript expression becomes true within a minute."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        # Evaluation fails while the page is reloading.
        with contextlib.suppress(RuntimeError):
            if browser.evaluate(expression):
                return
        time.sleep(0.05)
    sys.exit(
        f"timed out waiting for {expression}; the page says:\n{browser.evaluate('document.body.innerText')}"
    )


def wait_for_text(browser: Browser, selector: str, pattern: str) -> None:
    wait_for(browser, f"/{pattern}/.test(document.querySelector('{selector}').textContent)")


def enter(browser: Browser, selector: str, value: int, event: str) -> None:
    element = f"document.querySelector('{selector}')"
    browser.evaluate(f"{element}.value = {value}; {element}.dispatchEvent(new Event('{event}'))")


def click(browser: Browser, selector: str) -> None:
    """Clicks the center of an element."""
    element = f"document.querySelector('{selector}')"
    browser.evaluate(f"{element}.scrollIntoView({{block: 'nearest'}})")
    x, y = browser.evaluate(
        f"(box => [box.x + box.width / 2, box.y + box.height / 2])({element}.getBoundingClientRect())"
    )
    for kind in ("mousePressed", "mouseReleased"):
        browser.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1)


@contextlib.contextmanager
def watch(program: str, scenario: str, *options: str):
    """Runs a scenario in real time with --watch, and yields the page's URL."""
    with tempfile.TemporaryDirectory() as home:
        file = pathlib.Path(home, "watched.toml")
        file.write_text(scenario, encoding="utf-8")
        command = [
            program, "run", file, *options, "--clock", "real", "--quiet", "--watch", "--out", f"{home}/run",
        ]  # fmt: skip
        with subprocess.Popen(
            command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True
        ) as process:
            try:
                for line in process.stderr:
                    if url := re.search(r"http://\S+/", line):
                        yield url[0]
                        return
                    print(line, end="", file=sys.stderr)
                sys.exit("rumormill did not serve a page")
            finally:
                process.kill()


def check_faults(browser: Browser, url: str) -> None:
    browser.open(url, 1280, "light")
    wait_for_text(browser, "[data-metric=news]", "3 nodes and all others cannot reach each other until 104 s")
    wait_for(
        browser, "['cut', 'death'].every(kind => document.querySelector(`#marks .${kind}`)?.offsetLeft > 0)"
    )
    click(browser, "canvas")
    wait_for_text(browser, "#menu:popover-open", r"Node \d in [abc] ")
    enter(browser, "#node", 7, "change")
    wait_for_text(browser, "#state", "Node 7 in . does not run.*Believed dead")
    if errors := browser.errors(url):
        sys.exit("\n".join(errors))
    print("the page shows zones, a crash, a partition and false positives")


def check_reloads(browser: Browser, url: str, screenshots: pathlib.Path | None) -> None:
    for width in (1280, 360):
        for scheme in ("light", "dark"):
            browser.open(url, width, scheme)
            wait_for_text(browser, "[data-metric=news]", "9 of 9 nodes know it")
            if browser.evaluate("document.documentElement.scrollWidth") > width:
                sys.exit(f"the page overflows a {width} px window")
            if errors := browser.errors(url):
                sys.exit("\n".join(errors))
            if screenshots:
                browser.screenshot(screenshots / f"watch-{width}-{scheme}.png", width)

    enter(browser, "#time", 0, "input")
    wait_for_text(browser, "[data-metric=news]", "No news yet")
    print("the page keeps its history across reloads, rewinds, and fits wide and narrow windows")


def check_sweep(browser: Browser, url: str) -> None:
    browser.open(url, 1280, "light")
    wait_for_text(browser, "[data-metric=news]", "5 of 5 nodes know it")
    wait_for_text(browser, "[data-metric=news]", "10 of 10 nodes know it")
    wait_for_text(browser, "#news", "The run has ended")
    print("the page follows a sweep to its end")


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    arguments.add_argument("--screenshots", type=pathlib.Path, help="save screenshots in this directory")
    arguments.add_argument("--program", default="target/release/rumormill", help="the binary to test")
    given = arguments.parse_args()

    if given.screenshots:
        given.screenshots.mkdir(parents=True, exist_ok=True)
    with contextlib.closing(Browser()) as browser:
        with watch(given.program, FAULTS) as url:
            check_faults(browser, url)
            check_reloads(browser, url, given.screenshots)
        with watch(given.program, WRITES, "--nodes", "5,10") as url:
            check_sweep(browser, url)


if __name__ == "__main__":
    main()
