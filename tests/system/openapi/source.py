"""Reads the declarations of Rust types with tree-sitter, so that nothing has to be compiled. Start with `Source`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

import tree_sitter  # type: ignore[import-not-found]
import tree_sitter_rust  # type: ignore[import-not-found]

Node = Any
PARSER = tree_sitter.Parser(tree_sitter.Language(tree_sitter_rust.language()))


class Type(NamedTuple):
    """The name of a declared type is `module::Type`. Other types, such as `Vec`, have no module."""

    name: str
    arguments: tuple[Type, ...] = ()


@dataclass
class Declaration:
    """An item, a field or a variant, with the comments and attributes above it."""

    node: Node = None
    docs: str = ""
    derives_serde: bool = False
    serde: dict[str, str] = field(default_factory=dict)

    def part(self, name: str) -> Node:
        return self.node.child_by_field_name(name)

    @property
    def name(self) -> str:
        return text(self.part("name"))


def text(node: Node) -> str:
    return str(node.text, "utf-8")


def declarations(parent: Node) -> Iterator[Declaration]:
    pending = Declaration()
    for node in parent.named_children:
        code = text(node)
        if code.startswith("///"):
            pending.docs = f"{pending.docs} {code[3:].strip()}".strip()
        elif code.startswith("#[derive("):
            pending.derives_serde |= "Serialize" in code or "Deserialize" in code
        elif code.startswith("#[serde("):
            pending.serde.update(re.findall(r'(\w+)(?: = "([^"]*)")?', code.removeprefix("#[serde(")))
        elif node.type not in ("attribute_item", "line_comment"):
            pending.node = node
            yield pending
            pending = Declaration()


class Source:
    """The types and constants of some modules."""

    def __init__(self, files: dict[Path, str]) -> None:
        """`files` has the name of the module for each file."""
        self.items: dict[str, Declaration] = {}
        self.imports: dict[str, str] = {}
        for file, module in files.items():
            for item in declarations(PARSER.parse(file.read_bytes()).root_node):
                if item.node.type in ("struct_item", "enum_item", "type_item", "const_item"):
                    self.items[f"{module}::{item.name}"] = item
                elif found := re.fullmatch(r"use (?:super|crate::api)::(\w+)::([^:]*);", text(item.node)):
                    for name in re.findall(r"\w+", found[2]):
                        self.imports[f"{module}::{name}"] = f"{found[1]}::{name}"

    def parse(self, code: str) -> Type:
        """The type that an expression such as `Vec<kv::KvEntry>` names."""
        root = PARSER.parse(f"type T = {code};".encode()).root_node
        if root.has_error:
            raise ValueError(f"`{code}` is not a Rust type")
        return self.resolve(root.children[0].child_by_field_name("type"), Type(""))

    def resolve(self, node: Node, owner: Type) -> Type:
        """The type that a node names inside the declaration of `owner`."""
        part = node.child_by_field_name
        match node.type:
            case "reference_type":
                return self.resolve(part("type"), owner)
            case "array_type":
                return Type("Vec", (self.resolve(part("element"), owner),))
            case "generic_type":
                arguments = [one for one in part("type_arguments").named_children if one.type != "lifetime"]
                return Type(self.resolve(part("type"), owner).name, tuple(self.resolve(one, owner) for one in arguments))
        *modules, name = text(node).split("::")
        if owner.arguments:
            parameters = [text(one) for one in self.items[owner.name].part("type_parameters").named_children]
            if name in parameters:
                return owner.arguments[parameters.index(name)]
        module = modules[-1] if modules else owner.name.partition("::")[0]
        path = self.imports.get(f"{module}::{name}", f"{module}::{name}")
        if path not in self.items:
            return Type(name)
        item = self.items[path]
        return self.resolve(item.part("type"), Type(path)) if item.node.type == "type_item" else Type(path)
