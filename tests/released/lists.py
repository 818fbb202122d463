"""Reads and writes the lists of released names, which are Rust files. `macros.rs` explains their lines."""

import re
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from public import Api, Export, Item, Name

# The namespace of the names in each kind of line.
KINDS = {
    "items": "items",
    "variants": "items",
    "all_variants": "items",
    "fields": "fields",
    "all_fields": "fields",
    "members": "members",
}
LINE = re.compile(rf"\b(?:unchecked_)?({'|'.join(KINDS)})\s+\[([^]]*)\]\s+\{{([^}}]*)\}}")
# The keywords that a raw identifier can spell.
KEYWORDS = """abstract as async await become box break const continue do dyn else enum extern false final fn for gen if impl in
    let loop macro match mod move mut override priv pub ref return static struct trait true try type typeof unsafe unsized use
    virtual where while yield""".split()


class Line(NamedTuple):
    kind: str
    paths: list[str]
    names: list[Name]


class Released:
    """The lines of all lists in a directory, and what they name today."""

    def __init__(self, api: Api, directory: Path) -> None:
        texts = [file.read_text().partition("\nreleased! {")[2] for file in sorted(directory.glob("*.rs"))]
        self.lines = [
            Line(kind, paths.replace(",", " ").split(), [Name(KINDS[kind], word) for word in words.split()])
            for kind, paths, words in LINE.findall("".join(texts).replace("r#", ""))
        ]
        self.names: set[tuple[Item, Name]] = set()
        self.paths: set[str] = set()
        self.gone: list[str] = []
        for line in self.lines:
            for path in line.paths:
                scopes = api.find(path)
                for name in line.names:
                    found = {(scope, name) for scope in scopes if name in scope.names}
                    if not found:
                        self.gone.append(f"{path}::{name.word}")
                    self.names |= found
                    self.paths.add(f"{path}::{name.word}")
        self.items = {scope for scope, _ in self.names}
        self.items.update(target for scope, name in self.names for target in scope.names[name].targets)


def kind_of_line(api: Api, scope: Item, name: Name) -> str:
    """macros.rs cannot spell some names without knowing their parameters. Only the script checks those."""
    is_spelled = scope.kind in ("struct", "enum") and scope.has_path()
    if name.namespace == "members":
        is_generic = any(item.is_generic() for item in (scope, *scope.names[name].targets))
        return "members" if is_spelled and not is_generic else "unchecked_members"
    kind = "variants" if name.namespace == "items" else "fields"
    if api.is_exhaustive(scope):
        kind = f"all_{kind}"
    return kind if is_spelled and not scope.needs_arguments() else f"unchecked_{kind}"


def lines_of_modules(api: Api) -> Iterator[tuple[str, Line]]:
    """A name of a module is listed with all paths of the module, in the crate that declares it."""
    paths: dict[tuple[Export, Name], list[str]] = {}
    for scope in api.reachable:
        if scope.kind == "module":
            for name, export in scope.names.items():
                paths.setdefault((export, name), []).extend(scope.paths)
    for (export, name), found in paths.items():
        found.sort(key=lambda path: Api.preference(export.scope, path))
        yield export.scope.crate, Line("items", found, [name])


def lines_of_types(api: Api) -> Iterator[tuple[str, Line]]:
    """A name of a type is listed with one path of the type."""
    for scope in api.reachable:
        if scope.kind == "module":
            continue
        for name in scope.names:
            yield scope.crate, Line(kind_of_line(api, scope, name), scope.paths[:1], [name])
        # The signature of a variant without braces says how many fields it has.
        if api.is_exhaustive(scope) and (scope.kind != "variant" or "struct" in scope.inner["kind"]):
            # A type that has no variants or fields must not get any either.
            absent = Name("items" if scope.kind == "enum" else "fields", "")
            yield scope.crate, Line(kind_of_line(api, scope, absent), scope.paths[:1], [])


def write_lists(api: Api, files: dict[str, Path]) -> None:
    merged: dict[tuple[str, tuple[str, ...], str, str], list[str]] = {}
    for crate, line in (*lines_of_modules(api), *lines_of_types(api)):
        namespace = KINDS[line.kind.removeprefix("unchecked_")]
        words = merged.setdefault((crate, tuple(line.paths), namespace, line.kind), [])
        words.extend(f"r#{name.word}" if name.word in KEYWORDS else name.word for name in line.names)
    for crate, file in files.items():
        text = f"//! The released names of the crate `{crate.replace('_', '-')}`. `run --release` writes this file.\n"
        text += "\nreleased! {\n"
        for (home, paths, _, kind), words in sorted(merged.items()):
            if home == crate:
                row = " ".join([kind, f"[{', '.join(paths)}]", "{", *sorted(words), "}"])
                text += textwrap.fill(row, 120, initial_indent=" " * 4, subsequent_indent=" " * 8) + "\n"
        file.write_text(text + "}\n")
