#!/usr/bin/env python3
"""An mdBook preprocessor that lets the pages use the same relative links as on GitHub.

Chapters from outside docs/, such as CONTRIBUTING.md, are moved into the book. Links to other files outside
docs/ point to GitHub if GITHUB_REPOSITORY is set, and to the working tree otherwise.
"""

import json
import os
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
# Code is matched too, so that anything in it that looks like a link is skipped.
CODE_OR_LINK = re.compile(r"^```.*?^```|`[^`]*`|(?<=\]\()(?!\w+:)(?P<path>[^)#\s]+)", re.M | re.S)


def chapters(items):
    for item in items:
        if "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def book_path(file):
    # GitHub Pages doesn't publish hidden folders.
    folder = next(folder for folder in (DOCS, ROOT / ".github", ROOT) if file.is_relative_to(folder))
    path = file.relative_to(folder)
    return path.with_name("index.md") if path.name == "README.md" else path


def rewrite_links(text, source, pages):
    def rewrite(match):
        if not match["path"]:
            return match[0]

        target = (source.parent / match["path"]).resolve()
        if target in pages or target.is_relative_to(DOCS):
            return os.path.relpath(book_path(target), book_path(source).parent)
        if repository := os.environ.get("GITHUB_REPOSITORY"):
            return f"https://github.com/{repository}/blob/main/{target.relative_to(ROOT)}"
        return target.as_uri()

    return CODE_OR_LINK.sub(rewrite, text)


def main():
    _context, book = json.load(sys.stdin)
    pages = {(DOCS / chapter["path"]).resolve(): chapter for chapter in chapters(book["items"])}

    for source, chapter in pages.items():
        chapter["path"] = str(book_path(source))
        chapter["content"] = rewrite_links(chapter["content"], source, pages)

    json.dump(book, sys.stdout)


# mdBook first runs `supports RENDERER`, where exit code 0 means yes.
if __name__ == "__main__" and sys.argv[1:2] != ["supports"]:
    main()
