"""Sends the steps that the test `expense` exports. Its `seeds.txt` explains their notation."""

import base64
import functools
import json
import os
import re
import socket
import struct
import time
import urllib.parse
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

HTTP, ETCD, ZOOKEEPER = 8500, 2379, 2181
TIMEOUT = 60
# Nobody pings a session of ZooKeeper, so it is used again only within half of this time.
SESSION_TIMEOUT = 30
# Other methods need a server in the test's own process, or a client of gRPC.
METHODS = {"GET", "PUT", "POST", "DELETE", "ZK", "NEWZK"}
STREAMS = ("/v1/watch", "/v1/agent/monitor", "/v3/watch", "/v3/election/observe")
EVENT, CLOSE_SESSION = -1, -11
MACRO_START, BRACKET, VARIABLE = re.compile("[<#]"), re.compile("[<>]"), re.compile(r"<\w+>")
# Padding of this length is random, so that it does not compress.
RANDOM_FROM = 20_000
# All threads discard into it.
SINK = bytearray(1 << 20)


@dataclass(frozen=True)
class Step:
    count: int
    method: str
    target: str
    body: str = ""
    # A variable, and the field of the response that it gets.
    capture: list[str] | None = None


@dataclass(frozen=True)
class Reply:
    is_success: bool
    head: bytes


def expand(text: str, variables: Mapping[str, str], item: int = 0) -> str:
    parts, position = [], 0
    while found := MACRO_START.search(text, position):
        parts.append(text[position : found.start()])
        position, depth = found.end(), int(found[0] == "<")
        while depth:
            bracket = BRACKET.search(text, position)
            assert bracket, f"a macro has no end: {text}"
            position, depth = bracket.end(), depth + (1 if bracket[0] == "<" else -1)
        parts.append(str(item) if found[0] == "#" else call(text[found.end() : position - 1], variables, item))
    return "".join(parts) + text[position:]


def call(macro: str, variables: Mapping[str, str], item: int) -> str:
    name, _, rest = macro.partition(":")
    if name == "x":
        # A shorter text can be a name, which two steps must spell alike.
        length = int(rest)
        return "x" * length if length < RANDOM_FROM else base64.b64encode(os.urandom(length), b"xy").decode()[:length]
    if name == "base64":
        return base64.b64encode(expand(rest, variables, item).encode()).decode()
    if name == "url":
        return urllib.parse.quote(expand(rest, variables, item), safe="")
    if name in ("list", "repeat"):
        count, _, text = rest.partition(":")
        return ("," if name == "list" else "").join(expand(text, variables, number) for number in range(int(count)))
    # The step that captures it can have been refused.
    return variables.get(name, "0")


@functools.cache
def expand_constant(text: str) -> str:
    return expand(text, {})


def sized(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def jute(value: Any, name: str = "") -> bytes:
    if isinstance(value, bool):
        return bytes([value])
    if isinstance(value, int):
        return struct.pack(">q" if name.endswith("64") else ">i", value)
    if isinstance(value, str):
        return sized(value.encode())
    if isinstance(value, list):
        return (b"" if name.endswith("*") else jute(len(value))) + b"".join(map(jute, value))
    return b"".join(jute(field, name) for name, field in value.items())


def read(connection: socket.socket, length: int) -> bytes:
    """Reads so many bytes, and returns the first 20."""
    head = b""
    while length > 0:
        if not (data := connection.recv(min(length, len(SINK)))):
            raise ConnectionResetError("the connection has ended")
        head, length = (head + data[:20])[:20], length - len(data)
    return head


def read_frame(connection: socket.socket) -> bytes:
    """The beginning of ZooKeeper's next frame."""
    return read(connection, int.from_bytes(read(connection, 4), "big"))


class Client:
    """A token at one server. A failure of the network is an OSError."""

    def __init__(self, address: str, token: str, variables: Mapping[str, str]) -> None:
        self.address, self.token, self.variables = address, token, dict(variables)
        self.session: socket.socket | None = None
        self.session_used = 0.0

    def connect(self, port: int) -> socket.socket:
        return socket.create_connection((self.address, port), TIMEOUT)

    def new_session(self) -> socket.socket:
        connection = self.connect(ZOOKEEPER)
        connection.sendall(sized(struct.pack(">iqiq", 0, 0, SESSION_TIMEOUT * 1000, 0) + sized(bytes(16))))
        read_frame(connection)
        connection.sendall(sized(struct.pack(">iii", -4, 100, 0) + jute("digest") + jute(f"quorate:{self.token}")))
        read_frame(connection)
        return connection

    def open(self, step: Step, repetition: int) -> socket.socket:
        """Sends a request, and leaves its response unread."""
        variables = self.variables | {"n": str(repetition)}
        target, body = (expand(text, variables) if VARIABLE.search(text) else expand_constant(text) for text in (step.target, step.body))
        if step.method.endswith("ZK"):
            if step.method == "ZK" and self.session and time.monotonic() < self.session_used + SESSION_TIMEOUT / 2:
                connection, self.session = self.session, None
            else:
                connection = self.new_session()
            data = sized(struct.pack(">ii", 1, int(target.partition("/")[0])) + jute(json.loads(body or "{}")))
        else:
            port, header = (ETCD, "Authorization") if target.startswith("/v3/") else (HTTP, "X-Consul-Token")
            connection = self.connect(port)
            headers = f"Host: {self.address}\r\n{header}: {self.token}\r\nConnection: close\r\nContent-Length: {len(body)}"
            data = f"{step.method} {target} HTTP/1.1\r\n{headers}\r\n\r\n{body}".encode(errors="surrogateescape")
        connection.sendall(data)
        return connection

    def send(self, step: Step, repetition: int = 0) -> Reply:
        """Reads the response to its end, or a stream until it is silent."""
        connection = self.open(step, repetition)
        if step.method.endswith("ZK"):
            while struct.unpack_from(">i", head := read_frame(connection))[0] == EVENT:
                pass
            if step.method == "ZK" and not step.target.startswith(f"{CLOSE_SESSION}/"):
                self.session, self.session_used = connection, time.monotonic()
            else:
                connection.close()
            return Reply(head[12:16] == bytes(4) and head[16:] != jute(-1), head)
        with connection:
            head = b""
            try:
                while len(head) < 8192 and (data := connection.recv(8192)):
                    head += data
                    if step.target.startswith(STREAMS):
                        connection.settimeout(0.5)
                while connection.recv_into(SINK):
                    pass
            except TimeoutError:
                if not step.target.startswith(STREAMS):
                    raise
        if step.capture and (found := re.search(rf'"{step.capture[1]}":[ "]*([^",}}]*)'.encode(), head)):
            self.variables[step.capture[0]] = found[1].decode()
        return Reply(head.startswith(b"HTTP/1.1 2"), head)
