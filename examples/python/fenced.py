"""A lock with a fencing token, over quorate's HTTP API. docs/guides/locks.md explains the steps."""

import json
import os
import ssl
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPException, HTTPMessage
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

ADDRESS = os.environ.get("CONSUL_HTTP_ADDR") or "127.0.0.1:8500"
AGENT = ADDRESS if "://" in ADDRESS else f"http://{ADDRESS}"
TLS = ssl.create_default_context(cafile=os.environ.get("CONSUL_CACERT") or None)
TTL_SECONDS = 15


def now() -> float:
    """On Linux, only CLOCK_BOOTTIME counts while the machine is suspended."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


def request(method: str, path: str, body: str = "", timeout: float = 60) -> tuple[bytes, HTTPMessage]:
    headers = {"X-Consul-Token": os.environ.get("CONSUL_HTTP_TOKEN", "")}
    call = Request(f"{AGENT}/v1/{path}", body.encode(), headers, method=method)
    with urlopen(call, timeout=timeout, context=TLS) as response:
        return response.read(), response.headers


def get(key: str) -> str | None:
    try:
        return request("GET", f"kv/{quote(key)}?raw")[0].decode()
    except HTTPError as error:
        if error.code != HTTPStatus.NOT_FOUND:
            raise
        return None


class Session:
    """A session that a thread renews until `close`, or until its lease has ended."""

    def __init__(self) -> None:
        self._deadline = 0.0
        self._ended = threading.Event()
        settings = {"TTL": f"{TTL_SECONDS}s", "LockDelay": "0s", "NodeChecks": []}
        self.id: str = json.loads(self._lease("session/create?exact", json.dumps(settings)))["ID"]
        threading.Thread(target=self._renew, daemon=True).start()

    def is_alive(self) -> bool:
        return not self._ended.is_set() and now() < self._deadline

    def close(self) -> None:
        self._ended.set()
        # If this fails, the session expires after its TTL.
        with suppress(OSError, HTTPException):
            request("PUT", f"session/destroy/{self.id}", timeout=TTL_SECONDS)

    def _lease(self, path: str, body: str = "") -> bytes:
        # The lease counts from before the request, because the response can be delayed.
        sent = now()
        response, headers = request("PUT", path, body, timeout=TTL_SECONDS / 3)
        self._deadline = sent + int(headers["X-Quorate-Lease-Ms"]) / 1000
        return response

    def _renew(self) -> None:
        pause = TTL_SECONDS / 3
        while not self._ended.wait(pause) and self.is_alive():
            try:
                self._lease(f"session/renew/{self.id}")
                pause = TTL_SECONDS / 3
            except (OSError, HTTPException) as error:
                if isinstance(error, HTTPError) and error.code == HTTPStatus.NOT_FOUND:
                    self._ended.set()
                pause = 0.5


@dataclass
class Lock:
    key: str
    fence: int
    session: Session

    def put(self, key: str, value: str) -> None:
        """Raises an HTTPError with status 409 if the lock is lost."""
        request("PUT", f"kv/{quote(key)}?lock={quote(self.key)}&fence={self.fence}", value)


def acquire(key: str, session: Session) -> Lock:
    while True:
        try:
            response, _ = request("PUT", f"lock/{quote(key)}?session={session.id}&wait=30s")
            return Lock(key, json.loads(response)["Fence"], session)
        except HTTPError as error:
            if error.code not in (HTTPStatus.LOCKED, HTTPStatus.GATEWAY_TIMEOUT):
                raise


@contextmanager
def lock(key: str) -> Iterator[Lock]:
    """Waits for the lock, and releases it at the end of the block."""
    session = Session()
    try:
        yield acquire(key, session)
    finally:
        session.close()
        # Only a release passes the lock on before the lease ends. It also covers a grant whose response was lost.
        with suppress(OSError, HTTPException):
            request("DELETE", f"lock/{quote(key)}?session={session.id}", timeout=TTL_SECONDS)
