"""The page of the data's life cycle, from the declarations of the state's tables."""

import re
import sys
from collections.abc import Iterator
from os.path import commonprefix
from pathlib import Path

from .markdown import comment, table

INTRODUCTION = """# What each procedure does with the data

Look up here whether a kind of data is in a backup, survives a restore, or is copied to other datacenters. Each row is one table
of the replicated state. An empty cell means "no" or "not affected"."""

STATE = "crates/state/src/state"
# For each field of `TableLifecycle`: its column, its enum, and the cell for each pattern of a variant.
COLUMNS = {
    "backup": ("in a backup", "OnBackup", {"Saved": "yes", "Omitted": ""}),
    "restore": (
        "after a restore",
        "OnRestore",
        {
            r"Replace|Adopt|Share \{\s*keeps_own: None": "replaced",
            r"ReplaceUnless|Share \{\s*keeps_own: Some": "replaced or kept",
            "Clear": "cleared",
            "Keep": "kept",
            "Merge": "merged",
        },
    ),
    "rebuild": ("rebuilt by", "RebuiltBy", {"Nobody": "", "Agents": "agents", "Servers": "servers"}),
    "import": ("from Consul", "OnConsulImport", {"Imported": "yes", "Skipped": ""}),
    "replication": ("replicated", "OnReplication", {"Copied": "yes", "Local": ""}),
    "promotion": ("in a promotion", "OnPromotion", {"Unchanged": "", "Writable": "writable", "Removed": "removed", "Extended": "extended"}),
    "quota": ("at the quota", "AtQuota", {"Refused": "refused", "Reserved": "reserve", "Accepted": ""}),
}
COMMENT = r"((?:^ *///.*\n)+)"


def items(sources: dict[str, str], start: str) -> dict[str, str]:
    """The text of the item that begins with a pattern, for each file that has one."""
    pattern = re.compile(rf"^( *)(?:pub(?:\([^)]*\))? )?{start}.*?^\1\}}", re.M | re.S)
    return {file: item[0] for file, source in sources.items() if (item := pattern.search(source))}


def declarations(sources: dict[str, str]) -> Iterator[tuple[str, str]]:
    """The file and the text of each entry of `TABLES`."""
    entries = sources["tables"].split("static TABLES")[1].partition("\n];")[0]
    for entry in re.split(r"^    &", entries, flags=re.M)[1:]:
        reference = re.match(r"(?:\w+::)*(\w+),", entry)
        if not reference:
            yield "tables", entry
            continue
        found = items(sources, rf"(?:static {reference[1]}: [\w:]*TableDeclaration<|impl DeclaredTable for {reference[1]} )")
        if len(found) != 1:
            sys.exit(f"{STATE} has {len(found)} tables with the name {reference[1]}, and needs exactly one")
        yield found.popitem()


def row(sources: dict[str, str], file: str, declaration: str) -> list[str]:
    name = re.findall(r'(?:\bname: |\.decisions\()"(.+?)"', declaration)[0]
    # A helper supplies what the declaration leaves out. Helpers share names, so take the one in the nearest module.
    for helper in re.findall(r"(?:\blifecycle: |\brestore: |\bTableLifecycle::<\(\)>::)(?:TableLifecycle::)?([a-z_]+)\(", declaration):
        found = items(sources, rf"const fn {helper}\b")
        declaration += found[max(found, key=lambda other: len(commonprefix([file, other])))]
    cells = [name]
    for _, enum, words in COLUMNS.values():
        matches = [word for variant, word in words.items() if re.search(rf"\b{enum}::(?:{variant})\b", declaration)]
        if len(matches) != 1:
            sys.exit(f"cannot tell the {enum} of the table '{name}': extend tests/system/reference/pages/lifecycle.py")
        cells += matches
    return cells


def bullet(text: str) -> str:
    return "- " + text.replace("\n", "\n  ")


def page(root: Path) -> Iterator[str]:
    files = {file.relative_to(root / STATE).with_suffix("").as_posix(): file for file in (root / STATE).rglob("*.rs")}
    sources = {name: files[name].read_text("utf-8") for name in sorted(files) if "tests" not in name.split("/")}
    fields = re.findall(rf"{COMMENT}(?: *#\[.*\n)* *pub (\w+):", items(sources, "struct TableLifecycle<")["lifecycle"], flags=re.M)
    conditions = re.findall(rf"{COMMENT}.*\bfn keeps_\w+\(at: &RestoreContext", "".join(sources.values()), flags=re.M)
    yield INTRODUCTION
    yield "\n".join(bullet(f"**{COLUMNS[field][0]}:** {comment(text)}") for text, field in fields)
    yield table(["data", *(title for title, _, _ in COLUMNS.values())], (row(sources, *entry) for entry in declarations(sources)))
    yield "To add a table to the state, follow [these steps](../internals/adding.md#a-table-of-the-state)."
    yield "## When a restore keeps the current data"
    yield "\n".join(bullet(comment(text).partition("\n\n")[0]) for text in conditions)
