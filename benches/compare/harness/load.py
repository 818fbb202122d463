"""Runs the load generator, whose source is in load/."""

import json
import math
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Self

from harness.support import HOME, TARGET, Failure, progress

GENERATOR = TARGET / "compare-load"


def build_generator() -> None:
    progress("building the load generator")
    subprocess.run(["go", "build", "-buildvcs=false", "-o", GENERATOR, "."], cwd=HOME / "load", check=True)


@dataclass(frozen=True)
class Load:
    """Requests take paths, bodies and tokens in turn, and clients take addresses in turn.

    In a path, {n} is a number that never repeats. In a body, {flip} is `critical` in one pass through the bodies and
    `passing` in the next, and {stamp} is the time, from which watchers compute their delay.
    """

    addresses: Sequence[str]
    paths: Sequence[str]
    # http, watch (blocking queries), dns, etcd, etcd-watch, etcd-lease (renewals) or zookeeper. With tcp, a path is the
    # number of bytes to fetch from the generator's own server. tcp-once is the same, with a new connection for each request.
    # load/xds.go describes xds.
    protocol: str = "http"
    # With DNS, the record type. load/etcd.go has the methods for etcd.
    method: str = "GET"
    bodies: Sequence[str] = ()
    tokens: Sequence[str] = ()
    # Each request has a new random body of this size.
    value_bytes: int = 0
    # An HTTP answer without this text is an error.
    expect: str = ""
    # The IP address from which HTTP requests come. Without one, the system chooses.
    source: str = ""
    clients: int = 64
    # Requests a second in an open loop. With 0, each client sends a request when it has the previous answer.
    rate: float = 0
    # With 0, there is no limit.
    seconds: float = 0
    count: int = 0
    # The old revision for a method of etcd. 0 is the current one.
    revision: int = 0


@dataclass(frozen=True)
class Result:
    """Times are in seconds. For watchers, `served` and the latencies are those of the stamps that arrived."""

    seconds: float
    served: int
    # Requests of an open loop that found no free connection.
    unsent: int
    # Answers to blocking queries.
    wakes: int
    # The number of failed requests of each kind, and one message for each kind.
    errors: dict[str, int]
    examples: dict[str, str]
    answer_bytes: int
    p50: float
    p99: float
    longest: float
    error_p50: float
    error_p99: float
    generator_cpu: float
    server_cpu: float

    @property
    def rate(self) -> float:
        return self.served / self.seconds

    @property
    def cpu(self) -> float:
        """The servers' CPU time for each served request."""
        return self.server_cpu / self.served if self.served else math.nan

    @property
    def failed(self) -> int:
        return sum(self.errors.values())

    def checked(self) -> Self:
        """For figures that mean nothing if a request fails."""
        if self.errors or not self.served:
            raise Failure(f"{self.served:,} requests were served, and {self.failed:,} failed: {self.examples}")
        return self


class Run:
    """A generator that has connected and is sending. `server_cpu` tells the servers' CPU time until now."""

    def __init__(self, load: Load, server_cpu: Callable[[], float]) -> None:
        pipe = subprocess.PIPE
        self.process = subprocess.Popen([GENERATOR], stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True)
        assert self.process.stdin and self.process.stdout
        self.input, self.output = self.process.stdin, self.process.stdout
        print(json.dumps(vars(load)), file=self.input, flush=True)
        if (line := self.output.readline()) != "ready\n":
            self.kill()
            raise Failure(line.strip() or "the load generator has ended")
        self.server_cpu = server_cpu
        self.cpu_before = server_cpu()

    def stop(self) -> None:
        self.input.close()

    def wait(self) -> Result:
        line = self.output.readline()
        if not line.startswith("{"):
            raise Failure(f"the load generator has failed: {line}")
        return Result(**json.loads(line), server_cpu=self.server_cpu() - self.cpu_before)

    def kill(self) -> None:
        with self.process:
            self.process.kill()
