"""Draws the counts of all baselines as SVG, with one small line chart for each benchmark."""

import html
import math

COLUMNS = 4
# The layout, in pixels.
MARGIN = 16
HEADER_HEIGHT = 64
CELL_WIDTH = 250
CELL_HEIGHT = 66
LABEL_HEIGHT = 18
PLOT_WIDTH = 140
PLOT_HEIGHT = 36
# The y-axis spans at least this fraction around the first count, so that a tiny change looks tiny.
RANGE_MIN = 0.05


def chart(baselines):
    """The chart of the benchmarks that the last baseline has."""
    first, last = baselines[0], baselines[-1]
    names = sorted(last["counts"])
    width = 2 * MARGIN + COLUMNS * CELL_WIDTH
    height = HEADER_HEIGHT + math.ceil(len(names) / COLUMNS) * CELL_HEIGHT
    caption = (
        f"Each dot is a baseline, from {first['date']} to {last['date']}. "
        "A hollow dot marks a toolchain change, which also affects counts. "
        "The numbers are the last count, and its change since the first."
    )

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" '
        'font-family="sans-serif" font-size="11">',
        '<rect width="100%" height="100%" fill="white"/>',
        f'<text x="{MARGIN}" y="26" font-size="17" font-weight="bold">'
        "Instructions per iteration over time</text>",
        f'<text x="{MARGIN}" y="46" fill="#555">{html.escape(caption)}</text>',
    ]
    for index, name in enumerate(names):
        row, column = divmod(index, COLUMNS)
        corner = f"{MARGIN + column * CELL_WIDTH} {HEADER_HEIGHT + row * CELL_HEIGHT + LABEL_HEIGHT}"
        parts.append(f'<g transform="translate({corner})">{plot(name, baselines)}</g>')
    return "\n".join([*parts, "</svg>\n"])


def plot(name, baselines):
    counts = {
        index: baseline["counts"][name]
        for index, baseline in enumerate(baselines)
        if name in baseline["counts"]
    }
    first, last = counts[min(counts)], counts[max(counts)]
    lowest = min(first * (1 - RANGE_MIN), *counts.values())
    highest = max(first * (1 + RANGE_MIN), *counts.values())

    points = []
    dots = []
    for index, count in counts.items():
        x = PLOT_WIDTH * (index + 0.5) / len(baselines)
        y = PLOT_HEIGHT * (highest - count) / (highest - lowest)
        has_other_tools = index > 0 and baselines[index]["tools"] != baselines[index - 1]["tools"]
        fill = "white" if has_other_tools else "#0072b2"
        points.append(f"{x:.1f},{y:.1f}")
        dots.append(f'<circle cx="{x:.1f}" cy="{y:.1f}" r="2.5" fill="{fill}" stroke="#0072b2"/>')

    return (
        f'<text y="-6">{html.escape(name)}</text>'
        f'<rect width="{PLOT_WIDTH}" height="{PLOT_HEIGHT}" fill="#f2f4f6"/>'
        f'<polyline points="{" ".join(points)}" fill="none" stroke="#0072b2"/>{"".join(dots)}'
        f'<text x="{PLOT_WIDTH + 6}" y="14">{last:,.0f}</text>'
        f'<text x="{PLOT_WIDTH + 6}" y="30" fill="#555">{100 * (last / first - 1):+.1f}%</text>'
    )
