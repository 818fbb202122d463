"""A client that sends expensive requests without a pause. It reads some responses, lets some wait, and leaves others."""

import contextlib
import itertools
import os
import random
import socket
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from multiprocessing.sharedctypes import SynchronizedArray
from typing import Any, Self

from steps import METHODS, SINK, Client, Step

LANES = 3
# A lane that does not read sends so many copies of a request at once.
COPIES = 4
# A slow reader takes 16 KiB of each response between two requests, and gives up after this time.
SLOW_SECONDS, SLOW_CONNECTIONS = 45, 40
OUTCOMES = ("succeeded", "refused", "cut off", "read slowly", "left")


def portable(steps: list[dict[str, Any]]) -> list[Step]:
    # Only the client of the test `expense` knows this marker, and a server refuses it as a parameter.
    return [Step(**step | {"target": step["target"].removesuffix("&request-id")}) for step in steps if step["method"] in METHODS]


@dataclass(frozen=True)
class Request:
    operation: str
    before: list[Step]
    beside: list[Step]
    request: Step
    after: list[Step]

    @classmethod
    def parse(cls, exported: dict[str, Any]) -> Self:
        before, beside, after = (portable(exported[name]) for name in ("before", "beside", "after"))
        return cls(exported["operation"], before, beside, Step(**exported["request"]), after)


class Lane:
    def __init__(self, number: int) -> None:
        self.random, self.numbers = random.Random(number), itertools.count(number * 1_000_000)
        self.slow: list[tuple[float, socket.socket]] = []

    def run_steps(self, client: Client, steps: list[Step], number: int) -> None:
        for step in steps:
            for repetition in range(step.count):
                client.send(step, repetition if step.count > 1 else number)

    def read_slowly(self) -> None:
        while self.slow and (len(self.slow) > SLOW_CONNECTIONS or time.monotonic() - self.slow[0][0] > SLOW_SECONDS):
            self.slow.pop(0)[1].close()
        for _, connection in self.slow:
            connection.setblocking(False)
            with contextlib.suppress(OSError):
                connection.recv_into(SINK, 16 << 10)

    def send(self, client: Client, request: Request) -> str:
        """Returns one of OUTCOMES."""
        number = next(self.numbers)
        self.run_steps(client, request.before, number)
        self.slow += [(time.monotonic(), client.open(step, n)) for step in request.beside for n in range(step.count)]
        # The steps that clean up need the response.
        outcome = "" if request.after else self.random.choice(["", "", "read slowly", "left"])
        if outcome:
            connections = [client.open(request.request, number) for _ in range(COPIES)]
            time.sleep(0.2)
            for connection in connections:
                if outcome == "left":
                    connection.close()
                else:
                    self.slow.append((time.monotonic(), connection))
        else:
            outcome = "succeeded" if client.send(request.request, number).is_success else "refused"
        self.run_steps(client, request.after, number)
        return outcome


def run(
    number: int,
    addresses: Sequence[str],
    token: str,
    variables: Mapping[str, str],
    requests: Sequence[Request],
    counts: "SynchronizedArray[int]",
) -> None:
    """Runs until its process is killed. `counts` has each of OUTCOMES for each request."""
    os.nice(10)

    def drive(lane: Lane) -> None:
        clients = [Client(address, token, variables) for address in addresses]
        while True:
            for index in lane.random.sample(range(len(requests)), len(requests)):
                outcome = "cut off"
                # One of the addresses has no server.
                for client in lane.random.sample(clients, len(clients)):
                    try:
                        outcome = lane.send(client, requests[index])
                    except ConnectionRefusedError:
                        continue
                    except OSError:
                        pass
                    break
                with counts.get_lock():
                    counts[index * len(OUTCOMES) + OUTCOMES.index(outcome)] += 1
                lane.read_slowly()
                time.sleep(0.02)

    lanes = [threading.Thread(target=drive, args=[Lane(number * LANES + lane)], daemon=True) for lane in range(LANES)]
    for lane in lanes:
        lane.start()
    # A lane that has crashed must not make the load lighter unnoticed.
    while all(lane.is_alive() for lane in lanes):
        time.sleep(1)
