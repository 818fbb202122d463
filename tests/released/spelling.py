"""Spells the signature of an item as one line, which stays the same when code moves. Start with `Speller.signature`.

The line has no names of arguments, and no aliases of quorate. It names quorate's types by their released paths.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Any

from public import Api, Item, Json

ELIDED = "'_"
PRELUDE = "Box Clone Copy Default Fn FnMut FnOnce Future Into IntoIterator Iterator Option Send Sized String Sync Vec".split()


def type_names(api: Api, released_paths: set[str]) -> dict[Item, str]:
    """For each released type, the shortest ending of its path that no other one has."""
    endings: dict[Item, list[str]] = {}
    for item in api.reachable:
        paths = [path.split("::") for path in item.paths if path in released_paths]
        if paths and item.kind in ("struct", "enum", "union", "trait"):
            *_, best = min((path[-1] != item.json["name"], len(path), path) for path in paths)
            endings[item] = ["::".join(best[start:]) for start in reversed(range(len(best)))]
    counts = Counter([*PRELUDE, "Result", *(ending for found in endings.values() for ending in found)])
    return {item: next((ending for ending in found if counts[ending] == 1), found[-1]) for item, found in endings.items()}


def library_name(path: list[str]) -> str:
    """rustdoc gives the path of the definition. Releases of Rust move those between private modules and crates."""
    if path[0] not in ("core", "alloc", "std"):
        return "::".join(path)
    return path[-1] if path[-1] in PRELUDE or path[1] == "result" else f"{path[1]}::{path[-1]}"


def enclosed(opening: str, parts: Iterable[str], closing: str = "") -> str:
    text = ", ".join(parts)
    return text and f"{opening}{text}{closing}"


@dataclass(frozen=True)
class Speller:
    api: Api
    names: dict[Item, str]
    # The crate to whose document the ids refer.
    crate: str
    # What `Self` and the parameters of an alias stand for.
    bound: dict[str, str] = field(default_factory=dict)

    def signature(self, item: Item) -> str:
        """Empty where the name says everything, as for a module."""
        if item.block is None:
            return self.declaration(item)
        owner = self.type(item.block["for"])
        text = replace(self, bound={"Self": owner}).declaration(item)
        parameters, conditions = self.generics(item.block["generics"])
        return f"{text} in impl{parameters} {owner}{conditions}" if "<" in owner else text

    def declaration(self, item: Item) -> str:
        inner = item.inner
        parameters, conditions = self.generics(item.generics())
        match item.kind:
            case "function":
                return self.function(inner, parameters) + conditions
            case "struct_field":
                return self.type(inner)
            case "constant" | "assoc_const":
                return self.type(inner["type"])
            case "static":
                return f"static {'mut ' * inner['is_mutable']}{self.type(inner['type'])}"
            case "type_alias":
                return f"type{parameters} = {self.type(inner['type'])}"
            case "assoc_type":
                return f"type{parameters}{self.bounds(inner['bounds'], ': ')}{conditions}"
            case "trait":
                words = "dyn " * inner["is_dyn_compatible"] + "unsafe " * inner["is_unsafe"]
                return f"{words}trait{parameters}{self.bounds(inner['bounds'], ': ')}{conditions}"
            case "struct" | "enum" | "union":
                # The lists have the fields. A struct without braces is also a value or a function.
                form = inner.get("kind", {})
                is_value = item.kind == "struct" and "plain" not in form and self.api.is_exhaustive(item)
                ending = "" if not is_value else ";" if form == "unit" else "(..)"
                return f"{item.kind}{parameters}{ending}{conditions}" if parameters or ending else ""
            case "variant" if "struct" in inner["kind"]:
                return "{..}"
            case "variant":
                types = ", ".join(self.type(part.inner) for part in self.api.fields(item))
                text = "" if inner["kind"] == "plain" else f"({types})"
                return f"non_exhaustive {text}".strip() if item.is_non_exhaustive() else text
        return ""

    def function(self, inner: Json, parameters: str = "") -> str:
        words = "".join(f"{word} " for word in ("const", "async", "unsafe") if inner["header"][f"is_{word}"])
        receiver = replace(self, bound={"Self": "self"})
        inputs = [(receiver if name == "self" else self).type(value) for name, value in inner["sig"]["inputs"]]
        return f"{words}fn{parameters}({', '.join(inputs)}){self.output(inner['sig']['output'])}"

    def output(self, value: Json | None) -> str:
        return "" if value in (None, {"tuple": []}) else f" -> {self.type(value)}"

    def generics(self, generics: Json) -> tuple[str, str]:
        """The parameters, and a `where` clause with all their bounds."""
        parameters, conditions = [], []
        for parameter in generics["params"]:
            name = parameter["name"]
            match parameter["kind"]:
                case {"lifetime": {"outlives": lifetimes}}:
                    parameters.append(name)
                    conditions += [f"{name}: {lifetime}" for lifetime in lifetimes]
                case {"const": {"type": value, "default": default}}:
                    parameters.append(f"const {name}: {self.type(value)}" + (f" = {default}" if default else ""))
                case {"type": {"is_synthetic": False, "bounds": bounds, "default": default}}:
                    parameters.append(f"{name} = {self.type(default)}" if default else name)
                    conditions += [self.bounds([bound], f"{name}: ") for bound in bounds]
        for predicate in generics["where_predicates"]:
            match predicate:
                case {"bound_predicate": {"type": value, "bounds": bounds}}:
                    conditions += [self.bounds([bound], f"{self.type(value)}: ") for bound in bounds]
                case {"lifetime_predicate": {"lifetime": name, "outlives": lifetimes}}:
                    conditions += [f"{name}: {lifetime}" for lifetime in lifetimes]
        return enclosed("<", parameters, ">"), enclosed(" where ", sorted(conditions))

    def bounds(self, bounds: list[Json], opening: str) -> str:
        parts = []
        for bound in bounds:
            match bound:
                case {"trait_bound": {"trait": trait, "modifier": modifier}}:
                    parts.append("?" * (modifier == "maybe") + self.path(trait))
                case {"outlives": lifetime}:
                    parts.append(lifetime)
                case {"use": captured}:
                    parts.append(f"use<{', '.join(name for each in captured for name in each.values())}>")
        return opening + " + ".join(sorted(parts)) if parts else ""

    def type(self, value: Any) -> str:
        match value:
            case {"resolved_path": path}:
                return self.path(path)
            case {"generic": str(name)} | {"primitive": str(name)} | {"lifetime": str(name)} | {"const": {"expr": str(name)}}:
                return self.bound.get(name, name)
            case {"borrowed_ref": {"lifetime": lifetime, "is_mutable": is_mutable, "type": inner}}:
                lifetime = self.bound.get(lifetime, lifetime)
                return f"&{'' if lifetime in (None, ELIDED) else f'{lifetime} '}{'mut ' * is_mutable}{self.type(inner)}"
            case {"raw_pointer": {"is_mutable": is_mutable, "type": inner}}:
                return f"*{'mut' if is_mutable else 'const'} {self.type(inner)}"
            case {"tuple": parts}:
                return f"({', '.join(map(self.type, parts))}{',' * (len(parts) == 1)})"
            case {"slice": inner}:
                return f"[{self.type(inner)}]"
            case {"array": {"type": inner, "len": length}}:
                return f"[{self.type(inner)}; {length}]"
            case {"impl_trait": bounds}:
                return self.bounds(bounds, "impl ")
            case {"dyn_trait": {"traits": traits, "lifetime": lifetime}}:
                parts = sorted(self.path(each["trait"]) for each in traits)
                return "dyn " + " + ".join([*parts, self.bound.get(lifetime, lifetime)] if lifetime else parts)
            case {"function_pointer": inner}:
                return self.function(inner)
            case {"qualified_path": {"self_type": owner, "name": name, "args": arguments}}:
                return f"{self.type(owner)}::{name}{self.arguments(arguments)}"
            case {"type": inner}:
                return self.type(inner)
        raise SystemExit(f"rustdoc describes a type in an unknown form: {value}. Add the form to tests/released/spelling.py.")

    def arguments(self, arguments: Json | None) -> str:
        match arguments:
            case {"parenthesized": {"inputs": inputs, "output": output}}:
                return f"({', '.join(map(self.type, inputs))}){self.output(output)}"
            case {"angle_bracketed": {"args": values, "constraints": constraints}}:
                parts = [text for text in map(self.type, values) if text != ELIDED]
                for each in constraints:
                    if "equality" in each["binding"]:
                        parts.append(f"{each['name']} = {self.type(each['binding']['equality'])}")
                    else:
                        parts.append(self.bounds(each["binding"]["constraint"], f"{each['name']}: "))
                return enclosed("<", parts, ">")
        return ""

    def path(self, path: Json) -> str:
        item = self.api.resolve(self.crate, path["id"])
        if item is None:
            name = library_name(self.api.documents[self.crate]["paths"][str(path["id"])]["path"])
        elif item.kind == "type_alias":
            return self.expand(item, path["args"]["angle_bracketed"]["args"] if path["args"] else [])
        else:
            name = self.name(item)
        return name + self.arguments(path["args"])

    def name(self, item: Item) -> str:
        return self.names.get(item, f"unnamed::{item.json['name']}")

    def expand(self, alias: Item, arguments: list[Json]) -> str:
        inside = Speller(self.api, self.names, alias.crate)
        lifetimes = [self.type(argument) for argument in arguments if "lifetime" in argument]
        others = [self.type(argument) for argument in arguments if "lifetime" not in argument]
        for parameter in alias.inner["generics"]["params"]:
            match parameter["kind"]:
                case {"lifetime": _}:
                    text = lifetimes.pop(0) if lifetimes else ELIDED
                case _ if others:
                    text = others.pop(0)
                case {"type": {"default": default}}:
                    text = inside.type(default)
                case kind:
                    text = kind["const"]["default"]
            inside.bound[parameter["name"]] = text
        return inside.type(alias.inner["type"])
