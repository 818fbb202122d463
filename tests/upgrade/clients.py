"""Clients of the HTTP API and of ZooKeeper's protocol, for the scripts that `make` runs."""

import base64
import contextlib
import http.client
import json
import socket
import struct
import sys
from collections.abc import Iterator

DAY_IN_MILLISECONDS = 86_400_000


def compact(value: object) -> str:
    """A request id belongs to the bytes of its request, and the test encodes a repeat in this way."""
    return json.dumps(value, separators=(",", ":"), sort_keys=True)


def b64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def entry(key: str, value: object) -> dict[str, str]:
    return {"Key": key, "Value": b64(json.dumps(value))}


class Http:
    def __init__(self, port: int, base: str = "/v1/", headers: dict[str, str] | None = None) -> None:
        self.port, self.base, self.headers = port, base, headers or {}

    def send(self, method: str, path: str, body: object = None, request_id: str = "", status: int = 200) -> str:
        headers = self.headers | ({"X-Quorate-Request-Id": request_id} if request_id else {})
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request(method, self.base + path, None if body is None else compact(body), headers)
            response = connection.getresponse()
            text = response.read().decode()
        if response.status != status:
            sys.exit(f"{method} {path}: expected {status}, got {response.status} {text}")
        return text

    def json(self, method: str, path: str, body: object = None):
        return json.loads(self.send(method, path, body))


def with_length(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


class ZooKeeper:
    """A session whose nodes are below `root`."""

    def __init__(self, connection: socket.socket, root: str) -> None:
        self.connection, self.root = connection, root
        self.exchange(struct.pack(">iqiq", 0, 0, DAY_IN_MILLISECONDS, 0) + with_length(bytes(16)))

    def exchange(self, frame: bytes) -> bytes:
        self.connection.sendall(with_length(frame))
        with self.connection.makefile("rb") as reader:
            return reader.read(struct.unpack(">i", reader.read(4))[0])

    def call(self, opcode: int, name: str, data: bytes, rest: bytes) -> None:
        path = self.root + name
        reply = self.exchange(struct.pack(">ii", 1, opcode) + with_length(path.encode()) + with_length(data) + rest)
        if error := struct.unpack_from(">iqi", reply)[2]:
            sys.exit(f"ZooKeeper's call {opcode} for {path}: error {error}")

    def create(
        self, name: str, mode: int, opcode: int = 1, identity: bytes = b"world:anyone", ttl: bytes = b"", data: bytes = b"first"
    ) -> None:
        all_permissions = struct.pack(">ii", 1, 31) + b"".join(map(with_length, identity.split(b":", 1)))
        self.call(opcode, name, data, all_permissions + struct.pack(">i", mode) + ttl)

    def use_token(self, secret: str) -> None:
        self.exchange(struct.pack(">iii", -4, 100, 0) + with_length(b"digest") + with_length(f"quorate:{secret}".encode()))


@contextlib.contextmanager
def zookeeper(port: int, root: str) -> Iterator[ZooKeeper]:
    """The session stays open, because the connection ends without closing it."""
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        yield ZooKeeper(connection, root)
