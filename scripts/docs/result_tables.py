"""Markdown tables of the results in bench-results/, which update-docs.py inserts into the pages."""

import csv
import itertools
import json
import pathlib
import re
import statistics
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))

import criterion_data

SAVED = pathlib.Path(__file__).resolve().parents[2] / "bench-results"

# The files that the current table has read, relative to SAVED.
sources = []


def read_text(name):
    sources.append(name)
    return (SAVED / name).read_text()


def read_json(name):
    return json.loads(read_text(name))


def read_csv(name):
    return list(csv.DictReader(read_text(name).splitlines()))


def read_valid(result):
    """A result's summary.json. Failed, invalid and unfinished results must not be quoted."""
    summary = read_json(f"{result}/summary.json")
    if summary["status"] not in ("OK", "PASS"):
        raise ValueError(f"bench-results/{result} is not a complete, valid result")
    return summary


def summary_rows(result):
    return read_valid(result)["rows"]


def significant(value):
    """Three significant digits, as in rumormill's own output."""
    return f"{value:,.0f}" if value >= 99.95 else f"{value:#.3g}"


def size(count):
    for factor, unit in ((1e15, "PB"), (1e12, "TB"), (1e9, "GB"), (1e6, "MB"), (1e3, "kB")):
        if count >= factor:
            return f"{significant(count / factor)} {unit}"
    return f"{significant(count)} B"


def bandwidth(bytes_per_second):
    return f"{size(bytes_per_second)}/s"


def duration(seconds):
    return f"{significant(seconds)} s" if seconds >= 1 else f"{significant(seconds * 1e3)} ms"


def rate_per_node(writes_per_second, nodes):
    """A node's share of the writes, in the shortest unit of time that has at least one."""
    for seconds, unit in ((1, "s"), (60, "min"), (3_600, "h")):
        if (count := writes_per_second / nodes * seconds) >= 1 or unit == "h":
            return f"{count:.3g}/{unit} per node"


def table(head, rows):
    lines = [head, ["---", *["--:"] * (len(head) - 1)], *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def versus(label, show, reference, value):
    """A row with two values and their relative difference."""
    change = value / reference - 1
    percent = f"{change:+.1%}".replace("-", "−") if round(change, 3) else "0.0%"
    return [label, show(reference), show(value), percent]


METRICS = {
    "bandwidth-mean": ("Bandwidth per node", bandwidth),
    "packets": ("Packets per node per second", significant),
    "convergence-p50": ("Median convergence latency", duration),
    "detection-p50": ("Median detection latency", duration),
}
VERSUS_HEAD = ["Metric", "Real", "Simulated", "Difference"]


def real_versus_simulated(real, simulated):
    real, simulated = real["metrics"], simulated["metrics"]
    return [
        versus(label, show, real[name], simulated[name])
        for name, (label, show) in METRICS.items()
        if name in real and name in simulated
    ]


def ratios():
    sent = {}
    for row in summary_rows("rates"):
        workload = row["conditions"]["workload"]
        key = workload["writes_per_second"], workload["state_bytes_per_node"], row["variant"]
        sent[key] = row["metrics"]["bandwidth-mean"]

    rates = sorted({rate for rate, _, _ in sent})
    states = sorted({state for _, state, _ in sent}, reverse=True)
    rows = []
    for variant, state in itertools.product(("delta", "delta-tree"), states):
        factors = (sent[rate, state, "full"] / sent[rate, state, variant] for rate in rates)
        rows.append(
            [f"`full` / `{variant}`", size(state), *(f"{significant(factor)}×" for factor in factors)]
        )

    nodes = row["conditions"]["nodes"]
    columns = (
        f"{rate:,.0f} {'write' if rate == 1 else 'writes'}/s<br>({rate_per_node(rate, nodes)})"
        for rate in rates
    )
    return table(["Bandwidth ratio", "State per node", *columns], rows)


# The largest clusters take so long that each is a result of its own. These are listed with their write rates.
LARGE_CLUSTERS = {
    "sim-10000": 10.0,
    "compare-10000": "1/min/node",
    "sim-100000/delta": 10.0,
    "sim-100000/delta-tree": 10.0,
}


def all_sizes():
    """The summary of the sweep over cluster sizes, extended by the largest clusters."""
    summary = read_valid("sizes")
    for result, rate in LARGE_CLUSTERS.items():
        large = read_valid(result)
        codes = {warning["code"] for warning in summary["warnings"]}
        summary["warnings"] += [new for new in large["warnings"] if new["code"] not in codes]
        for row in large["rows"]:
            point = {"cluster.nodes": row["conditions"]["nodes"], "workload.writes_per_second": rate}
            summary["rows"].append(row | {"point": point})
    return summary


def sizes(metric, rate):
    _, show = METRICS[metric]
    cells = {}
    for row in all_sizes()["rows"]:
        if str(row["point"]["workload.writes_per_second"]) == rate:
            cells.setdefault(row["conditions"]["nodes"], {})[row["variant"]] = show(row["metrics"][metric])

    variants = next(iter(cells.values()))
    rows = [[f"{nodes:,}", *(values.get(name, "–") for name in variants)] for nodes, values in cells.items()]
    return table(["Nodes", *(f"`{variant}`" for variant in variants)], rows)


def variant_row(result, variant):
    [row] = [row for row in summary_rows(result) if row["variant"] == variant]
    return row


def figure(result, variant, metric):
    """One bandwidth or latency, for use in a sentence."""
    show = bandwidth if metric.startswith("bandwidth") else duration
    return show(variant_row(result, variant)["metrics"][metric])


def memory(result):
    """The peak memory of a result's runs, for use in a sentence."""
    peak = max(run["metrics"]["harness-memory"] for run in read_valid(result)["runs"])
    return f"{peak / 1e9:.1f} GB"


def crash_cost(variant):
    """The additional bytes that a node sends in the measured phase if ten others crash."""
    calm, crash = (variant_row(f"failures/{scenario}", variant) for scenario in ("calm", "crash"))
    added = crash["metrics"]["bandwidth-mean"] - calm["metrics"]["bandwidth-mean"]
    return f"{added * crash['conditions']['measured_seconds'] / 1e3:.0f} kB"


def classic():
    """Each node starts k exchanges per second and answers k more, and sends the whole state in each."""
    by_fanout = {}
    for row in summary_rows("classic"):
        sent = by_fanout.setdefault(int(row["point"]["node.fanout"]), {})
        sent[row["point"]["workload.values"]] = bandwidth(row["metrics"]["bandwidth-mean"])

    nodes, owned = row["conditions"]["nodes"], row["conditions"]["workload"]["state_bytes_per_node"]
    rows = []
    for fanout, sent in by_fanout.items():
        arithmetic = f"2 × {fanout} × {nodes:,} × {owned:,.0f} B = {bandwidth(2 * fanout * nodes * owned)}"
        rows.append([str(fanout), arithmetic, sent["random"], sent["json"]])
    return table(["k", "Calculated", "Simulated, random values", "Simulated, JSON with zstd"], rows)


def capacity():
    rows = []
    for row in summary_rows("compare-10000"):
        metrics = row["metrics"]
        megabits = (significant(metrics[name] * 8 / 1e6) for name in ("bandwidth-mean", "bandwidth-p99"))
        per_day = size(metrics["bandwidth-cluster"] * 86_400)
        rows.append([f"`{row['variant']}`", *megabits, per_day, duration(metrics["convergence-p99"])])
    return table(["Strategy", "Mean Mbit/s", "p99 Mbit/s", "Cluster total per day", "p99 convergence"], rows)


def failures(scenario):
    errors = ("undelivered", "lost-writes")
    rows = [
        [
            f"`{row['variant']}`",
            *(duration(row["metrics"][f"convergence-{name}"]) for name in ("p50", "p99", "max")),
            *(bandwidth(row["metrics"][name]) for name in ("bandwidth-mean", "bandwidth-node-max")),
            f"{significant(row['relative'])}×",
            *(f"{row['metrics'][name]:.0f}" if name in row["metrics"] else "–" for name in errors),
        ]
        for row in summary_rows(f"failures/{scenario}")
    ]
    head = ["Convergence p50", "p99", "Max", "Mean bandwidth", "Busiest node", "Relative"]
    return table(["Strategy", *head, "Undelivered", "Lost"], rows)


def intervals():
    rows = [
        [
            f"`{row['variant']}`",
            f"`{row['point']['node.sync_interval']}`",
            bandwidth(row["metrics"]["bandwidth-mean"]),
            duration(row["metrics"]["convergence-p50"]),
        ]
        for row in summary_rows("intervals")
    ]
    return table(["Strategy", "Sync interval", "Per-node bandwidth", "Median convergence"], rows)


def detection():
    rows = [
        [
            f"{row['point']['network.loss']:.0%}",
            *(duration(row["metrics"][name]) for name in ("first-suspect-p50", "detection-p50")),
            *(f"{row['metrics'][name]:.0f}" for name in ("undetected", "false-positives")),
        ]
        for row in summary_rows("detection")
    ]
    return table(["Packet loss", "First suspicion", "Detection", "Undetected", "False positives"], rows)


def epidemics():
    schedules = {"rounds": "Synchronous rounds", "poisson": "Poisson timers", "periodic": "Periodic timers"}
    rows = []
    for spread in ("push", "push-pull"):
        results = (read_json(f"epidemics/{spread}-{calls}.json") for calls in schedules)
        rows.append([spread, *(f"{result['rounds']:.1f}" for [result] in results)])
    return table(["Mode", *schedules.values()], rows)


def papers():
    """One row for each line of thresholds in examples/papers that ends with `# published: VALUE`."""
    formats = {"bandwidth-mean": bandwidth, "convergence-p50": duration, "reliability": "{:.1%}".format}
    rows = []
    for file in sorted((SAVED.parent / "examples/papers").glob("*.toml")):
        if "# published:" not in file.read_text():
            continue
        summary = read_valid(f"papers/{file.stem}")
        checked = {result["threshold"] for result in summary["thresholds"]}

        for line, published in re.findall(r"(.*) # published: (.*)", file.read_text()):
            thresholds = re.findall(r'"(.*?)"', line)
            if not checked.issuperset(thresholds):
                raise ValueError(f"bench-results/papers/{file.stem} was measured with other thresholds")

            metric = thresholds[0].split()[0]
            show = formats.get(metric, significant)
            measured = ", ".join(show(row["metrics"][metric]) for row in summary["rows"])
            accepted = ", ".join(f"`{threshold.partition(' ')[2]}`" for threshold in thresholds)
            rows.append([f"`{file.stem}`", f"`{metric}`", published, measured, accepted])
    return table(["Experiment", "Metric", "Published", "Measured", "Thresholds"], rows)


def lifeguard_ratio():
    counts = {"off": 0, "all": 0}
    for row in summary_rows("papers/lifeguard-table"):
        counts[row["point"]["node.lifeguard"]] += row["metrics"]["false-positives-healthy"]
    return f"{counts['all'] / counts['off']:.1%}"


def backends():
    simulated, real = summary_rows("backends")
    return table(VERSUS_HEAD, real_versus_simulated(real, simulated))


def backends_10000():
    rows = []
    for real, simulated, rate in (
        ("real-10000", "sim-10000", "10 writes/s"),
        ("real-10000-per-node", "compare-10000", "One write per node per minute"),
    ):
        rows.append([f"**{rate}**", "", "", ""])
        rows += real_versus_simulated(variant_row(real, "delta"), variant_row(simulated, "delta"))
    return table(VERSUS_HEAD, rows)


def hosts_writes():
    [real], [simulated] = summary_rows("hosts-writes/hosts"), summary_rows("hosts-writes/sim")
    return table(VERSUS_HEAD, real_versus_simulated(real, simulated))


def hosts():
    rows = []
    for result, backend, name in (
        ("hosts-compare", "local", "one process"),
        ("hosts-10000", "sim", "simulator"),
    ):
        for reference, row in zip(summary_rows(f"{result}/{backend}"), summary_rows(f"{result}/hosts")):
            label = f"{row['conditions']['nodes']:,} nodes, `{row['variant']}`, vs. {name}"
            means = [side["metrics"]["bandwidth-mean"] for side in (reference, row)]
            rows.append(versus(label, bandwidth, *means))
    return table(["Bandwidth per node", "Reference", "Four hosts", "Difference"], rows)


def memberlist():
    rows = []
    for nodes in (100, 1_000):
        simulated, real = summary_rows(f"library/{nodes}")
        rows += [
            [f"{label}, {nodes:,} nodes", *cells] for label, *cells in real_versus_simulated(real, simulated)
        ]
    return table(VERSUS_HEAD, rows)


def serf():
    runs = read_csv("memberlist/agents.csv")

    def means(column, scale):
        for side in ("agents", "simulated"):
            yield scale * statistics.mean(float(run[column]) for run in runs if run["side"] == side)

    rows = [
        versus("Idle bandwidth per node", bandwidth, *means("idle_bytes_per_second", 1)),
        versus("Mean convergence latency", duration, *means("event_at_all_ms", 1e-3)),
        versus("Mean detection latency", duration, *means("known_to_all_ms", 1e-3)),
    ]
    return table(VERSUS_HEAD, rows)


def memberlist_false_positives():
    counts = {}
    for run in read_csv("memberlist/runs.csv"):
        case = run["config"].replace("swim", "off"), duration(int(run["duration_ms"]) / 1e3)
        counts.setdefault(case, {"go": [], "simulated": []})[run["side"]].append(int(run["fp"]))

    rows = [
        [*case, *(f"{statistics.mean(side):.0f} ({min(side)}–{max(side)})" for side in sides.values())]
        for case, sides in counts.items()
    ]
    return table(["Lifeguard", "Blocked for", "Real", "Simulated"], rows)


def cassandra():
    rows = []
    for nodes in (6, 12):
        runs = [
            read_json(f"cassandra/{side}-{nodes}/result.json")["metrics"] for side in ("real", "simulated")
        ]
        idle = [run["bandwidth-fault-free"] for run in runs]
        seconds = [run["detection-mean"] for run in runs]
        rows.append(versus(f"Idle bandwidth per node, {nodes} nodes", bandwidth, *idle))
        rows.append(versus(f"Mean detection latency, {nodes} nodes", duration, *seconds))
    return table(VERSUS_HEAD, rows)


def real_load_tests(values):
    tests = [test for number in (1, 2, 3) for test in read_valid(f"real-load/{values}-{number}")["load"]]
    if not all(test["confirmed"] for test in tests):
        raise ValueError(f"a test of {values} values in bench-results/real-load has no confirmed rate")
    return tests


def median_and_range(tests, key, unit=""):
    lowest, median, highest = (
        f"{float(f'{number:.3g}'):,.0f}" for number in sorted(test[key] for test in tests)
    )
    return f"{median}{unit} ({lowest} to {highest})"


def highest_passing(values):
    return median_and_range(real_load_tests(values), "highest-passing", " writes/s")


def real_load():
    rows = []
    for values, label in {"json": "128 B JSON", "random": "1 kB random"}.items():
        tests = real_load_tests(values)
        rates = (
            median_and_range(tests, key)
            for key in ("highest-passing", "sustained", "peak_deliveries_per_cpu")
        )
        rows.append([label, *rates, ", ".join(sorted({test["limited_by"] for test in tests}))])
    head = [
        "Values",
        "Highest passing step",
        "Sustained rate",
        "Peak deliveries per CPU-second",
        "Bottleneck",
    ]
    return table(head, rows)


def machine_limit():
    return read_text("machine-limit/table.md").strip()


def coordinator():
    found = re.findall(
        r"^(\S+)\n.*?([\d.]+) M deliveries/s.*?(\d+) kB/s", read_text("coordinator/output.txt"), re.S | re.M
    )
    # benches/benches/coordinator.rs has 50 agents, and delivers 1,000 writes/s to 10,000 nodes.
    rows = []
    for name, rate, kilobytes in found:
        per_delivery = 50 * 1e3 * int(kilobytes) / 1e7
        megabits = per_delivery * 8 * (10_000 / 60) * 10_000 / 1e6
        rows.append(
            [
                f"`{name}`",
                f"{significant(float(rate))} million",
                f"{per_delivery:.1f} B",
                f"{megabits:.0f} Mbit/s",
            ]
        )
    return table(["Strategy", "Deliveries per second", "Received per delivery", "At 1/min/node"], rows)


# The benchmarks that the guide quotes, and what their throughput counts.
BENCHMARK_UNITS = {
    "encode/delta of 10": "bytes",
    "decode/delta of 10": "bytes",
    "compress/delta of 10": "bytes",
    "compress/hour-old digest": "bytes",
    "decompress/hour-old digest": "bytes",
    "delta/merge 100": "writes",
    "digest/compare": "versions",
    "quic/handshake": "handshakes",
    "quic/packet through two nodes": "writes",
    "histogram/record 1000": "samples",
    "rumormill/idle": "simulated node-seconds",
}


def criterion():
    timings = read_json("criterion/timings.json")
    rows = []
    for name, unit in BENCHMARK_UNITS.items():
        time_ns = timings[name]["time_ns"]["value"]
        [work] = timings[name]["work"].values()
        rate = work / time_ns * 1e9
        throughput = bandwidth(rate) if unit == "bytes" else f"{float(f'{rate:.3g}'):,.0f} {unit}/s"
        rows.append([f"`{name}`", criterion_data.duration(time_ns), throughput])

    return table(["Benchmark", "Mean time", "Throughput"], rows)


TABLES = {
    function.__name__.replace("_", "-"): function
    for function in (
        backends, backends_10000, capacity, cassandra, classic, coordinator, crash_cost, criterion, detection,
        epidemics, failures, figure, highest_passing, hosts, hosts_writes, intervals,
        lifeguard_ratio, machine_limit, memory, memberlist, memberlist_false_positives, papers, ratios,
        real_load, serf, sizes,
    )
}  # fmt: skip
