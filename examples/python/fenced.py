"""A lock with a deadline and a fencing token. It follows the loop of docs/reference/campaigns.md."""

import json
import os
import ssl
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.client import HTTPException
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


def request(method: str, path: str, body: str = "") -> str:
    call = Request(f"{AGENT}/v1/{path}", body.encode(), {"X-Consul-Token": os.environ.get("CONSUL_HTTP_TOKEN", "")}, method=method)
    try:
        with urlopen(call, timeout=TTL_SECONDS / 2, context=TLS) as response:
            return str(response.read(), "utf-8")
    except HTTPError as error:
        error.msg = error.read().decode(errors="replace")
        raise


def get(key: str) -> str | None:
    try:
        return request("GET", f"kv/{quote(key)}?raw")
    except HTTPError as error:
        if error.code != 404:
            raise
        return None


class Lock:
    """One term as the holder. Its fence never changes."""

    def __init__(self, key: str) -> None:
        self.key, self.fence, self.deadline, self._candidate = key, 0, 0.0, ""
        self._elected, self._ended = threading.Event(), threading.Event()
        self.session = self  # for `lock.session.is_alive()`

    def is_alive(self) -> bool:
        """Work that carries no fence must check this before each short step."""
        return not self._ended.is_set() and now() < self.deadline

    def put(self, key: str, value: str) -> None:
        """Raises an HTTPError with status 409 if the lock is lost."""
        request("PUT", f"kv/{quote(key)}?lock={quote(self.key)}&fence={self.fence}", value)

    def _campaign(self) -> None:
        due = now()
        while not self._ended.wait(due - now()):
            sent = now()  # The lease counts from here, because the response can be delayed.
            try:
                reply = json.loads(request("PUT", f"lock/{quote(self.key)}?ttl={TTL_SECONDS}s&candidate={self._candidate}"))
            except (OSError, HTTPException, ValueError) as error:
                print(f"campaign for {self.key}: {error}", file=sys.stderr)
                due = now() + TTL_SECONDS / 10
                continue
            self._candidate, deadline = reply["Candidate"], sent + reply.get("LeaseMs", 0) / 1000
            if self.fence and reply.get("Fence") != self.fence:
                self._ended.set()
            elif now() < deadline:
                self.fence, self.deadline, due = reply["Fence"], deadline, sent + TTL_SECONDS / 3
                self._elected.set()


@contextmanager
def lock(key: str) -> Iterator[Lock]:
    """Waits for the lock, and resigns at the end of the block."""
    term = Lock(key)
    try:
        threading.Thread(target=term._campaign, daemon=True).start()
        term._elected.wait()
        yield term
    finally:
        term._ended.set()
        with suppress(OSError, HTTPException):  # If this fails, the lock passes on after the TTL.
            request("DELETE", f"lock/{quote(key)}?candidate={term._candidate}")
