"""The public names of quorate's crates, read from rustdoc's JSON. Start with `Api`."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

Json = dict[str, Any]
TYPES = ("struct", "enum", "union", "trait")
# A signature can expose a type that has no public path. Its members are listed below this word and the name of the type.
UNNAMED = "unnamed"
# The module at the root of a crate that promises nothing.
INTERNAL = "internal"


class Name(NamedTuple):
    """The namespace is `items` (what `use` can import), `fields` or `members`."""

    namespace: str
    word: str


@dataclass(eq=False)
class Item:
    crate: str
    json: Json
    kind: str
    inner: Any
    names: dict[Name, Export] = field(default_factory=dict)
    paths: list[str] = field(default_factory=list)
    # The `impl` block around a member of a type.
    block: Json | None = None

    def has_path(self) -> bool:
        """Whether a program can spell the name."""
        return bool(self.paths) and not self.paths[0].startswith(f"{UNNAMED}::")

    def is_non_exhaustive(self) -> bool:
        return "non_exhaustive" in self.json["attrs"]

    def is_hidden(self) -> bool:
        return {"other": "#[doc(hidden)]"} in self.json["attrs"]

    def is_required(self) -> bool:
        """Whether this member of a trait has no default."""
        return not self.inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[self.kind]]

    def generics(self) -> Json:
        # The content of a macro is its text.
        is_present = isinstance(self.inner, dict) and "generics" in self.inner
        return self.inner["generics"] if is_present else {"params": [], "where_predicates": []}

    def is_generic(self) -> bool:
        return any("lifetime" not in parameter["kind"] for parameter in self.generics()["params"])

    def needs_arguments(self) -> bool:
        kinds = [parameter["kind"] for parameter in self.generics()["params"]]
        return any(details.get("default", "a lifetime") is None for kind in kinds for details in kind.values())


@dataclass(eq=False)
class Export:
    """One declaration of a name. A glob import shares it with the scope that declares it."""

    scope: Item
    # A module and a function can share a name. An item of a library is left out.
    targets: list[Item] = field(default_factory=list)


def descendants(scope: Item) -> Iterator[Export]:
    for export in scope.names.values():
        yield export
        for target in export.targets:
            yield from descendants(target)


def mentioned_ids(value: Any) -> Iterator[int]:
    """The types and traits that a signature names."""
    if isinstance(value, dict):
        if "path" in value and "id" in value:
            yield value["id"]
        value = list(value.values())
    if isinstance(value, list):
        for part in value:
            yield from mentioned_ids(part)


class Api:
    """All items that another crate can reach without a module `internal`.

    rustdoc inlines no re-export in JSON, so this class follows them.
    """

    def __init__(self, directory: Path, crates: list[str]) -> None:
        self.documents = {crate: json.loads((directory / f"{crate}.json").read_bytes()) for crate in crates}
        self.items: dict[tuple[str, int], Item] = {}
        self.definitions = {
            (summary["kind"], *summary["path"]): int(number)
            for document in self.documents.values()
            for number, summary in document["paths"].items()
            if summary["crate_id"] == 0
        }
        self.by_path: dict[str, list[Item]] = {}
        self.reachable: list[Item] = []
        roots = {crate: self.item(crate, document["root"]) for crate, document in self.documents.items()}
        # First for all crates, because one crate can export the root of another.
        self.internal = {crate: root.names.pop(Name("items", INTERNAL), Export(root)) for crate, root in roots.items()}
        for root in roots.values():
            # Rust exports a macro only at the root of its crate, so an internal macro says that in its name.
            for name in [name for name in root.names if name.word.startswith(f"{INTERNAL}_")]:
                del root.names[name]
        for crate, root in roots.items():
            self.visit(root, crate)
        for item in self.reachable:
            item.paths.sort(key=lambda path: self.preference(item, path))
        # The list grows during this loop.
        for item in self.reachable:
            for exposed in self.mentions(item):
                if not exposed.paths:
                    self.visit(exposed, f"{UNNAMED}::{exposed.json['name']}")

    def mentions(self, item: Item) -> list[Item]:
        """quorate's types and traits in the signature of an item."""
        parts = [item.inner, item.block and item.block["generics"]]
        if item.kind == "variant":
            parts += [part.inner for part in self.fields(item)]
        return [found for number in mentioned_ids(parts) if (found := self.resolve(item.crate, number))]

    def fields(self, item: Item) -> list[Item]:
        """All fields of a struct or variant, including the private ones."""
        match item.inner["kind"]:
            case {"tuple": numbers} | {"plain": {"fields": numbers}} | {"struct": {"fields": numbers}}:
                return [self.item(item.crate, number) for number in numbers]
        return []

    def is_exhaustive(self, item: Item) -> bool:
        """Whether a program can list all variants of this enum, or all fields of this struct or variant."""
        if not item.has_path() or item.is_non_exhaustive():
            return False
        if item.kind == "struct":
            return all(part.json["visibility"] == "public" for part in self.fields(item))
        return item.kind in ("enum", "variant")

    def find(self, path: str) -> list[Item]:
        if path not in self.by_path and path.startswith(f"{UNNAMED}::"):
            # The type may have got a public path since.
            ending = path.removeprefix(UNNAMED)
            return [item for item in self.reachable if item.paths[0].endswith(ending)]
        return self.by_path.get(path, [])

    @staticmethod
    def preference(item: Item, path: str) -> tuple[bool, bool, int, str]:
        """The first path of an item is the shortest one in its own crate, under its own name."""
        segments = path.split("::")
        return segments[0] != item.crate, segments[-1] != item.json["name"], len(segments), path

    def visit(self, item: Item, path: str) -> None:
        if not item.paths:
            self.reachable.append(item)
        item.paths.append(path)
        self.by_path.setdefault(path, []).append(item)
        if item.kind == "type_alias" and (aliased := item.inner["type"].get("resolved_path")):
            if target := self.resolve(item.crate, aliased["id"]):
                self.visit(target, path)
        for name, export in item.names.items():
            for target in export.targets:
                self.visit(target, f"{path}::{name.word}")

    def resolve(self, crate: str, number: int | None) -> Item | None:
        """The item with this id in the document of a crate, or `None` if it belongs to a library."""
        if number is None:
            return None
        document = self.documents[crate]
        if document["index"].get(str(number), {}).get("crate_id") == 0:
            return self.item(crate, number)
        summary = document["paths"][str(number)]
        home = summary["path"][0]
        if home not in self.documents:
            return None
        return self.item(home, self.definitions[(summary["kind"], *summary["path"])])

    def item(self, crate: str, number: int) -> Item:
        if (crate, number) not in self.items:
            source = self.documents[crate]["index"][str(number)]
            [(kind, inner)] = source["inner"].items()
            item = self.items[crate, number] = Item(crate, source, kind, inner)
            self.read_names(item)
        return self.items[crate, number]

    def children(self, scope: Item) -> Iterator[tuple[str, Item]]:
        """The public declarations in a scope, each with its namespace."""
        index = self.documents[scope.crate]["index"]

        def public(namespace: str, numbers: list[int], inherited: bool) -> Iterator[tuple[str, Item]]:
            for number in numbers:
                if inherited or index[str(number)]["visibility"] == "public":
                    yield namespace, self.item(scope.crate, number)

        match scope.kind, scope.inner:
            case "module", {"items": numbers}:
                yield from public("items", numbers, inherited=False)
            case "enum", {"variants": numbers}:
                yield from public("items", numbers, inherited=True)
            case "trait", {"items": numbers}:
                yield from public("members", numbers, inherited=True)
            case "variant", {"kind": {"struct": {"fields": numbers}}}:
                yield from public("fields", numbers, inherited=True)
            case "struct" | "union", {"kind": {"tuple": numbers} | {"plain": {"fields": numbers}}} | {"fields": numbers}:
                yield from public("fields", numbers, inherited=False)
        if scope.kind in TYPES:
            for number in scope.inner.get("impls", []):
                block = index[str(number)]["inner"]["impl"]
                if block["trait"] is None:
                    for namespace, member in public("members", block["items"], inherited=False):
                        member.block = block
                        yield namespace, member

    def read_names(self, scope: Item) -> None:
        globs = []
        for namespace, child in self.children(scope):
            is_import = child.kind == "use"
            target = self.resolve(child.crate, child.inner["id"]) if is_import else child
            if is_import and child.inner["is_glob"]:
                if target is None:
                    raise SystemExit(f"{child.crate} exports all of {child.inner['source']}: list the names instead")
                globs.append(target)
            elif (word := child.inner["name"] if is_import else child.json["name"]) != "_":
                export = scope.names.setdefault(Name(namespace, word), Export(scope))
                if target and target not in export.targets:
                    export.targets.append(target)
        for source in globs:
            for name, export in source.names.items():
                if name.namespace == "items" and not self.declares(scope, name.word):
                    scope.names.setdefault(name, export)

    def declares(self, module: Item, word: str) -> bool:
        """Even a private declaration hides the name that a glob imports."""
        index = self.documents[module.crate]["index"]
        return any(index[str(number)]["name"] == word for number in module.inner["items"])
