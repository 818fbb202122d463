"""Generates the request bodies and responses of the OpenAPI document, which the program includes as bodies.json.

operations.toml names the Rust types of each route. Their declarations give the fields, and their doc comments the descriptions.
"""

import argparse
import json
import os
import sys
import tomllib
from pathlib import Path
from typing import Any

from schemas import STRING, Json, Schemas
from source import Source

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
OUTPUT = "crates/consul/src/http/v1/openapi/bodies.json"
LINE_WIDTH = 200
ERROR = {"description": "An error message.", "content": {"text/plain": {"schema": STRING}}}


def read_source() -> Source:
    files = {file: file.stem for file in ROOT.glob("crates/api/src/api/**/*.rs")}
    return Source(files | dict.fromkeys(ROOT.glob("crates/state/src/state/migration/*.rs"), "migration"))


def content(body: str, schemas: Schemas) -> Json:
    media: Json = {}
    for form in body.split("; "):
        if "/" not in form:
            media["application/json"] = {"schema": schemas.parse(form)}
            continue
        media_type, _, record = form.partition(" of ")
        opaque = STRING if media_type.startswith("text/") else STRING | {"format": "binary"}
        media[media_type] = {"schema": schemas.parse(record) if record else opaque}
    return media


def response(row: list[str], groups: dict[str, list[str]], schemas: Schemas) -> Json:
    body, description, *headers = row
    result: Json = {"description": description}
    if body:
        result["content"] = content(body, schemas)
    if names := [name for header in headers for name in groups.get(header, [header])]:
        result["headers"] = {name: {"$ref": f"#/components/headers/{name}"} for name in names}
    return result


def generate() -> Json:
    table = tomllib.loads((HERE / "operations.toml").read_text("utf-8"))
    types = tomllib.loads((HERE / "types.toml").read_text("utf-8"))
    source = read_source()
    operations: Json = {}
    responses = Schemas(source, types)
    for route, rows in table["operations"].items():
        statuses = {status: response(rows[status], table["groups"], responses) for status in rows if status.isdigit()}
        operations[route] = {"responses": statuses | {"default": {"$ref": "#/components/responses/Error"}}}
    requests = Schemas(source, types, responses)
    for route, rows in table["operations"].items():
        if body := rows.get("request") or rows.get("optional_request"):
            operations[route]["requestBody"] = {"required": "request" in rows, "content": content(body, requests)}
    if undocumented := responses.undocumented | requests.undocumented:
        raise ValueError("these fields need a doc comment:\n" + "\n".join(sorted(undocumented)))
    headers = {name: {"description": docs, "schema": responses.parse(rust)} for name, (rust, docs) in table["headers"].items()}
    schemas = dict(sorted((responses.components | requests.components).items()))
    return {
        "notice": "Generated from the code by tests/run openapi. Do not edit.",
        "operations": operations,
        "components": {"schemas": schemas, "headers": headers, "responses": {"Error": ERROR}},
    }


def encode(value: Any, indent: str = "") -> str:
    """JSON with each small object in one line, so that a changed field is about one line of a diff."""
    line = json.dumps(value)
    if not isinstance(value, dict) or len(line) <= LINE_WIDTH:
        return line
    members = (f"{indent} {json.dumps(name)}: {encode(member, indent + ' ')}" for name, member in value.items())
    return "{\n" + ",\n".join(members) + f"\n{indent}}}"


def main() -> None:
    parser = argparse.ArgumentParser("tests/run openapi", description=__doc__)
    parser.add_argument("--check", action="store_true", help="write nothing, and fail if bodies.json is stale")
    parser.add_argument("--validate", type=Path, metavar="FILE", help="also check this document against OpenAPI's specification")
    options = parser.parse_args()
    try:
        generated = encode(generate()) + "\n"
    except ValueError as error:
        sys.exit(str(error))
    if generated != (ROOT / OUTPUT).read_text("utf-8"):
        if options.check:
            sys.exit(f"stale: {OUTPUT}\nrun: tests/run openapi")
        (ROOT / OUTPUT).write_text(generated, "utf-8")
        print(f"wrote {OUTPUT}")
    if options.validate:
        os.execv(sys.executable, [sys.executable, "-m", "openapi_spec_validator", options.validate])


if __name__ == "__main__":
    main()
