"""Runs all checks against the lists in a directory, and writes those lists at a release."""

from pathlib import Path

import added
import impls
import rules
import signatures
from lists import Released, write_lists
from public import Api

# With private items, rustdoc also describes private fields, and the types that only a signature exposes.
RUSTDOC_FLAGS = [
    "-Zunstable-options",
    "--output-format=json",
    "--document-hidden-items",
    "--document-private-items",
    "--cap-lints=allow",
]


def check(api: Api, directory: Path) -> tuple[list[str], list[str]]:
    """The problems, and the lines that added.txt lacks."""
    released = Released(api, directory)
    problems = [f"{path} was released, and is gone. Restore it, or re-export it at this path." for path in released.gone]
    problems += signatures.changed(api, released, directory / "signatures.txt")
    problems += impls.lost(api, released, directory / "impls.txt")
    for rule in rules.RULES:
        problems += rule(api, released)
    if missing := added.missing_lines(api, released, directory / "added.txt", problems):
        problems.append("The names above are new. Make them private, or add these lines to tests/released/added.txt.")
    return problems, missing


def release(api: Api, directory: Path, files: dict[str, Path]) -> None:
    write_lists(api, files)
    released = Released(api, directory)
    signatures.write(api, released, directory / "signatures.txt")
    impls.write(api, released, directory / "impls.txt")
    added.clear(directory / "added.txt")
