#!/usr/bin/env python3
"""Runs rumormill in a terminal, and prints the session as an animated SVG that plays at 8× speed.

    scripts/docs/record-demo.py target/release/rumormill compare > demo.svg

Needs the Python package pyte. `scripts/regenerate-results.sh compare` records the README's demo and saves the
result of the same run.
"""

import contextlib
import html
import itertools
import os
import pty
import shlex
import subprocess
import sys
import termios
import time

import pyte

COLUMNS, ROWS = 90, 40
CELL_WIDTH_PX, CELL_HEIGHT_PX, MARGIN_PX = 8.4, 19, 18
SPEED = 8
# Playback times.
KEYSTROKE_SECONDS, FRAME_SECONDS, HOLD_SECONDS = 0.06, 0.12, 15
# The loop opens on the result, so that the first thing a reader sees isn't an empty terminal.
OPENING_SECONDS = 4
COLORS = {"red": "#ff7b72", "green": "#7ee787", "brown": "#e3b341", "blue": "#79c0ff", "cyan": "#56d4dd"}


def record(program, arguments):
    """Yields each frame's playback time and SVG lines."""
    screen = pyte.Screen(COLUMNS, ROWS)
    stream = pyte.ByteStream(screen)

    typed = f"$ rumormill {shlex.join(arguments)}\r\n"
    for index, key in enumerate(typed):
        stream.feed(key.encode())
        yield index * KEYSTROKE_SECONDS, draw(screen)

    terminal, child = pty.openpty()
    termios.tcsetwinsize(child, (ROWS, COLUMNS))
    environment = {"TERM": "xterm-256color", "LANG": "C.UTF-8"}
    began = time.monotonic()

    with subprocess.Popen([program, *arguments], stdout=child, stderr=child, env=environment) as process:
        os.close(child)
        # Linux reports the end of the output as EIO.
        with contextlib.suppress(OSError):
            while output := os.read(terminal, 1 << 16):
                stream.feed(output)
                yield len(typed) * KEYSTROKE_SECONDS + (time.monotonic() - began) / SPEED, draw(screen)
                time.sleep(FRAME_SECONDS * SPEED)

    if process.returncode:
        sys.exit(f"record-demo: rumormill exited with code {process.returncode}")


def draw(screen):
    """One `<text>` per line. Fixing its length keeps the columns aligned in any monospace font."""
    lines = []
    for y, text in enumerate("\n".join(screen.display).rstrip().splitlines()):
        cells = [screen.buffer[y][x] for x in range(len(text.rstrip()))]

        spans = ""
        for (color, is_bold), run in itertools.groupby(cells, lambda cell: (cell.fg, cell.bold)):
            fill = f' fill="{COLORS[color]}"' if color in COLORS else ""
            weight = ' font-weight="bold"' if is_bold else ""
            spans += f"<tspan{fill}{weight}>{html.escape(''.join(cell.data for cell in run))}</tspan>"

        position = f'x="{MARGIN_PX}" y="{MARGIN_PX + (y + 0.75) * CELL_HEIGHT_PX}"'
        lines.append(f'<text {position} textLength="{len(cells) * CELL_WIDTH_PX:.0f}">{spans}</text>')
    return lines


def animate(frames):
    """Stacks the frames like a film strip. Viewers that don't animate show the last one."""
    width = round(COLUMNS * CELL_WIDTH_PX) + 2 * MARGIN_PX
    height = max(len(lines) for _, lines in frames) * CELL_HEIGHT_PX + 2 * MARGIN_PX
    duration = frames[-1][0] + HOLD_SECONDS

    keyframes, strip = "", ""
    for index, (at, lines) in enumerate(frames):
        offset = (len(frames) - 1 - index) * height
        keyframes += f"{at / duration:.2%} {{ transform: translateY(-{offset}px) }}\n"
        strip += f'<g transform="translate(0 {offset})">{"".join(lines)}</g>\n'

    return f"""\
<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}"
xml:space="preserve">
<style>
text {{ font: 14px Menlo, Consolas, "DejaVu Sans Mono", monospace; white-space: pre }}
@media (prefers-reduced-motion: no-preference) {{
#strip {{ animation: play {duration:.1f}s step-end {OPENING_SECONDS - duration:.1f}s infinite }}
}}
@keyframes play {{
{keyframes}}}
</style>
<rect width="100%" height="100%" rx="8" fill="#161b22"/>
<g id="strip" fill="#e6edf3">
{strip}</g>
<text x="{width - MARGIN_PX}" y="{height - MARGIN_PX}" text-anchor="end" fill="#8b949e">{SPEED}× speed</text>
</svg>"""


if __name__ == "__main__":
    if len(sys.argv) < 3:
        print(__doc__, file=sys.stderr)
        sys.exit(2)
    print(animate(list(record(sys.argv[1], sys.argv[2:]))))
