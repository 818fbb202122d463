"""Paths, progress and waiting."""

import http.client
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

HOME = Path(__file__).resolve().parents[1]
TARGET = HOME.parents[1] / "target"

T = TypeVar("T")


class Failure(Exception):
    """A scenario cannot go on."""


def progress(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)


def wait_for(
    what: str, attempt: Callable[[], T | None], check: Callable[[], None], seconds: float = 90, pause: float = 0.1
) -> T:
    """Repeats `attempt` until it returns something true. `check` raises if more waiting is in vain."""
    deadline, reason = time.monotonic() + seconds, ""
    while time.monotonic() < deadline:
        check()
        try:
            if outcome := attempt():
                return outcome
        except (OSError, http.client.HTTPException, Failure) as error:
            reason = f": {error}"
        time.sleep(pause)
    raise Failure(f"waited in vain for {what}{reason}")
