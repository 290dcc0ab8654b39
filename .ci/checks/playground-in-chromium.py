#!/usr/bin/env python3
"""Checks the web page with the simulator in a headless Chromium.

usage: playground-in-chromium.py [--screenshots DIR] [--program RUMORMILL] SITE

SITE is the folder that scripts/playground.sh makes. The script checks that

- runs in the page have the same event hash and the same metrics as those of the program;
- the first frame appears, and the console shows no error;
- a click on a node opens its menu, which crashes the node and tells its story;
- the page fits into the window, at two widths, in light and dark colours;
- the page of `rumormill view` works too, and can open at a time and with a node;
- the page marks cuts and false deaths below its slider;
- `run --watch` shows real nodes until the run ends.

It needs Chromium and the Python package websocket-client.
"""

import argparse
import functools
import http.server
import json
import math
import pathlib
import re
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse

from chromium import Browser

RUNS = [(preset, protocol, nodes)
        for preset in ("crash", "writes") for protocol in ("rumormill", "memberlist") for nodes in (100, 1000)]

# These values depend on the machine and the build, not on the simulated cluster.
MACHINE_METRICS = ["wall_seconds", "cpu_seconds", "machine_busy_share", "foreign_share", "swapped_in_pages",
              "memory_stalled_share", "memory_available_bytes", "peak_rss_bytes"]

# Runs a scenario in a worker of the page, and returns its last message.
RUN = """
(async scenario => {
  const module = await WebAssembly.compileStreaming(fetch('rumormill_web_bg.wasm'));
  const worker = new Worker('worker.js', {type: 'module'});
  const began = performance.now();
  const last = await new Promise(done => {
    worker.onmessage = ({data}) => { if (data.result || data.problem) done(data); };
    worker.onerror = ({message}) => done({problem: message});
    worker.postMessage({module, scenario});
  });
  worker.terminate();
  return {...last, report: undefined, seconds: (performance.now() - began) / 1000};
})
"""

# A small cluster, in which the others soon declare a crashed node dead.
CLICKED = """on = "sim"
protocol = "memberlist"
[cluster]
nodes = 20
[phases]
warm_up = "0s"
measure = "40s"
"""

CUT = """protocol = "consul"
cluster.nodes = 20
topology = "three-zones"
phases = { measure = "40s" }
fault = [{ at = "2s", kind = "partition", nodes = 3, for = "28s" }]
"""

FASTEST = """
(speed => { speed.value = speed.options[speed.length - 1].value; speed.dispatchEvent(new Event('change')); })
(document.getElementById('speed'))
"""


class Server(http.server.ThreadingHTTPServer):
    """Serves a folder on the loopback interface."""

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(("127.0.0.1", 0), functools.partial(Quiet, directory=folder))
        self.url = f"http://127.0.0.1:{self.server_port}/"
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Quiet(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_) -> None:
        pass


def metrics(result: dict) -> dict:
    """The parts of a result that must be the same everywhere."""
    [variant] = result["variants"]
    return {key: value for key, value in variant.items() if key not in MACHINE_METRICS}


def differences(here, there, path: str = "") -> list[str]:
    """The paths at which two values differ."""
    if isinstance(here, dict) and isinstance(there, dict):
        return [line for key in sorted(here.keys() | there.keys())
                for line in differences(here.get(key), there.get(key), f"{path}.{key}")]
    # The browser's logarithms and powers can differ in the last digit.
    if isinstance(here, float) and isinstance(there, float) and math.isclose(here, there, rel_tol=1e-12):
        return []
    return [] if here == there else [f"{path.lstrip('.')} is {here} in the page, and {there} in the program"]


def same_runs(browser: Browser, program: str) -> list[str]:
    problems = []
    for preset, protocol, nodes in RUNS:
        name = f"{preset} with {protocol} and {nodes} nodes"
        command = [program, "run", "--preset", preset, "--protocol", protocol, "--nodes", str(nodes), "--seconds", "10",
                   "--on", "sim"]
        scenario = subprocess.run([*command, "--print"], check=True, capture_output=True, text=True).stdout
        # Exit code 3 means that the result is not valid. It must be the same all the same.
        native = json.loads(subprocess.run([*command, "--json", "--quiet"], capture_output=True, text=True).stdout)
        page = browser.evaluate(f"{RUN}({json.dumps(scenario)})")
        if "problem" in page:
            problems.append(f"{name}: {page['problem']}")
            continue
        found = differences(metrics(page["result"]), metrics(native))
        problems += [f"{name}: {difference}" for difference in found]
        simulated = page["result"]["variants"][0]["measured_seconds"]
        print(f"{name}: {len(found)} differences, event hash {metrics(native)['event_hash']}, {page['seconds']:.1f} s "
              f"for {simulated:.0f} s and more, {page['memory'] / 1e6:.0f} MB")
    return problems


def wait_for(browser: Browser, expression: str, seconds: float) -> bool:
    """Whether a JavaScript expression becomes true in time."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        if browser.evaluate(expression):
            return True
        time.sleep(0.05)
    return False


def click(browser: Browser, selector: str) -> None:
    """Clicks the centre of an element."""
    element = f"document.querySelector('{selector}')"
    browser.evaluate(f"{element}.scrollIntoView({{block: 'nearest'}})")
    x, y = browser.evaluate(f"(box => [box.x + box.width / 2, box.y + box.height / 2])({element}.getBoundingClientRect())")
    for kind in ("mousePressed", "mouseReleased"):
        browser.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1)


def text(browser: Browser, selector: str) -> str:
    return browser.evaluate(f"document.querySelector('{selector}').textContent")


def too_wide(browser: Browser, width: int) -> list[str]:
    over = browser.evaluate("document.documentElement.scrollWidth - innerWidth")
    return [f"the page is {over} px wider than a window of {width} px"] if over > 0 else []


def click_a_node(browser: Browser, url: str, width: int, screenshots: pathlib.Path | None) -> list[str]:
    browser.open(url + "#" + urllib.parse.urlencode({"scenario": CLICKED}), width, "light")
    if not wait_for(browser, "document.getElementById('time')?.value > 0", 30):
        return ["the cluster does not run"]
    click(browser, "canvas")
    if not (clicked := re.fullmatch(r"Node (\d+) runs\.", text(browser, "#state"))):
        return [f"the menu of a clicked node says: {text(browser, '#state')}"]
    click(browser, "#stop")
    browser.evaluate(FASTEST)
    if not wait_for(browser, "/^node \\d+ by all$/.test(document.querySelector('[data-metric=dead]').textContent)", 60):
        return [f"after a crash, the others do not declare the node dead: {text(browser, '[data-metric=dead]')}"]
    click(browser, "canvas")
    click(browser, "#tell")
    if not wait_for(browser, "document.getElementById('diagram').naturalWidth > 0", 60):
        return [f"the page shows no diagram of a story: {text(browser, '#steps')}"]
    story = text(browser, "#steps")
    if not re.search(rf"n{clicked[1]} crashes\n(.*\n)*.* dead", story):
        return [f"the story of a crashed node lacks its crash or its detection: {story}"]
    print("a clicked node crashes, all others declare it dead, and its story says so")
    if screenshots:
        browser.screenshot(screenshots / f"story-{width}.png", width)
    return too_wide(browser, width)


def serve(program: str, *arguments: str) -> tuple[subprocess.Popen, str]:
    """Starts a command that serves a page. Returns its process and the address."""
    process = subprocess.Popen([program, *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    for line in process.stdout:
        if found := re.search(r"http://\S+/", line):
            return process, found[0]
    sys.exit(f"rumormill {' '.join(arguments)} serves no page")


def view(browser: Browser, program: str, screenshots: pathlib.Path | None) -> list[str]:
    process, url = serve(program, "view")
    problems = click_a_node(browser, url, 1280, screenshots) + browser.complaints(url)
    process.terminate()
    process.wait()
    return problems


def view_at(browser: Browser, program: str) -> list[str]:
    process, url = serve(program, "view", "--preset", "idle", "--at", "5s", "--node", "7")
    browser.open(url, 1280, "light")
    is_open = wait_for(browser, "document.getElementById('menu').matches(':popover-open')", 60)
    shown = [text(browser, selector) for selector in ("#clock", "#play", "#state")]
    browser.evaluate("(list => { list.value = 'aws-6'; list.dispatchEvent(new Event('change')); })(document.getElementById('topology'))")
    has_regions = wait_for(browser, "/^Node 7 in us-east-2 runs/.test(document.getElementById('state').textContent)", 60)
    region = text(browser, "#state")
    process.terminate()
    process.wait()
    if not is_open or shown != ["5.00 s", "Play", "Node 7 runs."]:
        return [f"with --at 5s --node 7, the page shows {shown}"]
    if not has_regions:
        return [f"with the regions of aws-6, the page says about node 7: {region}"]
    print("the page opens at a time, with a node, and shows its region")
    return []


def view_cut(browser: Browser, program: str) -> list[str]:
    """Opens a run in the middle of a cut. The cut nodes soon declare the others dead."""
    with tempfile.TemporaryDirectory() as home:
        scenario = pathlib.Path(home, "cut.toml")
        scenario.write_text(CUT, encoding="utf-8")
        process, url = serve(program, "view", str(scenario), "--at", "15s")
        browser.open(url, 1280, "light")
        marks = "['cut', 'death'].every(kind => document.querySelector(`#marks .${kind}`))"
        has_marks = wait_for(browser, marks, 60)
        news, address = text(browser, "[data-metric=news]"), browser.evaluate("decodeURIComponent(location.hash)")
        process.terminate()
        process.wait()
    if not has_marks or "3 nodes and all others cannot reach each other until 30 s" not in news or "partition" not in address:
        return [f"in a cut, the page says \"{news}\", and its address is {address[:80]}"]
    print("the page marks a cut and false deaths, and its address contains the scenario")
    return []


def watch(browser: Browser, program: str) -> list[str]:
    with tempfile.TemporaryDirectory() as home:
        process, url = serve(program, "run", "--preset", "writes", "--nodes", "10", "--seconds", "5", "--quiet", "--watch",
                             "--out", f"{home}/run")
        browser.open(url, 1280, "light")
        shown = wait_for(browser, "/10 of 10 nodes know it/.test(document.querySelector('[data-metric=news]')?.textContent)", 60)
        process.stdout.read()
        process.wait()
    if not shown:
        return ["the page of a run does not show its writes"]
    if not wait_for(browser, "document.getElementById('news').textContent === 'The run has ended.'", 10):
        return ["the page of a run does not say that the run has ended"]
    print("the page shows a run of real nodes until it ends")
    return []


def look(browser: Browser, url: str, screenshots: pathlib.Path | None) -> list[str]:
    problems = []
    for width in (1280, 360):
        for scheme in ("light", "dark"):
            began = time.monotonic()
            browser.open(url, width, scheme)
            if not wait_for(browser, "document.getElementById('time')?.value > 0", 30):
                problems.append(f"no frame at {width} px")
            print(f"{width} px, {scheme}: first frame after {time.monotonic() - began:.1f} s")
            problems += too_wide(browser, width) + browser.complaints(url)
            if screenshots:
                time.sleep(1.5)
                browser.screenshot(screenshots / f"playground-{width}-{scheme}.png", width)
    return problems


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    arguments.add_argument("--screenshots", type=pathlib.Path, help="save screenshots in this directory")
    arguments.add_argument("--program", default="target/release/rumormill", help="the program to compare with")
    arguments.add_argument("site", type=pathlib.Path)
    given = arguments.parse_args()
    if given.screenshots:
        given.screenshots.mkdir(parents=True, exist_ok=True)
    browser, server = Browser(), Server(given.site)
    try:
        problems = look(browser, server.url, given.screenshots)
        problems += click_a_node(browser, server.url, 360, given.screenshots)
        problems += same_runs(browser, given.program)
        problems += view(browser, given.program, given.screenshots)
        problems += view_at(browser, given.program)
        problems += view_cut(browser, given.program)
        problems += watch(browser, given.program)
    finally:
        browser.close()
        server.shutdown()
    for problem in problems:
        print(problem, file=sys.stderr)
    sys.exit(1 if problems else 0)


if __name__ == "__main__":
    main()
