"""Writes signatures.txt, and compares today's signatures with it."""

from collections.abc import Iterator
from pathlib import Path

from lists import Released
from public import Api, Name
from spelling import Speller, type_names

HEADER = """\
# The signatures of the released names, below the first path of their module or type. A field begins with a dot.
# `run --release` writes this file. Change a line only if every program that compiled before still compiles.
"""
# No program breaks if a signature gains the first word, or loses the second.
MAY_GAIN, MAY_LOSE = "const ", "required "


def key(name: Name) -> str:
    return f".{name.word}" if name.namespace == "fields" else name.word


def current(api: Api, released: Released) -> Iterator[tuple[str, str, Name, str]]:
    """For each released name that still exists: the first path of its scope, each path, the name, and its signature."""
    names = type_names(api, released.paths)
    spellers = {crate: Speller(api, names, crate) for crate in api.documents}
    for line in released.lines:
        for path in line.paths:
            for name in line.names:
                scopes = [scope for scope in api.find(path) if name in scope.names]
                texts = {
                    MAY_LOSE * (scope.kind == "trait" and item.is_required()) + spellers[item.crate].signature(item)
                    for scope in scopes
                    for item in scope.names[name].targets
                }
                if scopes:
                    yield line.paths[0], path, name, " | ".join(sorted(texts - {""}))


def write(api: Api, released: Released, file: Path) -> None:
    scopes: dict[str, set[str]] = {}
    for first, path, name, signature in current(api, released):
        if signature and path == first:
            scopes.setdefault(path, set()).add(f"  {key(name)}: {signature}\n")
    file.write_text(HEADER + "".join(f"{path}\n{''.join(sorted(lines))}" for path, lines in sorted(scopes.items())))


def read(file: Path) -> dict[tuple[str, str], str]:
    pinned, scope = {}, ""
    for line in file.read_text().splitlines():
        if line.startswith(" "):
            word, _, signature = line.strip().partition(": ")
            pinned[scope, word] = signature
        else:
            scope = line
    return pinned


def changed(api: Api, released: Released, file: Path) -> Iterator[str]:
    pinned, reported = read(file), set()
    for first, path, name, now in current(api, released):
        was = pinned.get((first, key(name)), "")
        if now not in (was, MAY_GAIN + was, was.removeprefix(MAY_LOSE)) and (first, name, now) not in reported:
            reported.add((first, name, now))
            yield (
                f"{path}::{name.word} was released with another signature.\n"
                f"    released: {was or '(plain)'}\n"
                f"    now:      {now or '(plain)'}\n"
                "    Restore it, and add the new form under another name. If no program can break, "
                f"correct its line below {first} in tests/released/{file.name}."
            )
