"""The page of the JSON types of the HTTP API, from the OpenAPI document."""

import json
from collections.abc import Iterator
from typing import Any

from .markdown import codes, prose, table

Json = dict[str, Any]

INTRODUCTION = """# JSON types of the HTTP API

These are the request and response bodies of the [HTTP API](http-api.md). `/v1/openapi.json` has the same schemas under the
same names.

- A field with `?` after its name can be missing. In a request, a missing field gets its default value, and the server responds
  with an error if the operation needs that field.
- If requests and responses use the same type, the form for requests has a name that ends in `Input`. That form accepts
  fields that the server computes, such as `CreateIndex`, so that you can send back what you have read.
- A duration is a string with a unit, such as `"10s"`. A map is an object with arbitrary keys.
- A later release can add fields to a response, so ignore the fields that you do not know."""

FORMATS = {"byte": "base64", "uuid": "UUID"}


def type_name(schema: Json, page: str = "") -> str:
    """Such as "array of string". A named type is a link into `page`."""
    match schema:
        case {"$ref": reference}:
            name = reference.rpartition("/")[2]
            return f"[{name}]({page}#{name.lower()})"
        case {"allOf": parts} | {"anyOf": parts}:
            return " or ".join(type_name(part, page) for part in parts)
        case {"enum": [None]}:
            return "null"
        case {"enum": values}:
            return codes(values)
        case {"nullable": True, **rest}:
            return f"{type_name(rest, page)}, or null"
        case {"items": element}:
            return f"array of {type_name(element, page)}"
        case {"additionalProperties": element} if element:
            return f"map of {type_name(element, page)}"
        case {"example": "10s"}:
            return "duration"
    return FORMATS.get(schema.get("format", "")) or str(schema.get("type", "any"))


def fields(schema: Json, path: str = "") -> Iterator[list[str]]:
    """The rows of a type, and of the unnamed objects inside it."""
    for keyword, step in [("items", "[]"), ("additionalProperties", ".*")]:
        if keyword in schema:
            yield from fields(schema[keyword], path + step)
    for name, field in schema.get("properties", {}).items():
        full_name = f"{path}.{name}".lstrip(".")
        mark = "" if name in schema.get("required", ()) else "?"
        yield [f"`{full_name}`{mark}", type_name(field), field.get("description", "")]
        yield from fields(field, full_name)


def page(openapi: str) -> Iterator[str]:
    yield INTRODUCTION
    schemas = json.loads(openapi)["components"]["schemas"]
    for name, schema in schemas.items():
        yield f"## {name}"
        if name.endswith("Input") and schema == schemas[name.removesuffix("Input")]:
            yield f"The same as {type_name({'$ref': name.removesuffix('Input')})}."
            continue
        if "description" in schema:
            yield prose(schema["description"])
        if "anyOf" in schema:
            yield f"One of {type_name(schema)}."
        if rows := list(fields(schema)):
            yield table(["field", "type", "description"], rows)
