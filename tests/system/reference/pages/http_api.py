"""The page of the HTTP API, from the OpenAPI document."""

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Any

from .http_types import type_name
from .markdown import codes, contents, link, prose, table

Json = dict[str, Any]

INTRODUCTION = """# HTTP API

Every agent serves these routes, by default at `127.0.0.1:8500`:

```sh
curl -X PUT -d hello localhost:8500/v1/kv/greeting
curl 'localhost:8500/v1/kv/greeting?raw'
curl localhost:8500/v1/openapi.json          # these routes, as an OpenAPI document
```

With [access control](../operate/access.md), send a token in the header `X-Consul-Token` or `Authorization: Bearer`. Each
route names the kinds of permission that it checks, and [Permissions](policies.md#permissions) has the special cases.

Each route also names its request body and its responses. A body is JSON unless the route names another media type, and
[JSON types](http-types.md) lists the fields. A status of 400 or above that a route does not list has a message in plain text.

For examples of request and response bodies, see [keys](../guides/keys.md), [locks](../guides/locks.md),
[services](../guides/services.md) and [folders](folders.md). [etcd's API](etcd-compatibility.md) has its own port and page."""

# The page describes these groups once, as `GET /v1/kv/{key}` has them.
GROUPS = {"Consistency modes": ["stale", "max_stale", "consistent", "leader"], "Blocking queries": ["index", "wait"]}
SERVED_BY = {"Node": "the agent that receives the request", "Server": "any server", "Leader": "the leader"}
PERMISSIONS = {"EachOperation": "those of each operation", "Everything": "`acl:write`"}
TYPES = {"boolean": "flag", "array": "string, repeatable"}


def permission(need: str) -> str:
    """`EtcdKey(Read)` becomes `etcd_key:read`."""
    if "(" not in need:
        return PERMISSIONS[need]
    return "`" + re.sub(r"\B(?=[A-Z])", "_", need).replace("(", ":").rstrip(")").lower() + "`"


def kind(schema: dict[str, str]) -> str:
    return "duration" if schema.get("example") == "10s" else TYPES.get(schema["type"], schema["type"])


def parameter_table(parameters: Iterable[Json]) -> str:
    rows = ([f"`{one['name']}`", kind(one["schema"]), one["description"]] for one in parameters)
    return table(["parameter", "type", "description"], rows)


def body(message: Json) -> str:
    """The forms that the body of a request or a response can have."""
    forms = []
    for media_type, media in message.get("content", {}).items():
        name = type_name(media["schema"], "http-types.md")
        if media_type == "application/json":
            forms.append(name)
        else:
            forms.append(f"`{media_type}`" + (f" of {name}" if "$ref" in media["schema"] else ""))
    return f"{' or '.join(forms) or 'no body'}. {prose(message['description'])}"


def response(message: Json, read_headers: list[str]) -> str:
    names = list(message.get("headers", {}))
    is_read = set(read_headers) <= set(names)
    headers = ["[those of a read](#response-headers)"] if is_read else []
    headers += [f"`{name}`" for name in names if not (is_read and name in read_headers)]
    return body(message) + (f" Headers: {', '.join(headers)}." if headers else "")


def route(operation: Json, groups: dict[str, list[Json]], read_headers: list[str]) -> Iterator[str]:
    yield prose(operation["summary"])
    own = [one for one in operation["parameters"] if one.get("in") == "query"]
    supported = [title for title, group in groups.items() if all(one in own for one in group)]
    own = [one for one in own if not any(one in groups[title] for title in supported)]
    facts = {
        "Permissions": ", ".join(map(permission, operation["x-needs"])),
        "Served by": SERVED_BY[operation["x-answered-by"]],
        "Supports": ", ".join(link(title.lower()) for title in supported),
    }
    if request := operation.get("requestBody"):
        facts["Request body" if request["required"] else "Request body (optional)"] = body(request)
    for status, message in operation["responses"].items():
        if status != "default":
            facts[f"Response {status}"] = response(message, read_headers)
    yield "\n".join(f"- {name}: {fact}" for name, fact in facts.items() if fact)
    if own:
        yield parameter_table(own)


def page(openapi: str) -> Iterator[str]:
    document = json.loads(openapi)
    read = {one.get("name"): one for one in document["paths"]["/v1/kv/{key}"]["get"]["parameters"]}
    groups = {title: [read[name] for name in names] for title, names in GROUPS.items()}
    read_headers = list(document["paths"]["/v1/catalog/nodes"]["get"]["responses"]["200"]["headers"])
    sections: dict[str, list[str]] = defaultdict(list)
    for path, methods in sorted(document["paths"].items()):
        for method, operation in methods.items():
            sections[operation["tags"][0]] += [f"### `{method.upper()} {path}`", *route(operation, groups, read_headers)]
    yield INTRODUCTION
    yield contents(sorted(sections))
    yield "## Common parameters"
    yield "Every route accepts these query parameters. A flag needs no value, as in `?pretty`. A duration has a unit, as in `10s`."
    yield "A write honours `?recurse=false`, and refuses a parameter that it does not know with status 400."
    yield "As in Consul, a read ignores unknown parameters and the values of many flags. To turn its flag off, omit it."
    yield parameter_table(document["components"]["parameters"].values())
    for title, group in groups.items():
        yield f"### {title}\n\nA route that supports {title.lower()} also accepts:\n\n{parameter_table(group)}"
    yield f"## Response headers\n\nThe headers of a read are {codes(read_headers)}."
    headers = document["components"]["headers"].items()
    yield table(["header", "description"], ([f"`{name}`", header["description"]] for name, header in headers))
    for tag, blocks in sorted(sections.items()):
        yield f"## {tag}"
        yield from blocks
