"""Writes impls.txt, and looks for each of its trait implementations in today's crates."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from lists import Released
from public import Api, Item, Json, mentioned_ids
from spelling import ELIDED, Speller, enclosed, type_names

HEADER = """\
# The traits that each released type implements. An impl for a type of a library is with the type or trait that it names.
# `run --release` writes this file. Change a line only if every program that compiled before still compiles.
"""
SEPARATOR = " | "
AUTO_TRAITS = ("Send", "Sync", "Unpin")
# No program needs the first as a bound. The others are unstable, and come with a `derive`.
UNPROMISED = ("Drop", "StructuralPartialEq", "TrivialClone")


def mentioned(api: Api, crate: str, value: Any) -> Iterator[Item]:
    """quorate's types and traits in a part of an impl, with each alias replaced."""
    for number in mentioned_ids(value):
        if (item := api.resolve(crate, number)) and item.kind == "type_alias":
            yield from mentioned(api, item.crate, item.inner["type"])
        elif item:
            yield item


def is_described(api: Api, crate: str, value: Any) -> bool:
    """rustdoc leaves out a type that is declared in the body of a function or constant."""
    document = api.documents[crate]
    return all(str(number) in document["paths"] or str(number) in document["index"] for number in mentioned_ids(value))


def is_promise(api: Api, crate: str, block: Json) -> bool:
    """A trait without a public path, such as one of a module `internal`, promises nothing."""
    if not block["trait"] or block["is_negative"] or block["blanket_impl"] or "generic" in block["for"]:
        return False
    if not is_described(api, crate, [block["for"], block["trait"]]):
        return False
    if trait := api.resolve(crate, block["trait"]["id"]):
        return trait.has_path()
    word = api.documents[crate]["paths"][str(block["trait"]["id"])]["path"][-1]
    return word in AUTO_TRAITS if block["is_synthetic"] else word not in UNPROMISED


def spell(speller: Speller, block: Json, owner: Item) -> str:
    """Without the names of lifetimes, so that a derived impl and a written one are alike."""
    lifetimes = {each["name"]: ELIDED for each in block["generics"]["params"] if "lifetime" in each["kind"]}
    subject = replace(speller, bound=lifetimes).type(block["for"])
    speller = replace(speller, bound=lifetimes | {"Self": subject})
    members = [speller.api.item(speller.crate, number) for number in block["items"]]
    types = sorted(f"{each.json['name']} = {speller.type(each.inner['type'])}" for each in members if each.kind == "assoc_type")
    text = speller.path(block["trait"])
    if subject != speller.name(owner):
        text += f" for {subject}"
    # Without a parameter for a type, a condition always holds.
    if len(lifetimes) < len(block["generics"]["params"]):
        # pin-project states the conditions of `Unpin` with a type of its own.
        is_known = is_described(speller.api, speller.crate, block["generics"])
        text += speller.generics(block["generics"])[1] if is_known else " where .."
    return text + enclosed(" { ", types, " }")


def current(api: Api, released: Released) -> dict[Item, set[str]]:
    """The impls that a program can use, from all crates, each with the first of quorate's items that it names."""
    names = type_names(api, released.paths)
    found: dict[Item, set[str]] = {}
    for crate, document in api.documents.items():
        speller = Speller(api, names, crate)
        for source in document["index"].values():
            block = source["inner"].get("impl")
            if block and source["crate_id"] == 0 and is_promise(api, crate, block):
                items = list(mentioned(api, crate, [block["for"], block["trait"]]))
                if items and all(item.paths for item in items):
                    found.setdefault(items[0], set()).add(spell(speller, block, items[0]))
    return found


def write(api: Api, released: Released, file: Path) -> None:
    lines = [f"{item.paths[0]}: {SEPARATOR.join(sorted(texts))}\n" for item, texts in current(api, released).items()]
    file.write_text(HEADER + "".join(sorted(lines)))


def lost(api: Api, released: Released, file: Path) -> Iterator[str]:
    found = current(api, released)
    for line in file.read_text().splitlines():
        path, _, pinned = line.partition(": ")
        # A type that is gone has its own refusal.
        if line.startswith("#") or not (items := api.find(path)):
            continue
        now = {text for item in items for text in found.get(item, ())}
        for text in pinned.split(SEPARATOR):
            if text not in now:
                is_auto = text.split()[0].removeprefix("marker::") in AUTO_TRAITS
                cure = "Look for a field, even a private one, that lacks the trait" if is_auto else "Restore the impl or derive"
                yield (
                    f"{path} was released with `impl {text}`, and a program that relies on it no longer compiles.\n"
                    f"    new: {SEPARATOR.join(sorted(now - set(pinned.split(SEPARATOR)))) or '(nothing)'}\n"
                    f"    {cure}. If no program can break, correct the line of the type in tests/released/{file.name}."
                )
