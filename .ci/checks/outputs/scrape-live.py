#!/usr/bin/env python3
"""Lets Prometheus scrape a running test, and compares the answers to its queries with the summary.

usage: scrape-live.py RUMORMILL

Needs `prometheus` and `promtool` in PATH.
"""

import contextlib
import json
import math
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
import results

WRITES_PER_SECOND = 50
# Latencies come from the link delay and the timers rather than from the speed of the machine. The cluster is
# idle for the last 10 s, so that the last scrape has seen every write and crash.
SCENARIO = f"""
cluster.nodes = 10
network.latency = "50ms"
phases.warm_up = "3s"
workload.writes_per_second = 0
stage = [
    {{ duration = "15s", writes_per_second = {WRITES_PER_SECOND} }},
    {{ duration = "10s", writes_per_second = 0 }},
]
fault = [{{ at = "5s", kind = "crash", nodes = 1 }}]
"""

# The query for each metric of the summary.
MEDIANS = {
    f"{name}-p50": f"histogram_quantile(0.5, last_over_time(rumormill_live_{name}_seconds_bucket[5m]))"
    for name in ("convergence", "detection")
}
WRITE_RATE = "quantile_over_time(0.5, (rumormill_live_offered_writes_per_second > 0)[5m:1s])"
TOLERANCE = 0.25


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


def get(url):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=10) as response:
        return response.read().decode()


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def query(server, expression):
    answer = json.loads(get(f"http://{server}/api/v1/query?" + urllib.parse.urlencode({"query": expression})))
    series = answer["data"]["result"]
    return float(series[0]["value"][1]) if series else math.nan


def main():
    server = f"127.0.0.1:{free_port()}"
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        home = pathlib.Path(directory)
        (home / "scenario.toml").write_text(SCENARIO)
        command = [sys.argv[1], *"run scenario.toml --clock real --watch --quiet --out result".split()]
        test = stack.enter_context(running(command, cwd=home, stderr=subprocess.PIPE))
        target = next(found[1] for line in test.stderr if (found := re.search(r"http://(\S+)/", line)))

        job = {"job_name": "rumormill", "scrape_interval": "1s", "static_configs": [{"targets": [target]}]}
        (home / "prometheus.yml").write_text(json.dumps({"scrape_configs": [job]}))
        command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data"]
        command += [f"--web.listen-address={server}", "--log.level=error"]
        stack.enter_context(running(command, cwd=home))

        exposition = ""
        while test.poll() is None and not (home / "result/report.html").exists():
            with contextlib.suppress(OSError):
                exposition = get(f"http://{target}/metrics") or exposition
            time.sleep(0.5)
        subprocess.run(["promtool", "check", "metrics"], input=exposition, text=True, check=True)

        [row] = results.summary(home / "result")["rows"]
        pairs = {name: (query(server, text), row["metrics"][name]) for name, text in MEDIANS.items()}
        pairs["write rate"] = query(server, WRITE_RATE), WRITES_PER_SECOND

    for name, (live, expected) in pairs.items():
        print(f"{name}: Prometheus has {live:.3g}, expected {expected:.3g}")
    return 0 if all(abs(live / expected - 1) <= TOLERANCE for live, expected in pairs.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
