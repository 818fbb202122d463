"""What may be added to the public names. Each function of `RULES` yields its refusals, with cause and cure."""

import re
from collections.abc import Iterator

from lists import KINDS, Released
from public import INTERNAL, Api, Item, Name, descendants

USER_MODULES = ("api", "client", "config", "error", "node", "world")
USER_PATH = re.compile(rf"\w+::({'|'.join(USER_MODULES)})(::|$)")


def new_names(api: Api, released: Released) -> Iterator[tuple[Item, Name, str]]:
    """Each with its scope and its path."""
    for scope in api.reachable:
        for name in scope.names:
            if (scope, name) not in released.names:
                yield scope, name, f"{scope.paths[0]}::{name.word}"


def exhaustive_types_stay(api: Api, released: Released) -> Iterator[str]:
    for line in released.lines:
        if not line.kind.startswith("all_"):
            continue
        [path] = line.paths
        if line.kind == "all_variants":
            part, harm = "variant", "breaks a `match` without a wildcard"
            cure = "Put it into a `#[non_exhaustive]` variant or enum."
        else:
            part, harm = "field", "breaks a program that builds or destructures it"
            cure = "Put it into a new type beside this one."
        for item in api.find(path):
            if item.kind not in ("enum", "struct", "variant"):
                continue
            if item.is_non_exhaustive():
                yield f"{path} was released as exhaustive, so `#[non_exhaustive]` {harm}. Remove the attribute."
            elif not api.is_exhaustive(item):
                yield f"{path} was released without private fields, so a private field {harm}. {cure}"
            for name in item.names:
                if name.namespace == KINDS[line.kind] and name not in line.names:
                    yield f"{path} was released as exhaustive, so the new {part} `{name.word}` {harm}. {cure}"


def can_be_implemented(api: Api, trait: Item) -> bool:
    """A supertrait without a public path seals a trait, unless it has a blanket implementation."""
    if not trait.has_path():
        blocks = [api.item(trait.crate, number).inner for number in trait.inner["implementations"]]
        return any("generic" in block["for"] for block in blocks)
    bounds = [bound["trait_bound"]["trait"] for bound in trait.inner["bounds"] if "trait_bound" in bound]
    supertraits = [api.resolve(trait.crate, bound["id"]) for bound in bounds]
    return all(can_be_implemented(api, supertrait) for supertrait in supertraits if supertrait)


def traits_require_no_more(api: Api, released: Released) -> Iterator[str]:
    for scope, name, path in new_names(api, released):
        if scope.kind == "trait" and scope in released.items and scope.has_path() and can_be_implemented(api, scope):
            if any(member.is_required() for member in scope.names[name].targets):
                yield (
                    f"{path} is a new required member of a released trait, which breaks each `impl` of a program. "
                    "Give it a default, or put it into a new trait."
                )


def internal_is_hidden(api: Api, _: Released) -> Iterator[str]:
    for crate, export in api.internal.items():
        for _namespace, child in api.children(export.scope):
            word = child.inner["name"] if child.kind == "use" else child.json["name"]
            if word == INTERNAL and not child.is_hidden():
                yield f"{crate}::{INTERNAL} promises nothing, but the documentation shows it. Mark it `#[doc(hidden)]`."


def internal_does_not_leak(api: Api, released: Released) -> Iterator[str]:
    """Only for new names, because a released name has a pinned signature."""
    modules = [module for export in api.internal.values() for module in export.targets]
    inside = {*modules, *(item for module in modules for export in descendants(module) for item in export.targets)}

    def is_declared_inside(item: Item) -> bool:
        summary = api.documents[item.crate]["paths"].get(str(item.json["id"]), {"path": []})
        return INTERNAL in summary["path"][1:2]

    for scope, name, path in new_names(api, released):
        for target in scope.names[name].targets:
            exposed = [item for item in api.mentions(target) if not item.has_path()]
            leaks = [item for item in exposed if item in inside or is_declared_inside(item)]
            if scope.kind == "module" and is_declared_inside(target):
                leaks.append(target)
            for word in sorted({item.json["name"] for item in leaks if item not in released.items}):
                yield (
                    f"{path} exposes `{word}` of the module `{INTERNAL}`, which promises nothing. "
                    f"Make it private, or move it into `{INTERNAL}`, too."
                )


def items_for_users(api: Api) -> set[Item]:
    """What is in the users' modules, and the types without a path that their signatures expose."""
    found = {item for item in api.reachable if item.has_path() and any(map(USER_PATH.match, item.paths))}
    unvisited = list(found)
    while unvisited:
        item = unvisited.pop()
        for other in (*api.mentions(item), *(target for export in item.names.values() for target in export.targets)):
            if other not in found and not other.has_path():
                found.add(other)
                unvisited.append(other)
    return found


def new_names_are_for_users(api: Api, released: Released) -> Iterator[str]:
    allowed = items_for_users(api)
    taken = {other for item in allowed for other in api.mentions(item)}
    for scope, name, path in new_names(api, released):
        # A variant and its fields cannot be private.
        is_of_enum = scope.kind == "variant" or (scope.kind == "enum" and name.namespace == "items")
        # Nor can a method that the product calls on a program's own implementation of a released trait.
        is_hook = scope.kind == "trait" and scope in released.items and scope in taken
        # The refusal of a new module or type covers its members.
        is_covered = scope.has_path() and scope not in released.items
        if scope not in allowed and not is_of_enum and not is_hook and not is_covered:
            yield (
                f"{path} is a new name outside the users' modules ({', '.join(USER_MODULES)}). Make it private. "
                f"If another crate needs it, move it into `{scope.crate}::{INTERNAL}`, and a method into a trait there."
            )


def new_types_can_grow(api: Api, released: Released) -> Iterator[str]:
    for item in api.reachable:
        has_fields = item.kind == "struct" and any(name.namespace == "fields" for name in item.names)
        is_new = item.has_path() and item not in released.items
        if is_new and (item.kind == "enum" or has_fields) and not item.is_non_exhaustive():
            yield f"{item.paths[0]} is a new {item.kind} that could never grow. Mark it `#[non_exhaustive]`."


RULES = (
    exhaustive_types_stay,
    traits_require_no_more,
    internal_is_hidden,
    internal_does_not_leak,
    new_names_are_for_users,
    new_types_can_grow,
)
