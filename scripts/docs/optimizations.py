"""The chart and the tables of docs/results/optimizations.md, for scripts/docs/update-docs.py."""

from result_tables import bandwidth, duration, summary_rows, table, versus

WORKLOADS = {"default": "128 B records, replaced", "changes": "1 kB records, 5% changed"}
# The label, strategy, compression and patches of each step.
STEPS = [
    ("full state", "full", "none", False),
    ("+ zstd", "full", "zstd", False),
    ("+ digests", "digest", "zstd", False),
    ("+ deltas", "delta", "zstd", False),
    ("+ dictionary", "delta", "dictionary", False),
    ("+ patches", "delta", "dictionary", True),
]
TREE_STEPS = [
    ("tree with zstd", "delta-tree", "zstd", False),
    ("+ dictionary", "delta-tree", "dictionary", False),
    ("+ patches", "delta-tree", "dictionary", True),
]
COLORS = {"values": "#33415c", "versions": "#7483a5", "transport overhead": "#d3d9e4"}
BAR_WIDTH = 240
PANEL_WIDTH = 340
LEFT = 105


def parts(row):
    """The bytes per second for values, versions and everything else."""
    values, versions = (
        sum(row["metrics"].get(f"bandwidth-for-{kind}", 0) for kind in kinds)
        for kinds in (["full-state", "delta"], ["digest", "announce", "pull"])
    )
    return [values, versions, row["metrics"]["bandwidth-mean"] - values - versions]


def measured(workload, steps):
    rows = {
        (row["variant"], row["point"]["node.compression"], row["point"]["node.patches"] == "true"): parts(row)
        for row in summary_rows(f"optimizations/{workload}")
    }
    return [(step[0], rows[step[1:]]) for step in steps]


def steps():
    rows = []
    for workload, title in WORKLOADS.items():
        rows.append([f"**{title}**", "", "", "", ""])
        for label, split in measured(workload, STEPS + TREE_STEPS):
            rows.append([label, *(f"{part:,.0f}" for part in [*split, sum(split)])])
    return table(["B/s sent per node", "Values", "Versions", "Overhead", "Total"], rows)


def zstd_savings(part, *variants):
    """What zstd saves on the "values" or the "versions" of these strategies, by cluster size."""
    sent = {}
    for row in summary_rows("compression"):
        key = row["variant"], row["conditions"]["nodes"]
        sent.setdefault(key, {})[row["point"]["node.compression"]] = parts(row)[list(COLORS).index(part)]

    rows = [
        versus(f"`{variant}`, {nodes:,} nodes", bandwidth, pair["none"], pair["zstd"])
        for variant in variants
        for (name, nodes), pair in sent.items()
        if name == variant
    ]
    return table([f"{part.capitalize()} sent per node", "Uncompressed", "With zstd", "Difference"], rows)


def zstd_cpu():
    used = {}
    for row in summary_rows("zstd-cpu"):
        used.setdefault(row["variant"], {})[row["point"]["node.compression"]] = row["metrics"]["cpu-per-node"]
    rows = [versus(f"`{variant}`", duration, pair["none"], pair["zstd"]) for variant, pair in used.items()]
    return table(["CPU time per node per second", "Uncompressed", "With zstd", "Difference"], rows)


def patches_with_deletes():
    sent = {}
    for row in summary_rows("optimizations/deletes"):
        sent.setdefault(row["point"]["workload.delete_fraction"], []).append(row["metrics"]["bandwidth-mean"])
    rows = [versus(f"{fraction:.0%}", bandwidth, *pair) for fraction, pair in sent.items()]
    return table(["Deletes", "Whole values", "Patches", "Difference"], rows)


def text(x, y, content, style=""):
    return f'<text x="{x:.0f}" y="{y}"{style}>{content}</text>'


def bars(left, top, group):
    """Stacked bars, scaled so that the first one has the full width."""
    for number, (label, split) in enumerate(group):
        x, y = left, top + 26 * number
        if left == LEFT:
            yield text(x - 10, y + 14, label, ' text-anchor="end"')
        for part, color in zip(split, COLORS.values()):
            width = BAR_WIDTH * part / sum(group[0][1])
            yield f'<rect x="{x:.1f}" y="{y}" width="{width:.1f}" height="19" fill="{color}"/>'
            x += width
        yield text(x + 6, y + 14, bandwidth(sum(split)))


def chart():
    shapes = [
        text(
            16,
            26,
            "Bandwidth sent per node, with 100 nodes and 10 writes/s",
            ' font-size="16" font-weight="bold"',
        )
    ]
    for panel, (workload, title) in enumerate(WORKLOADS.items()):
        left = LEFT + PANEL_WIDTH * panel
        rows = measured(workload, STEPS)
        zoom = sum(rows[0][1]) / sum(rows[2][1])
        shapes += [text(left, 56, title, ' font-weight="bold"'), *bars(left, 66, rows[:2])]
        shapes += [
            text(left, 140, f"magnified {zoom:.0f}×:", ' font-style="italic"'),
            *bars(left, 148, rows[2:]),
        ]

    for number, (name, color) in enumerate(COLORS.items()):
        x = LEFT + 95 * number
        shapes += [f'<rect x="{x}" y="265" width="12" height="12" fill="{color}"/>', text(x + 17, 276, name)]

    font = 'font-family="sans-serif" font-size="13"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="780" height="292" {font}>'
    return "\n".join([head, '<rect width="100%" height="100%" fill="white"/>', *shapes, "</svg>\n"])


TABLES = {
    "optimizations": steps,
    "zstd-savings": zstd_savings,
    "zstd-cpu": zstd_cpu,
    "patches-with-deletes": patches_with_deletes,
}
