#!/usr/bin/env python3
"""Checks that target/book has every documentation page in its search index, and no dead links or anchors."""

import html
import pathlib
import re
import sys
import urllib.parse

ROOT = pathlib.Path(__file__).resolve().parents[2]
BOOK = ROOT / "target/book"
DOCS = ROOT / "docs"


def unsearchable_pages():
    [index] = [file.read_text() for file in BOOK.glob("searchindex*.js")]
    for source in {*DOCS.rglob("*.md"), *ROOT.glob("*.md")} - {DOCS / "SUMMARY.md", ROOT / "README.md"}:
        url = (
            str(source.relative_to(ROOT).with_suffix(".html"))
            .removeprefix("docs/")
            .replace("README", "index")
        )
        if f'"{url}#' not in index:
            yield f"{source.relative_to(ROOT)} is not in the book. Add it to docs/SUMMARY.md"


def dead_links(page):
    content = page.read_text().partition("<main>")[2].partition("</main>")[0]
    for link in re.findall(r'<(?:a|img) [^>]*?(?:href|src)="(?!\w+:)([^"]+)"', content):
        path, _, anchor = urllib.parse.unquote(html.unescape(link)).partition("#")
        target = page.parent / path if path else page
        if not target.is_file() or anchor and f'id="{anchor}"' not in target.read_text():
            yield f"{page.relative_to(ROOT)}: dead link {link}"


pages = [page for page in BOOK.rglob("*.html") if page.name != "print.html"]
problems = [*unsearchable_pages(), *(problem for page in pages for problem in dead_links(page))]
if problems:
    sys.exit("\n".join(problems))
print(f"no dead links in {len(pages)} pages")
