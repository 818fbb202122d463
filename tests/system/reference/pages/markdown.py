"""Writes Markdown that GitHub and mdBook display alike."""

import re
from collections.abc import Iterable, Sequence


def prose(text: str) -> str:
    """Outside of code, escapes what would become markup, and turns the path of a page into a link."""
    parts = text.split("`")
    for index in range(0, len(parts), 2):
        escaped = re.sub(r"[<*]", r"\\\g<0>", parts[index])
        parts[index] = re.sub(r"\bdocs/(\w+/([\w-]+)\.md(#[\w-]+)?)", r"[\2](../\1)", escaped)
    return "`".join(parts)


def comment(source: str) -> str:
    """The Markdown in a comment of Rust. Its links start at the root of the repository, and come to start at the page."""
    text = re.sub(r"^ *///? ?", "", source, flags=re.M).strip()
    return text.replace("](docs/reference/", "](").replace("](docs/", "](../")


def codes(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def link(heading: str) -> str:
    anchor = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
    return f"[{heading}](#{anchor})"


def contents(headings: Iterable[str]) -> str:
    return " ·\n".join(map(link, headings))


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = ["| " + " | ".join(prose(cell).replace("|", r"\|") for cell in row) + " |" for row in [head, *rows]]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]])
