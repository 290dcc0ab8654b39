"""The tables that compare saved results with a formula, a paper or another protocol."""

from collections.abc import Callable
from typing import Any

from result_tables import all_sizes, bandwidth, duration, read_valid, significant, summary_rows, table, versus

type Row = dict[str, Any]

# docs/guide/compare.md promises this for clusters of 100 to 10,000 nodes.
RULE_TOLERANCE = 0.2
# The fraction of the state that may change per second for `delta`'s rule.
RULE_MAX_CHANGE = 0.05


def predicted_bandwidth(row: Row, interval_s: float) -> float:
    workload = row["conditions"]["workload"]
    if row["variant"] == "full":
        return 0.55 * row["conditions"]["nodes"] * workload["state_bytes_per_node"] / interval_s
    return 500 / interval_s + 0.45 * workload["writes_per_second"] * workload["write_bytes"]


def is_covered(row: Row) -> bool:
    workload = row["conditions"]["workload"]
    state_bytes = row["conditions"]["nodes"] * workload["state_bytes_per_node"]
    change = workload["writes_per_second"] * workload["write_bytes"] / state_bytes
    return row["variant"] == "full" or change <= RULE_MAX_CHANGE


def rule_of_thumb() -> str:
    """Checks the rule against the sweeps of sizes, rates and intervals, and shows the range of its errors."""
    seconds = {"500ms": 0.5, "1s": 1.0, "2s": 2.0}
    points = [(row, 1.0) for row in all_sizes()["rows"] if 100 <= row["conditions"]["nodes"] <= 10_000]
    points += [(row, 1.0) for row in summary_rows("rates")]
    points += [(row, seconds[row["point"]["node.sync_interval"]]) for row in summary_rows("intervals")]

    lines = []
    rules = {"full": "0.55 × the cluster's state ÷ T", "delta": "500 B ÷ T + 0.45 × bytes written per second"}
    for variant, rule in rules.items():
        ratios = [
            predicted_bandwidth(row, interval_s) / row["metrics"]["bandwidth-mean"]
            for row, interval_s in points
            if row["variant"] == variant and is_covered(row)
        ]
        if any(abs(ratio - 1) > RULE_TOLERANCE for ratio in ratios):
            raise ValueError(f"the rule of thumb for {variant} is off by more than {RULE_TOLERANCE:.0%}")
        lines.append([f"`{variant}`", rule, f"{min(ratios):.2f} to {max(ratios):.2f} in {len(ratios)} rows"])
    return table(["Strategy", "Sent per node", "Rule ÷ simulation"], lines)


def baselines() -> str:
    gossip = [
        row
        for row in summary_rows("sizes")
        if row["point"]["workload.writes_per_second"] == 10 and row["variant"] in ("delta", "delta-tree")
    ]
    rows = gossip + summary_rows("baselines/central") + summary_rows("baselines/all-to-all")
    lines = [
        [f"{row['conditions']['nodes']:,}", f"`{row['variant']}`"]
        + [shown(row, metric) for metric in ("bandwidth-mean", "bandwidth-node-max", "convergence-p50")]
        for row in sorted(rows, key=lambda row: row["conditions"]["nodes"])
    ]
    return table(["Nodes", "Protocol", "Mean bandwidth", "Busiest node", "Median convergence"], lines)


def shown(row: Row, metric: str) -> str:
    show = bandwidth if metric.startswith("bandwidth") else duration
    return ("> " if metric in row.get("lower_bounds", []) else "") + show(row["metrics"][metric])


RIVALS = {
    "memberlist": "memberlist, defaults",
    "memberlist-fast": "memberlist, tuned for latency",
    "memberlist-cheap": "memberlist, tuned for bandwidth",
    "delta-tree": "`delta-tree`",
    "delta": "`delta --interval 125ms`",
}


def memberlist_1000(scenario: str) -> str:
    lines = []
    for name, label in RIVALS.items():
        [row] = summary_rows(f"memberlist-1000/{scenario}/{name}")
        figures = (shown(row, metric) for metric in ("bandwidth-mean", "convergence-p50", "convergence-p99"))
        undelivered = f"{row['metrics']['undelivered']:.0f} of {row['samples']['writes']:,}"
        lines.append([label, *figures, undelivered])
    return table(["1,000 nodes", "Sent per node", "Convergence p50", "p99", "Undelivered"], lines)


def rival(scenario: str, name: str, metric: str) -> str:
    """One figure of that table, for use in a sentence."""
    [row] = summary_rows(f"memberlist-1000/{scenario}/{name}")
    return shown(row, metric)


def rival_range(scenario: str, name: str, metric: str) -> str:
    """The lowest and the highest seed of a latency that varies too much for one figure."""
    runs = read_valid(f"memberlist-1000/{scenario}/{name}")["runs"]
    seconds = [run["metrics"][metric] for run in runs]
    return f"{duration(min(seconds))} to {duration(max(seconds))}"


# The set elements that all nodes sent in the `gset` runs with 15 nodes, from evaluation/icde19.tar.gz in
# https://github.com/vitorenesduarte/exp (commit 99486ab).
# crates/apps/rumormill/tests/suite/papers.rs has a copy.
ENES_ELEMENTS = {
    "mesh4": {"state": 4_735_324, "classic": 4_601_128, "bp": 4_585_703, "rr": 89_944, "bp-rr": 68_919},
    "tree": {"state": 2_187_255, "classic": 2_149_624, "bp": 21_000, "rr": 42_000, "bp-rr": 21_000},
}
ELEMENT_BYTES = 12


def enes() -> str:
    lines = []
    for row in summary_rows("papers/enes-library"):
        graph, mode = row["point"]["node.graph"], row["point"]["node.mode"]
        node_seconds = row["conditions"]["nodes"] * row["conditions"]["measured_seconds"]
        elements = row["metrics"]["bandwidth-for-delta"] * node_seconds / ELEMENT_BYTES
        lines.append(versus(f"`{graph}`, `{mode}`", significant, ENES_ELEMENTS[graph][mode], elements))
    return table(["Elements sent", "Their data", "Our adapter", "Difference"], lines)


TABLES: dict[str, Callable[..., str]] = {
    "baselines": baselines,
    "enes": enes,
    "memberlist-1000": memberlist_1000,
    "rival": rival,
    "rival-range": rival_range,
    "rule-of-thumb": rule_of_thumb,
}
