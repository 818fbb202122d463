"""The page of the HTTP API, from the OpenAPI document."""

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Any

from .markdown import contents, link, prose, table

Json = dict[str, Any]

INTRODUCTION = """# HTTP API

Every agent serves these routes, by default at `127.0.0.1:8500`:

```sh
curl -X PUT -d hello localhost:8500/v1/kv/greeting
curl 'localhost:8500/v1/kv/greeting?raw'
curl localhost:8500/v1/openapi.json          # these routes, as an OpenAPI document
```

With [access control](../operate/access.md), send a token in the header `X-Consul-Token` or `Authorization: Bearer`. Each
route names the kinds of permission that it checks, and [Permissions](permissions.md) has the special cases.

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


def route(operation: Json, groups: dict[str, list[Json]]) -> Iterator[str]:
    yield prose(operation["summary"])
    own = [one for one in operation["parameters"] if one.get("in") == "query"]
    supported = [title for title, group in groups.items() if all(one in own for one in group)]
    own = [one for one in own if not any(one in groups[title] for title in supported)]
    facts = {
        "Permissions": ", ".join(map(permission, operation["x-needs"])),
        "Served by": SERVED_BY[operation["x-answered-by"]],
        "Supports": ", ".join(link(title.lower()) for title in supported),
    }
    if body := operation.get("requestBody"):
        facts["Body (JSON)" if "application/json" in body["content"] else "Body (bytes)"] = prose(body["description"])
    yield "\n".join(f"- {name}: {fact}" for name, fact in facts.items() if fact)
    if own:
        yield parameter_table(own)


def page(openapi: str) -> Iterator[str]:
    document = json.loads(openapi)
    read = {one.get("name"): one for one in document["paths"]["/v1/kv/{key}"]["get"]["parameters"]}
    groups = {title: [read[name] for name in names] for title, names in GROUPS.items()}
    sections: dict[str, list[str]] = defaultdict(list)
    for path, methods in sorted(document["paths"].items()):
        for method, operation in methods.items():
            sections[operation["tags"][0]] += [f"### `{method.upper()} {path}`", *route(operation, groups)]
    yield INTRODUCTION
    yield contents(sorted(sections))
    yield "## Common parameters"
    yield "Every route accepts these query parameters. A flag needs no value, as in `?pretty`. A duration has a unit, as in `10s`."
    yield parameter_table(document["components"]["parameters"].values())
    for title, group in groups.items():
        yield f"### {title}\n\nA route that supports {title.lower()} also accepts:\n\n{parameter_table(group)}"
    for tag, blocks in sorted(sections.items()):
        yield f"## {tag}"
        yield from blocks
