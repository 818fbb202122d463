"""Many clients with a connection and a token each. They wait or watch in all three protocols, and read nothing."""

import base64
import contextlib
import itertools
import os
import socket
import struct
import time
from collections import deque
from collections.abc import Callable, Sequence
from multiprocessing.sharedctypes import Synchronized

from steps import ETCD, Client, Step

KEYS = [f"fleet/{number}" for number in range(16)]
# The kinds of rules, with the prefix that the fleet reads.
READS = {"key_prefix": "fleet/", "etcd_key_prefix": "fleet/", "znode_prefix": "/fleet"}
# The tokens share them, and each has an identity besides.
RULES = "".join(f'{kind} "{prefix}" {{ policy = "read" }}\n' for kind, prefix in READS.items()) + "".join(
    f'service "team-{number}" {{ policy = "read" }}\n' for number in range(2000)
)
DATA, HEADERS, SETTINGS, END_HEADERS = 0, 1, 4, 4


def changes() -> list[Step]:
    """Writes that wake the watches. They do not enlarge the data, so the quota allows them."""
    value = base64.b64encode(os.urandom(3000)).decode()
    steps = [Step(1, "POST", "/v3/kv/put", f'{{"key": "<base64:{key}>", "value": "{value}"}}') for key in KEYS]
    return [*steps, Step(1, "PUT", f"/v1/kv/{KEYS[0]}", value)]


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def short(data: bytes) -> bytes:
    return bytes([len(data)]) + data


def grpc_watches(client: Client) -> socket.socket:
    """Watches each key on a stream of its own."""
    fields = {":path": "/etcdserverpb.Watch/Watch", ":authority": "a", "content-type": "application/grpc", "token": client.token}
    # POST and http, from the static table of HPACK.
    head = b"\x83\x86" + b"".join(b"\0" + short(name.encode()) + short(value.encode()) for name, value in fields.items())
    data = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, b"")
    for stream, key in zip(itertools.count(1, 2), KEYS, strict=False):
        message = b"\n" + short(b"\n" + short(key.encode()))
        data += frame(HEADERS, END_HEADERS, stream, head) + frame(DATA, 0, stream, struct.pack(">BI", 0, len(message)) + message)
    connection = client.connect(ETCD)
    connection.sendall(data)
    return connection


KINDS: list[Callable[[Client], socket.socket]] = [
    grpc_watches,
    lambda client: client.open(Step(1, "GET", "/v1/kv/fleet/idle?index=99999999"), 0),
    lambda client: client.open(Step(1, "GET", "/v1/watch?prefix=fleet/"), 0),
    lambda client: client.open(Step(1, "NEWZK", "106/addWatch", '{"path": "/fleet", "mode": 1}'), 0),
]


def run(addresses: Sequence[str], writer: str, tokens: Sequence[str], opened: "Synchronized[int]") -> None:
    """Runs until its process is killed. Each token keeps one connection to each server, and opens it again in its turn."""
    os.nice(10)
    connections: deque[socket.socket] = deque()
    for number, token in enumerate(itertools.cycle(tokens)):
        for address in addresses:
            # One of the addresses has no server, and the others may refuse.
            with contextlib.suppress(OSError):
                connections.append(KINDS[number % len(KINDS)](Client(address, token, {})))
                opened.value += 1
        while len(connections) > len(tokens) * (len(addresses) - 1):
            connections.popleft().close()
        if number % 50 == 0:
            with contextlib.suppress(OSError):
                client = Client(addresses[number // 50 % len(addresses)], writer, {})
                for step in changes():
                    client.send(step)
        time.sleep(0.02)
