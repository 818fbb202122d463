"""The page of limits, from the constants of each limits.rs whose comments begin with `User-facing:`."""

import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

from .markdown import codes, contents, table

INTRODUCTION = """# Limits

This page lists the built-in sizes, counts and timeouts that an application or an operator can meet. For example, a key longer
than `MAX_KEY` gets status 414. Each name is a constant in a `limits.rs` of the source, where the internal bounds are too.
If a description says that a [setting](configuration.md) changes the limit, the value is the default.
[Resource budgets](servers.md#resource-budgets) also scale with the node's memory.

An application usually meets only the limits of [keys](keys-and-locks.md#limits), [folders](folders.md#limits),
[filters](filters.md#limits), [etcd's API](etcd-compatibility.md#limits) or
[ZooKeeper's protocol](zookeeper-compatibility.md#limits), so look there first.

The [glossary](../start/concepts.md#glossary) defines terms such as *row* and *log time*. Labels such as R3 name
[guarantees](guarantees.md)."""

MARK = "/// User-facing:"

CONSTANT = r"^(?:pub\S* )?const ([A-Z]\w*):[^=]+=\s+([^;]+);.*\n"
# A comment describes all constants that directly follow it.
ITEM = re.compile(rf"^// --- (?P<title>.+?) -+$|(?P<comment>(?:^///.*\n)*)(?:^#\[.*\n)*(?P<constants>(?:{CONSTANT})+)", re.M)
# These replacements turn a constant expression of Rust into Python.
SYNTAX = {
    r" as \w+": "",
    r"/": "//",
    r"\.\.=": ",",
    r"Duration::from_secs\(": "timedelta(seconds=",
    r"Duration::from_hours\(": "timedelta(hours=",
    r"Duration::from_(milli|micro)s\(": r"timedelta(\1seconds=",
    r"\.as_secs\(\)": ".__floordiv__(timedelta(seconds=1))",
    r"\.as_millis\(\)": ".__floordiv__(timedelta(milliseconds=1))",
    r"\.saturating_(add|mul)": r".__\1__",
}
SIZES = {"GiB": 2**30, "MiB": 2**20, "KiB": 2**10}
MICROSECONDS = {"days": 86_400 * 10**6, "h": 3600 * 10**6, "min": 60 * 10**6, "s": 10**6, "ms": 1000, "µs": 1}


def constants(source: str) -> dict[str, str]:
    return dict(re.findall(CONSTANT, source, flags=re.M))


def expand(expression: str, scope: dict[str, str]) -> str:
    """Replaces constants with their definitions. `KIB` stays, and marks a size."""
    expression = expression.replace("i32::MAX", str(2**31 - 1))
    return re.sub(r"\b(?:\w+::)*(?!KIB\b)([A-Z][A-Z\d_]+)\b", lambda name: f"({expand(scope[name[1]], scope)})", expression)


def show(value: timedelta | float, is_size: bool) -> str:
    units = SIZES if is_size else {}
    if isinstance(value, timedelta):
        units = MICROSECONDS
        value //= timedelta(microseconds=1)
    for unit, size in units.items():
        if value and value % size == 0:
            return "24 h" if unit == "days" and value == size else f"{value // size:,} {unit}"
    return f"{value:,}"


def evaluate(name: str, scope: dict[str, str]) -> str:
    try:
        expression = expand(name, scope)
        separator = " to " if "..=" in expression else ", "
        for rust, python in SYNTAX.items():
            expression = re.sub(rust, python, expression)
        value = eval(expression, {"__builtins__": {}, "timedelta": timedelta, "KIB": 1024})
    except (AttributeError, KeyError, NameError, SyntaxError, TypeError) as error:
        sys.exit(f"cannot evaluate {name} = {scope[name]} ({error!r}): extend tests/system/reference/pages/limits.py")
    is_size = "KIB" in expression or name.endswith("_BYTES")
    return separator.join(show(part, is_size) for part in (value if isinstance(value, (tuple, list)) else [value]))


def page(root: Path) -> Iterator[str]:
    files = [*sorted(root.glob("crates/*/src/limits.rs")), root / "src/limits.rs"]
    sources = [file.read_text("utf-8") for file in files]
    shared = constants("".join([(root / "crates/base/src/codec.rs").read_text("utf-8"), *sources]))
    rows = defaultdict(list)
    for source in sources:
        scope = shared | constants(source)
        title = "Other limits"
        for item in ITEM.finditer(source):
            if item["title"]:
                title = item["title"]
                continue
            if not item["comment"].startswith(MARK):
                continue
            names = list(constants(item["constants"]))
            summary = item["comment"].removeprefix(MARK).partition("\n///\n")[0]
            comment = re.sub(r"\[(`[^`]+`)\](\([^)]*\))?", r"\1", " ".join(summary.replace("///", "").split()))
            rows[title].append([codes(names), "; ".join(evaluate(name, scope) for name in names), comment])
    titles = sorted(rows, key=lambda title: (title == "Other limits", title.lower().removeprefix("the ")))
    yield INTRODUCTION
    yield contents(titles)
    for title in titles:
        yield f"## {title}"
        yield table(["name", "value", "description"], rows[title])
