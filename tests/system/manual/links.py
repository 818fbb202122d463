#!/usr/bin/env python3
"""Checks the links of the manual, with their anchors. It opens no link to another site.

    tests/system/manual/links.py [BOOK]

It checks the links of all Markdown files, the pages that sources and messages name, and that docs/SUMMARY.md lists every page.
BOOK is a directory from packaging/book, whose links are checked too.
"""

import functools
import os
import re
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

ROOT = Path(__file__).resolve().parents[3]
SKIPPED = {".git", "target", "node_modules", "vendor", "corpus", "__pycache__", ".mypy_cache"}
MENTION = re.compile(r"\b(?:docs|sim|jepsen)/[\w/-]+\.(?:md|png|svg)\b(?:#[\w-]+)?")


def files() -> Iterator[Path]:
    for directory, folders, names in os.walk(ROOT):
        folders[:] = set(folders) - SKIPPED
        yield from (path for name in names if (path := Path(directory, name)).is_file())


def read(file: Path) -> str:
    return file.read_text("utf-8", errors="replace")


def prose(page: Path) -> str:
    return re.sub(r"^ *```.*?^ *```", "", read(page), flags=re.M | re.S)


def links(page: Path) -> list[str]:
    if page.suffix == ".html":
        return re.findall(r'<(?:a|img)\b[^>]* (?:href|src)="([^"]*)"', read(page))
    return re.findall(r"\]\(([^)\s]+)\)", re.sub(r"`[^`\n]*`", "", prose(page)))


@functools.cache
def anchors(page: Path) -> set[str]:
    """A heading has the anchor that GitHub gives it."""
    found = set(re.findall(r' id="([^"]+)"', read(page)))
    if page.suffix == ".md":
        titles = (re.sub(r"\]\(.*?\)", "", title) for title in re.findall(r"^#+ (.*)", prose(page), flags=re.M))
        slugs = Counter(re.sub(r"[^\w -]", "", title.strip().lower()).replace(" ", "-") for title in titles)
        found |= {f"{slug}-{repeat}" if repeat else slug for slug, count in slugs.items() for repeat in range(count)}
    return found


def check(file: Path, base: Path, targets: list[str]) -> Iterator[str]:
    for link in targets:
        if re.match(r"[a-z]+:", link):
            continue
        path, _, anchor = unquote(link).partition("#")
        target = (base / path).resolve() if path else file
        if not target.exists():
            yield f"{os.path.relpath(file)}: {link}: no such file"
        elif anchor and anchor not in anchors(target):
            yield f"{os.path.relpath(file)}: {link}: no such heading"


def source_problems() -> Iterator[str]:
    for file in files():
        yield from check(file, ROOT, MENTION.findall(re.sub(r"https?://\S+", "", read(file))))
        if file.suffix == ".md":
            yield from check(file, file.parent, links(file))
    summary = ROOT / "docs/SUMMARY.md"
    listed = {(summary.parent / link).resolve() for link in links(summary)}
    for page in set(summary.parent.rglob("*.md")) - listed - {summary}:
        yield f"docs/SUMMARY.md does not list {page.relative_to(ROOT)}"


def book_problems(books: list[str]) -> Iterator[str]:
    for book in books:
        for page in {Path(book, "index.html"), *Path(book).rglob("*.html")}:
            yield from check(page, page.parent, links(page))


if __name__ == "__main__":
    # The book would repeat each problem of its sources.
    problems = set(source_problems()) or set(book_problems(sys.argv[1:]))
    sys.exit("\n".join(sorted(problems)) or 0)
