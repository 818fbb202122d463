"""Compares the new public names with added.txt."""

import re
from pathlib import Path

from lists import Released
from public import TYPES, Api, Export, descendants


def possible_lines(api: Api, released: Released) -> dict[str, set[Export]]:
    """The lines that added.txt may have, each with the new names that it allows."""
    lines: dict[str, set[Export]] = {}
    for scope in api.reachable:
        for name, export in scope.names.items():
            if (scope, name) not in released.names:
                for path in scope.paths:
                    lines.setdefault(f"{path}::{name.word}", set()).add(export)
    for item in api.reachable:
        if item.kind in (*TYPES, "variant") and item.names and item not in released.items:
            for path in item.paths:
                lines.setdefault(f"{path}::*", set()).update(lines.get(path, ()), descendants(item))
    return lines


def missing_lines(api: Api, released: Released, file: Path, problems: list[str]) -> list[str]:
    """The lines that added.txt lacks."""
    possible = possible_lines(api, released)
    allowed: set[Export] = set()
    for line in re.sub("#.*", "", file.read_text()).split():
        if line not in possible:
            problems.append(f"{line} in added.txt is no new public name, nor a new type with its members. Remove the line.")
        allowed.update(possible.get(line, ()))

    def preference(line: str) -> tuple[bool, int, bool, str]:
        """A name is printed with its path in the crate that declares it, and a new type with all its members."""
        is_elsewhere = all(not line.startswith(f"{export.scope.paths[0]}::") for export in possible[line])
        return is_elsewhere, line.removesuffix("::*").count("::"), not line.endswith("*"), line

    missing = []
    for line in sorted(possible, key=preference):
        if not possible[line] <= allowed:
            missing.append(line)
            allowed |= possible[line]
    return sorted(missing)


def clear(file: Path) -> None:
    """Keeps the comment at the top."""
    file.write_text(file.read_text().partition("\n\n")[0] + "\n\n")
