#!/usr/bin/env python3
"""Follows a folder, and reports each revision, so that `quorate kv push -wait` waits for this program.

    examples/follow-folder.py app/ web-1

It reads CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN and CONSUL_CACERT, and needs only Python's standard library.
"""

import base64
import json
import os
import ssl
import sys
import time
from http.client import HTTPException
from typing import Any
from urllib.parse import quote, urlencode
from urllib.request import Request, urlopen

ADDRESS = os.environ.get("CONSUL_HTTP_ADDR") or "127.0.0.1:8500"
AGENT = ADDRESS if "://" in ADDRESS else f"http://{ADDRESS}"
TLS = ssl.create_default_context(cafile=os.environ.get("CONSUL_CACERT") or None)
HEADERS = {"X-Consul-Token": os.environ.get("CONSUL_HTTP_TOKEN", "")}


def apply(files: dict[str, bytes]) -> None:
    """Your program takes its configuration here. A ValueError rejects it."""
    if not files:
        raise ValueError("the folder is empty")
    print({name: json.loads(value) for name, value in files.items() if name.endswith(".json")}, flush=True)


def request(method: str, path: str, body: bytes | None = None) -> tuple[Any, str]:
    with urlopen(Request(f"{AGENT}/v1/folder/{path}", body, HEADERS, method=method), timeout=90, context=TLS) as response:
        return json.load(response), response.headers.get("X-Consul-Index", "0")


def follow(folder: str, host: str) -> None:
    index = "0"
    applied = None
    while True:
        # The query returns at each change, and after a minute, which is when the report must be repeated.
        query = urlencode({"host": host, "index": index, "wait": "60s"})
        content, index = request("GET", f"content/{quote(folder)}?{query}")
        files = {key["Key"].removeprefix(folder): base64.b64decode(key["Value"] or "") for key in content["Keys"]}
        report = {"Host": host, "Draft": content["Draft"], "Revision": content["DraftRevision"] or content["Revision"]}
        try:
            if files != applied:
                apply(files)
                applied = files
        except ValueError as error:
            report["Error"] = f"rejected: {error}"
        request("PUT", f"report/{quote(folder)}", json.dumps(report).encode())


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    while True:
        try:
            follow(sys.argv[1], sys.argv[2])
        except (OSError, HTTPException) as failure:
            print(f"the last configuration stays: {failure}", file=sys.stderr)
            time.sleep(5)
