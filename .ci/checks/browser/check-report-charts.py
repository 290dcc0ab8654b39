#!/usr/bin/env python3
"""Checks that rsvg-convert, CairoSVG and Chromium draw charts of `rumormill report --plot` in the same way.

usage: check-report-charts.py FILE.svg...

It needs these three programs, the font DejaVu Sans, and the Python packages cairosvg and pillow.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import cairosvg
from PIL import Image, ImageChops, ImageFilter

# Renderers antialias and position glyphs slightly differently, so the charts are blurred first. A missing or
# displaced label or bar still changes a pixel by more than MAX_DIFFERENCE out of 255.
BLUR_PX = 7
MAX_DIFFERENCE = 50
# CairoSVG reads only the first font of a list. If a machine has a later one, the programs would choose
# different fonts.
ONE_FONT = """<fontconfig>
<dir>/usr/share/fonts/truetype/dejavu</dir>
<cachedir>{home}</cachedir>
<include>/etc/fonts/conf.d</include>
</fontconfig>
"""


def render(file: pathlib.Path, home: pathlib.Path) -> dict[str, Image.Image]:
    """Renders the chart in grayscale with each program."""
    width, height = re.search(
        r'width="([\d.]+)" height="([\d.]+)"', file.read_text(encoding="utf-8")
    ).groups()
    size = int(float(width)), int(float(height))

    subprocess.run(["rsvg-convert", file, "--output", home / "rsvg.png"], check=True)
    # Cairo rounds the width of each letter to whole pixels. In a large chart, this does not move the end of a
    # line.
    cairosvg.svg2png(url=str(file), write_to=str(home / "large.png"), scale=4)
    Image.open(home / "large.png").reduce(4).save(home / "cairo.png")
    browser = next(filter(None, map(shutil.which, ("chromium", "chromium-browser", "google-chrome"))))
    # Chromium's window is taller than its viewport.
    subprocess.run(
        [
            browser,
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--hide-scrollbars",
            f"--user-data-dir={home}/browser",
            f"--window-size={size[0]},{size[1] + 200}",
            f"--screenshot={home / 'chromium.png'}",
            file.resolve().as_uri(),
        ],
        check=True,
        stderr=subprocess.DEVNULL,
    )

    charts = {}
    for name in ("rsvg", "cairo", "chromium"):
        charts[name] = (
            Image.open(home / f"{name}.png")
            .convert("RGB")
            .crop((0, 0, *size))
            .convert("L")
            .filter(ImageFilter.BoxBlur(BLUR_PX))
        )
    return charts


def main() -> None:
    with tempfile.TemporaryDirectory() as home:
        fonts = pathlib.Path(home, "fonts.conf")
        fonts.write_text(ONE_FONT.format(home=home))
        os.environ["FONTCONFIG_FILE"] = str(fonts)
        sys.exit(0 if are_alike(sys.argv[1:]) else 1)


def are_alike(paths: list[str]) -> bool:
    is_wrong = False
    for file in map(pathlib.Path, paths):
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as home:
            charts = render(file, pathlib.Path(home))
        for name in ("cairo", "chromium"):
            difference = ImageChops.difference(charts["rsvg"], charts[name]).getextrema()[1]
            print(f"{file.name}: {name} differs from rsvg by at most {difference} of 255")
            is_wrong |= difference > MAX_DIFFERENCE
    return not is_wrong


if __name__ == "__main__":
    main()
